# One Tiphys installation per team namespace. See docs/helm.md#argo-cd.
# Replace both repoURLs, and copy common.yaml and teams/ to the folder tiphys/ of the second repository.
apiVersion: argoproj.io/v1alpha1
kind: ApplicationSet
metadata:
  name: tiphys
  namespace: argocd
spec:
  goTemplate: true
  goTemplateOptions: ["missingkey=error"]
  generators:
    - list:
        elements:
          - namespace: orders
            # "true" allows drain drills. See docs/install.md#node-permissions.
            nodePermissions: "false"
            eventsNamespace: ""
          - namespace: payments
            nodePermissions: "false"
            # The shared bus. Leave it empty unless the team's values enable events.
            eventsNamespace: events
  template:
    metadata:
      name: "tiphys-{{ .namespace }}"
    spec:
      project: default
      destination:
        server: https://kubernetes.default.svc
        namespace: "{{ .namespace }}"
      sources:
        - repoURL: https://git.example.com/mirrors/tiphys.git
          # The tag or commit from which you built the step image.
          targetRevision: v0.11.0
          path: charts/tiphys
          helm:
            releaseName: tiphys
            valueFiles:
              - $values/tiphys/common.yaml
              - "$values/tiphys/teams/{{ .namespace }}.yaml"
            # Parameters override the files, so a team cannot create objects outside its namespace by editing its file.
            parameters:
              - name: nodePermissions.enabled
                value: "{{ .nodePermissions }}"
              - name: events.namespace
                value: "{{ .eventsNamespace }}"
        - repoURL: https://git.example.com/platform/config.git
          targetRevision: main
          ref: values
      # Do not add the sync option Replace=true. It would erase the kill switch and the drill journal.
      syncPolicy:
        automated:
          prune: true
          selfHeal: true
