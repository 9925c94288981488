# The base, plus an endpoint for repository_dispatch events from one GitHub repository. Replace your-organization and
# your-repository in component/, and create the Secret tiphys-github with the key `secret`. `tiphys install --github
# OWNER/REPOSITORY` does both.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
namespace: tiphys
resources:
  - ../../base
components:
  - component
