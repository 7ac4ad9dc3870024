{{- if .Values.tls.issuerRef }}
{{- $name := include "holdfast.name" . }}
{{- $service := printf "%s.%s.svc" $name .Release.Namespace }}
apiVersion: cert-manager.io/v1
kind: Certificate
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{ include "holdfast.labels" . }}
spec:
  secretName: {{ include "holdfast.tlsSecret" . | quote }}
  issuerRef: {{ toJson .Values.tls.issuerRef }}
  usages: [digital signature, key encipherment, server auth]
  # Vault and Venafi require a common name, which is limited to 64 bytes.
  commonName: {{ .Values.tls.commonName | default (le (len $service) 64 | ternary $service $name) | quote }}
  {{- with .Values.tls.extraIpAddresses }}
  ipAddresses: {{ toJson . }}
  {{- end }}
  dnsNames:
    - localhost # for "kubectl port-forward"
    - {{ $name }}
    - {{ $name }}.{{ .Release.Namespace }}
    {{- range list $service (printf "*.%s" (include "holdfast.domain" .)) }}
    - {{ quote . }}
    - {{ printf "%s.%s" . $.Values.clusterDomain | quote }}
    {{- end }}
    {{- range .Values.tls.extraDnsNames }}
    - {{ quote . }}
    {{- end }}
{{- if .Values.tls.clientCertAuth }}
---
# The certificate for "kubectl exec". Its name needs no user, because the command also sends root's password.
apiVersion: cert-manager.io/v1
kind: Certificate
metadata:
  name: {{ $name }}-client
  namespace: {{ .Release.Namespace | quote }}
  labels: {{ include "holdfast.labels" . }}
spec:
  secretName: {{ include "holdfast.clientSecret" . | quote }}
  issuerRef: {{ toJson .Values.tls.issuerRef }}
  usages: [digital signature, key encipherment, client auth]
  commonName: kubectl-exec
{{- end }}
{{- end }}
