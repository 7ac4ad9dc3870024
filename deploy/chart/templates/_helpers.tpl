{{/* The name of most objects. It contains "holdfast", because the alerting rules select the job by that word. */}}
{{- define "holdfast.name" -}}
{{ contains "holdfast" .Release.Name | ternary .Release.Name (printf "%s-holdfast" .Release.Name) }}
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

{{- define "holdfast.labels" -}}
app.kubernetes.io/name: holdfast
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end }}

{{/* The labels that select the members, but not the pods of the Jobs. */}}
{{- define "holdfast.memberLabels" -}}
{{ include "holdfast.labels" . }}
app.kubernetes.io/component: member
{{- end }}

{{/* The fields of a pod that the members and the Jobs share. The last one is the list of volumes. */}}
{{- define "holdfast.pod" -}}
{{- with .Values.serviceAccount.name -}}
serviceAccountName: {{ quote . }}
{{ end -}}
automountServiceAccountToken: false
enableServiceLinks: false
{{- range $field := list "imagePullSecrets" "nodeSelector" "tolerations" "priorityClassName" }}
{{- with get $.Values $field }}
{{ $field }}: {{ toJson . }}
{{- end }}
{{- end }}
securityContext:
  runAsNonRoot: true
  {{- range $field, $id := .Values.podSecurityContext }}
  {{- if $id }}
  {{ $field }}: {{ int64 $id }}
  {{- end }}
  {{- end }}
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile: {type: RuntimeDefault}
volumes:
  - {name: tmp, emptyDir: {}}
  - name: keys
    secret: {secretName: {{ include "holdfast.secret" . | quote }}, defaultMode: 0440}
{{- end }}

{{/* The fields that all containers share, except for the variables. The last one is the list of mounts. */}}
{{- define "holdfast.container" -}}
image: {{ printf "%s:%s" .Values.image.repository (.Values.image.tag | default .Chart.AppVersion) | quote }}
imagePullPolicy: {{ .Values.image.pullPolicy }}
resources: {{ toJson .Values.resources }}
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: {drop: [ALL]}
terminationMessagePolicy: FallbackToLogsOnError
{{- with .Values.backup.envSecret }}
envFrom:
  - secretRef: {name: {{ quote . }}}
{{- end }}
volumeMounts:
  - {name: data, mountPath: /data}
  - {name: tmp, mountPath: /tmp}
  - {name: keys, mountPath: /keys, readOnly: true}
{{- end }}

{{/* The variables that all containers share. */}}
{{- define "holdfast.env" -}}
- name: HOLDFAST_ENCRYPT
  valueFrom:
    secretKeyRef: {name: {{ include "holdfast.secret" . | quote }}, key: peer-key}
{{- if ne .Values.backup.location "none" }}
- {name: HOLDFAST_SNAPSHOT_KEY_FILE, value: /keys/backup-key}
{{- end }}
{{- end }}
