# Keeps a backup, rehearses a migration on it, and only after a PASS runs it on production.
apiVersion: argoproj.io/v1alpha1
kind: WorkflowTemplate
metadata:
  name: safe-migration
spec:
  entrypoint: main
  arguments:
    parameters:
      - name: cluster
      - name: secret  # written by create-database
      - name: sql
      - {name: database, value: ""}  # needed if the cluster has several schemas
      - {name: max-write-downtime-seconds, value: "2"}
  templates:
    - name: main
      steps:
        - - name: backup
            templateRef: {name: backup, template: call}
            arguments:
              parameters:
                - {name: cluster, value: "{{workflow.parameters.cluster}}"}
                - {name: keep-days, value: "30"}
                - {name: note, value: "before {{workflow.name}}"}
        - - name: rehearse-migration
            templateRef: {name: rehearse-migration, template: call}
            arguments:
              parameters:
                - {name: cluster, value: "{{workflow.parameters.cluster}}"}
                - {name: sql, value: "{{workflow.parameters.sql}}"}
                - {name: database, value: "{{workflow.parameters.database}}"}
                - {name: max-write-downtime-seconds, value: "{{workflow.parameters.max-write-downtime-seconds}}"}
                - {name: backup, value: "{{steps.backup.outputs.parameters.backup}}"}
        - - name: on-production
            template: migrate

    - name: migrate
      serviceAccountName: migrations
      # Pod Security `restricted` and quotas need these settings, also for the two containers that Argo adds.
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        seccompProfile: {type: RuntimeDefault}
      podSpecPatch: |
        {
          "initContainers": [{
            "name": "init",
            "securityContext": {"allowPrivilegeEscalation": false, "capabilities": {"drop": ["ALL"]}},
            "resources": {"requests": {"cpu": "10m", "memory": "64Mi"}, "limits": {"cpu": "500m", "memory": "512Mi"}}
          }],
          "containers": [{
            "name": "wait",
            "securityContext": {"allowPrivilegeEscalation": false, "capabilities": {"drop": ["ALL"]}},
            "resources": {"requests": {"cpu": "10m", "memory": "64Mi"}, "limits": {"cpu": "500m", "memory": "512Mi"}}
          }]
        }
      container:
        image: registry.invalid/tiphys/step:0.11.0
        securityContext:
          allowPrivilegeEscalation: false
          capabilities: {drop: [ALL]}
        resources:
          requests: {cpu: 50m, memory: 128Mi}
          limits: {cpu: "1", memory: 512Mi}
        env:
          - name: ROUTER
            value: $({{=upper(replace(workflow.parameters.cluster, '-', '_'))}}_SERVICE_HOST)
          # Kubernetes expands variables in a value unless its dollar signs are doubled.
          - name: SQL
            value: "{{=replace(workflow.parameters.sql, '$', '$' + '$')}}"
          - name: user
            valueFrom:
              secretKeyRef: {name: "{{workflow.parameters.secret}}", key: user}
          - name: password
            valueFrom:
              secretKeyRef: {name: "{{workflow.parameters.secret}}", key: password}
          - name: database
            valueFrom:
              secretKeyRef: {name: "{{workflow.parameters.secret}}", key: database}
        command:
          - python
          - -c
          - |
            from os import environ
            from mysql.connector import connect

            login = {key: environ[key] for key in ("user", "password", "database")}
            with connect(host=environ["ROUTER"], port=6446, autocommit=True, use_pure=True, **login) as connection:
                cursor = connection.cursor(buffered=True)
                # While a statement waits for a table's lock, every later query on that table waits behind it.
                cursor.execute("SET SESSION lock_wait_timeout = 2, innodb_lock_wait_timeout = 2")
                cursor.execute(environ["SQL"])
                while cursor.nextset():  # A later statement's error is raised only when its result is read.
                    pass
