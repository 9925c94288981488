# WordPress on InnoDB Cluster `demo`, through its Router: see docs/reports.md for the two Secrets that it needs
# before. For another cluster replace `demo` in database.yaml and deployment.yaml.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
namespace: tiphys
resources:
  - database.yaml
  - deployment.yaml
  - service.yaml
  - uploads.yaml
