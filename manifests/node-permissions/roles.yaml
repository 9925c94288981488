# node-drain-drill needs these in addition to the runbook role, because a node's pods can be in any namespace. Anyone
# who can start this drill can drain any node that hosts a server of a cluster labelled tiphys.dev/drills=allowed.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: tiphys-drains
  labels:
    app.kubernetes.io/part-of: tiphys
    tiphys.dev/part: nodes
rules:
  # Patch cordons the node and records which run cordoned it.
  - apiGroups: [""]
    resources: ["nodes"]
    verbs: ["get", "list", "patch"]
  - apiGroups: [""]
    resources: ["pods"]
    verbs: ["list"]
  - apiGroups: [""]
    resources: ["pods/eviction"]
    verbs: ["create"]
  # The dry run reports how many evictions each budget allows, and whether a pod's volume is bound to the node.
  - apiGroups: ["policy"]
    resources: ["poddisruptionbudgets"]
    verbs: ["list"]
  - apiGroups: [""]
    resources: ["persistentvolumeclaims", "persistentvolumes"]
    verbs: ["list"]
  # Check whether other clusters with a member on the node also allow drills.
  - apiGroups: ["mysql.oracle.com"]
    resources: ["innodbclusters"]
    verbs: ["list"]
  # Those clusters may be declared as production in their own namespaces.
  - apiGroups: [""]
    resources: ["configmaps"]
    resourceNames: ["tiphys-clusters"]
    verbs: ["get"]
---
# switch-primary reads the state of the members' nodes. Without this role, it considers only their pods. check-cluster
# looks for leftover cordons. Without this role, it reports that check as unknown.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: tiphys-nodes
  labels:
    app.kubernetes.io/part-of: tiphys
    tiphys.dev/part: nodes
rules:
  - apiGroups: [""]
    resources: ["nodes"]
    verbs: ["get", "list"]
---
# upgrade-cluster reads the MySQL operator's version, in any namespace. Without this role, it uses the version in the
# cluster's own pods, which may be older. The rule allows only a list with a field selector for this one name.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: tiphys-upgrades
  labels:
    app.kubernetes.io/part-of: tiphys
    tiphys.dev/part: nodes
rules:
  - apiGroups: ["apps"]
    resources: ["deployments"]
    resourceNames: ["mysql-operator"]
    verbs: ["list"]
---
# incident-report reads the conditions of the members' nodes. Without this role, it relies on the pods' Events.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: tiphys-incidents
  labels:
    app.kubernetes.io/part-of: tiphys
    tiphys.dev/part: nodes
rules:
  - apiGroups: [""]
    resources: ["nodes"]
    verbs: ["get"]
---
# reap uncordons the nodes of drills that no longer exist.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: tiphys-reap
  labels:
    app.kubernetes.io/part-of: tiphys
    tiphys.dev/part: nodes
rules:
  - apiGroups: [""]
    resources: ["nodes"]
    verbs: ["get", "list", "patch"]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: tiphys-drains
  labels:
    app.kubernetes.io/part-of: tiphys
    tiphys.dev/part: nodes
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: tiphys-drains
subjects:
  - kind: ServiceAccount
    name: tiphys-drains
    namespace: tiphys
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: tiphys-nodes
  labels:
    app.kubernetes.io/part-of: tiphys
    tiphys.dev/part: nodes
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: tiphys-nodes
subjects:
  - kind: ServiceAccount
    name: tiphys-clones
    namespace: tiphys
  # A pod's status proves that its server is stopped only if its node is Ready. Without this permission, the user of
  # repair-cluster must confirm every absent member with `fenced`.
  - kind: ServiceAccount
    name: tiphys-incidents
    namespace: tiphys
  - kind: ServiceAccount
    name: tiphys-repairs
    namespace: tiphys
  - kind: ServiceAccount
    name: tiphys-runbooks
    namespace: tiphys
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: tiphys-upgrades
  labels:
    app.kubernetes.io/part-of: tiphys
    tiphys.dev/part: nodes
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: tiphys-upgrades
subjects:
  - kind: ServiceAccount
    name: tiphys-upgrades
    namespace: tiphys
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: tiphys-reap
  labels:
    app.kubernetes.io/part-of: tiphys
    tiphys.dev/part: nodes
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: tiphys-reap
subjects:
  - kind: ServiceAccount
    name: tiphys-reap
    namespace: tiphys
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: tiphys-incidents
  labels:
    app.kubernetes.io/part-of: tiphys
    tiphys.dev/part: nodes
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: tiphys-incidents
subjects:
  - kind: ServiceAccount
    name: tiphys-incidents
    namespace: tiphys
