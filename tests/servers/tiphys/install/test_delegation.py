"""Roles against requests, on a real kube-apiserver. Each denial must name the expected rule of the policy."""

import json
import re
import subprocess
from functools import cache

import pytest
from click.testing import CliRunner
from hera.workflows import models

from steps.clients.kube.errors import Forbidden, NotFound
from steps.clients.kube.workflows import INSTANCE_LABEL
from steps.cluster.model.people import APPROVED_BY, CREATOR, RESUBMITTED, SUBMITTED_BY, Person, people_of
from steps.core.runbook import declarations
from tests.help.programs.needed_programs import require
from tests.help.tiphys import argo_requests as argo
from tests.help.tiphys.helm import CHART, Helm
from tests.help.tiphys.install import IMAGE
from tests.help.tiphys.kube_apiserver import ADMIN, kube_apiserver
from tests.help.waiting import eventually
from tiphys.argo.arguments import declared, workflow
from tiphys.argo.rules import rules_by_parameter
from tiphys.cli import cli
from tiphys.doctor import check_delegation
from tiphys.errors import Denied
from tiphys.install import images, pack
from tiphys.install.delegation import probe
from tiphys.install.delegation.rules import RULES
from tiphys.merge_patch import merge

pytestmark = pytest.mark.variation

NAMESPACE = "orders"
RBAC = "rbac.authorization.k8s.io/v1"
ADMISSION = "admissionregistration.k8s.io/v1"
PART = "tiphys.dev/part=delegation"
OK = "allowed"
OPERATOR = "olga@example.com"
APPROVER = "system:serviceaccount:orders:ann"
STEP = "system:serviceaccount:orders:tiphys-schedules"
NAMED_LIKE_A_STEP = "system:serviceaccount:orders:tiphys-other"
SESSIONS = [f"arn:aws:sts::1:assumed-role/dba/{name}" for name in ("botocore-session-1799100000", "EKSGetTokenAuth")]
ROLES = {
    **{user: ["tiphys-developer", "roles"] for user in SESSIONS},
    "developer": ["tiphys-developer"],
    OPERATOR: ["tiphys-operator", "tiphys-approver"],
    APPROVER: ["tiphys-approver"],
    "shop-team": ["tiphys-delegate", "shop"],
    "sso-operators": ["tiphys-operator", "tiphys-approver", "sso"],
    "sso-approvers": ["tiphys-approver", "sso"],
    "controller": ["tiphys-delegate", "pods"],
    "author": ["tiphys-delegate", "templates"],
    STEP: [],
    NAMED_LIKE_A_STEP: ["tiphys-delegate"],
}
OWN_ROLES = {
    "shop": ("tiphys.dev", "runbooks/shop", ["run", "approve"]),
    "sso": ("tiphys.dev", "runbooks", ["claim-name"]),
    "roles": ("rbac.authorization.k8s.io", "roles", ["list"]),
    "pods": ("", "pods", ["create"]),
    "templates": ("argoproj.io", "workflowtemplates", ["patch"]),
}
DELEGABLE = [name for name, each in declarations().items() if each.webhook is not None]
INSTALL = ("install", IMAGE, "--kit", "--skip-checks", "--no-wait")


def tiphys(client, *words, code=0):
    options = [f"--kubeconfig={client.where.kubeconfig}", f"--namespace={client.namespace}"]
    result = CliRunner().invoke(cli, [*words, *options], catch_exceptions=False)
    assert result.exit_code == code, result.output
    return result.output


@pytest.fixture(scope="module")
def users(tmp_path_factory):
    with kube_apiserver(tmp_path_factory.mktemp("kubernetes"), ROLES, NAMESPACE) as clients:
        admin = clients[ADMIN]
        tiphys(admin, *INSTALL, "--delegation")
        for name, (group, resource, verbs) in OWN_ROLES.items():
            rule = {"apiGroups": [group], "resources": [resource], "verbs": verbs}
            admin.create_object({"apiVersion": RBAC, "kind": "Role", "metadata": {"name": name}, "rules": [rule]})
        for user, roles in ROLES.items():
            for role in roles:
                binding = {"roleRef": {"kind": "Role", "name": role}, "subjects": [{"kind": "User", "name": user}]}
                admin.create_object(
                    {"apiVersion": RBAC, "kind": "RoleBinding", "metadata": {"generateName": role}, **binding}
                )
        eventually(lambda: clients[user].may("create", "workflows", group="argoproj.io", namespace=NAMESPACE))
        yield clients


