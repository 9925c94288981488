# The source of `tiphys install --backup-volume` and of the chart's value backupVolume, which also create the Secret
# tiphys-s3 and the artifact repository. See docs/backup-volume.md.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
resources:
  - gateway.yaml
