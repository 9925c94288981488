import asyncio
import json
import os
import signal
import socket
import stat
import subprocess
import sys
from pathlib import Path

import pytest
from click.testing import CliRunner
from kubernetes import client, config

from tests.help.local.apiserver import ApiServer
from tests.help.local.platform import PATIENCE, clean, free_network, free_port, new_home, tool
from tests.help.waiting import eventually
from tiphys.cli import cli
from tiphys.commands.platform import memory_warning
from tiphys.local.api.client import Kube
from tiphys.local.platform import addresses, startup
from tiphys.local.platform.access import ensure_token
from tiphys.local.platform.readiness import Readiness
from tiphys.local.platform.record import PartState, Record, hold, is_up, write_format
from tiphys.local.platform.startup import UpError, decide
from tiphys.local.platform.status import duration
from tiphys.local.platform.supervisor import part_environment
from tiphys.local.process.processes import of_platform
from tiphys.local.process.settings import NAMESPACE, Settings

pytestmark = pytest.mark.variation


def invoke(home: Path, *args: str) -> subprocess.CompletedProcess[str]:
    """Run a command like `tool` does, but in the test process. Use this for commands that start no subprocess."""
    result = CliRunner().invoke(cli, ["--home", str(home), *args], catch_exceptions=False)
    return subprocess.CompletedProcess(args, result.exit_code, result.stdout, result.stderr)


def test_platform_survives_crashes_and_restarts_and_can_be_purged(tmp_path: Path) -> None:
    home = tmp_path / "home"
    options = ("--network", str(free_network()), "--webhook-port", str(free_port()), "--nodes", "2")
    try:
        first = tool(home, "up", *options)
        assert first.returncode == 0, first.stderr
        assert "submit deploy-cluster" in first.stdout
        assert "Traceback" not in first.stderr

        found = json.loads(invoke(home, "status", "--json").stdout)
        assert found["up"] and found["mysql"]["version"]
        states = {part["name"]: part["state"] for part in found["parts"]}
        assert states["apiserver"] == "ready"
        assert set(states.values()) == {"ready"}, states
        assert len(found["nodes"]) == 2 and all(node["ready"] for node in found["nodes"])

        path = Path(invoke(home, "kubeconfig").stdout.strip())
        assert stat.S_IMODE(path.stat().st_mode) == 0o600
        with client.ApiClient(config.load_kube_config(str(path)) or client.Configuration.get_default_copy()) as api:
            names = {item.metadata.name for item in client.CoreV1Api(api).list_namespace().items}
        assert {"tiphys", "default", "kube-system"} <= names
        token = invoke(home, "token").stdout.strip()
        assert len(token) >= 32
        commands = b"".join((Path("/proc") / str(item.pid) / "cmdline").read_bytes() for item in of_platform(home))
        for secret in (token, (home / "admin.token").read_text().strip()):
            assert secret.encode() not in commands

        again = tool(home, "up")
        assert again.returncode == 0 and "was already up" in again.stdout
        assert " 0 created, 0 changed" in again.stdout
        refused = invoke(home, "up", "--nodes", "5")
        assert refused.returncode == 1 and "already running with --nodes 2" in refused.stderr
        assert invoke(home, "token").stdout.strip() == token

        # The supervisor restarts a killed API server, and the stored objects survive.
        pid = next(part["pid"] for part in found["parts"] if part["name"] == "apiserver")
        os.kill(pid, signal.SIGKILL)
        eventually(lambda: invoke(home, "token").stdout.strip() == token, interval=0.25)

        # If the supervisor is killed, the next `up` takes over its processes.
        os.kill(Record.load(home).pid, signal.SIGKILL)
        eventually(lambda: "The supervisor was killed and left" in invoke(home, "status").stdout)
        assert tool(home, "up").returncode == 0
        assert invoke(home, "token").stdout.strip() == token

        down = tool(home, "down")
        assert down.returncode == 0 and "is stopped" in down.stdout
        assert of_platform(home) == []
        assert invoke(home, "status").returncode == 3

        assert tool(home, "up").returncode == 0, "the second start failed"
        assert invoke(home, "token").stdout.strip() == token, "the token must survive a restart"
        purge = tool(home, "down", "--purge")
        assert purge.returncode == 0 and "stopping" not in purge.stdout + purge.stderr, (
            "a purge must not wait for each component"
        )
        assert not home.exists() and of_platform(home) == []
    finally:
        clean(home)


