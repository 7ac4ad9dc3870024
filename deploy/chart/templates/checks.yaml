{{- /* Rejects the values that values.schema.json cannot check, or cannot explain. It renders nothing. */}}
{{- $name := include "holdfast.name" . }}

{{- if not (regexMatch `^[a-z][a-z0-9-]{0,43}$` $name) }}
  {{- fail (printf "%q cannot be the name of the Services and Jobs; use a release name that begins with a letter, and has at most 35 letters, digits and hyphens" $name) }}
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
{{- if and .Values.tls.clientSecretName (not .Values.tls.clientCertAuth) }}
  {{- fail "tls.clientSecretName requires tls.clientCertAuth" }}
{{- end }}
{{- if and .Values.prometheus.labels (not .Values.prometheus.podMonitor) (not .Values.prometheus.rules) }}
  {{- fail "prometheus.labels requires prometheus.podMonitor or prometheus.rules" }}
{{- end }}

{{- $managed := `^(name|data-dir|wal-dir|config(-file)?|server|client|datacenter|encrypt|force-new-cluster|(retry-)?join(-.*)?|(bootstrap|initial|discovery|listen|advertise|peer)(-.*)?|(cert|key|trusted-ca|snapshot-key)-file|client-cert-auth|auto-tls|snapshot-location)$` }}
{{- range $flag, $_ := .Values.settings }}
  {{- if regexMatch $managed $flag }}
    {{- fail (printf "settings.%s is not allowed, because the chart manages the members' identities, addresses, keys and backup; see values.yaml" $flag) }}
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
{{- $installed := lookup "v1" "ConfigMap" .Release.Namespace $name | dig "data" "replicaCount" "0" | int }}
{{- if ge $installed (mul 2 .Values.replicaCount) }}
  {{- fail (printf "%d of %d members are not a quorum; lower replicaCount by two, and remove the stopped members before you lower it again (see docs/guides/helm.md#scaling)" (int .Values.replicaCount) $installed) }}
{{- end }}
{{- if and (or .Values.recoverFrom .Values.restore.lineage) (gt $installed (int .Values.replicaCount)) }}
  {{- fail (printf "the Jobs must run on the volumes of all %d members; lower replicaCount only afterward" $installed) }}
{{- end }}
{{- /* Helm does not delete the Jobs of a failed upgrade, and a failed Job leaves the volumes in different states. */}}
{{- range lookup "batch/v1" "Job" .Release.Namespace "" | dig "items" list }}
  {{- $labels := .metadata.labels | default dict }}
  {{- $isOwn := and (eq (get $labels "app.kubernetes.io/name") "holdfast") (eq (get $labels "app.kubernetes.io/instance") $.Release.Name) }}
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
