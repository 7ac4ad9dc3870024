{{- $name := include "holdfast.name" . }}
{{- $domain := include "holdfast.domain" . }}
{{- $scheme := include "holdfast.scheme" . }}
{{- $selector := include "holdfast.memberLabels" . | fromYaml }}
# --bootstrap-expect must equal the number of members, or else a few empty pods could create a second cluster. It is not in
# the pod template, so that scaling restarts no member.
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "holdfast.labels" . | nindent 4 }}
data:
  replicaCount: {{ .Values.replicaCount | quote }}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "holdfast.labels" . | nindent 4 }}
spec:
  serviceName: {{ $name }}-peers
  replicas: {{ if or .Values.restore.lineage .Values.recoverFrom }}0{{ else }}{{ .Values.replicaCount }}{{ end }}
  # The first pod cannot become ready by itself. Updates still replace one pod at a time.
  podManagementPolicy: Parallel
  updateStrategy: {{ toJson .Values.updateStrategy }}
  selector:
    matchLabels: {{ toJson $selector }}
  template:
    metadata:
      labels: {{ merge (dict) $selector .Values.podLabels | toJson }}
      {{- with .Values.podAnnotations }}
      annotations: {{ toJson . }}
      {{- end }}
    spec:
      {{- if .Values.onePerNode }}
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels: {{ toJson $selector }}
      {{- end }}
      topologySpreadConstraints:
        - topologyKey: topology.kubernetes.io/zone
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: {{ toJson $selector }}
      {{- include "holdfast.pod" . | nindent 6 }}
        {{- if .Values.tls.enabled }}
        - name: tls
          secret: {secretName: {{ include "holdfast.tlsSecret" . | quote }}, defaultMode: 0440}
        {{- end }}
        {{- if .Values.tls.clientCertAuth }}
        - name: client-tls
          secret: {secretName: {{ include "holdfast.clientSecret" . | quote }}, defaultMode: 0440}
        {{- end }}
      containers:
        - name: holdfast
          args:
            - agent
            - --server
            - --name=$(POD_NAME)
            - --data-dir=/data/holdfast
            # Keeps releases apart if they share a key and reuse each other's pod addresses.
            - --datacenter={{ printf "%s/%s" .Release.Namespace $name | sha256sum | trunc 12 }}
            - --bootstrap-expect=$(REPLICA_COUNT)
            - --retry-join={{ $domain }}
            - --initial-root-password-file=/keys/root-password
            - --listen-client-urls={{ $scheme }}://0.0.0.0:2379
            - --listen-peer-urls=http://0.0.0.0:2380
            - --listen-ops-urls=http://0.0.0.0:4200
            - --advertise-client-urls={{ $scheme }}://$(POD_NAME).{{ $domain }}:2379
            - --initial-advertise-peer-urls=http://$(POD_NAME).{{ $domain }}:2380
            - --metrics-on-client-port=false
            {{- if .Values.tls.enabled }}
            - --cert-file=/tls/tls.crt
            - --key-file=/tls/tls.key
            {{- end }}
            {{- if .Values.tls.clientCertAuth }}
            - --trusted-ca-file=/tls/ca.crt
            - --client-cert-auth
            {{- end }}
            {{- if ne .Values.backup.location "none" }}
            - {{ printf "--snapshot-location=%s" .Values.backup.location | quote }}
            {{- end }}
            {{- range $flag, $value := .Values.settings }}
            {{- /* Helm reads numbers as floats, and would print large ones with an exponent. */}}
            - {{ printf "--%s=%v" $flag (kindIs "float64" $value | ternary (int64 $value) $value) | quote }}
            {{- end }}
          env:
            - name: POD_NAME
              valueFrom:
                fieldRef: {fieldPath: metadata.name}
            - name: REPLICA_COUNT
              valueFrom:
                configMapKeyRef: {name: {{ $name }}, key: replicaCount}
            {{- include "holdfast.env" . | nindent 12 }}
            # The remaining variables are for "kubectl exec POD -- holdfast ...".
            - {name: HOLDFAST_ENDPOINTS, value: "{{ $scheme }}://$(POD_NAME).{{ $domain }}:2379"}
            - {name: HOLDFAST_USERNAME, value: root}
            - {name: HOLDFAST_PASSWORD_FILE, value: /keys/root-password}
            {{- if .Values.tls.enabled }}
            - {name: HOLDFAST_CA_FILE, value: /tls/ca.crt}
            {{- end }}
            {{- if .Values.tls.clientCertAuth }}
            - {name: HOLDFAST_CERT_FILE, value: /client-tls/tls.crt}
            - {name: HOLDFAST_KEY_FILE, value: /client-tls/tls.key}
            {{- end }}
          ports:
            - {name: client, containerPort: 2379}
            - {name: peer, containerPort: 2380}
            - {name: ops, containerPort: 4200}
          # The member keeps serving until the Service has stopped sending it new connections.
          lifecycle:
            preStop:
              sleep: {seconds: 3}
          # The operations port opens before the data is loaded, so no startup probe is needed.
          livenessProbe:
            httpGet: {path: /healthz, port: ops}
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:
            httpGet: {path: /readyz, port: ops}
            periodSeconds: 2
            timeoutSeconds: 2
          {{- include "holdfast.container" . | nindent 10 }}
            {{- if .Values.tls.enabled }}
            - {name: tls, mountPath: /tls, readOnly: true}
            {{- end }}
            {{- if .Values.tls.clientCertAuth }}
            - {name: client-tls, mountPath: /client-tls, readOnly: true}
            {{- end }}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: {storage: {{ .Values.persistence.size }}}
        {{- with .Values.persistence.storageClass }}
        storageClassName: {{ quote . }}
        {{- end }}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "holdfast.labels" . | nindent 4 }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {{ toJson $selector }}
