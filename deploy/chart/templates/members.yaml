{{- $name := include "holdfast.name" . }}
{{- $domain := include "holdfast.domain" . }}
{{- $scheme := include "holdfast.scheme" . }}
{{- $selector := include "holdfast.memberSelector" . }}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{ include "holdfast.labels" . }}
spec:
  serviceName: {{ $name }}-peers
  replicas: {{ if or .Values.restore.lineage .Values.recoverFrom }}0{{ else }}{{ .Values.replicaCount }}{{ end }}
  # The first pod cannot become ready by itself. Updates still replace one pod at a time.
  podManagementPolicy: Parallel
  updateStrategy: {{ toJson .Values.updateStrategy }}
  selector:
    matchLabels: {{ $selector }}
  template:
    metadata: {{- include "holdfast.podMetadata" (dict "root" . "component" "member") | nindent 6 }}
    spec:
      {{- include "holdfast.podFields" . | nindent 6 }}
      {{- $affinity := .Values.affinity | default dict | deepCopy }}
      {{- if .Values.onePerNode }}
        {{- $required := "requiredDuringSchedulingIgnoredDuringExecution" }}
        {{- $term := dict "topologyKey" "kubernetes.io/hostname" "labelSelector" (dict "matchLabels" (fromJson $selector)) }}
        {{- $terms := append (dig "podAntiAffinity" $required list $affinity) $term }}
        {{- $affinity = mergeOverwrite $affinity (dict "podAntiAffinity" (dict $required $terms)) }}
      {{- end }}
      {{- with $affinity }}
      affinity: {{ toJson . }}
      {{- end }}
      topologySpreadConstraints:
        {{- $zones := dict "topologyKey" "topology.kubernetes.io/zone" "maxSkew" 1 "whenUnsatisfiable" "ScheduleAnyway" }}
        {{- range .Values.topologySpreadConstraints | default (list $zones) }}
        {{- /* A constraint without a selector would match no pod. */}}
        - {{ set (deepCopy .) "labelSelector" (.labelSelector | default (dict "matchLabels" (fromJson $selector))) | toJson }}
        {{- end }}
      volumes: {{- include "holdfast.volumes" . | nindent 8 }}
      {{- with .Values.initContainers }}
      initContainers: {{ toJson . }}
      {{- end }}
      containers:
        - name: holdfast
          {{- include "holdfast.containerFields" . | nindent 10 }}
          args:
            - agent
            - --server
            - --name=$(POD_NAME)
            - --data-dir=/data/holdfast
            # Keeps releases apart if they share a key and reuse each other's pod addresses.
            - --datacenter={{ printf "%s/%s" .Release.Namespace $name | sha256sum | trunc 12 }}
            - --bootstrap-expect=$(REPLICA_COUNT)
            - --retry-join=$(JOIN_HOST)
            {{- if .Values.auth.enabled }}
            - --users-file=/users/users.yaml
            {{- end }}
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
            {{- range $flag, $value := include "holdfast.sourceFlags" . | fromYaml }}
            {{- /* Kubernetes would expand $(VARIABLE). */}}
            - {{ printf "--%s=%s" $flag (replace "$" "$$" $value) | quote }}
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
            - name: JOIN_HOST
              valueFrom:
                configMapKeyRef: {name: {{ $name }}, key: joinHost}
            {{- include "holdfast.env" . | nindent 12 }}
            # The remaining variables are for "kubectl exec POD -- holdfast ...".
            - {name: HOLDFAST_ENDPOINTS, value: "{{ $scheme }}://$(POD_NAME).{{ $domain }}:2379"}
            {{- if .Values.auth.enabled }}
            - {name: HOLDFAST_USERNAME, value: root}
            - {name: HOLDFAST_PASSWORD_FILE, value: /keys/root-password}
            {{- end }}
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
          volumeMounts:
            {{- include "holdfast.volumeMounts" . | nindent 12 }}
            {{- if .Values.auth.enabled }}
            - {name: users, mountPath: /users, readOnly: true}
            {{- end }}
            {{- if .Values.tls.enabled }}
            - {name: tls, mountPath: /tls, readOnly: true}
            {{- end }}
            {{- if .Values.tls.clientCertAuth }}
            - {name: client-tls, mountPath: /client-tls, readOnly: true}
            {{- end }}
            {{- if .Values.startFromSnapshot.existingClaim }}
            - {name: source, mountPath: /source, readOnly: true}
            {{- end }}
            {{- if or .Values.startFromSnapshot.existingSecret .Values.startFromBackup.existingSecret }}
            - {name: source-key, mountPath: /source-key, readOnly: true}
            {{- end }}
        {{- range .Values.sidecars }}
        - {{ toJson . }}
        {{- end }}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: {storage: {{ .Values.persistence.size }}}
        {{- with include "holdfast.storageClass" . }}
        storageClassName: {{ eq . "-" | ternary "" . | quote }}
        {{- end }}
{{- if .Values.pdb.create }}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{ include "holdfast.labels" . }}
spec:
  # This also applies to a single member, which would otherwise block every drain of its node.
  maxUnavailable: 1
  selector:
    matchLabels: {{ $selector }}
{{- end }}
