{{- if .Values.tls.issuerRef }}
{{- $name := include "holdfast.name" . }}
apiVersion: cert-manager.io/v1
kind: Certificate
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "holdfast.labels" . | nindent 4 }}
spec:
  secretName: {{ include "holdfast.tlsSecret" . | quote }}
  issuerRef: {{ toJson .Values.tls.issuerRef }}
  usages: [digital signature, key encipherment, server auth]
  dnsNames:
    - localhost # for "kubectl port-forward"
    - {{ $name }}
    - {{ $name }}.{{ .Release.Namespace }}
    {{- range list (printf "%s.%s.svc" $name .Release.Namespace) (printf "*.%s" (include "holdfast.domain" .)) }}
    - {{ quote . }}
    - {{ printf "%s.%s" . $.Values.clusterDomain | quote }}
    {{- end }}
{{- if .Values.tls.clientCertAuth }}
---
# The certificate for "kubectl exec". Its name needs no user, because the command also sends root's password.
apiVersion: cert-manager.io/v1
kind: Certificate
metadata:
  name: {{ $name }}-client
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "holdfast.labels" . | nindent 4 }}
spec:
  secretName: {{ include "holdfast.clientSecret" . | quote }}
  issuerRef: {{ toJson .Values.tls.issuerRef }}
  usages: [digital signature, key encipherment, client auth]
  commonName: kubectl-exec
{{- end }}
{{- end }}
