"""The main tier: ordinary mishaps whose outcome depends on how Argo and Oracle's operator really behave."""

import json
import uuid

import pytest
import requests

from steps.clients.kube.pods import is_ready, name_of
from steps.runbooks.reap.dead_letters import LIFETIME_SECONDS
from tests.help.scenarios.platform_run import wait_for

pytestmark = [pytest.mark.kubernetes, pytest.mark.timeout(2400)]


@pytest.fixture
def webhook(options, platform):
    if not options.has_events:
        pytest.skip("the webhook needs EVENTS=yes")
    with platform.webhook_url() as url:
        yield Webhook(platform, url)


class Webhook:
    """Sends requests that all have one key, in upper case as `uuidgen` prints it on macOS."""

    def __init__(self, platform, url):
        self._platform = platform
        self._url = url
        self.key = str(uuid.uuid4()).upper()

    def trigger(self, runbook, *arguments):
        return self._platform.tiphys(
            "trigger", runbook, *arguments, f"--key={self.key}", f"--url={self._url}", "--wait"
        )

    def post(self, runbook, body):
        token = self._platform.tiphys("token").stdout.strip()
        headers = {"Authorization": f"Bearer {token}", "Idempotency-Key": self.key}
        requests.post(f"{self._url}/{runbook}", json=body, headers=headers, timeout=60).raise_for_status()

    def wait(self, runbook):
        return self._platform.tiphys("wait", f"{runbook}-{self.key}")

    def runs(self):
        return [run for run in self._platform.kube.all("workflows") if self.key.lower() in name_of(run)]


def old_database(name):
    """Return a StatefulSet whose pod has no node, so that it needs no image."""
    labels = {"app": name}
    pod = {"nodeSelector": {"example.com/pool": "none"}, "containers": [{"name": "db", "image": "localhost/none:1"}]}
    template = {"metadata": {"labels": labels}, "spec": pod}
    spec = {"replicas": 1, "serviceName": name, "selector": {"matchLabels": labels}, "template": template}
    return {"apiVersion": "apps/v1", "kind": "StatefulSet", "metadata": {"name": name}, "spec": spec}


def test_taken_name(runs, platform, subject):
    name = f"{subject.name}-old"
    subject.kube.create("statefulsets", old_database(name))
    runs.cleanup.callback(subject.kube.delete, "statefulsets", name)
    with runs.beside_application():
        done = platform.run("deploy-cluster", cluster=name, servers=1, routers=1)
    assert done.phase == "Failed" and f"StatefulSet {name}" in platform.logs(done)
    assert subject.kube.find_cluster(name) is None
    assert subject.kube.find("secrets", f"{name}-root") is None
    assert subject.kube.get("statefulsets", name)["spec"]["replicas"] == 1


def test_reused_key(webhook, runs, subject):
    routers = subject.kube.cluster(subject.name).router_count
    change = ("-c", subject.name, "-p", f"routers={routers + 1}")
    with runs.beside_application():
        preview = webhook.trigger("scale-cluster", *change, "-p", "dry-run=true")
        assert preview.returncode == 0, preview.stderr
        retry = webhook.trigger("scale-cluster", *change, "-p", "dry-run=true")
        assert retry.returncode == 0, retry.stderr
        webhook.post("scale-cluster", {"cluster": subject.name, "routers": routers + 1})
        waited = webhook.wait("scale-cluster")
        assert waited.returncode != 0 and "two different requests" in waited.stderr, waited.stdout
        real = webhook.trigger("scale-cluster", *change)
        assert real.returncode != 0 and "dry-run" in real.stderr, real.stdout
    assert len(webhook.runs()) == 1
    assert subject.kube.cluster(subject.name).router_count == routers


def test_null_dry_run(webhook, runs, subject):
    routers = subject.kube.cluster(subject.name).router_count
    with runs.beside_application():
        webhook.post("scale-cluster", {"cluster": subject.name, "routers": routers + 1, "dry-run": None})
        waited = webhook.wait("scale-cluster")
        assert waited.returncode != 0 and "null" in waited.stderr, waited.stdout
        assert not webhook.runs()
        # For another parameter, null is an omission.
        webhook.post("scale-cluster", {"cluster": subject.name, "routers": routers + 1, "servers": None, "dry-run": 1})
        wait_for(webhook.runs, "the dry run to start")
        assert webhook.wait("scale-cluster").returncode == 0
    assert subject.kube.cluster(subject.name).router_count == routers


def replace_sensor(platform, old, new):
    """Replace a text in the webhook's Sensor, and wait until only a pod with the new text receives events."""

    def pods():
        return {name_of(pod): is_ready(pod) for pod in platform.kube.all("pods", "sensor-name=runbooks")}

    before = pods()
    sensor = json.dumps(platform.kube.get("sensors", "runbooks"))
    assert old in sensor
    platform.kubectl("replace", "--filename=-", stdin=sensor.replace(old, new))
    wait_for(lambda: any(pods().values()) and before.keys().isdisjoint(pods()), "the Sensor to restart")


def test_late_event(webhook, runs, platform, subject):
    """Argo sets an event's time, so the test shortens the hour to a nanosecond."""
    routers = subject.kube.cluster(subject.name).router_count
    hour, instant = f"`{LIFETIME_SECONDS}s`", "`1ns`"
    replace_sensor(platform, hour, instant)
    runs.cleanup.callback(replace_sensor, platform, instant, hour)
    with runs.beside_application():
        late = webhook.trigger("scale-cluster", "-c", subject.name, "-p", f"routers={routers + 1}")
        assert late.returncode != 0 and "more than an hour old" in " ".join(late.stderr.split()), late.stderr
        assert not webhook.runs()
        assert subject.kube.cluster(subject.name).router_count == routers
        assert platform.ended(platform.trigger("check-cluster", cluster=subject.name)).phase == "Succeeded"
        listed = platform.tiphys("undelivered").stdout.partition(webhook.key.lower())[2]
        command = next(line.strip() for line in listed.splitlines() if line.strip().startswith("tiphys submit"))
        assert platform.run_command(command).phase == "Succeeded"
        assert subject.kube.cluster(subject.name).router_count == routers + 1
    subject.kube.patch_cluster(subject.name, {"spec": {"router": {"instances": routers}}})


def test_timed_out_scale_up(runs, platform, subject):
    """The server joins after its run has failed. The run that the check advises gives it the primary's settings."""
    subject.is_reusable = False
    subject.everywhere("SET PERSIST time_zone = '+09:00'")
    with runs.beside_application([f"{subject.name}-3"]):
        assert platform.run("scale-cluster", cluster=subject.name, servers=4, timeout_seconds=10).phase == "Failed"
        assert len(subject.wait_until_healthy().members) == 4
        checked = platform.run("check-cluster", cluster=subject.name)
        completion = checked.next[0]
        assert (completion["runbook"], completion["parameters"]) == ("scale-cluster", {"cluster": subject.name})
        completed = platform.follow(completion)
        assert completed.phase == "Succeeded", platform.logs(completed)
        assert subject.everywhere("SELECT @@GLOBAL.time_zone") == [[("+09:00",)]] * 4
        runs.run("scale-cluster", {"servers": 3, "delete-claims": "true"})
    subject.everywhere("SET PERSIST time_zone = DEFAULT")
    subject.is_reusable = True
