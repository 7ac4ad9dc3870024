# See docs/guides/helm.md. NAME is fullnameOverride, or else the release's name, followed by "-holdfast" unless it contains that word.

# An umbrella chart shares these values with its subcharts. Its other global values are ignored.
global:
  # Overrides image.registry.
  imageRegistry: ""
  # Added to imagePullSecrets.
  imagePullSecrets: []
  # The defaults for persistence.storageClass, in this order. They do not change a release that Helm has installed.
  storageClass: ""
  defaultStorageClass: ""

# Choose it before the installation. The volumes are named after it. Each alias in an umbrella chart needs its own.
fullnameOverride: ""
# Labels for the pods and all objects, except for the volume claims and extraDeploy.
commonLabels: {}

image:
  # Replaces the registry in "repository", or is put in front if that has none.
  registry: ""
  # Required. There is no published image yet.
  repository: ""
  # Default: the chart's appVersion. To pin a digest, append @sha256:...
  tag: ""
  pullPolicy: IfNotPresent
# Names of Secrets, as NAME or {name: NAME}.
imagePullSecrets: []

# The number of members: 1, 3, 5 or 7. One member tolerates no failure. Read "Scaling" in the guide before you lower it.
replicaCount: 3

# The storage quota is about two fifths of the memory limit, and at most a tenth of the volume.
# There is no CPU limit, because throttling delays heartbeats. Add limits.cpu if your namespace requires it.
resources:
  requests:
    cpu: 250m
    memory: 2Gi
  limits:
    memory: 2Gi

# Each member's volume. Kubernetes does not allow changing these values in place; see "Enlarging the volumes" in the guide.
persistence:
  size: 8Gi
  # With "-", the claims bind only to volumes without a class. Default: the cluster's default storage class.
  storageClass: ""

# The Secret with the keys peer-key, root-password and backup-key, which you create. Default: NAME.
# It is mounted at /keys, so "settings" can refer to further keys as files.
existingSecret: ""

# The members keep these users and roles as declared, and root's password equal to root-password in the Secret.
# A name that is not listed stays as it is. To delete a user or a role, replace its entry with {name: NAME, absent: true}.
auth:
  # With false, a new cluster has no authentication. An existing cluster keeps its setting.
  enabled: true
  # - name: app
  #   existingSecret: app-store             # a Secret that you create
  #   existingSecretPasswordKey: password   # the default
  #   roles: [app]                          # from auth.roles, or "root"
  # - name: apiserver
  #   noPassword: true                      # requires tls.clientCertAuth
  #   roles: [app]
  users: []
  # - name: app
  #   permissions:                          # access is read, write or readwrite
  #     - {access: readwrite, prefix: /app/}
  #     - {access: read, key: /version}
  #     - {access: read, key: a, rangeEnd: b}
  #     - {access: readwrite, v2Path: /app/*}
  roles: []

# TLS for clients. Members always encrypt their own traffic with peer-key.
tls:
  enabled: true
  # The Secret with tls.crt, tls.key and ca.crt. Default: NAME-tls.
  secretName: ""
  # If this is set, cert-manager creates the Secrets, for example with {kind: Issuer, name: my-ca}.
  issuerRef: {}
  # With issuerRef, the certificate's common name. Default: NAME.NAMESPACE.svc, or NAME if that exceeds 64 bytes.
  commonName: ""
  # With issuerRef, further names and addresses of the certificate, such as those of a load balancer.
  extraDnsNames: []
  extraIpAddresses: []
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
  # The bucket's region. It overrides AWS_REGION in envSecret, and the cluster's region that EKS adds to the pods.
  region: ""

# A new cluster can start with the data and the users of one source, which it only reads. These values never affect an existing
# cluster. A source in a bucket is read with the settings in "backup", even if backup.location is "none".
startFromSnapshot:
  # A snapshot of etcd or Holdfast: either s3://BUCKET/KEY,
  location: ""
  # or a file in a volume claim. Every pod mounts the claim for as long as it is specified here.
  existingClaim: ""
  snapshotFilename: ""
  # For an encrypted snapshot, a Secret with its key in backup-key.
  existingSecret: ""
startFromBackup:
  # The backup.location of another cluster.
  location: ""
  # Required if that backup has several lineages. Quote this value and the next, or use --set-string.
  lineage: ""
  # A time such as "2027-01-05T09:30:00Z", or a revision. Default: the end of the backup.
  at: ""
  # A Secret with that backup's key in backup-key.
  existingSecret: ""

serviceAccount:
  create: false
  # Default: NAME with "create", and otherwise the namespace's default account.
  name: ""
  # With "create", for workload identity, such as {eks.amazonaws.com/role-arn: ARN}.
  annotations: {}

# The Service for clients. Clients outside Kubernetes also need an ipBlock in networkPolicy.clients.
service:
  type: ClusterIP
  annotations: {}

# Other flags of "holdfast agent", such as {snapshot-retain: 48}.
settings: {}

# Each list is the "from" of a network policy. An empty list allows no pod.
networkPolicy:
  enabled: true
  # The client port. By default, all pods of this namespace.
  clients:
    - podSelector: {}
  # The metrics and health checks, which need no authentication. By default, all pods.
  monitoring:
    - namespaceSelector: {}

# The pod disruption budget lets Kubernetes evict only one member at a time.
pdb:
  create: true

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
# Added to the rule of onePerNode.
affinity: {}
# Replaces the default, which prefers different zones. A constraint without a labelSelector selects the members.
topologySpreadConstraints: []
nodeSelector: {}
tolerations: []
priorityClassName: ""
podLabels: {}
podAnnotations: {}
# On OpenShift, which assigns these IDs, set each to 0, which omits it.
podSecurityContext:
  runAsUser: 65532
  runAsGroup: 65532
  fsGroup: 65532

# Additions to the pods of the members and of the recovery Jobs, in Kubernetes' own format.
extraEnvVars: []
extraVolumes: []
extraVolumeMounts: []
initContainers: []
# Further containers for the members only, because a Job would never complete with them.
sidecars: []
# Further objects, each as a map or a string. They are rendered as templates.
extraDeploy: []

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