@cache
def templates():
    objects = pack.load(pack.InstallOptions(delegation=True), NAMESPACE).objects
    return {each["metadata"]["name"]: each for each in objects if each["kind"] == "WorkflowTemplate"}


def decision(client, method, body, name=""):
    try:
        client.call(method, f"{client.path('workflows')}/{name}".rstrip("/"), body, query={"dryRun": "All"})
    except Denied as error:
        named = re.search(r"\(rule (\S+)\)$", str(error))
        return named[1] if named else str(error)
    return OK


def new_run(user, runbook="backup", **values):
    return merge(workflow(runbook, {"cluster": "shop"} | values), metadata(annotations={SUBMITTED_BY: user}))


def submit(users, user, runbook, **values):
    return decision(users[user], "POST", new_run(user, runbook, **values))


def update(client, run, patch):
    return decision(client, "PUT", merge(run, patch), run["metadata"]["name"])


def waiting(users, user=OPERATOR, run=None):
    """Submit a run, and give it the status that it has while its form is open."""
    run = users[user].call("POST", users[user].path("workflows"), run or new_run(user, "rolling-restart"))
    spec = templates()["rolling-restart"]["spec"]
    [outputs] = [each["outputs"] for each in spec["templates"] if each["name"] == "approval-form"]
    nodes = {f"step-{number}": {"type": "Pod", "phase": "Running", "outputs": outputs} for number in range(200)}
    nodes["form"] = {"type": "Suspend", "phase": "Running", "outputs": outputs, "finishedAt": None}
    nodes["closed"] = {"type": "Suspend", "phase": "Succeeded", "outputs": argo.answer("NO")}
    nodes["pause"] = {"type": "Suspend", "phase": "Running"}
    nodes = {name: {"id": name, "name": name, **node} for name, node in nodes.items()}
    status = {"phase": "Running", "nodes": nodes, "storedWorkflowTemplateSpec": spec}
    return users["controller"].call("PUT", users[ADMIN].path_of(run), run | {"status": status})


@pytest.fixture(scope="module")
def run(users):
    return waiting(users)


def metadata(**fields):
    return {"metadata": fields}


def parameters(*pairs, runbook="backup"):
    listed = [{"name": name, "value": value} for name, value in [("cluster", "shop"), *pairs]]
    spec = {"workflowTemplateRef": {"name": runbook}, "arguments": {"parameters": listed}}
    return {"spec": spec} | metadata(generateName=f"{runbook}-")


def approval(node="form", **fields):
    return merge(argo.resume(APPROVER), {"status": {"nodes": {node: fields}}})


def fields_of(model, *allowed):
    names = set(model.model_json_schema()["properties"])
    assert names > set(allowed)
    return sorted(names - set(allowed) | {"futureField"})


