{{/* The name of most objects. */}}
{{- define "holdfast.name" -}}
{{ .Values.fullnameOverride | default (include "holdfast.qualified" .Release.Name) }}
{{- end }}

{{/* Its argument, followed by "-holdfast" unless it contains that word. The alerting rules select the job by that word. */}}
{{- define "holdfast.qualified" -}}
{{ contains "holdfast" . | ternary . (printf "%s-holdfast" .) }}
{{- end }}

{{/* The DNS name of all members. Each pod's own name is below it. */}}
{{- define "holdfast.domain" -}}
{{ include "holdfast.name" . }}-peers.{{ .Release.Namespace }}.svc
{{- end }}

{{- define "holdfast.scheme" -}}
{{ ternary "https" "http" .Values.tls.enabled }}
{{- end }}

{{- define "holdfast.secret" -}}
{{ .Values.existingSecret | default (include "holdfast.name" .) }}
{{- end }}

{{- define "holdfast.tlsSecret" -}}
{{ .Values.tls.secretName | default (printf "%s-tls" (include "holdfast.name" .)) }}
{{- end }}

{{- define "holdfast.clientSecret" -}}
{{ .Values.tls.clientSecretName | default (printf "%s-client-tls" (include "holdfast.name" .)) }}
{{- end }}

{{/* The pods' service account, or nothing for the namespace's default. */}}
{{- define "holdfast.serviceAccount" -}}
{{ .Values.serviceAccount.name | default (ternary (include "holdfast.name" .) "" .Values.serviceAccount.create) }}
{{- end }}

{{/* The image. A registry replaces the host in image.repository, which is recognized by Docker's rule. */}}
{{- define "holdfast.image" -}}
{{- $repository := .Values.image.repository }}
{{- with (.Values.global).imageRegistry | default .Values.image.registry }}
  {{- $repository = printf "%s/%s" (trimSuffix "/" .) (regexReplaceAll `^(localhost|[^/]*[.:][^/]*)/` $repository "") }}
{{- end }}
{{- printf "%s:%s" $repository (.Values.image.tag | default .Chart.AppVersion) }}
{{- end }}

{{/* The spec of the installed StatefulSet's claim template, as JSON. It is empty under "helm template". */}}
{{- define "holdfast.installedClaim" -}}
{{- $installed := lookup "apps/v1" "StatefulSet" .Release.Namespace (include "holdfast.name" .) }}
{{- (dig "spec" "volumeClaimTemplates" (list dict) $installed | first).spec | default dict | toJson }}
{{- end }}

{{/* The volumes' storage class, or "-" for none. It is immutable, so a global value does not affect an installed release. */}}
{{- define "holdfast.storageClass" -}}
{{- $installed := include "holdfast.installedClaim" . | fromJson }}
{{- $global := (.Values.global).storageClass | default (.Values.global).defaultStorageClass }}
{{- if and $global $installed }}
  {{- $global = hasKey $installed "storageClassName" | ternary ($installed.storageClassName | default "-") "" }}
{{- end }}
{{- .Values.persistence.storageClass | default $global | default "" }}
{{- end }}

{{/* The number of bytes in its argument, which is a size such as 8Gi. */}}
{{- define "holdfast.bytes" -}}
{{- $units := dict "" 1 "m" 0.001 "k" 1e3 "M" 1e6 "G" 1e9 "T" 1e12 "Ki" 1024 "Mi" 1048576 "Gi" 1073741824 "Ti" 1099511627776 }}
{{- mulf (regexFind `^[0-9.]+` .) (get $units (regexFind `[A-Za-z]*$` .)) | int64 }}
{{- end }}

{{/* The value of app.kubernetes.io/name. An umbrella chart can have several aliases of this chart if they have different names. */}}
{{- define "holdfast.appName" -}}
{{ ternary "holdfast" .Chart.Name (empty .Values.fullnameOverride) }}
{{- end }}

{{/* The labels that select all pods of the release, as JSON. Selectors are immutable, so no value that can change may affect them. */}}
{{- define "holdfast.releaseSelector" -}}
{{ dict "app.kubernetes.io/name" (include "holdfast.appName" .) "app.kubernetes.io/instance" .Release.Name | toJson }}
{{- end }}

{{/* The labels that select the members, but not the pods of the Jobs, as JSON. */}}
{{- define "holdfast.memberSelector" -}}
{{ set (include "holdfast.releaseSelector" . | fromJson) "app.kubernetes.io/component" "member" | toJson }}
{{- end }}

{{/* The labels of every object, as JSON. */}}
{{- define "holdfast.labels" -}}
{{ merge (include "holdfast.releaseSelector" . | fromJson) (.Values.commonLabels | default dict) | toJson }}
{{- end }}

{{/* The flags with which a new cluster loads existing data, as a YAML map. */}}
{{- define "holdfast.sourceFlags" -}}
{{- $snapshot := .Values.startFromSnapshot }}
{{- $backup := .Values.startFromBackup }}
{{- with $snapshot.location }}
initial-snapshot: {{ quote . }}
{{- end }}
{{- with $snapshot.snapshotFilename }}
initial-snapshot: {{ printf "/source/%s" . | quote }}
{{- end }}
{{- with $backup.location }}
initial-backup: {{ quote . }}
{{- end }}
{{- with $backup.lineage }}
initial-backup-lineage: {{ quote . }}
{{- end }}
{{- with $backup.at }}
initial-backup-at: {{ quote . }}
{{- end }}
{{- if or $snapshot.existingSecret $backup.existingSecret }}
initial-data-key-file: /source-key/backup-key
{{- end }}
{{- end }}
