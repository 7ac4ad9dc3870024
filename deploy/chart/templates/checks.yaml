{{- /* Rejects the values that values.schema.json cannot check, or cannot explain. It renders nothing. */}}
{{- $name := include "holdfast.name" . }}

{{- if not (regexMatch `^[a-z]([a-z0-9-]{0,42}[a-z0-9])?$` $name) }}
  {{- fail (printf "%q cannot be the name of the Services and Jobs; use a release name or a fullnameOverride that begins with a letter, and has at most 35 lowercase letters, digits and hyphens" $name) }}
{{- end }}
{{- if not (kindIs "string" (printf "name: %s" $name | fromYaml).name) }}
  {{- fail (printf "YAML does not read %q as a string; choose another fullnameOverride" $name) }}
{{- end }}
{{- if not .Values.image.repository }}
  {{- fail "image.repository is required; build the image and push it to your registry (see docs/guides/helm.md)" }}
{{- end }}
{{- if not .Values.backup.location }}
  {{- fail "backup.location is required; set it to s3://BUCKET/PATH, or to \"none\" to run without a backup" }}
{{- end }}
{{- range $value, $size := dict "persistence.size" .Values.persistence.size "resources.requests.memory" .Values.resources.requests.memory "resources.limits.memory" .Values.resources.limits.memory }}
  {{- if not (regexMatch `^[0-9.]+[MGT]i?$` $size) }}
    {{- fail (printf "%s is %q; use a size such as 512Mi or 8Gi" $value $size) }}
  {{- end }}
{{- end }}
{{- if and (not .Values.tls.enabled) (or .Values.tls.secretName .Values.tls.issuerRef .Values.tls.clientCertAuth) }}
  {{- fail "tls.secretName, tls.issuerRef and tls.clientCertAuth require tls.enabled" }}
{{- end }}
{{- if and .Values.tls.issuerRef (not .Values.tls.issuerRef.name) }}
  {{- fail "tls.issuerRef.name is required; set it to the name of your Issuer or ClusterIssuer" }}
{{- end }}
{{- if and (not .Values.tls.issuerRef) (or .Values.tls.commonName .Values.tls.extraDnsNames .Values.tls.extraIpAddresses) }}
  {{- fail "tls.commonName, tls.extraDnsNames and tls.extraIpAddresses require tls.issuerRef; without cert-manager, put the names into your own certificate" }}
{{- end }}
{{- if gt (.Values.tls.commonName | default "" | len) 64 }}
  {{- fail "tls.commonName exceeds 64 bytes; put longer names into tls.extraDnsNames" }}
{{- end }}
{{- if and .Values.tls.clientSecretName (not .Values.tls.clientCertAuth) }}
  {{- fail "tls.clientSecretName requires tls.clientCertAuth" }}
{{- end }}
{{- if and .Values.prometheus.labels (not .Values.prometheus.podMonitor) (not .Values.prometheus.rules) }}
  {{- fail "prometheus.labels requires prometheus.podMonitor or prometheus.rules" }}
{{- end }}
{{- if and .Values.serviceAccount.annotations (not .Values.serviceAccount.create) }}
  {{- fail "serviceAccount.annotations requires serviceAccount.create; annotate an existing account yourself" }}
{{- end }}
{{- if and (not .Values.networkPolicy.enabled) (ne (list .Values.networkPolicy.clients .Values.networkPolicy.monitoring | toJson) `[[{"podSelector":{}}],[{"namespaceSelector":{}}]]`) }}
  {{- fail "networkPolicy.clients and networkPolicy.monitoring require networkPolicy.enabled" }}
{{- end }}
{{- range $label, $_ := include "holdfast.memberSelector" . | fromJson }}
  {{- if hasKey ($.Values.commonLabels | default dict) $label }}
    {{- fail (printf "commonLabels cannot set %s, because the chart selects its pods by that label" $label) }}
  {{- end }}
{{- end }}

