"""Tests that schedules start although Argo sees them before their templates."""

import json
import shlex
import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager, suppress
from datetime import UTC, datetime, timedelta
from importlib.metadata import version

import pytest
from click.testing import CliRunner

from steps.cli import main
from steps.clients.kube.errors import NotFound
from steps.clients.kube.pods import name_of
from steps.clients.kube.workflows import INSTANCE_LABEL, is_over, template_of
from steps.cluster.model.labels import ACTIVATED
from steps.orchestration.schedules import status
from steps.orchestration.schedules.activation import activate
from tests.help.tiphys.helm import CHART, helm, parse
from tests.help.tiphys.install import IMAGE, RBAC, connect, install, named, small_pack, tiphys, versions
from tests.help.tiphys.kube_apiserver import ADMIN, kube_apiserver
from tests.help.waiting import eventually
from tests.help.workflows.rendered_templates import manifests
from tiphys.doctor import check_schedules
from tiphys.install import images, pack
from tiphys.install.delegation.probe import wait_until_in_force

__all__ = ["helm", "small_pack"]

pytestmark = [pytest.mark.variation, pytest.mark.usefixtures("small_pack")]

SCHEDULES = {"nightly-backup", "reap"}
INSTALL = f"install -n orders --kit --skip-checks {IMAGE}"
HOOK = "tiphys-activation"


class SlowArgo:
    """Argo's controller with a late cache of templates. A template arrives after two runs have failed without it."""

    def __init__(self, kube):
        self.kube = kube
        self.cache = set()
        self.seen = {}
        self.scheduled = set()
        self.runs = []

    def reconcile(self):
        # The runs are listed first, so that each write to a schedule is judged by the cache of that time.
        runs = self.kube.all("workflows")
        for schedule in self.kube.all("cronworkflows"):
            self._read_schedule(schedule)
        for run in runs:
            if not is_over(run):
                self._reject(run)

    def _read_schedule(self, schedule):
        name = name_of(schedule)
        revision = schedule["metadata"]["resourceVersion"]
        is_valid = schedule["spec"]["workflowSpec"]["workflowTemplateRef"]["name"] in self.cache
        if self.seen.get(name) != revision and is_valid:
            self.scheduled.add(name)
        self.seen[name] = revision

    def _reject(self, run):
        self.runs.append(run)
        template = template_of(run)
        result = {"phase": "Error", "message": f"{template} not found"}
        if template in self.cache:
            spec = self.kube.get("workflowtemplates", template)["spec"]
            result = {"phase": "Failed", "storedWorkflowTemplateSpec": spec}
        with suppress(NotFound):
            self.kube.patch("workflows", name_of(run), {"status": result})
        if [template_of(each) for each in self.runs].count(template) > 1:
            self.cache.add(template)


@pytest.fixture
def kube(own_api, monkeypatch):
    return connect(own_api, monkeypatch, "orders")


@contextmanager
def running(controller):
    stopped = threading.Event()

    def work():
        while not stopped.wait(0.05):
            controller.reconcile()

    thread = threading.Thread(target=work)
    thread.start()
    try:
        yield controller
    finally:
        stopped.set()
        thread.join()


@pytest.fixture
def argo(kube):
    with running(SlowArgo(kube)) as controller:
        yield controller


def test_install_starts_the_schedules_and_writes_only_once(kube, argo):
    assert "may start" not in tiphys(f"{INSTALL} --instance-id dba")
    eventually(lambda: argo.scheduled == SCHEDULES)
    assert kube.all("workflows") == []
    for run in argo.runs:
        steps = kube.get("workflowtemplates", template_of(run))["spec"]["templates"]
        assert run["spec"]["entrypoint"] not in [each["name"] for each in steps]
        assert run["metadata"]["labels"][INSTANCE_LABEL] == "dba"
    before = versions(kube, "argoproj.io/v1alpha1", "CronWorkflow"), len(argo.runs)
    assert "No change" in tiphys(INSTALL)
    assert (versions(kube, "argoproj.io/v1alpha1", "CronWorkflow"), len(argo.runs)) == before


def test_install_without_a_controller_warns_and_its_advice_activates(kube):
    output = tiphys(f"{INSTALL} --timeout 0.5")
    assert "reap, nightly-backup may start up to 20 minutes late: Argo did not process a test run" in output
    assert kube.all("workflows") == []
    command = output.partition("To try again: tiphys ")[2].splitlines()[0]
    with running(SlowArgo(kube)) as argo:
        eventually(lambda: set(argo.seen) == SCHEDULES)
        tiphys(f"{command} --skip-checks")
        eventually(lambda: argo.scheduled == SCHEDULES)


