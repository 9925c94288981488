"""The rules of the admission policy. Each lists what is allowed, so a field that Argo adds later is denied."""

import json
from dataclasses import dataclass

from steps.clients.kube.api import Object
from steps.clients.kube.workflows import INSTANCE_LABEL
from steps.cluster.model.labels import TRIGGER_LABEL
from steps.cluster.model.people import ACTOR, APPROVED_BY, CREATOR, RESUBMITTED, SERVICE_ACCOUNT, SUBMITTED_BY
from tiphys.install.delegation.variables import changed_keys

_SERVER_METADATA = ["uid", "creationTimestamp", "generation", "managedFields", "resourceVersion"]
_NEW_METADATA = ["name", "generateName", "namespace", "labels", "annotations", *_SERVER_METADATA]
_CREATOR_LABELS = [CREATOR, f"{CREATOR}-email", f"{CREATOR}-preferred-username"]
_ACTOR_LABELS = [ACTOR, f"{ACTOR}-email", f"{ACTOR}-preferred-username", "workflows.argoproj.io/action"]
_FORM_CHANGES = changed_keys("object.status.nodes[id]", "oldObject.status.nodes[id]")
_ANSWERS = [{"parameters": [{"name": "approve", "value": value}]} for value in ("YES", "NO")]


@dataclass(frozen=True, kw_only=True)
class Rule:
    """One decision of the policy.

    Attributes:
        when: The variable that selects the requests to check. If empty, the rule also applies to administrators.
        requires: A condition in CEL.
        denial: One sentence. Each ``%s`` stands for one of the CEL expressions in `values`.
    """

    name: str
    when: str
    requires: str
    denial: str
    values: tuple[str, ...] = ()

    def validation(self) -> Object:
        text = f"{self.denial} (rule {self.name})"
        condition = f"!variables.{self.when} || ({self.requires})" if self.when else self.requires
        filled = {"messageExpression": f"{json.dumps(text)}.format([{', '.join(self.values)}])"} if self.values else {}
        return {"expression": condition, "message": text.replace("%s", "NAME"), **filled}


def _only(keys: str, *allowed: str) -> str:
    return f"{keys}.all(key, key in {list(allowed)})"


def _claims(name: str) -> str:
    return f"variables.mayClaim && {name} != '' && !{name}.matches('{SERVICE_ACCOUNT}')"


def _needs_verb(verb: str, when: str) -> Rule:
    return Rule(
        name=f"may-{verb}",
        when=when,
        requires=f"variables.may{verb.title()}",
        denial=f"you may not {verb} %s on cluster %s; ask for the verb {verb} on runbooks.tiphys.dev with the name %s",
        values=("variables.runbook", "variables.cluster", "variables.runbook"),
    )