OWNER = {"apiVersion": "v1", "kind": "Pod", "name": "x", "uid": "1"}
SUBMISSIONS = [
    (OPERATOR, {}, OK),
    (OPERATOR, metadata(annotations={SUBMITTED_BY: "other"}), "own-name"),
    (ADMIN, metadata(annotations={SUBMITTED_BY: "other"}), "own-name"),
    (ADMIN, metadata(annotations={SUBMITTED_BY: "other"}, labels={RESUBMITTED: "x"}), OK),
    (OPERATOR, metadata(annotations={SUBMITTED_BY: "other"}, labels={RESUBMITTED: "x"}), "labels"),
    *((user, {"spec": {"workflowTemplateRef": None}}, OK) for user in (ADMIN, STEP, "controller", "author")),
    (OPERATOR, {"spec": {"workflowTemplateRef": None}}, "runbook"),
    (NAMED_LIKE_A_STEP, {}, "may-run"),
    (OPERATOR, {"spec": {"serviceAccountName": "tiphys-runbooks"}}, "spec"),
    (OPERATOR, {"spec": {"entrypoint": "call"}}, "entrypoint"),
    (OPERATOR, {"spec": {"priority": 10}}, "priority"),
    (OPERATOR, {"spec": {"arguments": {"parameters": [{"name": "cluster"}]}}}, "arguments"),
    ("shop-team", parameters(("cluster", "crm")), "unique-parameters"),
    (OPERATOR, parameters(("unknown", "")), "safe-parameters"),
    (OPERATOR, parameters(("reason", "{{workflow.name}}"), runbook="incident-report"), "no-tags"),
    (OPERATOR, parameters(("reason", 'Zoë said:\n"slow"'), runbook="incident-report"), OK),
    (OPERATOR, parameters(("reason", "\x1b"), runbook="incident-report"), "values"),
    (OPERATOR, parameters(("memory", '1Gi"}')), "values"),
    (OPERATOR, parameters(("backup", "s3://other/dump/"), runbook="restore"), "values"),
    (OPERATOR, parameters(("from-cluster", "crm"), runbook="restore"), OK),
    ("shop-team", parameters(("from-cluster", "crm"), runbook="restore"), "own-backups"),
    ("shop-team", parameters(("backup", "shop-2-20270101-000000"), runbook="restore"), "own-backups"),
    ("shop-team", parameters(("backup", "shop-20270101-000000"), runbook="restore"), OK),
    (OPERATOR, metadata(finalizers=["example.com/keep"]), "metadata"),
    (OPERATOR, metadata(ownerReferences=[OWNER]), "metadata"),
    (OPERATOR, metadata(name="backup-shop-20270101"), "generated-name"),
    (OPERATOR, metadata(labels={"tiphys.dev/trigger": "auto-repair"}), "labels"),
    (OPERATOR, metadata(labels={"workflows.argoproj.io/workflow-template": "restore"}), "labels"),
    (OPERATOR, metadata(labels={INSTANCE_LABEL: "other"}), "controller"),
    (OPERATOR, metadata(annotations={APPROVED_BY: OPERATOR}), "annotations"),
    (OPERATOR, metadata(annotations={"tiphys.dev/game-day-uid": "1"}), "annotations"),
    (OPERATOR, metadata(annotations=None), "submitter"),
    (OPERATOR, metadata(annotations=None, labels={CREATOR: "other"}), "submitter"),
    ("sso-operators", metadata(annotations=None), "submitter"),
    ("sso-operators", metadata(annotations=None, labels={CREATOR: argo.label(APPROVER)}), "submitter"),
    (OPERATOR, {"status": {"storedWorkflowTemplateSpec": {}}}, "status"),
    (OPERATOR, {"status": {"storedTemplates": {"namespaced/backup/": {}}}}, "stored-templates"),
    (OPERATOR, {"status": {"storedTemplates": {"namespaced/backup/x": {}}}}, "stored-templates"),
]
UPDATES = [
    (APPROVER, approval(), OK),
    (APPROVER, argo.resume(APPROVER, "NO"), OK),
    ("shop-team", argo.resume("shop-team"), OK),
    (APPROVER, approval() | metadata(annotations={APPROVED_BY: "other"}), "own-name"),
    (OPERATOR, metadata(ownerReferences=[OWNER]), "same-metadata"),
    (OPERATOR, metadata(labels={"tiphys.dev/trigger": "auto-repair"}), "same-labels"),
    (OPERATOR, metadata(annotations=None), "same-annotations"),
    (OPERATOR, metadata(annotations={APPROVED_BY: OPERATOR}), "same-annotations"),
    (APPROVER, approval() | {"spec": {"shutdown": "Stop"}}, "same-spec"),
    ("developer", argo.shut_down(OPERATOR), "own-run"),
    ("sso-operators", argo.shut_down(OPERATOR), "own-run"),
    ("developer", argo.resume("developer"), "may-approve"),
    (OPERATOR, argo.resume(OPERATOR), "second-person"),
    ("sso-operators", argo.resume("someone"), "second-account"),
    (APPROVER, {"status": {"nodes": None, "compressedNodes": "x"}}, "same-status"),
    *(
        (APPROVER, approval(node, outputs=argo.answer("YES")), "open-form")
        for node in ("step-0", "closed", "pause", "new")
    ),
    (APPROVER, {"status": {"nodes": {"form": None}}}, "open-form"),
    (APPROVER, approval(templateName="other"), "form-fields"),
    (APPROVER, approval(outputs=argo.answer("{{workflow.name}}")), "answer"),
    (APPROVER, approval(outputs={"parameters": [{"name": "approve", "value": "YES", "globalName": "x"}]}), "answer"),
    (APPROVER, approval(phase="Skipped"), "answer"),
    (APPROVER, approval(finishedAt="{{workflow.name}}"), "answer-time"),
    (APPROVER, approval(message=None), "approver"),
    (APPROVER, argo.resume("other"), "approver"),
    (APPROVER, argo.node_set("other"), "approver"),
    ("sso-approvers", argo.resume(APPROVER), "approver"),
    ("sso-approvers", argo.resume("{{workflow.name}}"), "approver"),
]


