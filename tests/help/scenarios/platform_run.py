"""A local platform for scenario tests, controlled through the `tiphys` command."""

import functools
import json
import os
import shlex
import shutil
import signal
import subprocess
import sys
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, contextmanager, nullcontext
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from click.testing import CliRunner
from kubernetes import config
from kubernetes.client.configuration import Configuration

from steps.clients.kube.connection import Connection
from steps.clients.kube.workflows import suspended_nodes
from steps.cluster.model.client import Kube
from steps.cluster.model.spec.innodbcluster import ClusterRequest, new_cluster, new_password, root_secret
from steps.core import advice
from tests.help.local.argo_relay import argo_relay
from tests.help.local.platform import free_network, free_port
from tests.help.programs.needed_programs import require
from tests.help.suite.leftovers import new_platform_folder
from tests.help.waiting import eventually
from tiphys.cli import cli
from tiphys.clients.user import Address, UserClient
from tiphys.local.innodbcluster.names import ANNOTATION_OPERATOR
from tiphys.local.mysql.packages import find
from tiphys.local.platform.record import Record
from tiphys.local.process.settings import NAMESPACE, PLATFORM_VARIABLE

TIPHYS = str(Path(sys.executable).parent / "tiphys")
FINAL_PHASES = ("Succeeded", "Failed", "Error")
IN_PROCESS = ("submit", "logs", "report")
"""Frequent commands that run in the test's process, because starting the program costs more than they do."""

UNSYNCED = "sync_binlog=0;innodb_flush_log_at_trx_commit=2"
"""MySQL settings that help members catch up faster. A machine crash can then lose data, but a killed mysqld cannot."""

FOR_TESTS = {"drills": "allowed", "backups": "off"}
"""Parameters of a scenario's cluster. Scenarios drill it, and no schedule may add to the backups that they count."""

SHORT_TIMERS, REAL_TIMERS = "--pre-stop-seconds=1", "--pace=real"
"""Options of `tiphys up` for the stand-in operator's delays."""


def wait_for(check: Callable[[], Any], what: str, seconds: float = 180.0) -> Any:
    """Call `eventually` with a longer timeout and interval, because most checks query real servers."""
    return eventually(check, what, seconds, interval=0.2)


@dataclass(frozen=True)
class Finished:
    """A finished run."""

    workflow: dict[str, Any]

    @property
    def name(self) -> str:
        return str(self.workflow["metadata"]["name"])

    @property
    def phase(self) -> str:
        return str(self.workflow["status"]["phase"])

    @property
    def outputs(self) -> dict[str, str]:
        found = (self.workflow["status"].get("outputs") or {}).get("parameters") or []
        return {item["name"]: item["value"] for item in found}

    @property
    def failures(self) -> str:
        """The messages of the steps that have failed."""
        steps = [node for node in self.workflow["status"].get("nodes", {}).values() if node["type"] == "Pod"]
        return "; ".join(node.get("message", "") for node in steps if node["phase"] in ("Failed", "Error"))

    @property
    def next(self) -> list[dict[str, Any]]:
        return json.loads(self.outputs["next"])


