# Only for set-resources, which can change StatefulSets and ConfigMaps.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: tiphys-resources
  namespace: tiphys
  labels:
    app.kubernetes.io/part-of: tiphys
---
# For set-resources, and for reap to roll it back. RBAC has no name patterns, so this role can patch any StatefulSet and
# ConfigMap in the namespace. The step patches only those of its cluster, and the journal of cluster locks.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: tiphys-resources
  labels:
    app.kubernetes.io/part-of: tiphys
rules:
  # Patch writes spec.podSpec, spec.mycnf and the record of the planned change.
  - apiGroups: ["mysql.oracle.com"]
    resources: ["innodbclusters"]
    verbs: ["get", "list", "patch"]
  - apiGroups: ["apps"]
    resources: ["statefulsets"]
    verbs: ["get", "patch"]
  - apiGroups: [""]
    resources: ["configmaps"]
    verbs: ["get", "patch"]
  # The root password, and the Routers' Service through which the test clients write.
  - apiGroups: [""]
    resources: ["secrets", "services"]
    verbs: ["get"]
  # Servers are evicted. Delete is for a pod that does not run with the new resources.
  - apiGroups: [""]
    resources: ["pods"]
    verbs: ["get", "list", "delete"]
  - apiGroups: [""]
    resources: ["pods/eviction"]
    verbs: ["create"]
  - apiGroups: [""]
    resources: ["resourcequotas"]
    verbs: ["list"]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: tiphys-resources
  labels:
    app.kubernetes.io/part-of: tiphys
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: tiphys-resources
subjects:
  - kind: ServiceAccount
    name: tiphys-resources
    namespace: tiphys
  # reap rolls back the changes of interrupted runs.
  - kind: ServiceAccount
    name: tiphys-reap
    namespace: tiphys
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: tiphys-resources-executor
  labels:
    app.kubernetes.io/part-of: tiphys
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: tiphys-executor
subjects:
  - kind: ServiceAccount
    name: tiphys-resources
    namespace: tiphys
---
# For the runs and rollbacks that replace a crashed server. While the group is down, the operator does not remove its
# finalizers from the deleted pod.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: tiphys-pod-finalizers
  labels:
    app.kubernetes.io/part-of: tiphys
rules:
  - apiGroups: [""]
    resources: ["pods"]
    verbs: ["patch"]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: tiphys-pod-finalizers
  labels:
    app.kubernetes.io/part-of: tiphys
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: tiphys-pod-finalizers
subjects:
  - kind: ServiceAccount
    name: tiphys-resources
    namespace: tiphys
  - kind: ServiceAccount
    name: tiphys-resizes
    namespace: tiphys
  - kind: ServiceAccount
    name: tiphys-config
    namespace: tiphys
  - kind: ServiceAccount
    name: tiphys-upgrades
    namespace: tiphys
  - kind: ServiceAccount
    name: tiphys-reap
    namespace: tiphys
