# Rendered by `tiphys render` from the source of manifests/base; do not change this file.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: tiphys-delegation-@NAMESPACE@
  labels:
    app.kubernetes.io/part-of: tiphys
    tiphys.dev/part: delegation
spec:
  policyName: tiphys-delegation-@NAMESPACE@
  validationActions:
    - Deny
