{{- $name := include "holdfast.name" . }}
{{- $domain := include "holdfast.domain" . }}
# These settings are not in the pod template, so that changing them restarts no member.
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{ include "holdfast.labels" . }}
data:
  # --bootstrap-expect must equal the number of members, or else a few empty pods could create a second cluster.
  replicaCount: {{ .Values.replicaCount | quote }}
  # A member that was restored alone does not start if --retry-join lists any address but its own.
  joinHost: {{ if eq (int .Values.replicaCount) 1 }}{{ $name }}-0.{{ end }}{{ $domain }}
  {{- if .Values.auth.enabled }}
  users.yaml: | {{- include "holdfast.usersFile" . | nindent 4 }}
  {{- end }}
