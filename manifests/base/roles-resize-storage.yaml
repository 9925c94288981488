# For resize-storage. RBAC cannot restrict these rules to one cluster's objects, so the runbook has a separate account.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: tiphys-resizes
  namespace: tiphys
  labels:
    app.kubernetes.io/part-of: tiphys
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: tiphys-resizes
  labels:
    app.kubernetes.io/part-of: tiphys
rules:
  # Patch writes the lock and the new size.
  - apiGroups: ["mysql.oracle.com"]
    resources: ["innodbclusters"]
    verbs: ["get", "list", "patch"]
  - apiGroups: [""]
    resources: ["persistentvolumeclaims"]
    verbs: ["list", "patch"]
  # A claim template is immutable, so the StatefulSet is deleted without its pods and created again.
  - apiGroups: ["apps"]
    resources: ["statefulsets"]
    verbs: ["get", "delete"]
  # The StatefulSet is saved in CLUSTER-saved-statefulset. Get also reads the declared clusters and the journal.
  - apiGroups: [""]
    resources: ["configmaps"]
    verbs: ["get", "create", "delete"]
  - apiGroups: [""]
    resources: ["configmaps"]
    resourceNames: ["tiphys-drills"]
    verbs: ["patch"]
  # The step runs df in each server's container. WebSocket clients need get, and older clients need create.
  - apiGroups: [""]
    resources: ["pods/exec"]
    verbs: ["get", "create"]
  # If a file system needs a restart, members are evicted, and the pod of a server that is down is deleted.
  - apiGroups: [""]
    resources: ["pods"]
    verbs: ["get", "list", "delete"]
  - apiGroups: [""]
    resources: ["pods/eviction"]
    verbs: ["create"]
  # An automatic run stands back during other changes.
  - apiGroups: ["argoproj.io"]
    resources: ["workflows"]
    verbs: ["list"]
  # A volume driver reports in events why it cannot expand a claim.
  - apiGroups: [""]
    resources: ["events"]
    verbs: ["list"]
  # The step logs in to restart servers, and to wait until they have recovered.
  - apiGroups: [""]
    resources: ["secrets"]
    verbs: ["get"]
---
# reap needs this too, because an interrupted run can leave the StatefulSet missing.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: tiphys-statefulsets
  labels:
    app.kubernetes.io/part-of: tiphys
rules:
  - apiGroups: ["apps"]
    resources: ["statefulsets"]
    verbs: ["create"]
  # The admission plugin OwnerReferencesPermissionEnforcement requires this for the StatefulSet's owner reference.
  - apiGroups: ["mysql.oracle.com"]
    resources: ["innodbclusters/finalizers"]
    verbs: ["update"]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: tiphys-resizes
  labels:
    app.kubernetes.io/part-of: tiphys
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: tiphys-resizes
subjects:
  - kind: ServiceAccount
    name: tiphys-resizes
    namespace: tiphys
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: tiphys-statefulsets
  labels:
    app.kubernetes.io/part-of: tiphys
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: tiphys-statefulsets
subjects:
  - kind: ServiceAccount
    name: tiphys-resizes
    namespace: tiphys
  - kind: ServiceAccount
    name: tiphys-reap
    namespace: tiphys
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: tiphys-resizes-executor
  labels:
    app.kubernetes.io/part-of: tiphys
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: tiphys-executor
subjects:
  - kind: ServiceAccount
    name: tiphys-resizes
    namespace: tiphys
