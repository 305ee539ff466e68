# docs/operations/kubernetes.md describes the procedures that use these values.

# The number of pods. A lower number is rejected until you have run `quartet leave` for each pod that
# it removes.
replicaCount: 3

# There is no published image. Build packaging/Containerfile, and push it to your registry.
image:
  repository: localhost/quartet
  # Defaults to the chart's appVersion.
  tag: ""
  # sha256:… If set, it selects the image, and the tag is only informative.
  digest: ""
  pullPolicy: IfNotPresent
imagePullSecrets: []
# Set this together with a new image to keep a rollback possible (--hold-upgrade). Setting it back to
# false finishes the upgrade, which cannot be undone.
holdUpgrade: false

# Replaces the names of all objects, which are otherwise derived from the release's name.
fullnameOverride: ""
clusterDomain: cluster.local
# Labels for all objects and pods.
commonLabels: {}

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

# An ordinary upgrade cannot change these. The documentation has the steps to enlarge the volumes.
persistence:
  size: 10Gi
  # Empty selects the default class.
  storageClass: ""

# Use "::" if pods have IPv6 addresses.
listen: 0.0.0.0
ports:
  resp: 7001
  standalone: 7379
  # Omitted if it is null.
  sentinel: 26379
  http: 7101
  peer: 7201

service:
  type: ClusterIP
  annotations: {}

# Limits incoming connections. Only the nodes can reach the peer port.
networkPolicy:
  enabled: false
  # The `from` entries that can reach the other ports, including Prometheus. Empty selects all pods
  # of this namespace.
  clients: []

# No pod uses the Kubernetes API, so the account needs no role.
serviceAccount:
  create: false
  # Empty selects the namespace's default account, or the name of the other objects with `create`.
  name: ""
  annotations: {}

auth:
  # A Secret with the keys cluster-secret, password, admin-password and optionally metrics-password.
  # If empty, the chart generates one, which upgrades, rollbacks and `helm uninstall` keep.
  existingSecret: ""
  # A Secret whose key users.acl is applied after each installation and upgrade. This deletes the
  # users that the file omits, except `default`.
  usersSecret: ""

tls:
  # TLS for clients. The cluster secret encrypts the links between nodes in any case.
  enabled: true
  # A Secret with the keys tls.crt, tls.key and ca.crt. If empty, cert-manager or the chart issues
  # the certificate.
  existingSecret: ""
  # The name that commands, jobs and Prometheus expect in the certificate. Set it if the certificate
  # lacks the names of the pods and the Service.
  serverName: ""
  # Trusts the system's CAs instead of ca.crt. Helm does so by itself if existingSecret has no such
  # key, but `helm template` cannot detect that.
  systemCAs: false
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

# Overrides initialDelaySeconds, periodSeconds, timeoutSeconds or failureThreshold. The defaults of
# the last three are 2, 2 and 900 for startup; 10, 5 and 3 for liveness; 2, 2 and 3 for readiness.
probes:
  startup: {}
  liveness: {}
  readiness: {}

# The pod field that becomes --zone, of at most 64 bytes. Replicas are spread across its values.
# Where pods carry their machine's topology labels, use
# "metadata.labels['topology.kubernetes.io/zone']". Empty sets no zone.
zoneFieldPath: spec.nodeName
# The region of these pods, for --region. Empty sets none.
region: ""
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

# Omits runAsUser, runAsGroup and fsGroup below, which OpenShift assigns.
openShift: false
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
  # Ends a job that hangs, which would block all later ones. An archiver has as long for its first base.
  timeoutSeconds: 21600
  # Used unless s3.url is set. The chart keeps the claim that it creates.
  volume:
    existingClaim: ""
    size: 50Gi
    storageClass: ""
    # Renders the chart's claim even if no backup goes there. With `helm template | kubectl apply`,
    # set it when you stop using the claim. Helm and Argo CD keep the claim without it.
    retain: false
  s3:
    # s3://BUCKET/PREFIX
    url: ""
    region: ""
    # The credentials need one of the next four values.
    # A Secret whose keys become variables: AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY, and optionally
    # AWS_REGION and AWS_ENDPOINT_URL. With one of the other three, it may have only the last two.
    existingSecret: ""
    # A Secret with an AWS credentials file in the key `credentials`. You can renew it at any time.
    credentialsSecret: ""
    # A role to assume with the pod's service account token. The role must trust the cluster's OIDC issuer.
    roleArn: ""
    # An existing service account for the pods that use the bucket, instead of that of the nodes. On
    # EKS, IRSA or Pod Identity can give it a role.
    serviceAccountName: ""
  # Runs an archiver, so that any time can be restored. It needs s3.url, and not `enabled` above.
  # After you disable it, run `quartet settings --archive off`.
  follow:
    enabled: false
    keepFor: 7d
  # Also used by the other jobs.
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
  # A time to restore from the archive in that location, such as "2027-01-01T14:03:00Z".
  time: ""
  # The ID of the cluster to restore, if the location has the data of several. Empty selects the newest.
  cluster: ""

# For the Prometheus Operator. The job is named quartet, as the alerts in packaging/monitoring
# expect.
serviceMonitor:
  enabled: false
  interval: 15s
  labels: {}
  # A Secret with the keys username and password, for a user with +quartet|status. If empty,
  # Prometheus logs in as `user`.
  existingSecret: ""
  # `metrics`, which can only read the metrics, or `default`. Empty selects `metrics` if Helm finds or
  # generates the key metrics-password. `helm template` cannot find it.
  user: ""

# The alerts of packaging/monitoring. They cover all clusters, so one release per Prometheus is enough.
prometheusRule:
  enabled: false
  # The address of your copy of docs/operations/monitoring.md. Each alert appends its #section.
  runbookBaseUrl: ""
  labels: {}
