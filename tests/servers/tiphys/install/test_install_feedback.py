"""Tests of the step image check, pod readiness waiting, and the advice that install and doctor print."""

import shlex
import subprocess
import sys
from dataclasses import replace
from functools import partial
from importlib.metadata import version

import pytest

from steps.core import polling
from tests.help.tiphys.install import ARGO, MERGE, connect, named, tiphys, versions
from tiphys.clients.objects import ObjectClient
from tiphys.commands import install
from tiphys.doctor import check_step_image
from tiphys.doctor.findings import Finding
from tiphys.install import next_steps, ready

IMAGE = check_step_image.StepImage("registry.example.com/step:0.2.0", "0.2.0", ("registry",))
BACK_OFF = {"waiting": {"reason": "ImagePullBackOff", "message": "Back-off"}}


@pytest.fixture
def team(api, monkeypatch, request):
    kube = connect(api, monkeypatch, f"team-{abs(hash(request.node.name))}")
    kube.create_object(named("v1", "Node", "worker"))
    return kube


def set_status(kube, item, status):
    kube.call("PATCH", f"{kube.path_of(item)}/status", {"status": status}, content_type=MERGE)


class Kubelet(polling.Clock):
    """A fake clock. Each sleep applies the next of `statuses` to the pods, or raises it if it is an exception."""

    def __init__(self, kube: ObjectClient, *statuses):
        self.kube = kube
        self.statuses = list(statuses)
        self.seconds = 0.0

    def now(self):
        return self.seconds

    def sleep(self, seconds):
        self.seconds += seconds
        if not self.statuses:
            return
        status = self.statuses.pop(0)
        if isinstance(status, BaseException):
            raise status
        for pod in self.kube.objects_of(self.kube.resource("v1", "Pod")):
            set_status(self.kube, pod, {"containerStatuses": [{"name": "main", **status}]})


def exited(message, code=0):
    return {"terminated": {"exitCode": code, "message": message}}


@pytest.mark.parametrize(
    ("states", "level", "text"),
    [
        ([exited("0.2.0")], "ok", "contains Tiphys 0.2.0"),
        ([exited("0.1.0")], "error", "contains Tiphys 0.1.0, but the templates are from 0.2.0"),
        ([exited("0.3.0")], "warning", "contains Tiphys 0.3.0"),
        ([exited("Traceback\nNo module named 'steps'", 1)], "error", "the steps: No module named 'steps'"),
        ([{"waiting": {"reason": "ErrImagePull", "message": "denied"}}, BACK_OFF], "error", "be pulled: denied"),
        ([{"waiting": {"reason": "ContainerCreating"}}], "warning", "within 2 s: ContainerCreating"),
    ],
)
def test_image_check_reports_the_outcome_and_removes_its_pod(team, states, level, text):
    with polling.use_clock(Kubelet(team, *({"state": state} for state in states))):
        finding = check_step_image.check(team, IMAGE, 2)
    assert finding.level == level and text in finding.text
    assert versions(team, "v1", "Pod") == {}


@pytest.mark.parametrize(
    ("selector", "platforms"),
    [({"pool": "graviton"}, "linux/arm64"), ({}, "linux/arm64,linux/s390x"), ({"pool": "none"}, "linux/amd64")],
)
def test_build_command_names_the_platform_of_the_steps_nodes(team, request, selector, platforms):
    for pool, architecture in {"graviton": "arm64", "mainframe": "s390x"}.items():
        node = named("v1", "Node", pool, metadata={"labels": {"pool": pool, "kubernetes.io/arch": architecture}})
        team.create_object(node)
        request.addfinalizer(partial(team.delete_object, node))
    image = replace(IMAGE, placement={"nodeSelector": selector})
    with polling.use_clock(Kubelet(team, {"state": exited("exec format error", 255)})):
        finding = check_step_image.check(team, image, 2)
    assert finding.fix[1].startswith(f"docker build --platform {platforms} -f ")


def test_interrupted_image_check_removes_its_pod(team):
    with polling.use_clock(Kubelet(team, KeyboardInterrupt())), pytest.raises(KeyboardInterrupt):
        check_step_image.check(team, IMAGE)
    assert versions(team, "v1", "Pod") == {}


def test_probe_is_restricted_and_writes_the_version(tmp_path):
    spec = check_step_image.probe_pod(IMAGE, 60, has_account=False)["spec"]
    (container,) = spec["containers"]
    assert spec["securityContext"]["runAsNonRoot"] and not spec["automountServiceAccountToken"]
    assert spec["securityContext"]["seccompProfile"] == {"type": "RuntimeDefault"}
    assert container["securityContext"]["capabilities"] == {"drop": ["ALL"]}
    assert container["securityContext"]["allowPrivilegeEscalation"] is False
    assert spec["imagePullSecrets"] == [{"name": "registry"}]
    program = container["command"][2].replace("/dev/termination-log", str(tmp_path / "log"))
    subprocess.run([sys.executable, "-c", program], check=True)
    assert (tmp_path / "log").read_text() == version("tiphys")