# The API server reports the first rule that fails.
RULES = (
    Rule(
        name="own-name",
        when="",
        # `argo resubmit` copies the annotations, so `people_of` does not trust them on such a run.
        requires=f"variables.creates && '{RESUBMITTED}' in variables.labels"
        f" || {[SUBMITTED_BY, APPROVED_BY]}.all(key, variables.annotations[?key].orValue(variables.user)"
        " == variables.user || !variables.creates && !(key in variables.changedAnnotations))",
        denial="you may record only your own name, %s, as the submitter or approver",
        values=("variables.user",),
    ),
    Rule(
        name="runbook",
        when="submits",
        requires="variables.runbook in variables.patterns && " + _only("object.spec.workflowTemplateRef", "name"),
        denial="this is not a runbook that can be delegated; ask an administrator to run it",
    ),
    _needs_verb("run", "submits"),
    Rule(
        name="spec",
        when="submits",
        requires=_only("object.spec", "workflowTemplateRef", "arguments", "entrypoint", "priority"),
        denial="a run may only name a runbook and its parameters; remove the other fields of its spec",
    ),
    Rule(
        name="entrypoint",
        when="submits",
        requires="!has(object.spec.entrypoint) || object.spec.entrypoint == variables.entrypoints[variables.runbook]",
        denial="you may not choose another entrypoint; leave it unchanged",
    ),
    Rule(
        name="priority",
        when="submits",
        requires="!has(object.spec.priority) || object.spec.priority == variables.priorities[variables.runbook]",
        denial="you may not choose another priority; omit it",
    ),
    Rule(
        name="arguments",
        when="submits",
        requires=_only("object.spec.?arguments.orValue({})", "parameters")
        + " && variables.parameters.all(p, has(p.name) && has(p.value) && size(p) == 2)",
        denial="each argument must be a parameter with only a name and a value",
    ),
    Rule(
        name="unique-parameters",
        when="submits",
        requires="variables.parameters.all(p, variables.parameters.exists_one(other, other.name == p.name))",
        denial="set each parameter only once",
    ),
    Rule(
        name="safe-parameters",
        when="submits",
        requires="size(variables.unsafe) == 0",
        denial="only an administrator may set the parameter %s; omit it",
        values=("variables.unsafe[0].name",),
    ),
    Rule(
        name="no-tags",
        when="submits",
        requires="variables.given.all(p, !string(p.value).matches('[{][{]'))",
        denial="a parameter contains two opening braces, which Argo would expand; use a literal value",
    ),
    Rule(
        name="values",
        when="submits",
        requires="size(variables.invalid) == 0",
        denial="the parameter %s must match %s",
        values=("variables.invalid[0].name", "variables.safe[variables.invalid[0].name]"),
    ),
    Rule(
        name="own-backups",
        when="submits",
        requires="variables.mayRunEverywhere"
        " || variables.given.all(p, p.name != 'from-cluster' || p.value == variables.cluster)"
        " && variables.given.all(p, p.name != 'backup' || p.value == 'latest'"
        " || p.value == variables.cluster + string(p.value).find('-[0-9]{8}-[0-9]{6}$'))",
        denial="you may not use another cluster's backup; ask for the verb run on runbooks.tiphys.dev for all clusters",
    ),
    Rule(
        name="metadata",
        when="submits",
        requires=_only("object.metadata", *_NEW_METADATA),
        denial="a run may not have owners or finalizers; remove them",
    ),
    Rule(
        name="generated-name",
        when="submits",
        # Schedules and callers derive the names of their runs, and start none if the name is taken.
        requires="object.metadata.name.matches('^' + variables.runbook + '-[bcdfghj-np-tv-xz24-9]{5}$')",
        denial="you may not choose a run's name; omit it, and use the generateName %s-",
        values=("variables.runbook",),
    ),
    Rule(
        name="labels",
        when="submits",
        requires=f"variables.labels.all(key, key in {[*_CREATOR_LABELS, INSTANCE_LABEL, 'submit-from-ui']}"
        f" || key == '{TRIGGER_LABEL}' && variables.labels[key] == 'submit'"
        " || key == 'workflows.argoproj.io/workflow-template' && variables.labels[key] == variables.runbook)",
        denial="you may not add labels or resubmit a run; submit the runbook without labels",
    ),
    Rule(
        name="controller",
        when="submits",
        requires=f"variables.labels[?'{INSTANCE_LABEL}'].orValue('') == variables.instance",
        denial=f"the label {INSTANCE_LABEL} must equal that of the runbook",
    ),
    Rule(
        name="annotations",
        when="submits",
        requires=_only("variables.annotations", SUBMITTED_BY),
        denial=f"a run may have only the annotation {SUBMITTED_BY}; remove the others",
    ),
    Rule(
        name="submitter",
        when="submits",
        requires=f"variables.isOwn || {_claims('variables.creator')}",
        denial=f"put your name in {SUBMITTED_BY}; use `tiphys submit`, or with SSO ask for the verb claim-name",
    ),
    Rule(
        name="status",
        when="submits",
        requires="object.?status.orValue({}).all(key, key == 'storedTemplates' || object.status[key] == null)",
        denial="a new run may not have a status; remove it",
    ),
    Rule(
        name="stored-templates",
        when="submits",
        # Argo's clients always send them. The controller uses one for a step with `templateRef`, which no runbook has,
        # and for a node whose template is not in the runbook, as if it has no template name (`GetTemplateByName`).
        requires="object.?status.?storedTemplates.orValue({}).all(key, !key.endsWith('/')"
        " && key == 'namespaced/' + variables.runbook + '/' + object.status.storedTemplates[key].?name.orValue(''))",
        denial="a new run may store only its runbook's templates; remove its status",
    ),
    Rule(
        name="same-metadata",
        when="updates",
        requires=_only("variables.changedMetadata", "labels", "annotations", *_SERVER_METADATA),
        denial="you may not change a run's owners or finalizers",
    ),
    Rule(
        name="same-labels",
        when="updates",
        requires=_only("variables.changedLabels", *_ACTOR_LABELS),
        denial="you may not relabel or retry a run; submit a new one",
    ),
    Rule(
        name="same-annotations",
        when="updates",
        requires=f"variables.changedAnnotations.all(key, variables.answers && key == '{APPROVED_BY}')",
        denial="you may not change a run's annotations",
    ),
    Rule(
        name="same-spec",
        when="updates",
        requires="variables.changedSpec.all(key, variables.stops && key == 'shutdown'"
        " && object.spec.?shutdown.orValue('') in ['Stop', 'Terminate'])",
        denial="you may change a run's spec only to stop or terminate it",
    ),
    Rule(
        name="own-run",
        when="stops",
        requires="variables.isOwn || variables.mayRun && variables.submitter == ''"
        f" && variables.actor == variables.creator && {_claims('variables.actor')}",
        denial="you may stop only your own runs; ask the submitter or an administrator",
    ),
    _needs_verb("approve", "answers"),
    Rule(
        name="second-person",
        when="answers",
        requires="!variables.isOwn",
        denial="you may not approve your own run; ask another approver",
    ),
    Rule(
        name="second-account",
        when="answers",
        # The labels of Argo's submit form override the creator, so a claimed name cannot tell two people apart.
        requires="!(variables.mayClaim && variables.mayRun)",
        denial="an account with the verb claim-name may not approve a runbook that it may run; ask another approver",
    ),
    Rule(
        name="same-status",
        when="answers",
        requires=_only("variables.changedStatus", "nodes"),
        denial="you may only answer a form, and not in compressed or offloaded nodes; ask an administrator",
    ),
    Rule(
        name="open-form",
        when="answers",
        requires="variables.changedNodes.all(id, id in oldObject.status.nodes && id in object.status.nodes"
        " && oldObject.status.nodes[id].type == 'Suspend' && oldObject.status.nodes[id].phase == 'Running'"
        " && has(oldObject.status.nodes[id].outputs))",
        denial="you may change only a form that is waiting for an answer",
    ),
    Rule(
        name="form-fields",
        when="answers",
        requires=f"variables.changedNodes.all(id, {_only(_FORM_CHANGES, 'phase', 'finishedAt', 'message', 'outputs')})",
        denial="you may change only the answer of a form",
    ),
    Rule(
        name="answer",
        when="answers",
        requires=f"variables.forms.all(form, form.outputs in {_ANSWERS} && form.phase in ['Running', 'Succeeded'])",
        denial="answer the form with approve=YES or approve=NO",
    ),
    Rule(
        name="answer-time",
        when="answers",
        requires="variables.forms.all(form, !has(form.finishedAt) || form.finishedAt == null"
        " || form.finishedAt.matches('^[-0-9]+T[:.0-9]+Z$') && timestamp(form.finishedAt) > timestamp(0))",
        denial="the form's finishedAt must be a time in UTC",
    ),
    Rule(
        name="approver",
        when="answers",
        # The Argo UI sends two requests: the answer with the actor's label, and then the phase with a message.
        requires="variables.forms.all(form, has(form.message)"
        " ? form.message == 'Resumed by: map[User:' + variables.user + ']'"
        f" || form.message.matches('^Resumed by: map.[^{{]*User:[^{{]+]$') && {_claims('form.message')}"
        " : variables.approver == variables.user"
        f" || form.phase == 'Running' && (variables.actor == variables.userLabel || {_claims('variables.actor')}))",
        denial=f"put your name in {APPROVED_BY}; use `tiphys resume`, or with SSO ask for the verb claim-name",
    ),
)
