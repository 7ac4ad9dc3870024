{{- $name := include "holdfast.name" . }}
{{- $labels := merge (include "holdfast.releaseSelector" . | fromJson) .Values.prometheus.labels (include "holdfast.labels" . | fromJson) | toJson }}
{{- if .Values.prometheus.podMonitor }}
---
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  # Prometheus names the job after this object.
  name: {{ include "holdfast.qualified" $name }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{ $labels }}
spec:
  selector:
    matchLabels: {{ include "holdfast.memberSelector" . }}
  podMetricsEndpoints:
    - port: ops
{{- end }}
{{- if .Values.prometheus.rules }}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{ $labels }}
spec: {{- .Files.Get "alerts.yaml" | fromYaml | toYaml | nindent 2 }}
{{- end }}