@pytest.mark.soak
def test_install_changes_nothing_if_the_image_cannot_be_pulled(team):
    with polling.use_clock(Kubelet(team, {"state": BACK_OFF})):
        output = tiphys(f"install -n {team.namespace} --kit --step-image registry.example.com/step", code=1)
    assert "docker push registry.example.com/step:" in output and "nothing was installed" in output
    assert versions(team, ARGO, "WorkflowTemplate") == {} and versions(team, "v1", "Pod") == {}


def test_pod_that_fails_shortly_after_its_start_is_not_ready(team):
    bus = named(ARGO, "EventBus", "default", spec={})
    team.create_object(bus)
    set_status(team, bus, {"conditions": [{"type": "Deployed", "status": "True"}]})
    spec = {"containers": [{"name": "main", "image": "localhost/nats:1"}]}
    team.create_object(named("v1", "Pod", "bus-0", metadata={"labels": {"eventbus-name": "default"}}, spec=spec))
    running = {"ready": True, "state": {"running": {}}}
    failed = {"ready": False, "state": {"terminated": {"reason": "Error"}}}
    with polling.use_clock(Kubelet(team, running, running, failed)):
        assert list(ready.watch(team, [bus], 8, 4))[-1] == {"EventBus/default": "pod bus-0: Error"}
    with polling.use_clock(Kubelet(team, running)):
        assert list(ready.watch(team, [bus], 8, 4))[-1] == {}


@pytest.mark.parametrize(("bad_polls", "times_named"), [(2, 0), (8, 1)])
def test_terminal_names_a_pods_trouble_only_if_it_lasts(team, monkeypatch, capsys, bad_polls, times_named):
    monkeypatch.setattr(ready, "TROUBLE_SECONDS", 5)
    bus = named(ARGO, "EventBus", "default", spec={})
    team.create_object(bus)
    set_status(team, bus, {"conditions": [{"type": "Deployed", "status": "True"}]})
    spec = {"containers": [{"name": "main", "image": "localhost/nats:1"}]}
    team.create_object(named("v1", "Pod", "bus-0", metadata={"labels": {"eventbus-name": "default"}}, spec=spec))
    statuses = [{"ready": False, "state": BACK_OFF}] * bad_polls + [{"ready": True, "state": {"running": {}}}]
    with polling.use_clock(Kubelet(team, *statuses)):
        install._wait(team, [bus], 20, 0, set(), lists_objects=False)
    *troubles, last = capsys.readouterr().out.splitlines()
    assert troubles == ["EventBus/default is still not ready: pod bus-0: ImagePullBackOff"] * times_named
    assert last.startswith("Ready after")


def test_trouble_of_a_sensor_counts_from_when_the_bus_is_ready():
    bus = {"EventBus/default": "not ready"}
    sensor = {"Sensor/backup": "CrashLoopBackOff"}
    troubles = ready.Troubles()
    found = []
    with polling.use_clock(Kubelet(None)):
        for waiting in (bus | sensor, bus | sensor, sensor, {}, sensor, sensor):
            found.append(troubles.newly_lasting(waiting))
            polling.sleep(ready.TROUBLE_SECONDS)
    assert found == [{}, bus, {}, {}, sensor, {}]


def test_clusters_are_listed_with_their_labels_and_declarations(team):
    assert "deploy-cluster" in "\n".join(next_steps.clusters("shop", next_steps.find_clusters(team)))
    for name, labels in (("a", {"tiphys.dev/drills": "allowed"}), ("b", {}), ("c", {"tiphys.dev/scratch": "run"})):
        spec = {"secretName": "root", "instances": 1}
        team.create_object(named("mysql.oracle.com/v2", "InnoDBCluster", name, metadata={"labels": labels}, spec=spec))
    team.create_object(named("v1", "ConfigMap", "tiphys-clusters", data={"b": "labels: {tiphys.dev/backups: on}"}))
    found = next_steps.find_clusters(team)
    assert found == {"a": ["drills"], "b": ["backups"]}
    text = "\n".join(next_steps.clusters("shop", found))
    assert "innodbcluster a" in text and "tiphys-clusters" in text and "deploy-cluster" not in text


def test_wrapped_finding_fits_and_its_command_can_be_pasted():
    command = "kubectl label --overwrite namespace orders pod-security.kubernetes.io/enforce=baseline"
    lines = Finding("namespace", "warning", "word " * 30, (f"use the baseline level: {command}",)).lines(80)
    assert max(map(len, lines)) <= 80
    start = next(index for index, line in enumerate(lines) if "kubectl" in line)
    assert shlex.split("\n".join(lines[start:]).replace("\\\n", "")) == command.split()