class Platform:
    """A local platform with its own home directory, network and webhook port."""

    poll_seconds = 0.2

    def __init__(self, home: Path, network: int, webhook_port: int) -> None:
        self.home, self.network, self.webhook_port = home, network, webhook_port
        self.namespace = NAMESPACE

    def tiphys(self, *arguments: str, timeout: float = 600) -> subprocess.CompletedProcess[str]:
        """Run the `tiphys` command against this platform. With `--wait`, it always runs as a separate program."""
        if arguments[0] in IN_PROCESS and "--wait" not in arguments:
            result = CliRunner().invoke(cli, arguments, env=self.environment, catch_exceptions=False)
            return subprocess.CompletedProcess(arguments, result.exit_code, result.stdout, result.stderr)
        return subprocess.run(
            [TIPHYS, *arguments], capture_output=True, text=True, timeout=timeout, env=self.environment
        )

    @property
    def environment(self) -> dict[str, str]:
        """Environment variables that select this platform."""
        return {**os.environ, "TIPHYS_HOME": str(self.home), "KUBECONFIG": str(self.home / "kubeconfig")}

    def call(self, *command, stdin=None):
        """Run a program that must succeed, and return its output."""
        done = subprocess.run(command, input=stdin, capture_output=True, text=True, env=self.environment)
        assert done.returncode == 0, f"{' '.join(command)}:\n{done.stdout[-2000:]}\n{done.stderr[-4000:]}"
        return done.stdout

    def kubectl(self, *arguments, stdin=None):
        return self.call(require("kubectl"), *arguments, stdin=stdin)

    def submit(self, template: str, /, **parameters: object) -> str:
        """Submit a template and return the run's name without waiting.

        A new cluster gets `FOR_TESTS`. To get the product's defaults, set those parameters to `keep`. A backup is not
        kept, unless `keep_days` is given, possibly as an empty string.
        """
        if template == "deploy-cluster" and self._is_new(parameters.get("cluster")):
            parameters = FOR_TESTS | parameters
        if template == "backup":
            parameters = {"keep_days": 0} | parameters  # Scenarios prune their backups at once.
        return self._start(["submit", template], parameters)

    def _is_new(self, cluster: object) -> bool:
        has_volumes = self.kube.find("persistentvolumeclaims", f"datadir-{cluster}-0")
        return not (has_volumes or self.kube.find("innodbclusters", str(cluster)))

    def trigger(self, template: str, **parameters: object) -> str:
        """Like `submit`, through the webhook."""
        with self.webhook_url() as url:
            return self._start(["trigger", template, f"--url={url}"], parameters)

    def added_seconds(self, _outage: object) -> float:
        """Return by how much the route from the tests to MySQL can have prolonged an outage."""
        return 0

    @contextmanager
    def webhook_url(self) -> Iterator[str]:
        """Yield the URL of a webhook that answers as Argo Events does."""
        with argo_relay(self.webhook_port) as port:
            yield f"http://127.0.0.1:{port}"

    def other_storage_class(self) -> AbstractContextManager[str]:
        return nullcontext("other")  # The local platform provisions a volume for any class.

    @contextmanager
    def without_operator(self) -> Iterator[None]:
        """Keep the operator from acting during the block, and then start a new process of it."""
        pid = Record.load(self.home).parts["operator"].pid
        assert pid > 1
        os.kill(pid, signal.SIGSTOP)
        try:
            yield
        finally:
            os.kill(pid, signal.SIGKILL)
        wait_for(lambda: Record.load(self.home).parts["operator"].pid not in (0, pid), "a new operator")

    def _start(self, command: list[str], parameters: dict[str, object]) -> str:
        options = [word for key, value in parameters.items() for word in ("-p", f"{key.replace('_', '-')}={value}")]
        result = self.tiphys(*command, *options, "-o", "json")
        try:
            return str(json.loads(result.stdout)["metadata"]["name"])
        except ValueError, KeyError:
            raise AssertionError(
                f"tiphys {shlex.join(command)} printed no Workflow: {result.stdout}\n{result.stderr}"
            ) from None

    def next_run(self, template: str, cause: Callable[[], object] = lambda: None) -> str:
        """Call `cause`, wait for a new run of a template, and return its name."""

        def names() -> set[str]:
            return {run["metadata"]["name"] for run in self.kube.all("workflows", f"tiphys.dev/template={template}")}

        before = names()
        cause()
        return min(eventually(lambda: names() - before, f"a run of {template}", 300, interval=1))

    def wait_for_form(self, name: str) -> None:
        wait_for(lambda: suspended_nodes(self.kube.get("workflows", name)), f"{name} to ask for approval")

    def answer(self, name: str, approve: str) -> None:
        """Wait until a run asks for approval, and answer YES or NO."""
        self.wait_for_form(name)
        resumed = self.tiphys("resume", name, "-p", f"approve={approve}")
        assert resumed.returncode == 0, resumed.stderr

    def ended(self, name: str, timeout: float = 300) -> Finished:
        """Wait for a run to finish in any phase, and return it.

        This reads only the Workflow. `tiphys wait` would also follow the logs, which costs much more CPU.
        """

        def finished() -> Finished | None:
            workflow = self.kube.get("workflows", name)
            return Finished(workflow) if (workflow.get("status") or {}).get("phase") in FINAL_PHASES else None

        return eventually(finished, f"{name} to finish", timeout, interval=self.poll_seconds)

    def run(self, template: str, /, timeout: float = 600, **parameters: object) -> Finished:
        """Submit a template and return the finished run, even if it failed."""
        return self.ended(self.submit(template, **parameters), timeout)

    def succeeds(self, template: str, /, timeout: float = 600, **parameters: object) -> Finished:
        """Run a template and assert that it succeeds. The failure message has the cause, and then the logs."""
        done = self.run(template, timeout, **parameters)
        assert done.phase == "Succeeded", f"{done.name} {done.phase}: {done.failures}\n{self.logs(done)}"
        return done

    def follow(self, entry: dict[str, Any]) -> Finished:
        """Run the command that is printed for an entry of `next`, and return the finished run."""
        [advised] = advice.loads(json.dumps([entry]))
        assert advised.runbook, f"a person must act: {entry}"
        return self.run_command(advised.command(self.namespace))

    def follow_by_hand(self, entry: dict[str, Any]) -> subprocess.CompletedProcess[str]:
        """Paste the commands of a manual entry of `next` into a shell."""
        commands = entry["manual"].partition("\n")[2]
        assert commands, f"the advice has no command: {entry}"
        path = os.pathsep.join([str(Path(require("kubectl")).parent), os.environ["PATH"]])
        environment = self.environment | {"PATH": path}
        return subprocess.run(["sh", "-c", commands], capture_output=True, text=True, timeout=600, env=environment)

    def run_command(self, command: str) -> Finished:
        """Run a printed `tiphys submit` command, and return the finished run."""
        return self.ended(self.submit_command(command), 1200)

    def submit_command(self, command: str) -> str:
        words = [word for word in shlex.split(command)[1:] if word != "--wait"]
        result = self.tiphys(*words, "-o", "json")
        assert result.returncode == 0, result.stderr
        return json.loads(result.stdout)["metadata"]["name"]

    def deploy_as_9_1(self, name: str, servers: int, routers: int) -> None:
        """Deploy a cluster as operator 9.1 did, with plain account names and without a ClusterSet."""
        cluster = new_cluster(name, ClusterRequest(servers, routers, drills="allowed"))
        cluster["metadata"]["annotations"] = {ANNOTATION_OPERATOR: "9.1"}
        if not self.kube.find("secrets", f"{name}-root"):
            self.kube.create("secrets", root_secret(name, new_password()))
        self.kube.create("innodbclusters", cluster)
        self.succeeds("deploy-cluster", cluster=name, servers=servers, routers=routers)
        assert self.kube.secret(f"{name}-privsecrets")["clusterAdminUsername"] == "mysqladmin"

    def run_schedule(self, schedule: str) -> Finished:
        """Run a CronWorkflow's workflow immediately and assert that it succeeds."""
        spec = self.kube.get("cronworkflows", schedule)["spec"]["workflowSpec"]
        workflow = {"apiVersion": "argoproj.io/v1alpha1", "kind": "Workflow", "spec": spec}
        created = self.kube.create("workflows", {**workflow, "metadata": {"generateName": f"{schedule}-now-"}})
        done = self.ended(str(created["metadata"]["name"]))
        assert done.phase == "Succeeded", self.logs(done)
        return done

    def logs(self, done: Finished) -> str:
        return self.tiphys("logs", done.name).stdout

    @functools.cached_property
    def kube(self) -> Kube:
        """A client for the Tiphys namespace."""
        settings = Configuration()
        config.load_kube_config(config_file=str(self.home / "kubeconfig"), client_configuration=settings)
        return Kube(Connection(settings), self.namespace)

    @functools.cached_property
    def api(self) -> UserClient:
        """The client of the `tiphys` command."""
        return UserClient(Address(self.home / "kubeconfig", None, self.namespace))

    def leftovers(self) -> list[int]:
        """Return the IDs of this platform's processes."""
        mark = f"{PLATFORM_VARIABLE}={self.home}".encode()
        found = []
        for entry in Path("/proc").iterdir():
            if entry.name.isdecimal():
                try:
                    if mark in (entry / "environ").read_bytes().split(b"\0"):
                        found.append(int(entry.name))
                except OSError:
                    continue
        return found


