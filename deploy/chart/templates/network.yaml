{{- $name := include "holdfast.name" . }}
{{- $selector := include "holdfast.memberSelector" . }}
# Clients connect to this Service, which includes only the members that are ready.
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{ include "holdfast.labels" . }}
  {{- with .Values.service.annotations }}
  annotations: {{ toJson . }}
  {{- end }}
spec:
  type: {{ .Values.service.type }}
  selector: {{ $selector }}
  ports:
    - {name: client, port: 2379}
---
# This Service gives each member a stable DNS name.
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}-peers
  namespace: {{ .Release.Namespace | quote }}
  labels: {{ include "holdfast.labels" . }}
spec:
  clusterIP: None
  # A member is ready only when it has a quorum, so the members must find each other before they are ready.
  publishNotReadyAddresses: true
  selector: {{ $selector }}
  ports:
    - {name: peer, port: 2380}
{{- if .Values.networkPolicy.enabled }}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{ include "holdfast.labels" . }}
spec:
  podSelector:
    matchLabels: {{ $selector }}
  policyTypes: [Ingress]
  ingress:
    # The other members, and the Jobs, which would otherwise wait for them.
    - from:
        - podSelector:
            matchLabels: {{ include "holdfast.releaseSelector" . }}
      ports:
        - {port: 2379, protocol: TCP}
        - {port: 2380, protocol: TCP}
        - {port: 2380, protocol: UDP}
    {{- /* A rule with an empty "from" would allow everyone. */}}
    {{- with .Values.networkPolicy.clients }}
    - from: {{ toJson . }}
      ports:
        - {port: 2379, protocol: TCP}
    {{- end }}
    {{- with .Values.networkPolicy.monitoring }}
    - from: {{ toJson . }}
      ports:
        - {port: 4200, protocol: TCP}
    {{- end }}
{{- end }}
