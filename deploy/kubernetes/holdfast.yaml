# Clients connect to this service, which includes only the members that are ready.
apiVersion: v1
kind: Service
metadata:
  name: holdfast
  labels: {app.kubernetes.io/name: holdfast}
spec:
  selector: {app.kubernetes.io/name: holdfast}
  ports:
    - {name: client, port: 2379}
---
# This service gives each member a stable DNS name.
apiVersion: v1
kind: Service
metadata:
  name: holdfast-peers
  labels: {app.kubernetes.io/name: holdfast}
spec:
  clusterIP: None
  # A member is ready only when it has a quorum, so the members must find each other before they are ready.
  publishNotReadyAddresses: true
  selector: {app.kubernetes.io/name: holdfast}
  ports:
    - {name: peer, port: 2380}
    - {name: ops, port: 4200}
---
# The client port has no authentication until you enable it, so only labeled pods may connect. The policy has no effect
# unless the cluster's network plugin enforces it. The kubelet's probes are always allowed.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: holdfast
  labels: {app.kubernetes.io/name: holdfast}
spec:
  podSelector:
    matchLabels: {app.kubernetes.io/name: holdfast}
  policyTypes: [Ingress]
  ingress:
    - from:
        - podSelector:
            matchLabels: {app.kubernetes.io/name: holdfast}
      ports:
        - {port: 2379, protocol: TCP}
        - {port: 2380, protocol: TCP}
        - {port: 2380, protocol: UDP}
    - from:
        - podSelector:
            matchLabels: {holdfast-client: "true"}
      ports:
        - {port: 2379, protocol: TCP}
    - from:
        - podSelector:
            matchLabels: {holdfast-monitoring: "true"}
        - namespaceSelector:
            matchLabels: {holdfast-monitoring: "true"}
      ports:
        - {port: 4200, protocol: TCP}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: holdfast
  labels: {app.kubernetes.io/name: holdfast}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {app.kubernetes.io/name: holdfast}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: holdfast
  labels: {app.kubernetes.io/name: holdfast}
spec:
  serviceName: holdfast-peers
  replicas: 3
  # The first pod cannot become ready by itself. Updates still replace one pod at a time.
  podManagementPolicy: Parallel
  minReadySeconds: 5
  selector:
    matchLabels: {app.kubernetes.io/name: holdfast}
  template:
    metadata:
      labels: {app.kubernetes.io/name: holdfast}
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: {type: RuntimeDefault}
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels: {app.kubernetes.io/name: holdfast}
      containers:
        - name: holdfast
          image: holdfast
          imagePullPolicy: IfNotPresent
          args:
            - agent
            - --name=$(POD_NAME)
            - --server
            - --bootstrap-expect=3
            - --retry-join=holdfast-peers.$(POD_NAMESPACE).svc
            - --listen-client-urls=http://0.0.0.0:2379
            - --listen-peer-urls=http://0.0.0.0:2380
            - --listen-ops-urls=http://0.0.0.0:4200
            - --advertise-client-urls=http://$(POD_NAME).holdfast-peers.$(POD_NAMESPACE).svc:2379
            - --initial-advertise-peer-urls=http://$(POD_NAME).holdfast-peers.$(POD_NAMESPACE).svc:2380
            - --peer-auto-tls
          env:
            - name: POD_NAME
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            - name: POD_NAMESPACE
              valueFrom: {fieldRef: {fieldPath: metadata.namespace}}
            - name: HOLDFAST_ENCRYPT
              valueFrom: {secretKeyRef: {name: holdfast, key: encrypt}}
          ports:
            - {name: client, containerPort: 2379}
            - {name: peer, containerPort: 2380}
            - {name: gossip, containerPort: 2380, protocol: UDP}
            - {name: ops, containerPort: 4200}
          # The operations port opens before the data is loaded, so no startup probe is needed.
          livenessProbe:
            httpGet: {path: /healthz, port: ops}
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:
            httpGet: {path: /readyz, port: ops}
            periodSeconds: 2
            timeoutSeconds: 2
          # The storage quota is about one fifth of the memory limit.
          resources:
            requests: {cpu: 250m, memory: 2Gi}
            limits: {memory: 2Gi}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: data, mountPath: /data}
            - {name: tmp, mountPath: /tmp}
      volumes:
        - {name: tmp, emptyDir: {}}
  volumeClaimTemplates:
    - metadata: {name: data}
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: {storage: 8Gi}
