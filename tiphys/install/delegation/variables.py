"""The variables of the admission policy, in CEL: the runbooks' declarations, the user's rights and the request."""

import json
import re

from steps.clients.kube.api import Object
from steps.cluster.model.people import ACTOR, APPROVED_BY, CREATOR, SUBMITTED_BY
from steps.core.parameters import Parameter
from steps.core.runbook import Declaration, declarations
from tiphys.argo.rules import rules_by_parameter

GROUP = "tiphys.dev"
RESOURCE = "runbooks"
"""No such resource exists. It appears only in RBAC rules, about which the policy asks the authorizer."""
ADMINISTER = "administer"


def _resource(group: str, resource: str) -> str:
    return f"authorizer.group('{group}').resource('{resource}').namespace(request.namespace)"


def _may(verb: str, selector: str = "") -> str:
    return f"{_resource(GROUP, RESOURCE)}{selector}.check('{verb}').allowed()"


def _changed(path: str) -> str:
    """Return the expression for the keys that an update adds, removes or changes in the map at `path`."""
    return changed_keys(f"object.{path}.orValue({{}})", f"oldObject.{path}.orValue({{}})")


def changed_keys(new: str, old: str) -> str:
    return f"({new}.filter(k, !(k in {old}) || {new}[k] != {old}[k]) + {old}.filter(k, !(k in {new})))"


_EVERYWHERE = ".name(variables.runbook)"
_ON_CLUSTER = f".subresource(variables.cluster){_EVERYWHERE}"

# The cost limit of an expression allows two questions to the authorizer. A variable is evaluated only if it is used.
OF_REQUEST = {
    "creates": "request.operation == 'CREATE'",
    "run": "variables.creates ? object : oldObject",
    "runbook": "variables.run.spec.?workflowTemplateRef.?name.orValue('')",
    "parameters": "variables.run.spec.?arguments.?parameters.orValue([])",
    "cluster": "string(variables.parameters.filter(p, p.name == 'cluster')[?0].?value.orValue(''))",
    "labels": "object.metadata.?labels.orValue({})",
    "annotations": "object.metadata.?annotations.orValue({})",
    "submitter": f"variables.run.metadata.?annotations[?'{SUBMITTED_BY}'].orValue('')",
    "creator": f"variables.run.metadata.?labels[?'{CREATOR}'].orValue('')",
    "approver": f"variables.annotations[?'{APPROVED_BY}'].orValue('')",
    "actor": f"variables.labels[?'{ACTOR}'].orValue('')",
    "user": "request.userInfo.username",
    # These two follow `dnsFriendly` in Argo's workflow/creator/creator.go.
    "dashed": "variables.user.split('').map(c, c.matches('[-_.a-zA-Z0-9]') ? c : '-').join('')",
    "userLabel": "variables.dashed.find('.{0,63}$').find('[a-zA-Z0-9](.*[a-zA-Z0-9])?')",
    "isOwn": "variables.submitter != '' ? variables.submitter == variables.user"
    " : variables.creator != '' && variables.creator == variables.userLabel",
    "runsOwnCode": f"{_resource('', 'pods')}.check('create').allowed()"
    f" || {_resource('argoproj.io', 'workflowtemplates')}.check('patch').allowed()",
    "isExempt": f"variables.runsOwnCode || {_may(ADMINISTER)}",
    "mayRunEverywhere": _may("run", _EVERYWHERE),
    "mayRun": f"variables.mayRunEverywhere || {_may('run', _ON_CLUSTER)}",
    "mayApprove": f"{_may('approve', _EVERYWHERE)} || {_may('approve', _ON_CLUSTER)}",
    "mayClaim": _may("claim-name"),
    "changedMetadata": _changed("?metadata"),
    "changedLabels": _changed("metadata.?labels"),
    "changedAnnotations": _changed("metadata.?annotations"),
    "changedSpec": _changed("?spec"),
    "changedStatus": _changed("?status"),
    "changedNodes": _changed("?status.?nodes"),
    "forms": "variables.changedNodes.map(id, object.status.nodes[id])",
    "submits": "variables.creates && !variables.isExempt",
    "updates": "!variables.creates && !variables.isExempt",
    "answers": "variables.updates && size(variables.changedStatus) > 0",
    "stops": "variables.updates && !variables.answers",
}


def of_runbooks(templates: dict[str, Object]) -> dict[str, str]:
    """Return the variables that hold a table with an entry for each runbook that can be delegated."""
    tables: dict[str, Object] = {"entrypoints": {}, "priorities": {}, "defaults": {}, "patterns": {}}
    for runbook in declarations().values():
        if runbook.webhook is None or runbook.name not in templates:
            continue
        template = templates[runbook.name]
        rules = rules_by_parameter(template)
        tables["entrypoints"][runbook.name] = template["spec"]["entrypoint"]
        tables["priorities"][runbook.name] = runbook.priority
        tables["defaults"][runbook.name] = {name: rule.default or "" for name, rule in rules.items()}
        safe = [name for name in runbook.webhook if name not in runbook.not_delegated]
        tables["patterns"][runbook.name] = {name: _pattern(runbook, rules[name]) for name in safe}
    # The Argo UI sends every parameter, so only a value other than the default counts as set.
    given = (
        "variables.parameters.filter(p, variables.defaults[variables.runbook][?p.name] != optional.of(string(p.value)))"
    )
    return {name: json.dumps(table) for name, table in tables.items()} | {
        "given": given,
        "safe": "variables.patterns[variables.runbook]",
        "unsafe": "variables.given.filter(p, !(p.name in variables.safe))",
        "invalid": "variables.given.filter(p, p.name in variables.safe"
        " && !string(p.value).matches(variables.safe[p.name]))",
    }


def _pattern(runbook: Declaration, rule: Parameter) -> str:
    """Limit a value's characters, because Argo puts some values into conditions and pods before a step checks them."""
    if text := runbook.narrowed.get(rule.name, rule.text):
        return f"^[{text.alphabet}]*$"
    if rule.enum:
        return f"^({'|'.join(map(re.escape, rule.enum))})$"
    return "^-?[0-9.]+$" if rule.kind in ("integer", "number") else r"^[\t\n\r\P{Cc}]*$"
