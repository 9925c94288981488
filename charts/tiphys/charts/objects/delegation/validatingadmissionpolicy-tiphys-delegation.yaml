# Rendered by `tiphys render` from the source of manifests/base; do not change this file.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: tiphys-delegation-@NAMESPACE@
  labels:
    app.kubernetes.io/part-of: tiphys
    tiphys.dev/part: delegation
spec:
  failurePolicy: Fail
  matchConstraints:
    namespaceSelector:
      matchLabels:
        kubernetes.io/metadata.name: '@NAMESPACE@'
    resourceRules:
      - apiGroups:
          - argoproj.io
        apiVersions:
          - '*'
        operations:
          - CREATE
          - UPDATE
        resources:
          - workflows
        scope: Namespaced
  validations:
    - expression: variables.creates && 'workflows.argoproj.io/resubmitted-from-workflow' in variables.labels || ['tiphys.dev/submitted-by', 'tiphys.dev/approved-by'].all(key, variables.annotations[?key].orValue(variables.user) == variables.user || !variables.creates && !(key in variables.changedAnnotations))
      message: you may record only your own name, NAME, as the submitter or approver (rule own-name)
      messageExpression: '"you may record only your own name, %s, as the submitter or approver (rule own-name)".format([variables.user])'
    - expression: '!variables.submits || (variables.runbook in variables.patterns && object.spec.workflowTemplateRef.all(key, key in [''name'']))'
      message: this is not a runbook that can be delegated; ask an administrator to run it (rule runbook)
    - expression: '!variables.submits || (variables.mayRun)'
      message: you may not run NAME on cluster NAME; ask for the verb run on runbooks.tiphys.dev with the name NAME (rule may-run)
      messageExpression: '"you may not run %s on cluster %s; ask for the verb run on runbooks.tiphys.dev with the name %s (rule may-run)".format([variables.runbook, variables.cluster, variables.runbook])'
    - expression: '!variables.submits || (object.spec.all(key, key in [''workflowTemplateRef'', ''arguments'', ''entrypoint'', ''priority'']))'
      message: a run may only name a runbook and its parameters; remove the other fields of its spec (rule spec)
    - expression: '!variables.submits || (!has(object.spec.entrypoint) || object.spec.entrypoint == variables.entrypoints[variables.runbook])'
      message: you may not choose another entrypoint; leave it unchanged (rule entrypoint)
    - expression: '!variables.submits || (!has(object.spec.priority) || object.spec.priority == variables.priorities[variables.runbook])'
      message: you may not choose another priority; omit it (rule priority)
    - expression: '!variables.submits || (object.spec.?arguments.orValue({}).all(key, key in [''parameters'']) && variables.parameters.all(p, has(p.name) && has(p.value) && size(p) == 2))'
      message: each argument must be a parameter with only a name and a value (rule arguments)
    - expression: '!variables.submits || (variables.parameters.all(p, variables.parameters.exists_one(other, other.name == p.name)))'
      message: set each parameter only once (rule unique-parameters)
    - expression: '!variables.submits || (size(variables.unsafe) == 0)'
      message: only an administrator may set the parameter NAME; omit it (rule safe-parameters)
      messageExpression: '"only an administrator may set the parameter %s; omit it (rule safe-parameters)".format([variables.unsafe[0].name])'
    - expression: '!variables.submits || (variables.given.all(p, !string(p.value).matches(''[{][{]'')))'
      message: a parameter contains two opening braces, which Argo would expand; use a literal value (rule no-tags)
    - expression: '!variables.submits || (size(variables.invalid) == 0)'
      message: the parameter NAME must match NAME (rule values)
      messageExpression: '"the parameter %s must match %s (rule values)".format([variables.invalid[0].name, variables.safe[variables.invalid[0].name]])'
    - expression: '!variables.submits || (variables.mayRunEverywhere || variables.given.all(p, p.name != ''from-cluster'' || p.value == variables.cluster) && variables.given.all(p, p.name != ''backup'' || p.value == ''latest'' || p.value == variables.cluster + string(p.value).find(''-[0-9]{8}-[0-9]{6}$'')))'
      message: you may not use another cluster's backup; ask for the verb run on runbooks.tiphys.dev for all clusters (rule own-backups)
    - expression: '!variables.submits || (object.metadata.all(key, key in [''name'', ''generateName'', ''namespace'', ''labels'', ''annotations'', ''uid'', ''creationTimestamp'', ''generation'', ''managedFields'', ''resourceVersion'']))'
      message: a run may not have owners or finalizers; remove them (rule metadata)
    - expression: '!variables.submits || (object.metadata.name.matches(''^'' + variables.runbook + ''-[bcdfghj-np-tv-xz24-9]{5}$''))'
      message: you may not choose a run's name; omit it, and use the generateName NAME- (rule generated-name)
      messageExpression: '"you may not choose a run''s name; omit it, and use the generateName %s- (rule generated-name)".format([variables.runbook])'
    - expression: '!variables.submits || (variables.labels.all(key, key in [''workflows.argoproj.io/creator'', ''workflows.argoproj.io/creator-email'', ''workflows.argoproj.io/creator-preferred-username'', ''workflows.argoproj.io/controller-instanceid'', ''submit-from-ui''] || key == ''tiphys.dev/trigger'' && variables.labels[key] == ''submit'' || key == ''workflows.argoproj.io/workflow-template'' && variables.labels[key] == variables.runbook))'
      message: you may not add labels or resubmit a run; submit the runbook without labels (rule labels)
    - expression: '!variables.submits || (variables.labels[?''workflows.argoproj.io/controller-instanceid''].orValue('''') == variables.instance)'
      message: the label workflows.argoproj.io/controller-instanceid must equal that of the runbook (rule controller)
    - expression: '!variables.submits || (variables.annotations.all(key, key in [''tiphys.dev/submitted-by'']))'
      message: a run may have only the annotation tiphys.dev/submitted-by; remove the others (rule annotations)
    - expression: '!variables.submits || (variables.isOwn || variables.mayClaim && variables.creator != '''' && !variables.creator.matches(''system[:-]serviceaccount[:-]''))'
      message: put your name in tiphys.dev/submitted-by; use `tiphys submit`, or with SSO ask for the verb claim-name (rule submitter)
    - expression: '!variables.submits || (object.?status.orValue({}).all(key, key == ''storedTemplates'' || object.status[key] == null))'
      message: a new run may not have a status; remove it (rule status)
    - expression: '!variables.submits || (object.?status.?storedTemplates.orValue({}).all(key, !key.endsWith(''/'') && key == ''namespaced/'' + variables.runbook + ''/'' + object.status.storedTemplates[key].?name.orValue('''')))'
      message: a new run may store only its runbook's templates; remove its status (rule stored-templates)
    - expression: '!variables.updates || (variables.changedMetadata.all(key, key in [''labels'', ''annotations'', ''uid'', ''creationTimestamp'', ''generation'', ''managedFields'', ''resourceVersion'']))'
      message: you may not change a run's owners or finalizers (rule same-metadata)
    - expression: '!variables.updates || (variables.changedLabels.all(key, key in [''workflows.argoproj.io/actor'', ''workflows.argoproj.io/actor-email'', ''workflows.argoproj.io/actor-preferred-username'', ''workflows.argoproj.io/action'']))'
      message: you may not relabel or retry a run; submit a new one (rule same-labels)
    - expression: '!variables.updates || (variables.changedAnnotations.all(key, variables.answers && key == ''tiphys.dev/approved-by''))'
      message: you may not change a run's annotations (rule same-annotations)
    - expression: '!variables.updates || (variables.changedSpec.all(key, variables.stops && key == ''shutdown'' && object.spec.?shutdown.orValue('''') in [''Stop'', ''Terminate'']))'
      message: you may change a run's spec only to stop or terminate it (rule same-spec)
    - expression: '!variables.stops || (variables.isOwn || variables.mayRun && variables.submitter == '''' && variables.actor == variables.creator && variables.mayClaim && variables.actor != '''' && !variables.actor.matches(''system[:-]serviceaccount[:-]''))'
      message: you may stop only your own runs; ask the submitter or an administrator (rule own-run)
    - expression: '!variables.answers || (variables.mayApprove)'
      message: you may not approve NAME on cluster NAME; ask for the verb approve on runbooks.tiphys.dev with the name NAME (rule may-approve)
      messageExpression: '"you may not approve %s on cluster %s; ask for the verb approve on runbooks.tiphys.dev with the name %s (rule may-approve)".format([variables.runbook, variables.cluster, variables.runbook])'
    - expression: '!variables.answers || (!variables.isOwn)'
      message: you may not approve your own run; ask another approver (rule second-person)
    - expression: '!variables.answers || (!(variables.mayClaim && variables.mayRun))'
      message: an account with the verb claim-name may not approve a runbook that it may run; ask another approver (rule second-account)
    - expression: '!variables.answers || (variables.changedStatus.all(key, key in [''nodes'']))'
      message: you may only answer a form, and not in compressed or offloaded nodes; ask an administrator (rule same-status)
    - expression: '!variables.answers || (variables.changedNodes.all(id, id in oldObject.status.nodes && id in object.status.nodes && oldObject.status.nodes[id].type == ''Suspend'' && oldObject.status.nodes[id].phase == ''Running'' && has(oldObject.status.nodes[id].outputs)))'
      message: you may change only a form that is waiting for an answer (rule open-form)
    - expression: '!variables.answers || (variables.changedNodes.all(id, (object.status.nodes[id].filter(k, !(k in oldObject.status.nodes[id]) || object.status.nodes[id][k] != oldObject.status.nodes[id][k]) + oldObject.status.nodes[id].filter(k, !(k in object.status.nodes[id]))).all(key, key in [''phase'', ''finishedAt'', ''message'', ''outputs''])))'
      message: you may change only the answer of a form (rule form-fields)
    - expression: '!variables.answers || (variables.forms.all(form, form.outputs in [{''parameters'': [{''name'': ''approve'', ''value'': ''YES''}]}, {''parameters'': [{''name'': ''approve'', ''value'': ''NO''}]}] && form.phase in [''Running'', ''Succeeded'']))'
      message: answer the form with approve=YES or approve=NO (rule answer)
    - expression: '!variables.answers || (variables.forms.all(form, !has(form.finishedAt) || form.finishedAt == null || form.finishedAt.matches(''^[-0-9]+T[:.0-9]+Z$'') && timestamp(form.finishedAt) > timestamp(0)))'
      message: the form's finishedAt must be a time in UTC (rule answer-time)
    - expression: '!variables.answers || (variables.forms.all(form, has(form.message) ? form.message == ''Resumed by: map[User:'' + variables.user + '']'' || form.message.matches(''^Resumed by: map.[^{]*User:[^{]+]$'') && variables.mayClaim && form.message != '''' && !form.message.matches(''system[:-]serviceaccount[:-]'') : variables.approver == variables.user || form.phase == ''Running'' && (variables.actor == variables.userLabel || variables.mayClaim && variables.actor != '''' && !variables.actor.matches(''system[:-]serviceaccount[:-]''))))'
      message: put your name in tiphys.dev/approved-by; use `tiphys resume`, or with SSO ask for the verb claim-name (rule approver)
  variables:
    - name: instance
      expression: '''@INSTANCE_ID@'''
    - name: creates
      expression: request.operation == 'CREATE'
    - name: run
      expression: 'variables.creates ? object : oldObject'
    - name: runbook
      expression: variables.run.spec.?workflowTemplateRef.?name.orValue('')
    - name: parameters
      expression: variables.run.spec.?arguments.?parameters.orValue([])
    - name: cluster
      expression: string(variables.parameters.filter(p, p.name == 'cluster')[?0].?value.orValue(''))
    - name: labels
      expression: object.metadata.?labels.orValue({})
    - name: annotations
      expression: object.metadata.?annotations.orValue({})
    - name: submitter
      expression: variables.run.metadata.?annotations[?'tiphys.dev/submitted-by'].orValue('')
    - name: creator
      expression: variables.run.metadata.?labels[?'workflows.argoproj.io/creator'].orValue('')
    - name: approver
      expression: variables.annotations[?'tiphys.dev/approved-by'].orValue('')
    - name: actor
      expression: variables.labels[?'workflows.argoproj.io/actor'].orValue('')
    - name: user
      expression: request.userInfo.username
    - name: dashed
      expression: 'variables.user.split('''').map(c, c.matches(''[-_.a-zA-Z0-9]'') ? c : ''-'').join('''')'
    - name: userLabel
      expression: variables.dashed.find('.{0,63}$').find('[a-zA-Z0-9](.*[a-zA-Z0-9])?')
    - name: isOwn
      expression: 'variables.submitter != '''' ? variables.submitter == variables.user : variables.creator != '''' && variables.creator == variables.userLabel'
    - name: runsOwnCode
      expression: authorizer.group('').resource('pods').namespace(request.namespace).check('create').allowed() || authorizer.group('argoproj.io').resource('workflowtemplates').namespace(request.namespace).check('patch').allowed()
    - name: isExempt
      expression: variables.runsOwnCode || authorizer.group('tiphys.dev').resource('runbooks').namespace(request.namespace).check('administer').allowed()
    - name: mayRunEverywhere
      expression: authorizer.group('tiphys.dev').resource('runbooks').namespace(request.namespace).name(variables.runbook).check('run').allowed()
    - name: mayRun
      expression: variables.mayRunEverywhere || authorizer.group('tiphys.dev').resource('runbooks').namespace(request.namespace).subresource(variables.cluster).name(variables.runbook).check('run').allowed()
    - name: mayApprove
      expression: authorizer.group('tiphys.dev').resource('runbooks').namespace(request.namespace).name(variables.runbook).check('approve').allowed() || authorizer.group('tiphys.dev').resource('runbooks').namespace(request.namespace).subresource(variables.cluster).name(variables.runbook).check('approve').allowed()
    - name: mayClaim
      expression: authorizer.group('tiphys.dev').resource('runbooks').namespace(request.namespace).check('claim-name').allowed()
    - name: changedMetadata
      expression: (object.?metadata.orValue({}).filter(k, !(k in oldObject.?metadata.orValue({})) || object.?metadata.orValue({})[k] != oldObject.?metadata.orValue({})[k]) + oldObject.?metadata.orValue({}).filter(k, !(k in object.?metadata.orValue({}))))
    - name: changedLabels
      expression: (object.metadata.?labels.orValue({}).filter(k, !(k in oldObject.metadata.?labels.orValue({})) || object.metadata.?labels.orValue({})[k] != oldObject.metadata.?labels.orValue({})[k]) + oldObject.metadata.?labels.orValue({}).filter(k, !(k in object.metadata.?labels.orValue({}))))
    - name: changedAnnotations
      expression: (object.metadata.?annotations.orValue({}).filter(k, !(k in oldObject.metadata.?annotations.orValue({})) || object.metadata.?annotations.orValue({})[k] != oldObject.metadata.?annotations.orValue({})[k]) + oldObject.metadata.?annotations.orValue({}).filter(k, !(k in object.metadata.?annotations.orValue({}))))
    - name: changedSpec
      expression: (object.?spec.orValue({}).filter(k, !(k in oldObject.?spec.orValue({})) || object.?spec.orValue({})[k] != oldObject.?spec.orValue({})[k]) + oldObject.?spec.orValue({}).filter(k, !(k in object.?spec.orValue({}))))
    - name: changedStatus
      expression: (object.?status.orValue({}).filter(k, !(k in oldObject.?status.orValue({})) || object.?status.orValue({})[k] != oldObject.?status.orValue({})[k]) + oldObject.?status.orValue({}).filter(k, !(k in object.?status.orValue({}))))
    - name: changedNodes
      expression: (object.?status.?nodes.orValue({}).filter(k, !(k in oldObject.?status.?nodes.orValue({})) || object.?status.?nodes.orValue({})[k] != oldObject.?status.?nodes.orValue({})[k]) + oldObject.?status.?nodes.orValue({}).filter(k, !(k in object.?status.?nodes.orValue({}))))
    - name: forms
      expression: variables.changedNodes.map(id, object.status.nodes[id])
    - name: submits
      expression: variables.creates && !variables.isExempt
    - name: updates
      expression: '!variables.creates && !variables.isExempt'
    - name: answers
      expression: variables.updates && size(variables.changedStatus) > 0
    - name: stops
      expression: variables.updates && !variables.answers
    - name: entrypoints
      expression: '{"backup": "backup", "check-cluster": "check-cluster", "delete-cluster": "delete", "deploy-cluster": "deploy-cluster-steps", "failover-drill": "failover-drill", "game-day": "game-day", "incident-report": "incident-report", "load-sample-data": "load-sample-data-steps", "node-drain-drill": "node-drain-drill", "prune-backups": "prune-backups", "recover-table": "recover", "restore": "restore", "rolling-restart": "rolling-restart-steps", "scale-cluster": "scale-cluster-steps", "set-config": "set-config-steps", "set-topology": "topology", "switch-primary": "switch-primary-steps", "upgrade-cluster": "upgrade", "verify-backup": "verify-backup"}'
    - name: priorities
      expression: '{"backup": 0, "check-cluster": 0, "delete-cluster": 0, "deploy-cluster": 0, "failover-drill": 0, "game-day": 0, "incident-report": 0, "load-sample-data": 0, "node-drain-drill": 0, "prune-backups": 0, "recover-table": 10, "restore": 10, "rolling-restart": 0, "scale-cluster": 0, "set-config": 0, "set-topology": 0, "switch-primary": 10, "upgrade-cluster": 0, "verify-backup": 0}'
    - name: defaults
      expression: '{"backup": {"cluster": "", "include": "", "exclude": "", "parallel": "4", "method": "tiphys", "server": "", "rate-limit": "0", "lock-timeout": "30", "memory": "", "allow-diverged": "false", "exact-json": "true", "differential": "false", "base-age-days": "7", "keep-days": "", "note": ""}, "check-cluster": {"cluster": "", "fail-on": "critical", "print-json": "false"}, "delete-cluster": {"cluster": "", "dry-run": "true", "make-backup": "", "accept": ""}, "deploy-cluster": {"cluster": "", "servers": "", "routers": "", "version": "", "mycnf": "", "storage": "", "environment": "keep", "drills": "keep", "backups": "keep", "binlogs": "keep", "timeout-seconds": "", "join-guard": "keep", "cpu": "", "memory": "", "storage-class": "", "profile": "", "dry-run": "false", "ttl": "", "accept": ""}, "failover-drill": {"cluster": "", "fault": "", "survivor": "primary", "allow-outage": "false", "dry-run": "false", "hold-seconds": "30", "app-url": "", "app-verify-tls": "true", "max-write-downtime-seconds":
        "30", "max-lost-writes": "0", "steady-seconds": "3", "settle-seconds": "2", "timeout-seconds": "0", "write-interval-ms": "20", "writers": "4", "readers": "2", "keep-ledger": "false", "abort-no-quorum-seconds": "30", "abort-no-primary-seconds": "90", "abort-write-downtime-seconds": "0", "transaction-seconds": "20", "accept": "", "max-app-downtime-seconds": "", "max-pause-seconds": ""}, "game-day": {"cluster": "", "drills": "switchover, router-kill, crash", "allow-outage": "false", "dry-run": "false", "on-failure": "continue", "steady-limit-seconds": "360", "drill-limit-minutes": "60", "min-score": "0", "fail-on-regression": "false", "regression-percent": "50", "regression-floor-seconds": "1"}, "incident-report": {"cluster": "", "reason": "", "since": "1h", "wait-seconds": "45", "operator-namespace": "mysql-operator"}, "load-sample-data": {"cluster": "", "rows": "100000", "schema": "employees", "seed": "1", "parallel": "3", "replace": "false"}, "node-drain-drill": {"cluster": "", "target":
        "primary", "node": "", "switchover-first": "false", "eviction-seconds": "0", "delete-emptydir-data": "", "force": "", "empty-dir": "", "unmanaged": "", "dry-run": "false", "hold-seconds": "10", "spread-members": "true", "app-url": "", "app-verify-tls": "true", "max-write-downtime-seconds": "30", "max-lost-writes": "0", "steady-seconds": "3", "settle-seconds": "2", "timeout-seconds": "0", "write-interval-ms": "20", "writers": "4", "readers": "2", "keep-ledger": "false", "abort-no-quorum-seconds": "30", "abort-no-primary-seconds": "90", "abort-write-downtime-seconds": "0", "transaction-seconds": "20", "accept": "", "max-app-downtime-seconds": "", "max-pause-seconds": ""}, "prune-backups": {"cluster": "", "keep-last": "", "keep-daily": "", "keep-weekly": "", "keep-monthly": "", "max-age-days": "", "max-count": "", "dry-run": "true", "adopt": "", "keep-hourly": ""}, "recover-table": {"cluster": "", "tables": "", "until": "", "until-gtid": "", "before-gtid": "", "skip-gtid": "", "accept":
        "", "backup": "latest", "replace": "false", "dry-run": "false", "from-bucket": "", "from-namespace": ""}, "restore": {"cluster": "", "backup": "", "from-cluster": "", "create": "false", "role": "auto", "schemas": "", "tables": "", "replace": "false", "invisible-key": "false", "accept-missing": "false", "parallel": "4", "accept": "", "keep-events-disabled": "", "until": "", "until-gtid": "", "before-gtid": "", "skip-gtid": "", "like": "", "servers": "", "routers": "", "version": "", "mycnf": "", "storage": "", "environment": "keep", "drills": "keep", "backups": "keep", "binlogs": "keep", "timeout-seconds": "", "join-guard": "keep", "clone": "auto", "abandon": "false", "dry-run": "false", "from-bucket": "", "from-namespace": "", "cpu": "", "memory": "", "storage-class": "", "profile": "", "mask": "", "ttl": ""}, "rolling-restart": {"cluster": "", "method": "pod", "since": "", "member-timeout-seconds": "0", "measure": "true", "app-url": "", "app-verify-tls": "true", "allow-outage":
        "false", "dry-run": "false", "transaction-seconds": "20", "accept": "", "max-pause-seconds": ""}, "scale-cluster": {"cluster": "", "servers": "", "routers": "", "delete-claims": "false", "allow-outage": "false", "dry-run": "false", "timeout-seconds": "", "transaction-seconds": "", "accept": "", "max-pause-seconds": ""}, "set-config": {"cluster": "", "settings": "", "member-timeout-seconds": "0", "allow-outage": "false", "dry-run": "false", "transaction-seconds": "20", "accept": "", "max-pause-seconds": ""}, "set-topology": {"cluster": "", "mode": "", "primary": "", "lifetime": "", "accept": "", "timeout-seconds": "120", "dry-run": "false", "transaction-seconds": "", "max-pause-seconds": ""}, "switch-primary": {"cluster": "", "to": "", "measure": "true", "app-url": "", "app-verify-tls": "true", "transaction-seconds": "20", "timeout-seconds": "60", "dry-run": "false", "accept": "", "off-node": "", "max-pause-seconds": ""}, "upgrade-cluster": {"cluster": "", "version": "", "backup-max-age":
        "24h", "make-backup": "false", "accept": "", "measure": "true", "allow-outage": "false", "dry-run": "false", "sync-paused": "false", "member-timeout-seconds": "0", "transaction-seconds": "20", "rehearse": "true", "max-pause-seconds": ""}, "verify-backup": {"cluster": "", "backup": "latest", "mode": "full", "servers": "1", "queries": "", "query-seconds": "60", "max-rto": "", "max-age": "", "parallel": "4", "timeout-seconds": "900", "compare": "backup", "compare-server": "", "rate-limit": "0", "accept": "", "from-bucket": "", "from-namespace": ""}}'
    - name: patterns
      expression: '{"backup": {"cluster": "^[a-z0-9-]*$", "parallel": "^-?[0-9.]+$", "method": "^(tiphys|operator|physical)$", "server": "^[a-z0-9.-]*$", "rate-limit": "^-?[0-9.]+$", "lock-timeout": "^-?[0-9.]+$", "memory": "^-?[0-9.]+$", "keep-days": "^-?[0-9.]+$"}, "check-cluster": {"cluster": "^[a-z0-9-]*$", "fail-on": "^(critical|warning|never)$", "print-json": "^(true|false)$"}, "delete-cluster": {"cluster": "^[a-z0-9-]*$", "accept": "^(|applications)$"}, "deploy-cluster": {"cluster": "^[a-z0-9-]*$", "servers": "^-?[0-9.]+$", "routers": "^-?[0-9.]+$", "version": "^[0-9.]*$", "storage": "^[0-9A-Za-z.]*$", "timeout-seconds": "^-?[0-9.]+$", "cpu": "^[0-9A-Za-z. ]*$", "memory": "^[0-9.kKMGTPi]*$", "storage-class": "^[a-z0-9.-]*$", "profile": "^[A-Za-z0-9_.,-]*$", "dry-run": "^(true|false)$", "ttl": "^[0-9smhd]*$"}, "failover-drill": {"cluster": "^[a-z0-9-]*$", "fault": "^(switchover|delete\\-pod|crash|restart\\-container|freeze|partition|router\\-kill|quorum\\-loss|full\\-outage)$", "survivor":
        "^(primary|secondary)$", "dry-run": "^(true|false)$", "hold-seconds": "^-?[0-9.]+$", "max-write-downtime-seconds": "^-?[0-9.]+$", "max-lost-writes": "^-?[0-9.]+$", "steady-seconds": "^-?[0-9.]+$", "settle-seconds": "^-?[0-9.]+$", "timeout-seconds": "^-?[0-9.]+$", "write-interval-ms": "^-?[0-9.]+$", "writers": "^-?[0-9.]+$", "readers": "^-?[0-9.]+$", "keep-ledger": "^(true|false)$", "max-app-downtime-seconds": "^-?[0-9.]+$"}, "game-day": {"cluster": "^[a-z0-9-]*$", "drills": "^[a-z, -]*$", "dry-run": "^(true|false)$", "on-failure": "^(continue|stop)$", "steady-limit-seconds": "^-?[0-9.]+$", "drill-limit-minutes": "^-?[0-9.]+$", "min-score": "^-?[0-9.]+$", "fail-on-regression": "^(true|false)$", "regression-percent": "^-?[0-9.]+$", "regression-floor-seconds": "^-?[0-9.]+$"}, "incident-report": {"cluster": "^[a-z0-9-]*$", "reason": "^[\\t\\n\\r\\P{Cc}]*$", "since": "^[0-9smhd]*$", "wait-seconds": "^-?[0-9.]+$"}, "load-sample-data": {"cluster": "^[a-z0-9-]*$", "rows": "^-?[0-9.]+$",
        "schema": "^[A-Za-z0-9_]*$", "seed": "^-?[0-9.]+$", "parallel": "^-?[0-9.]+$"}, "node-drain-drill": {"cluster": "^[a-z0-9-]*$", "switchover-first": "^(true|false)$", "eviction-seconds": "^-?[0-9.]+$", "dry-run": "^(true|false)$", "hold-seconds": "^-?[0-9.]+$", "spread-members": "^(true|false)$", "max-write-downtime-seconds": "^-?[0-9.]+$", "max-lost-writes": "^-?[0-9.]+$", "steady-seconds": "^-?[0-9.]+$", "settle-seconds": "^-?[0-9.]+$", "timeout-seconds": "^-?[0-9.]+$", "write-interval-ms": "^-?[0-9.]+$", "writers": "^-?[0-9.]+$", "readers": "^-?[0-9.]+$", "keep-ledger": "^(true|false)$", "max-app-downtime-seconds": "^-?[0-9.]+$"}, "prune-backups": {"cluster": "^[a-z0-9-]*$", "dry-run": "^(true|false)$"}, "recover-table": {"cluster": "^[a-z0-9-]*$", "tables": "^[A-Za-z0-9_.,*?$`-]*$", "until": "^[A-Za-z0-9:.,+/_=@() -]*$", "until-gtid": "^[A-Za-z0-9_:, -]*$", "before-gtid": "^[A-Za-z0-9_:, -]*$", "skip-gtid": "^[A-Za-z0-9_:, -]*$", "backup": "^[a-z0-9.-]*$", "dry-run": "^(true|false)$"},
        "restore": {"cluster": "^[a-z0-9-]*$", "backup": "^[a-z0-9.-]*$", "from-cluster": "^[a-z0-9-]*$", "create": "^(true|false)$", "schemas": "^[A-Za-z0-9_,$-]*$", "tables": "^[A-Za-z0-9_,.$-]*$", "invisible-key": "^(true|false)$", "accept-missing": "^(true|false)$", "parallel": "^-?[0-9.]+$", "keep-events-disabled": "^(|true|false)$", "until": "^[A-Za-z0-9:.,+/_=@() -]*$", "until-gtid": "^[A-Za-z0-9_:, -]*$", "before-gtid": "^[A-Za-z0-9_:, -]*$", "skip-gtid": "^[A-Za-z0-9_:, -]*$", "servers": "^-?[0-9.]+$", "routers": "^-?[0-9.]+$", "version": "^[0-9.]*$", "storage": "^[0-9A-Za-z.]*$", "timeout-seconds": "^-?[0-9.]+$", "clone": "^(auto|always|never)$", "dry-run": "^(true|false)$", "cpu": "^[0-9A-Za-z. ]*$", "memory": "^[0-9.kKMGTPi]*$", "storage-class": "^[a-z0-9.-]*$", "profile": "^[A-Za-z0-9_.,-]*$", "mask": "^[a-z0-9.-]*$", "ttl": "^[0-9smhd]*$"}, "rolling-restart": {"cluster": "^[a-z0-9-]*$", "method": "^(pod|server)$", "since": "^[0-9TZ:.+-]*$", "member-timeout-seconds": "^-?[0-9.]+$",
        "measure": "^(true|false)$", "dry-run": "^(true|false)$"}, "scale-cluster": {"cluster": "^[a-z0-9-]*$", "servers": "^-?[0-9.]+$", "routers": "^-?[0-9.]+$", "delete-claims": "^(true|false)$", "dry-run": "^(true|false)$", "timeout-seconds": "^-?[0-9.]+$"}, "set-config": {"cluster": "^[a-z0-9-]*$", "member-timeout-seconds": "^-?[0-9.]+$", "dry-run": "^(true|false)$"}, "set-topology": {"cluster": "^[a-z0-9-]*$", "mode": "^(multi\\-primary|single\\-primary)$", "primary": "^[a-z0-9.-]*$", "lifetime": "^[0-9smhd]*$", "timeout-seconds": "^-?[0-9.]+$", "dry-run": "^(true|false)$"}, "switch-primary": {"cluster": "^[a-z0-9-]*$", "to": "^[a-z0-9.-]*$", "measure": "^(true|false)$", "transaction-seconds": "^-?[0-9.]+$", "timeout-seconds": "^-?[0-9.]+$", "dry-run": "^(true|false)$", "off-node": "^[a-z0-9.-]*$", "max-pause-seconds": "^-?[0-9.]+$"}, "upgrade-cluster": {"cluster": "^[a-z0-9-]*$", "version": "^[0-9.]*$", "make-backup": "^(true|false)$", "measure": "^(true|false)$", "dry-run": "^(true|false)$",
        "member-timeout-seconds": "^-?[0-9.]+$"}, "verify-backup": {"cluster": "^[a-z0-9-]*$", "backup": "^[a-z0-9.-]*$", "mode": "^(full|objects)$", "servers": "^-?[0-9.]+$", "queries": "^[a-z0-9.-]*$", "query-seconds": "^-?[0-9.]+$", "max-rto": "^[0-9smhd]*$", "max-age": "^[0-9smhd]*$", "parallel": "^-?[0-9.]+$", "timeout-seconds": "^-?[0-9.]+$", "compare": "^(backup|source)$", "compare-server": "^[a-z0-9.-]*$", "rate-limit": "^-?[0-9.]+$"}}'
    - name: given
      expression: variables.parameters.filter(p, variables.defaults[variables.runbook][?p.name] != optional.of(string(p.value)))
    - name: safe
      expression: variables.patterns[variables.runbook]
    - name: unsafe
      expression: variables.given.filter(p, !(p.name in variables.safe))
    - name: invalid
      expression: variables.given.filter(p, p.name in variables.safe && !string(p.value).matches(variables.safe[p.name]))
