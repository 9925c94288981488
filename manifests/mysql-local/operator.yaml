apiVersion: v1
kind: ServiceAccount
metadata:
  name: mysql-local-operator
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: mysql-local-operator
  labels: {app.kubernetes.io/name: mysql-local-operator, app.kubernetes.io/part-of: tiphys}
spec:
  replicas: 1
  # Never run two operators, even during a rollout, because each could bootstrap its own group.
  strategy: {type: Recreate}
  selector:
    matchLabels: {app.kubernetes.io/name: mysql-local-operator}
  template:
    metadata:
      labels: {app.kubernetes.io/name: mysql-local-operator, app.kubernetes.io/part-of: tiphys}
    spec:
      serviceAccountName: mysql-local-operator
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        seccompProfile: {type: RuntimeDefault}
      containers:
        - name: operator
          image: registry.invalid/tiphys/mysql-local:9.7.4
          imagePullPolicy: IfNotPresent
          args: [operator]
          env:
            # Image of the cluster pods. The tag is the MySQL version.
            - {name: TIPHYS_MYSQL_IMAGE, value: registry.invalid/tiphys/mysql-local}
          resources:
            requests: {cpu: 100m, memory: 96Mi}
            limits: {memory: 512Mi}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: tmp, mountPath: /tmp}
      volumes:
        - {name: tmp, emptyDir: {}}
