# The defaults install the team kit: templates, schedules, accounts and settings for the release's namespace.
# The manual is docs/helm.md in the Tiphys repository.

# The step image. To build it, use images/step/Dockerfile.
image:
  # Required for a first install, and with Argo CD. Default: the installed repository.
  repository: ""
  # Default: the chart's appVersion. The image must be built from the same version as the chart.
  tag: ""
  # For example sha256:0123... If set, it selects the image regardless of the tag.
  digest: ""

# Names of Secrets for a private registry. They are added to every ServiceAccount of the chart.
imagePullSecrets: []

s3:
  # The Secret with the keys bucket, endpoint, region, accessKey and secretKey. Only bucket is required.
  existingSecret: tiphys-s3

# Store backups and reports on a volume instead of a bucket. Set size or existingClaim. See docs/backup-volume.md.
backupVolume:
  # Size of a new claim, such as 100Gi. Uninstalling keeps the claim.
  size: ""
  existingClaim: ""
  # The versitygw image with its tag. Default: the tested version.
  image: ""
  # Create the S3 Secret with generated keys. Disable this with Argo CD, where each rendering would change them.
  createSecret: true

backupKey:
  # The Secret with the encryption key. Backups are encrypted only if this Secret exists.
  existingSecret: tiphys-backup-key

notifications:
  # The Secret with the keys urls and heartbeat-url. Notifications are sent only if this Secret exists.
  existingSecret: tiphys-notify

# Argo uploads reports itself, and cannot read the bucket's address from a Secret. Repeat it here.
artifactRepository:
  # Without a bucket, Argo uses its default artifact repository.
  bucket: ""
  # URL with http:// or https://. Default: AWS.
  endpoint: ""
  region: ""
  # Use a workload identity, such as IRSA, instead of accessKey and secretKey from the S3 Secret.
  useSDKCreds: false
  # Use sessionToken from the S3 Secret.
  useSessionToken: false
  # Use caBundle from the S3 Secret.
  useCABundle: false

# Keys of the ConfigMap tiphys-settings, such as max-concurrent-runs or s3-prefix. The kill switch is not among them.
settings: {}

slots:
  # Number of verify-backup runs that can work at the same time.
  verifications: 4

# Labels and annotations that count as if they were set on the InnoDBCluster of that name. For example:
#   orders:
#     labels:
#       tiphys.dev/backups: "on"
clusters: {}

# Partial InnoDBCluster specs, for the parameter `profile`. Every new cluster gets the profile `default`. For example:
#   default:
#     datadirVolumeClaimTemplate:
#       storageClassName: gp3
profiles: {}

argo:
  # The instanceID of the Argo Workflows controller, if it has one.
  instanceID: ""

delegation:
  # Create the admission policy and the Roles that delegate single runbooks (docs/access.md). Needs Kubernetes 1.30.
  enabled: false

nodePermissions:
  # Create the ClusterRoles for drain drills. Anyone who can create a pod in this namespace can then cordon any node and
  # evict any pod.
  enabled: false

events:
  # Create the webhook. This requires Argo Events.
  enabled: false
  # The namespace of a shared EventBus. Default: a new bus in the release's namespace.
  namespace: ""
  # The Secret with the webhook's bearer token, in the key token. It is in the same namespace as the bus.
  # Default: tiphys-webhook, or tiphys-NAMESPACE-webhook on a shared bus, where each team needs its own.
  existingSecret: ""

# The scopes that have their own webhook token: any of alerts, harmless and changes. Create each one's Secret first. It
# is named like the webhook's Secret, followed by -SCOPE. See docs/webhook.md#token-scopes.
# `auto` is [alerts], except that `helm upgrade` keeps the scopes of an existing webhook.
tokenScopes: auto

# The bus that the chart creates if events.namespace is empty. To change these values later, see docs/helm.md.
eventBus:
  # 1, 3 or 5.
  replicas: 1
  persistence:
    # Without a volume, all triggers stop when the bus's pod is replaced.
    enabled: true
    size: 2Gi
    # Default: the cluster's default storage class.
    storageClass: ""

activation:
  # Run a hook after each install, upgrade or sync, without which Argo can start new schedules 20 minutes late.
  enabled: true

networkPolicies:
  # Create the policies that allow Tiphys's pods only the connections in docs/platforms.md#network-policies.
  enabled: false

# Labels for every object and pod, including scratch clusters.
commonLabels: {}

# Environment variables for every container except those of the event bus, such as a proxy. For example:
#   - {name: HTTPS_PROXY, valueFrom: {secretKeyRef: {name: proxy, key: url}}}
#   - {name: NO_PROXY, value: "$(KUBERNETES_SERVICE_HOST),.svc"}
env: []

# Priority class of every pod.
priorityClassName: ""

# Tolerations for every pod.
tolerations: []

# Node selector for every pod.
nodeSelector: {}

# Annotations for every pod, such as those of a service mesh.
podAnnotations: {}

# Changes to the requests and limits in docs/install.md. `none` removes one. The key `all` applies to every container.
# The keys steps, measuring, reading, copying, archiver, executor, events, bus, busSidecars and gateway override it.
# For example:
#   all:
#     limits: {cpu: none}
#   copying:
#     requests: {cpu: 2, ephemeral-storage: 5Gi}
resources: {}

# Omit runAsUser, runAsGroup and fsGroup, so that OpenShift can assign them.
omitRunAsUser: false

# Omit the annotations that keep autoscalers from evicting steps. On GKE Autopilot, they request extended-duration pods.
allowEviction: false

serviceAccount:
  # Annotations for the ServiceAccounts that run steps, such as eks.amazonaws.com/role-arn.
  annotations: {}
