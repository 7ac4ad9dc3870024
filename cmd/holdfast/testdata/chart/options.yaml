# The optional values that chart_test.go traces to the rendered objects.
global:
  imagePullSecrets: [shared, {name: both}]
  unrelated: {for: another chart}
fullnameOverride: kv
commonLabels: {team: shop}
podLabels: {tier: data}
podAnnotations: {example.com/pod: "1"}
imagePullSecrets: [{name: both}, own]
resources:
  requests: {ephemeral-storage: 1Gi}
  limits: {cpu: 2, ephemeral-storage: 2Gi}
tls:
  issuerRef: {name: ca}
  clientCertAuth: true
  extraDnsNames: ["*.example.com"]
  extraIpAddresses: [192.0.2.1]
backup: {envSecret: s3, region: eu-west-1}
serviceAccount: {create: true, annotations: {example.com/role: store}}
service: {type: LoadBalancer, annotations: {example.com/internal: "true"}}
prometheus: {podMonitor: true, rules: true, labels: {release: prometheus}}
affinity:
  nodeAffinity:
    preferredDuringSchedulingIgnoredDuringExecution: [{weight: 1, preference: {}}]
  podAntiAffinity:
    requiredDuringSchedulingIgnoredDuringExecution: [{topologyKey: rack}]
topologySpreadConstraints:
  - {topologyKey: rack, maxSkew: 2}
  - {topologyKey: row, labelSelector: {matchLabels: {team: shop}}}
nodeSelector: {disk: ssd}
tolerations: [{operator: Exists}]
priorityClassName: high
extraEnvVars: [{name: AWS_CA_BUNDLE, value: /ca/ca.crt}]
extraVolumes: [{name: ca, configMap: {name: ca, defaultMode: 0o440}}]
extraVolumeMounts: [{name: ca, mountPath: /ca}]
initContainers: [{name: prepare, image: busybox}]
sidecars: [{name: proxy, image: envoy}]
extraDeploy:
  - {kind: FromMap, metadata: {name: "{{ .Release.Name }}"}}
  - |
    kind: FromString
    metadata: {name: {{ include "holdfast.name" . }}}