def test_each_rule_has_a_case():
    assert {expected for _, _, expected in SUBMISSIONS + UPDATES} == {OK, *(rule.name for rule in RULES)}


@pytest.mark.parametrize(("user", "patch", "expected"), SUBMISSIONS)
def test_submission(users, user, patch, expected):
    assert decision(users[user], "POST", merge(new_run(user), patch)) == expected


@pytest.mark.parametrize(("user", "patch", "expected"), UPDATES)
def test_update(users, run, user, patch, expected):
    assert update(users[user], run, patch) == expected


@pytest.mark.parametrize("runbook", declarations())
def test_roles_against_runbooks(users, runbook):
    is_harmless = runbook in ("backup", "verify-backup", "check-cluster", "incident-report")
    for user, cluster, expected in [
        (OPERATOR, "crm", OK),
        ("developer", "crm", OK if is_harmless else "may-run"),
        (APPROVER, "crm", "may-run"),
        ("shop-team", "shop", OK),
        ("shop-team", "crm", "may-run"),
    ]:
        assert submit(users, user, runbook, cluster=cluster) == (expected if runbook in DELEGABLE else "runbook"), user


@pytest.mark.parametrize("runbook", DELEGABLE)
def test_parameters(users, runbook):
    template = templates()[runbook]
    safe = set(declarations()[runbook].webhook)
    if runbook == "deploy-cluster":
        safe.remove("drills")  # A delegate could otherwise allow drills on an existing cluster.
    if runbook == "delete-cluster":
        safe.remove("dry-run")  # A delegate could otherwise delete a permanent cluster.
    for name in (each["name"] for each in declared(template)):
        expected = "no-tags" if name in safe else "safe-parameters"
        assert submit(users, OPERATOR, runbook, **{name: "{{workflow.name}}"}) == expected, name
    rules = rules_by_parameter(template)
    valid = {name: rules[name].enum[-1] if rules[name].enum else "1" for name in safe if name != "drills"}
    for client in (argo.cli_submit, argo.ui_submit):
        assert decision(users[OPERATOR], "POST", client(template, OPERATOR, valid)) == OK


def test_no_runbook_reads_stored_templates():
    assert [name for name in DELEGABLE if '"templateRef"' in json.dumps(templates()[name])] == []


def test_other_fields_of_the_schema_cannot_be_submitted(users):
    def denial(patch):
        return decision(users[OPERATOR], "POST", merge(new_run(OPERATOR), patch))

    for field in fields_of(models.WorkflowSpec, "workflowTemplateRef", "arguments", "entrypoint", "priority"):
        assert denial({"spec": {field: "x"}}) == "spec", field
    for field in fields_of(models.WorkflowTemplateRef, "name"):
        assert denial({"spec": {"workflowTemplateRef": {field: True}}}) == "runbook", field
    for field in fields_of(models.Arguments, "parameters"):
        assert denial({"spec": {"arguments": {field: []}}}) == "arguments", field
    for field in fields_of(models.Parameter, "name", "value"):
        parameter = {"name": "cluster", "value": "shop", field: "x"}
        assert denial({"spec": {"arguments": {"parameters": [parameter]}}}) == "arguments", field
    for field in fields_of(models.WorkflowStatus, "storedTemplates"):
        assert denial({"status": {field: "x"}}) == "status", field


