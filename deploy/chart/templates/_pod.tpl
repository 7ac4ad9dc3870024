{{/* The parts that the pods of the members and of the Jobs share. Each template yields either complete fields, or items of a list. */}}

{{/* The fields of a pod's metadata. Its argument has the root context and the component. */}}
{{- define "holdfast.podMetadata" -}}
{{- $labels := set (include "holdfast.releaseSelector" .root | fromJson) "app.kubernetes.io/component" .component -}}
labels: {{ merge $labels (.root.Values.podLabels | default dict) (.root.Values.commonLabels | default dict) | toJson }}
{{- with .root.Values.podAnnotations }}
annotations: {{ toJson . }}
{{- end }}
{{- end }}

{{/* Fields of a pod's spec. */}}
{{- define "holdfast.podFields" -}}
automountServiceAccountToken: false
enableServiceLinks: false
{{- with include "holdfast.serviceAccount" . }}
serviceAccountName: {{ quote . }}
{{- end }}
{{- $pullSecrets := list }}
{{- range concat ((.Values.global).imagePullSecrets | default list) (.Values.imagePullSecrets | default list) }}
  {{- $pullSecrets = append $pullSecrets (kindIs "string" . | ternary (dict "name" .) .) }}
{{- end }}
{{- with $pullSecrets }}
imagePullSecrets: {{ uniq . | toJson }}
{{- end }}
{{- range $field := list "nodeSelector" "tolerations" "priorityClassName" }}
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
{{- end }}

{{/* Items of a pod's volumes. The Jobs mount only some of them, but the user's init containers may need the others. */}}
{{- define "holdfast.volumes" -}}
- {name: tmp, emptyDir: {}}
- name: keys
  secret: {secretName: {{ include "holdfast.secret" . | quote }}, defaultMode: 0440}
{{- if .Values.auth.enabled }}
- name: users
  projected: {{- include "holdfast.usersVolume" . | nindent 4 }}
{{- end }}
{{- if .Values.tls.enabled }}
- name: tls
  secret: {secretName: {{ include "holdfast.tlsSecret" . | quote }}, defaultMode: 0440}
{{- end }}
{{- if .Values.tls.clientCertAuth }}
- name: client-tls
  secret: {secretName: {{ include "holdfast.clientSecret" . | quote }}, defaultMode: 0440}
{{- end }}
{{- with .Values.startFromSnapshot.existingClaim }}
# With readOnly here, the kubelet does not change the files' group either.
- name: source
  persistentVolumeClaim: {claimName: {{ quote . }}, readOnly: true}
{{- end }}
{{- with .Values.startFromSnapshot.existingSecret | default .Values.startFromBackup.existingSecret }}
# Only a new cluster needs the key, so the Secret may be deleted later.
- name: source-key
  secret: {secretName: {{ quote . }}, items: [{key: backup-key, path: backup-key}], optional: true, defaultMode: 0440}
{{- end }}
{{- range .Values.extraVolumes }}
- {{ toJson . }}
{{- end }}
{{- end }}

{{/* Fields of a container. */}}
{{- define "holdfast.containerFields" -}}
image: {{ include "holdfast.image" . | quote }}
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
{{- end }}

{{/* Items of a container's volumeMounts. None has a subPath, which would not receive updates. */}}
{{- define "holdfast.volumeMounts" -}}
- {name: data, mountPath: /data}
- {name: tmp, mountPath: /tmp}
- {name: keys, mountPath: /keys, readOnly: true}
{{- range .Values.extraVolumeMounts }}
- {{ toJson . }}
{{- end }}
{{- end }}

{{/* Items of a container's env. */}}
{{- define "holdfast.env" -}}
- name: HOLDFAST_ENCRYPT
  valueFrom:
    secretKeyRef: {name: {{ include "holdfast.secret" . | quote }}, key: peer-key}
{{- if ne .Values.backup.location "none" }}
- {name: HOLDFAST_SNAPSHOT_KEY_FILE, value: /keys/backup-key}
{{- end }}
{{- with .Values.backup.region }}
# EKS adds the cluster's region unless this variable is in "env", and "env" overrides "envFrom".
- {name: AWS_REGION, value: {{ quote . }}}
{{- end }}
{{- range .Values.extraEnvVars }}
- {{ toJson . }}
{{- end }}
{{- end }}
