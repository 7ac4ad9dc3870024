# See docs/guides/helm.md. NAME is the release's name, followed by "-holdfast" unless it contains that word.

image:
  # Required. There is no published image yet.
  repository: ""
  # Default: the chart's appVersion. To pin a digest, append @sha256:...
  tag: ""
  pullPolicy: IfNotPresent
imagePullSecrets: []

# The number of members: 3, 5 or 7. Read "Scaling" in the guide before you lower it.
replicaCount: 3

# The storage quota is about two fifths of the memory limit, and at most a tenth of the volume.
resources:
  requests:
    cpu: 250m
    memory: 2Gi
  limits:
    memory: 2Gi

# Each member's volume. Kubernetes does not allow changing these values after the installation.
persistence:
  size: 8Gi
  # Default: the cluster's default storage class.
  storageClass: ""

# The Secret with the keys peer-key, root-password and backup-key, which you create. Default: NAME.
# It is mounted at /keys, so "settings" can refer to further keys as files.
existingSecret: ""

# TLS for clients. Members always encrypt their own traffic with peer-key.
tls:
  enabled: true
  # The Secret with tls.crt, tls.key and ca.crt. Default: NAME-tls.
  secretName: ""
  # If this is set, cert-manager creates the Secrets, for example with {kind: Issuer, name: my-ca}.
  issuerRef: {}
  # Require a client certificate from ca.crt. Its common name can replace a password, so anyone who can obtain a
  # certificate for "root" from this CA has full access.
  clientCertAuth: false
  # With clientCertAuth, the Secret with tls.crt and tls.key for "kubectl exec". Default: NAME-client-tls.
  clientSecretName: ""
clusterDomain: cluster.local

backup:
  # Required: s3://BUCKET/PATH in an existing bucket, or "none". Without a backup, the loss of all volumes yields an empty store.
  location: ""
  # A Secret with environment variables for the bucket, such as AWS_ACCESS_KEY_ID.
  envSecret: ""

serviceAccount:
  # An existing service account, for workload identity. Default: the namespace's default account.
  name: ""

# Other flags of "holdfast agent", such as {snapshot-retain: 48}.
settings: {}

# Each list is the "from" of a network policy. An empty list allows no pod.
networkPolicy:
  # The client port. By default, all pods of this namespace.
  clients:
    - podSelector: {}
  # The metrics and health checks, which need no authentication. By default, all pods.
  monitoring:
    - namespaceSelector: {}

# Objects for the Prometheus Operator.
prometheus:
  podMonitor: false
  # The alerting rules cover all Holdfast clusters that a Prometheus scrapes, so enable them in only one release.
  rules: false
  # The labels by which your Prometheus selects these objects, such as {release: prometheus}.
  labels: {}

# With OnDelete, a pod gets new values only when you delete it.
updateStrategy:
  type: RollingUpdate

# Place each member on a different node. Turn this off only to try the chart.
onePerNode: true
nodeSelector: {}
tolerations: []
priorityClassName: ""
podLabels: {}
podAnnotations: {}
# On OpenShift, which assigns these IDs, set each to null.
podSecurityContext:
  runAsUser: 65532
  runAsGroup: 65532
  fsGroup: 65532

# Disaster recovery. Setting restore.lineage or recoverFrom STOPS THE CLUSTER, and runs a Job on each volume.
# Remove these values when the Jobs have completed.
restore:
  # Fills empty volumes from this lineage of the backup. Quote it, or use --set-string.
  lineage: ""
  # A time such as "2027-01-05T09:30:00Z", or a revision. Default: the end of the backup.
  at: ""
# Recovers a lost quorum from the volume of this pod, and sets the data of the other pods aside.
recoverFrom: ""
# The lineage that the Jobs replace. They leave a volume of any other lineage alone, so a rollback changes no data. Quote it, or
# use --set-string. recoverFrom requires it. With restore.lineage, it is needed if the backup has a later lineage, or to set the
# data on the volumes aside.
recoverLineage: ""
# Recovers from that pod even if the backup has writes that the pod lacks, and discards those writes.
recoverIgnoreBackup: false