def test_other_fields_of_the_schema_cannot_be_changed(users, run):
    for field in fields_of(models.WorkflowSpec):
        assert update(users[OPERATOR], run, {"spec": {field: "x"}}) == "same-spec", field
    for field in fields_of(models.WorkflowStatus, "nodes"):
        assert update(users[APPROVER], run, merge(approval(), {"status": {field: "x"}})) == "same-status", field
    for field in fields_of(models.NodeStatus, "phase", "finishedAt", "message", "outputs"):
        assert update(users[APPROVER], run, approval(**{field: "x"})) == "form-fields", field


def test_delegates_cannot_read_secrets_or_delete_runs(users, run):
    for user in ("developer", OPERATOR, APPROVER):
        with pytest.raises(Forbidden):
            users[user].all("secrets")
        with pytest.raises(Forbidden):
            users[user].secret("tiphys-s3")
        with pytest.raises(NotFound):
            users[user].secret("tiphys-reports")
        with pytest.raises(Forbidden):
            users[user].delete_object(run)


@pytest.mark.parametrize(
    ("operator", "submitter", "approver", "name"),
    [(OPERATOR, OPERATOR, APPROVER, APPROVER), ("sso-operators", "olga", "sso-approvers", "ann")],
)
def test_requests_of_the_argo_ui(users, operator, submitter, approver, name):
    run = waiting(users, operator, argo.ui_submit(templates()["rolling-restart"], submitter, {"cluster": "crm"}))
    assert update(users[operator], run, argo.node_set(submitter)) in ("second-person", "second-account")
    assert update(users["shop-team"], run, argo.node_set("shop-team")) == "may-approve"
    assert update(users["sso-operators"], run, argo.shut_down("other")) == "own-run"
    for patch in (argo.node_set(name), argo.resume(name)):
        run = users[approver].call("PUT", users[ADMIN].path_of(run), merge(run, patch))
    for strategy in ("Stop", "Terminate"):
        run = users[operator].patch_workflow(run["metadata"]["name"], argo.shut_down(submitter, strategy))
    assert people_of(run).approver == Person(name=name, enforced=name == approver)


def test_command_line(users):
    tiphys(users["developer"], "submit", "backup", "-p", "cluster=shop")
    assert tiphys(
        users["developer"], "submit", "restore", "-p", "cluster=shop", "-p", "backup=latest", code=1
    ).endswith(
        "Error: you may not run restore on cluster shop; ask for the verb run on runbooks.tiphys.dev with the name "
        "restore (rule may-run)\n"
    )
    name = waiting(users)["metadata"]["name"]
    users[ADMIN].patch_workflow(name, {"status": {"nodes": {"pause": None}}})
    assert "your own run" in tiphys(users[OPERATOR], "resume", name, "-p", "approve=YES", code=1)
    tiphys(users[APPROVER], "resume", name, "-p", "approve=YES")
    tiphys(users[OPERATOR], "stop", name)
    tiphys(users[OPERATOR], "terminate", name)
    people = people_of(users[ADMIN].workflow(name))
    assert people.submitter == Person(name=OPERATOR, enforced=True)
    assert people.approver == Person(name=APPROVER, enforced=True)


def diagnosis(admin):
    return [finding.level for finding in check_delegation.check(admin)]


def assert_roles_never_lacked_the_policy(admin):
    """Replay the changes since the namespace was created. All kinds share etcd's revisions."""
    since = admin.call("GET", f"/api/v1/namespaces/{admin.namespace}")["metadata"]["resourceVersion"]
    query = f"?watch=true&timeoutSeconds=2&labelSelector={PART}&resourceVersion={since}"
    kinds = {"Role": RBAC, "ValidatingAdmissionPolicy": ADMISSION, "ValidatingAdmissionPolicyBinding": ADMISSION}
    paths = [admin.resource(version, kind).path(admin.namespace) for kind, version in kinds.items()]
    watches = [admin._open("GET", path + query, "watch") for path in paths]
    events = [json.loads(line) for watch in watches for line in watch.read().splitlines()]
    counts = dict.fromkeys(kinds, 0)
    for event in sorted(events, key=lambda each: int(each["object"]["metadata"]["resourceVersion"])):
        counts[event["object"]["kind"]] += {"ADDED": 1, "MODIFIED": 0, "DELETED": -1}[event["type"]]
        assert not counts["Role"] or all(counts.values())
    assert events and not any(counts.values())