def older_version() -> str:
    """Return a MySQL patch version older than the installed one, for use in image tags.

    The local platform still runs the installed binary for such a tag.
    """
    return ".".join([*find().version.split(".")[:2], "1"])


def start(nodes: int = 3, timers: str = SHORT_TIMERS) -> Platform:
    """Start a platform on a free network and a free webhook port."""
    home = new_platform_folder() / "home"
    platform = Platform(home, free_network(), free_port())
    try:
        options = (f"--network={platform.network}", f"--webhook-port={platform.webhook_port}")
        result = platform.tiphys("up", *options, f"--nodes={nodes}", timers)
        if result.returncode:
            logs = "".join(f"\n{path.name}:\n{path.read_text()[-1500:]}" for path in sorted(home.glob("logs/*.log")))
            raise AssertionError(f"tiphys up failed:\n{result.stdout}\n{result.stderr}\n{logs}")
    except BaseException:
        stop(platform)
        raise
    return platform


def stop(platform: Platform) -> list[int]:
    """Stop a platform, remove its folder, and return the processes that it left behind."""
    if "kube" in vars(platform):
        platform.kube.close()
    platform.tiphys("down", "--purge")
    left = platform.leftovers()
    shutil.rmtree(platform.home.parent, ignore_errors=True)
    return left


def kill_server(pid_file: str) -> None:
    """Send SIGKILL to the process in a PID file, after checking that it is mysqld."""
    pid = int(Path(pid_file).read_text())
    command = Path(f"/proc/{pid}/cmdline").read_bytes() if pid > 1 else b""
    assert b"mysqld" in command, f"{pid_file} contains PID {pid}, which is not mysqld: {command!r}"
    os.kill(pid, signal.SIGKILL)
