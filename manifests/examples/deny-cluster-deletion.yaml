# Denies the deletion of an InnoDBCluster that has the label tiphys.dev/protected, in all namespaces.
# It needs Kubernetes 1.30. See docs/restore.md#the-cluster-was-deleted for its limits.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: tiphys-deny-cluster-deletion
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
      - apiGroups: [mysql.oracle.com]
        apiVersions: ["*"]
        operations: [DELETE]
        resources: [innodbclusters]
    objectSelector:
      matchExpressions:
        - key: tiphys.dev/protected
          operator: Exists
  validations:
    # As in the runbooks, any value that is not a spelling of "off" protects the cluster.
    - expression: oldObject.metadata.labels['tiphys.dev/protected'].lowerAscii() in ['off', 'false', 'no']
      reason: Forbidden
      message: This cluster is protected. To delete it, first set its label tiphys.dev/protected to off.
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: tiphys-deny-cluster-deletion
spec:
  policyName: tiphys-deny-cluster-deletion
  validationActions: [Deny]