def test_missing_template_is_named(kube):
    install("-n orders --kit")
    kube.delete("workflowtemplates", "reap-once")
    assert activate(kube, 0)["reap"] == "the template reap-once does not exist"


def test_helm_runs_a_hook_that_real_rbac_and_the_policy_allow(helm, tmp_path):
    account = f"system:serviceaccount:orders:{HOOK}"
    words = ("install", "tiphys", CHART, helm.image, "-n", "orders", "--set=delegation.enabled=true")
    with kube_apiserver(tmp_path, [account], "orders") as clients, ThreadPoolExecutor() as pool:
        admin = clients[ADMIN]
        admin.create_object(named("v1", "Namespace", "orders"))
        release = pool.submit(helm.run, *words, kubeconfig=admin.where.kubeconfig, hooks=True)
        job = eventually(lambda: admin.find_object(named("batch/v1", "Job", HOOK)), "the Job")
        wait_until_in_force(admin)
        [container] = job["spec"]["template"]["spec"]["containers"]
        command = [word.replace("$(NAMESPACE)", "orders") for word in container["command"][1:] + container["args"]]
        environment = {"KUBECONFIG": str(clients[account].where.kubeconfig), "STEP_OUTPUTS": str(tmp_path / "outputs")}
        with running(SlowArgo(admin)) as argo:
            result = CliRunner().invoke(main, command, env=environment)
            assert result.exit_code == 0, result.output
            eventually(lambda: argo.scheduled == set(status.SCHEDULES))
        complete(admin, job)
        release.result()
        assert admin.find_object(named(RBAC, "RoleBinding", HOOK)) is None


def complete(kube, job):
    time = job["metadata"]["creationTimestamp"]
    conditions = [{"type": name, "status": "True"} for name in ("SuccessCriteriaMet", "Complete")]
    result = {"startTime": time, "completionTime": time, "succeeded": 1, "conditions": conditions}
    kube.call("PUT", f"{kube.path_of(job)}/status", {**job, "status": result})


def hook_objects(helm, values):
    rendered = parse(helm.run("template", "tiphys", CHART, helm.image, "-n", "orders", values=values, hooks=True))
    return {key: item for key, item in rendered.items() if "helm.sh/hook" in item["metadata"].get("annotations", {})}


def test_hook_follows_the_values(helm):
    values = {
        "image": {"repository": "registry.example.com/step"},
        "imagePullSecrets": ["registry"],
        "nodeSelector": {"pool": "dba"},
        "omitRunAsUser": True,
        "commonLabels": {"team": "a"},
        "delegation": {"enabled": True},
        "serviceAccount": {"annotations": {"eks.amazonaws.com/role-arn": "bucket-role"}},
    }
    objects = hook_objects(helm, values)
    pod = objects["Job", HOOK]["spec"]["template"]
    assert pod["spec"]["containers"][0]["image"] == f"registry.example.com/step:{version('tiphys')}"
    assert pod["spec"]["nodeSelector"] == {"pool": "dba"}
    assert "runAsUser" not in pod["spec"]["securityContext"]
    assert pod["metadata"]["labels"]["team"] == "a"
    assert objects["ServiceAccount", HOOK]["imagePullSecrets"] == [{"name": "registry"}]
    assert objects["Role", HOOK]["rules"][-1]["verbs"] == ["administer"]
    assert "bucket-role" not in json.dumps(list(objects.values()))
    assert hook_objects(helm, {"activation": {"enabled": False}}) == {}


def test_hook_has_the_current_image_and_every_schedule():
    _, role, _, job = pack.activation_objects()
    assert job["spec"]["template"]["spec"]["containers"][0]["image"] == f"{images.STEP}:{version('tiphys')}"
    assert set(role["rules"][0]["resourceNames"]) == set(status.SCHEDULES) == set(manifests("CronWorkflow"))


def test_command_of_doctor_starts_an_ignored_schedule(own_api, kube, argo, monkeypatch):
    class TenMinutesLater(datetime):
        @classmethod
        def now(cls, zone=UTC):
            return datetime.now(zone) + timedelta(minutes=10)

    install("-n orders --kit")
    eventually(lambda: set(argo.seen) == SCHEDULES)
    argo.cache.add("reap-once")
    assert list(check_schedules.check(kube)) == []
    monkeypatch.setattr(status, "datetime", TenMinutesLater)
    [finding] = [each for each in check_schedules.check(kube) if "CronWorkflow reap did not run" in each.text]
    assert "Argo saw it before its template" in finding.text
    assert argo.scheduled == set()
    own_api.kubectl(*shlex.split(finding.fix[0])[1:])
    eventually(lambda: argo.scheduled == {"reap"})
    assert ACTIVATED in kube.get("cronworkflows", "reap")["metadata"]["annotations"]
