# Rendered by `tiphys render` from the source of manifests/base; do not change this file.
apiVersion: v2
name: tiphys
appVersion: "0.11.0"
dependencies:
  - name: objects
    version: "0.11.0"
description: MySQL InnoDB Cluster runbooks for Argo Workflows
keywords:
  - mysql
  - innodb-cluster
  - argo-workflows
  - backup
sources:
  - https://github.com/tiphys/tiphys
type: application
version: "0.11.0"
