# For people who only look: `tiphys clusters`, `runs`, `logs` and `wait`. Tiphys binds it to nobody. See docs/access.md.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: tiphys-viewer
  labels:
    app.kubernetes.io/part-of: tiphys
rules:
  - apiGroups: ["argoproj.io"]
    resources: ["workflows", "workflowtemplates", "cronworkflows"]
    verbs: ["get", "list"]
  - apiGroups: ["mysql.oracle.com"]
    resources: ["innodbclusters"]
    verbs: ["get", "list"]
  - apiGroups: [""]
    resources: ["pods"]
    verbs: ["get", "list"]
  - apiGroups: [""]
    resources: ["pods/log"]
    verbs: ["get"]
  # Other ConfigMaps can belong to applications, or hold the content of rejected requests.
  - apiGroups: [""]
    resources: ["configmaps"]
    resourceNames: ["tiphys-clusters", "tiphys-encryption", "tiphys-settings"]
    verbs: ["get"]