def new_namespace(users, name):
    users[ADMIN].create_object({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": name}})
    return users[ADMIN].within(name)


def test_installer_never_leaves_roles_without_the_policy(users, monkeypatch):
    admin = new_namespace(users, "installer")
    with monkeypatch.context() as patch:
        patch.setattr(probe, "is_in_force", lambda _: False)
        patch.setattr(probe, "WAIT_SECONDS", 0)
        assert "not in force" in tiphys(admin, *INSTALL, "--delegation", code=1)
    assert diagnosis(admin) == []
    tiphys(admin, *INSTALL)
    assert diagnosis(admin) == ["ok"]
    tiphys(admin, *INSTALL, "--no-delegation")
    assert diagnosis(admin) == []
    tiphys(admin, *INSTALL, "--delegation")
    tiphys(admin, "uninstall", "--yes")
    assert_roles_never_lacked_the_policy(admin)


def test_chart_never_leaves_roles_without_the_policy(users, tmp_path):
    admin = new_namespace(users, "chart")

    def helm(*words):
        return Helm(require("helm"), tmp_path).run(*words, "--namespace=chart", kubeconfig=admin.where.kubeconfig)

    upgrade = ("upgrade", "--install", "tiphys", CHART, f"--set=image.repository={images.STEP}")
    for removal in ((*upgrade, "--reset-values"), ("uninstall", "tiphys")):
        assert "once more" in helm(*upgrade, "--set=delegation.enabled=true")
        assert diagnosis(admin) == []
        helm(*upgrade, "--set=delegation.enabled=true")
        assert diagnosis(admin) == ["ok"]
        helm(*removal)
    assert_roles_never_lacked_the_policy(admin)


def test_chart_equals_the_installer(tmp_path):
    values = {"delegation": {"enabled": True}, "argo": {"instanceID": "blue"}, "events": {"enabled": True}}
    charted = Helm(require("helm"), tmp_path).objects(values, NAMESPACE)
    for each in pack.load(pack.InstallOptions(delegation=True, instance_id="blue"), NAMESPACE).objects:
        other = charted.get((each["kind"], each["metadata"]["name"]))
        if each["kind"] == "Role":
            assert other["rules"] == each["rules"]
        elif each["kind"] == "WorkflowTemplate":
            assert other["spec"]["workflowMetadata"] == each["spec"]["workflowMetadata"]
        elif each["apiVersion"] == ADMISSION:
            assert other["spec"] == each["spec"]


def test_second_install_changes_nothing(users):
    assert "No change" in tiphys(users[ADMIN], *INSTALL)


@pytest.mark.parametrize("user", SESSIONS)
def test_doctor_warns_about_the_name_of_a_session(users, user):
    def warnings(client):
        return [each.text for each in check_delegation.check(client) if each.check == "user-names"]

    assert warnings(users[ADMIN]) == []
    assert user in warnings(users[user])[0]
    run = users[user].create_workflow(workflow("backup", {"cluster": "shop"}))
    try:
        assert user in warnings(users[ADMIN])[0]
    finally:
        users[ADMIN].delete_object(run)


def test_doctor_finds_roles_without_the_policy(users):
    admin = new_namespace(users, "unguarded")
    role = users[ADMIN].readable(RBAC, "Role", labels=PART)[0]
    admin.create_object(role | metadata(name="tiphys-developer", labels=role["metadata"]["labels"]))
    [finding] = check_delegation.check(admin)
    assert finding.level == "error"
    program, *words = finding.fix[-1].split()
    cache_option = f"--cache-dir={admin.where.kubeconfig.parent}"
    subprocess.run([require(program), *words, f"--kubeconfig={admin.where.kubeconfig}", cache_option], check=True)
    assert diagnosis(admin) == []
