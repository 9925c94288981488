# WordPress on the InnoDB Cluster `demo`, through its Router. First create the Secret with its salts, and its database:
#   for name in {AUTH,SECURE_AUTH,LOGGED_IN,NONCE}_{KEY,SALT}; do echo "WORDPRESS_$name=$(openssl rand -hex 32)"; done |
#     kubectl -n tiphys create secret generic wordpress-salts --from-env-file=/dev/stdin
#   tiphys submit create-database -p cluster=demo -p database=wordpress -p secret=wordpress-db --wait
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
namespace: tiphys
resources:
  - deployment.yaml
  - service.yaml
  - uploads.yaml
