# An S3 server for trials, as used by `make cluster`: one versitygw pod with one volume and no TLS. Apply storage.yaml
# first, and create the Secret `s3` (ROOT_ACCESS_KEY, ROOT_SECRET_KEY); see docs/install.md.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
namespace: s3-local
resources:
  - s3.yaml