def test_up_waits_for_a_platform_that_is_shutting_down(tmp_path: Path) -> None:
    handle = hold(tmp_path)
    assert handle is not None
    messages: list[str] = []

    def ended() -> None:
        messages.append("waiting")
        found = json.loads(invoke(tmp_path, "status", "--json").stdout)
        assert "The platform is shutting down." in found["problems"]
        os.close(handle)

    record = Record(parts={"s3": PartState("running")})
    record.save(tmp_path)
    startup.wait_for_end(tmp_path, ended)
    assert not messages and is_up(tmp_path)
    record.parts["s3"].state = "stopping"
    record.save(tmp_path)
    startup.wait_for_end(tmp_path, ended)
    assert messages == ["waiting"] and not is_up(tmp_path)


def test_address_in_use_error_names_the_listening_process(tmp_path: Path) -> None:
    network = free_network()
    script = (
        f"import socket, time; s = socket.create_server(('127.{network}.0.1', 6443)); print(flush=True); time.sleep(60)"
    )
    environment = {**os.environ, "TIPHYS_PLATFORM": str(tmp_path / "neighbour")}
    with subprocess.Popen([sys.executable, "-c", script], stdout=subprocess.PIPE, env=environment) as other:
        assert other.stdout
        other.stdout.readline()
        refused = tool(tmp_path / "home", "up", "--network", str(network), "--webhook-port", str(free_port()))
        other.kill()
    assert refused.returncode == 1
    assert f"Cannot listen on 127.{network}.0.1:6443 for the API server" in refused.stderr
    assert f"process {other.pid} of the platform in {tmp_path / 'neighbour'}" in refused.stderr
    assert len(refused.stderr.strip().splitlines()) == 2, "the target and the error"
    assert of_platform(tmp_path / "home") == []


def test_files_of_another_format_are_refused(tmp_path: Path) -> None:
    (tmp_path / "made-by.json").write_text('{"format": 99, "version": "9.9"}')
    Settings(tmp_path, network=free_network(), webhook_port=free_port()).save()
    refused = invoke(tmp_path, "up")
    assert refused.returncode == 1
    assert "created by Tiphys 9.9 (format 99)" in refused.stderr and "--purge" in refused.stderr


def test_up_and_purge_refuse_a_folder_with_unrelated_files(tmp_path: Path) -> None:
    (tmp_path / "thesis.txt").write_text("years of work")
    refused = invoke(tmp_path, "up", "--network", str(free_network()), "--webhook-port", str(free_port()))
    assert refused.returncode == 1 and "do not belong to Tiphys (thesis.txt)" in refused.stderr
    refused = invoke(tmp_path, "down", "--purge")
    assert refused.returncode == 1 and "nothing was deleted: " in refused.stderr
    assert (tmp_path / "thesis.txt").read_text() == "years of work"


def test_empty_home_option_is_rejected(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)
    ran = CliRunner().invoke(cli, ["--home", "", "down", "--purge"])
    assert ran.exit_code == 2 and "the value is empty" in ran.output and tmp_path.exists()


def test_purge_of_a_symlink_empties_the_target_and_keeps_the_link(tmp_path: Path) -> None:
    folder, link = tmp_path / "folder", tmp_path / "link"
    (folder / "logs").mkdir(parents=True)
    (folder / "logs" / "engine.log").touch()
    (folder / "elsewhere").symlink_to(tmp_path)
    write_format(folder)
    link.symlink_to(folder)
    done = invoke(link, "down", "--purge")
    assert done.returncode == 0 and f"not the empty folder {link} (it is a link)" in done.stdout
    assert list(folder.iterdir()) == [] and tmp_path.exists()
    assert invoke(folder, "down", "--purge").returncode == 0 and not folder.exists()


@pytest.mark.parametrize("args", [("token",), ("kubeconfig",), ("statuss",), ("--home",)])
def test_errors_have_no_traceback(tmp_path: Path, args: tuple[str, ...]) -> None:
    ran = invoke(tmp_path, *args)
    assert ran.returncode in (1, 2) and "Error: " in ran.stderr and "Traceback" not in ran.stderr


def test_help_lists_the_commands_without_loading_them() -> None:
    script = "import sys, tiphys.cli as c\ntry: c.main(['--help'])\nexcept SystemExit: pass\n"
    script += "assert not {'aiohttp', 'rich', 'yaml', 'boto3', 'kubernetes'} & set(sys.modules), sorted(sys.modules)"
    ran = subprocess.run([sys.executable, "-c", script], capture_output=True, text=True)
    assert ran.returncode == 0, ran.stderr
    for name in ("up", "down", "submit", "trigger", "render"):
        assert f"\n  {name} " in ran.stdout