{{- $managed := `^(name|data-dir|wal-dir|config(-file)?|server|client|datacenter|encrypt|force-new-cluster|(retry-)?join(-.*)?|(bootstrap|initial|discovery|listen|advertise|peer)(-.*)?|(cert|key|trusted-ca|snapshot-key)-file|client-cert-auth|auto-tls|snapshot-location|users-file)$` }}
{{- range $flag, $_ := .Values.settings }}
  {{- if regexMatch $managed $flag }}
    {{- fail (printf "settings.%s is not allowed, because the chart manages the members' identities, addresses, keys, users and backup; see values.yaml" $flag) }}
  {{- end }}
{{- end }}
{{- $variables := `^(POD_NAME|REPLICA_COUNT|JOIN_HOST|HOLDFAST_(ENDPOINTS|USERNAME|PASSWORD_FILE|CA_FILE|SERVER_(CERT|KEY)_FILE))$` }}
{{- range .Values.extraEnvVars }}
  {{- $flag := regexReplaceAll `^(HOLDFAST|ETCD)_` .name "" | lower | replace "_" "-" }}
  {{- if or (regexMatch $variables .name) (and (regexMatch `^(HOLDFAST|ETCD)_` .name) (regexMatch $managed $flag)) }}
    {{- fail (printf "extraEnvVars cannot set %s, because the chart manages that setting; see values.yaml" .name) }}
  {{- end }}
  {{- if and (eq .name "AWS_REGION") $.Values.backup.region }}
    {{- fail "AWS_REGION in extraEnvVars cannot be combined with backup.region" }}
  {{- end }}
{{- end }}
{{- $volumes := list "data" "tmp" "keys" "users" "tls" "client-tls" "source" "source-key" }}
{{- range .Values.extraVolumes }}
  {{- if has .name $volumes }}
    {{- fail (printf "extraVolumes cannot use the name %q, which belongs to a volume of the chart" .name) }}
  {{- end }}
{{- end }}
{{- range .Values.extraVolumeMounts }}
  {{- if has (clean .mountPath | trimPrefix "/") $volumes }}
    {{- fail (printf "extraVolumeMounts cannot use the path %s, which belongs to a volume of the chart" .mountPath) }}
  {{- end }}
{{- end }}

{{- $snapshot := .Values.startFromSnapshot }}
{{- $backup := .Values.startFromBackup }}
{{- if gt (list $snapshot.location $snapshot.existingClaim $backup.location | compact | len) 1 }}
  {{- fail "a cluster starts from one source; set only one of startFromSnapshot.location, startFromSnapshot.existingClaim and startFromBackup.location" }}
{{- end }}
{{- if ne (empty $snapshot.existingClaim) (empty $snapshot.snapshotFilename) }}
  {{- fail "startFromSnapshot.existingClaim and startFromSnapshot.snapshotFilename require each other" }}
{{- end }}
{{- if and $snapshot.snapshotFilename (not (printf "/source/%s" $snapshot.snapshotFilename | clean | hasPrefix "/source/")) }}
  {{- fail "startFromSnapshot.snapshotFilename must be the path of a file within the claim" }}
{{- end }}
{{- if and $snapshot.existingSecret (not $snapshot.location) (not $snapshot.existingClaim) }}
  {{- fail "startFromSnapshot.existingSecret requires startFromSnapshot.location or startFromSnapshot.existingClaim" }}
{{- end }}
{{- if and (or $backup.lineage $backup.at $backup.existingSecret) (not $backup.location) }}
  {{- fail "startFromBackup.lineage, startFromBackup.at and startFromBackup.existingSecret require startFromBackup.location" }}
{{- end }}
{{- if and $backup.at (not (regexMatch `^([1-9][0-9]*|[0-9]{4}-[0-9]{2}-[0-9]{2}T[0-9]{2}:[0-9]{2}:[0-9.]+(Z|[+-][0-9]{2}:[0-9]{2}))$` $backup.at)) }}
  {{- fail "startFromBackup.at must be a revision, or a time with a time zone such as 2027-01-05T09:30:00Z" }}
{{- end }}
{{- with $snapshot.location | default $backup.location }}
  {{- $source := printf "%s/" (clean .) }}
  {{- $own := printf "%s/" (clean $.Values.backup.location) }}
  {{- if or (hasPrefix $source $own) (hasPrefix $own $source) }}
    {{- fail (printf "backup.location overlaps with %s, so this cluster would write to its source; choose another path, or to restore this cluster's own backup, see docs/guides/helm.md#restoring-from-the-backup" .) }}
  {{- end }}
{{- end }}

{{- if and .Values.restore.lineage .Values.recoverFrom }}
  {{- fail "restore.lineage cannot be combined with recoverFrom" }}
{{- end }}
{{- /* --set reads some lineages as integers, which is exact. YAML reads others, such as 0123e456, as floats, which is not. */}}
{{- $lineage := .Values.recoverLineage | default "" | toString }}
{{- if or (kindIs "float64" .Values.recoverLineage) (not (regexMatch `^([0-9a-f]{8}|[0-9a-f]{32}|)$` $lineage)) }}
  {{- fail "recoverLineage must be a string of 8 or 32 hexadecimal digits; quote it, or use --set-string" }}
{{- end }}
{{- if and .Values.recoverFrom (not $lineage) }}
  {{- fail "recoverFrom requires recoverLineage, so that a rollback cannot repeat the recovery; set it to the lineage_id from \"kubectl exec POD -- holdfast status --json\" (see docs/guides/helm.md#recovering-from-quorum-loss)" }}
{{- end }}
{{- if and $lineage (not .Values.recoverFrom) (not .Values.restore.lineage) }}
  {{- fail "recoverLineage requires recoverFrom or restore.lineage; remove it when the Jobs have completed" }}
{{- end }}
{{- if and .Values.recoverIgnoreBackup (not .Values.recoverFrom) }}
  {{- fail "recoverIgnoreBackup requires recoverFrom; remove it when the Jobs have completed" }}
{{- end }}
{{- if and .Values.restore.at (not .Values.restore.lineage) }}
  {{- fail "restore.at requires restore.lineage; set both to restore, and remove both afterward" }}
{{- end }}
{{- if and .Values.restore.lineage (eq .Values.backup.location "none") }}
  {{- fail "restore.lineage requires a backup.location" }}
{{- end }}
{{- if .Values.restore.at }}
  {{- if not (regexMatch `^([0-9]+|[0-9]{4}-[0-9]{2}-[0-9]{2}[T ].+)$` .Values.restore.at) }}
    {{- fail "restore.at must be a revision, or a date and time such as 2027-01-05T09:30:00Z, so that all Jobs restore the same moment" }}
  {{- end }}
{{- end }}
{{- $last := sub (int .Values.replicaCount) 1 }}
{{- if and .Values.recoverFrom (not (regexMatch (printf "^%s-[0-%d]$" (regexQuoteMeta $name) $last) .Values.recoverFrom)) }}
  {{- fail (printf "recoverFrom must be the name of a pod, from %s-0 to %s-%d" $name $name $last) }}
{{- end }}

