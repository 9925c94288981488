# WordPress on the InnoDB Cluster `demo`, through its Router. First create the Secret with its salts (docs/reports.md),
# and its database:
#   tiphys submit create-database -p cluster=demo -p database=wordpress -p secret=wordpress-db --wait
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
namespace: tiphys
resources:
  - deployment.yaml
  - service.yaml
  - uploads.yaml