def test_saved_settings_are_reused_and_invalid_changes_are_rejected(tmp_path: Path) -> None:
    saved = Settings(tmp_path, network=90)
    assert decide(saved, False, nodes=5, network=None).nodes == 5
    assert decide(saved, True, nodes=3, network=None) == saved
    assert decide(saved, False, network=91).network == 91
    (tmp_path / "made-by.json").write_text("{}")
    with pytest.raises(UpError, match="--network 90"):
        decide(saved, False, network=91)
    with pytest.raises(UpError, match="1 to 254"):
        decide(saved, False, nodes=0)


def test_listening_and_connected_sockets_are_detected() -> None:
    with socket.create_server(("127.0.0.1", 0)) as server:
        host, port = server.getsockname()
        assert addresses.listens(host, port, addresses.sockets())
        assert addresses.listener(host, port) == os.getpid()
        assert not addresses.is_connected(os.getpid(), host, port, addresses.sockets())
        with socket.create_connection((host, port)):
            assert addresses.is_connected(os.getpid(), host, port, addresses.sockets())
    assert not addresses.listens(host, port, addresses.sockets())


def test_durations_are_formatted_compactly() -> None:
    assert [duration(s) for s in (None, 5.4, 130, 7500, 400000)] == ["", "5s", "2m", "2h05m", "4d"]


def test_low_memory_produces_a_warning() -> None:
    assert memory_warning("MemTotal: 8000000 kB\nMemAvailable:    7000000 kB\n") == ""
    assert "only 1.0 GB is available" in memory_warning("MemAvailable:    1000000 kB\n")


def test_only_the_downloading_component_inherits_the_proxy(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("HTTPS_PROXY", "http://127.0.0.1:9")
    assert "HTTPS_PROXY" in part_environment(tmp_path)
    assert "HTTPS_PROXY" not in part_environment(tmp_path, downloads=False)


async def test_api_server_left_by_an_earlier_supervisor_is_not_initialized(
    own_api: ApiServer, monkeypatch: pytest.MonkeyPatch
) -> None:
    settings = own_api.settings
    monkeypatch.setattr(startup, "base_folder", lambda: None)
    record = Record(os.getpid(), parts={"s3": PartState(), "apiserver": PartState()})
    async with Kube.from_home(settings.home) as kube:
        await kube.wait_ready(PATIENCE)
        record.save(settings.home)
        preparing = asyncio.create_task(startup.prepare_api(settings, kube, lambda *_: None))
        await asyncio.sleep(1)
        assert not preparing.done() and await kube.list("secrets", NAMESPACE) == []

        # Mark S3 as running. A real supervisor does this only after the previous supervisor's components have exited.
        record.parts["s3"].state = "running"
        record.save(settings.home)
        await asyncio.wait_for(preparing, PATIENCE)
        assert len(await kube.list("secrets", NAMESPACE)) == 2, "the webhook's Secrets were not created"


async def test_readiness_is_checked_again_after_the_manifests_are_applied(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    settings = new_home(tmp_path / "home")
    ensure_token(settings)
    done: list[str] = []

    async def read_readiness(*_: object) -> dict[str, Readiness]:
        done.append("looked")
        return {"gateway": Readiness("starting" if done.count("applied") and done[-2] == "applied" else "ready")}

    async def prepare(*_: object) -> None:
        while not done:
            await asyncio.sleep(0.01)
        done.append("applied")

    monkeypatch.setattr(startup, "is_up", lambda _: True)
    monkeypatch.setattr(startup, "read_readiness", read_readiness)
    monkeypatch.setattr(startup, "prepare_api", prepare)
    monkeypatch.setattr(startup, "prepare_mysql", lambda _: asyncio.sleep(0))
    await startup.bring_up(settings, lambda *_: None)
    assert done == ["looked", "applied", "looked", "looked"], "readiness must be polled again after the apply"


async def test_rejected_manifest_raises_up_error(
    own_api: ApiServer, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    settings = own_api.settings
    broken = tmp_path / "manifests"
    broken.mkdir()
    (broken / "gadget.yaml").write_text("apiVersion: v1\nkind: Gadget\nmetadata: {name: one}\n")
    monkeypatch.setattr(startup, "base_folder", lambda: broken)
    # This test starts no platform components, so waiting for them would fail and hide the manifest error.
    monkeypatch.setattr(startup, "wait_for_parts", lambda *_: asyncio.sleep(60))
    with pytest.raises(UpError, match="Gadget/one: .* does not support kind Gadget"):
        await startup.bring_up(settings, lambda *_: None)