{{- /* The remaining checks read the cluster, so "helm template" skips them. */}}
{{- $config := lookup "v1" "ConfigMap" .Release.Namespace $name }}
{{- $installed := dig "data" "replicaCount" "0" $config | int }}
{{- if and (eq $installed 1) (gt (int .Values.replicaCount) 1) .Values.auth.enabled (not (dig "data" "users.yaml" "" $config)) }}
  {{- fail "new members do not join a single member without authentication; first set auth.enabled and run \"holdfast auth enable\", and then raise replicaCount (see docs/guides/helm.md#scaling)" }}
{{- end }}
{{- if and (gt $installed 1) (eq (int .Values.replicaCount) 1) }}
  {{- fail (printf "1 of %d members is not a quorum, so a cluster cannot shrink to one member; if the other pods have never joined, use \"helm rollback\", and otherwise install another release with startFromSnapshot or startFromBackup (see docs/guides/helm.md#scaling)" $installed) }}
{{- end }}
{{- if ge $installed (mul 2 .Values.replicaCount) }}
  {{- fail (printf "%d of %d members are not a quorum; lower replicaCount by two, and remove the stopped members before you lower it again (see docs/guides/helm.md#scaling)" (int .Values.replicaCount) $installed) }}
{{- end }}
{{- if and (or .Values.recoverFrom .Values.restore.lineage) (gt $installed (int .Values.replicaCount)) }}
  {{- fail (printf "the Jobs must run on the volumes of all %d members; lower replicaCount only afterward" $installed) }}
{{- end }}
{{- $installedSize := include "holdfast.installedClaim" . | fromJson | dig "resources" "requests" "storage" .Values.persistence.size }}
{{- if ne (include "holdfast.bytes" $installedSize) (include "holdfast.bytes" .Values.persistence.size) }}
  {{- fail (printf "persistence.size is %s in the StatefulSet, and Kubernetes does not allow changing it in place; see docs/guides/helm.md#enlarging-the-volumes" $installedSize) }}
{{- end }}
{{- range lookup "apps/v1" "StatefulSet" .Release.Namespace "" | dig "items" list }}
  {{- if and (eq (toJson .spec.selector.matchLabels) (include "holdfast.memberSelector" $)) (ne .metadata.name $name) }}
    {{- fail (printf "the release cannot be renamed from %s to %s, because the members would get empty volumes; set fullnameOverride to %[1]s" .metadata.name $name) }}
  {{- end }}
{{- end }}
{{- /* Helm does not delete the Jobs of a failed upgrade, and a failed Job leaves the volumes in different states. */}}
{{- range lookup "batch/v1" "Job" .Release.Namespace "" | dig "items" list }}
  {{- $labels := .metadata.labels | default dict }}
  {{- $isOwn := and (eq (get $labels "app.kubernetes.io/name") (include "holdfast.appName" $)) (eq (get $labels "app.kubernetes.io/instance") $.Release.Name) }}
  {{- if and $isOwn (not (dig "status" "succeeded" 0 .)) }}
    {{- fail (printf "the Job %s has not completed; wait for it, or read docs/guides/helm.md#failed-jobs before you delete the Jobs" .metadata.name) }}
  {{- end }}
  {{- /* The Jobs would leave that pod's new lineage alone, and it would serve separately from the other pods. */}}
  {{- $recovered := dig "metadata" "annotations" "holdfast/recovered-pod" "" . }}
  {{- $replaced := $lineage | default $.Values.restore.lineage | trunc 8 }}
  {{- $sameLineage := and $replaced (eq (dig "metadata" "annotations" "holdfast/recovered-lineage" "" .) $replaced) }}
  {{- if and $isOwn $sameLineage (ne $recovered $.Values.recoverFrom) }}
    {{- fail (printf "the Job %s has already recovered this lineage on %s; upgrade without the values to start that cluster (see docs/guides/helm.md#failed-jobs)" .metadata.name $recovered) }}
  {{- end }}
{{- end }}
