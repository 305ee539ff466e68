# docs/operations/kubernetes.md describes the procedures that use these values.

# The number of pods. Before you lower it, run `quartet leave` for each pod that will be removed.
replicaCount: 3

# There is no published image. Build packaging/Containerfile, and push it to your registry.
image:
  repository: localhost/quartet
  # Defaults to the chart's appVersion.
  tag: ""
  pullPolicy: IfNotPresent
imagePullSecrets: []

# Replaces the names of all objects, which are otherwise derived from the release's name.
fullnameOverride: ""
clusterDomain: cluster.local

# These apply only at bootstrap. `quartet settings --replicas` changes the second one later.
shards: 32
replicasPerShard: 3

# Worker threads of each node.
cores: 2
# --memory-limit as a share of resources.limits.memory. The rest is for connections, the log and
# backups.
memoryLimitPercent: 50
resources:
  requests:
    cpu: 500m
  limits:
    # Kubernetes also uses this as the request, unless one is given.
    memory: 2Gi

# Kubernetes does not allow changing these after the installation.
persistence:
  size: 10Gi
  # Empty selects the default class.
  storageClass: ""

# Use "::" if pods have IPv6 addresses.
listen: 0.0.0.0
ports:
  resp: 7001
  standalone: 7379
  http: 7101
  peer: 7201

service:
  type: ClusterIP
  annotations: {}

auth:
  # A Secret with the keys cluster-secret, password and admin-password. If empty, the chart
  # generates one, which upgrades and `helm uninstall` keep.
  existingSecret: ""

tls:
  # TLS for clients. The cluster secret encrypts the links between nodes in any case.
  enabled: true
  # A Secret with the keys tls.crt, tls.key and ca.crt. If empty, cert-manager or the chart issues
  # the certificate.
  existingSecret: ""
  certManager:
    # For example {name: my-ca, kind: ClusterIssuer}. The issuer must provide ca.crt.
    issuerRef: {}
  # Host names and IP addresses in addition to those of the pods, the Service and localhost.
  extraNames: []
  extraAddresses: []
  # The validity of a certificate that the chart issues.
  days: 730

# How long a stopping pod keeps serving, so that Services can remove it first.
stopDelaySeconds: 5
terminationGracePeriodSeconds: 60

# The pod field that becomes --zone, of at most 64 bytes. Replicas are spread across its values.
# Where pods carry their machine's topology labels, use
# "metadata.labels['topology.kubernetes.io/zone']". Empty sets no zone.
zoneFieldPath: spec.nodeName
# How strictly pods are spread: DoNotSchedule or ScheduleAnyway.
spread:
  machines: DoNotSchedule
  zones: ScheduleAnyway
nodeSelector: {}
tolerations: []
affinity: {}
priorityClassName: ""
podAnnotations: {}
podLabels: {}

# More options, variables and files for `quartet start`.
extraArgs: []
extraEnv: []
extraVolumes: []
extraVolumeMounts: []

podSecurityContext:
  runAsNonRoot: true
  runAsUser: 10001
  runAsGroup: 10001
  fsGroup: 10001
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile:
    type: RuntimeDefault
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities:
    drop: [ALL]

backup:
  enabled: false
  schedule: "17 3 * * *"
  keep: 7
  # Ends a job that hangs, which would block all later ones.
  timeoutSeconds: 21600
  # Used unless s3.url is set. The chart keeps the claim that it creates.
  volume:
    existingClaim: ""
    size: 50Gi
    storageClass: ""
  s3:
    # s3://BUCKET/PREFIX
    url: ""
    # A Secret whose keys become variables: AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY, and optionally
    # AWS_REGION and AWS_ENDPOINT_URL.
    existingSecret: ""
  # Also used by the restore job.
  resources:
    requests:
      cpu: 100m
      memory: 256Mi

restore:
  # Only for `helm install`: starts no nodes, and restores the first pod's volume from the location
  # under `backup`. Afterwards, upgrade with false.
  enabled: false
  # The name of a backup in that location. Empty selects the newest.
  name: ""

# For the Prometheus Operator. The job is named quartet, as the alerts in packaging/monitoring
# expect.
serviceMonitor:
  enabled: false
  interval: 15s
  labels: {}
  # A Secret with the keys username and password, for a user with +quartet|status. If empty,
  # Prometheus logs in as `default`.
  existingSecret: ""
