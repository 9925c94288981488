# Keeps a backup, tries a migration on a restored copy, and only then runs it on production.
apiVersion: argoproj.io/v1alpha1
kind: WorkflowTemplate
metadata:
  name: safe-migration
spec:
  entrypoint: main
  onExit: remove-copy
  arguments:
    parameters:
      - name: cluster
      - name: secret  # written by create-database
      - name: sql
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
        - - name: restore
            templateRef: {name: restore, template: call}
            arguments:
              parameters:
                - {name: cluster, value: &copy "copy-{{=split(workflow.uid, '-')[0]}}"}
                - {name: create, value: "true"}
                - {name: like, value: backup}
                - {name: servers, value: "1"}
                - {name: routers, value: "1"}
                - {name: backup, value: "{{steps.backup.outputs.parameters.backup}}"}
                - {name: keep-events-disabled, value: "true"}
        - - name: on-copy
            template: migrate
            arguments:
              parameters:
                - {name: cluster, value: *copy}
        - - name: on-production
            template: migrate
            arguments:
              parameters:
                - {name: cluster, value: "{{workflow.parameters.cluster}}"}

    # Replace the image and the command with your tool. It must connect to ROUTER: the Secret's host is production.
    - name: migrate
      inputs:
        parameters:
          - name: cluster
      serviceAccountName: migrations
      # Pod Security `restricted` and quotas need these settings, also for the two containers that Argo adds.
      securityContext: &pod-security
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        seccompProfile: {type: RuntimeDefault}
      podSpecPatch: &argo-containers |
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
        image: registry.invalid/tiphys/step:0.10.0
        securityContext: &container-security
          allowPrivilegeEscalation: false
          capabilities: {drop: [ALL]}
        resources: &resources
          requests: {cpu: 50m, memory: 128Mi}
          limits: {cpu: "1", memory: 512Mi}
        env:
          - name: ROUTER
            value: $({{=upper(replace(inputs.parameters.cluster, '-', '_'))}}_SERVICE_HOST)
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
                cursor.execute(environ["SQL"])
                while cursor.nextset():  # A later statement's error is raised only when its result is read.
                    pass

    - name: remove-copy
      serviceAccountName: tiphys-verifications
      securityContext: *pod-security
      podSpecPatch: *argo-containers
      container:
        image: registry.invalid/tiphys/step:0.10.0
        securityContext: *container-security
        resources: *resources
        args: ["{{workflow.namespace}}", *copy]
        command:
          - python
          - -c
          - |
            import sys
            from steps.api import connect_kube, poll

            namespace, copy = sys.argv[1:]
            kube, selector = connect_kube(namespace), f"mysql.oracle.com/cluster={copy}"
            if kube.find("innodbclusters", copy):
                kube.delete("innodbclusters", copy)
            if all(kube.find("innodbclusters", copy) or kube.all("pods", selector) for _ in poll(600, interval=2)):
                sys.exit(f"{copy} is still being deleted. Afterwards, delete its volumes and the Secret {copy}-root.")
            for claim in kube.all("persistentvolumeclaims", selector):
                kube.delete("persistentvolumeclaims", claim["metadata"]["name"])
            if kube.find("secrets", f"{copy}-root"):
                kube.delete("secrets", f"{copy}-root")
