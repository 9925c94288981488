# Settings that you can change at run time. The steps and Argo read them on each use.
#
# The kill switch is the key `drills`. "off" aborts running drills and refuses new ones, and an absent key means "on".
# The key `auto-repair` does the same for automatic repairs. This manifest omits both, so that a GitOps sync cannot
# reset them.
apiVersion: v1
kind: ConfigMap
metadata:
  name: tiphys-settings
  labels:
    app.kubernetes.io/part-of: tiphys
    # Lets Argo read s3-prefix, which is part of the keys of reports.
    workflows.argoproj.io/configmap-type: Parameter
  annotations:
    # Tells `tiphys token` which scopes of the webhook have their own Secret.
    tiphys.dev/token-scopes: alerts
data:
  # Maximum number of concurrent runbook runs. Further runs wait.
  max-concurrent-runs: "4"
  # Dry runs are counted separately, so that they do not wait for other runs.
  max-concurrent-dry-runs: "100"
  # For notifications (docs/notifications.md), add argo-ui-url: "https://argo.example.com" to get links, and
  # notify-successes: "on" or a list of templates to report successful runs too.
  # S3 options for backups and reports (docs/s3.md). The endpoint and keys are in the Secret tiphys-s3.
  # Path-style URLs: on, off, or auto (on for a custom endpoint, off for AWS).
  s3-path-style: "auto"
  # Server-side encryption: none (the bucket's default), AES256, or aws:kms with or without a key.
  s3-server-side-encryption: "none"
  s3-kms-key-id: ""
  # Storage class, such as STANDARD_IA. Empty uses the bucket's default.
  s3-storage-class: ""
  # Checksum sent with each write: crc32, or none for servers that reject the header.
  s3-checksum: "crc32"
  # A request is retried after this many seconds without a response.
  s3-timeout-seconds: "45"
