"""The steps of ``tiphys up``: run checks, start the supervisor, create API objects and wait for readiness."""

import asyncio
import contextlib
import json
import logging
import subprocess
import sys
from collections.abc import Callable
from dataclasses import replace
from pathlib import Path
from typing import Any

from steps.cluster.model.policy.settings import VERSION_SETTING, add_setting
from steps.core.polling import poll
from tiphys.local.api.client import Kube
from tiphys.local.api.errors import AlreadyExists, ApiError, NotFound
from tiphys.local.kubelet.nodes import node_names
from tiphys.local.mysql.packages import MySQL, MySQLUnavailable, data_template, ensure
from tiphys.local.mysql.versions import default_version
from tiphys.local.platform import addresses
from tiphys.local.platform.access import ensure_webhook_secrets, write_kubeconfig
from tiphys.local.platform.manifests import Applied, ManifestError, apply, base_folder, read_folder
from tiphys.local.platform.readiness import Readiness, read_readiness
from tiphys.local.platform.record import STAMP, STATE_FORMAT, Record, is_up, other_files, read_format, write_format
from tiphys.local.platform.supervisor import part_environment
from tiphys.local.process.pace import PACES
from tiphys.local.process.settings import NAMESPACE, Settings

SECONDS = 90.0
"""Timeout for the components to become ready, not counting the MySQL download."""
SUPERVISOR_SECONDS = 30.0
"""Timeout for the supervisor to start, allowing for a busy machine. An early exit is reported immediately."""

Show = Callable[[str, Readiness], None]
"""Progress callback. It receives a component name (or ``mysql`` or ``manifests``) and its readiness."""

log = logging.getLogger(__name__)


class UpError(Exception):
    """The platform cannot be started. The message gives the cause and the next step."""


def decide(saved: Settings, up: bool, **options: int | str | None) -> Settings:
    """Return the saved settings, overridden by the options given on the command line.

    Args:
        up: Whether the platform is running.
        options: Values for `Settings` fields. None means that the option was not given.

    Raises:
        UpError: An option is out of range, differs from the running platform's setting, or changes the network of an
            existing platform.
    """
    changes = {name: value for name, value in options.items() if value is not None}
    if changes.get("pace", saved.pace) != saved.pace:
        changes.setdefault("pre_stop_seconds", PACES[str(changes["pace"])].pre_stop_seconds)
    settings = replace(saved, **changes)  # type: ignore[arg-type]
    conflicts = {name: value for name, value in changes.items() if getattr(saved, name) != value}
    current_options = ", ".join(f"--{name.replace('_', '-')} {getattr(saved, name)}" for name in conflicts)
    if up and conflicts:
        raise UpError(
            f"The platform is already running with {current_options}. To change these settings, run `tiphys "
            "down` first."
        )
    if "network" in conflicts and (saved.home / STAMP).exists():
        raise UpError(
            f"The platform in {saved.home} was created with --network {saved.network}, and its stored objects "
            "contain addresses from that network. Keep the same network, or first run `tiphys down --purge`, which "
            "deletes the platform's clusters and backups."
        )
    if not 1 <= settings.network <= 254 or not 1 <= settings.nodes <= 100 or not 0 < settings.webhook_port < 65536:
        raise UpError("--network must be from 1 to 254, --nodes from 1 to 100, and --webhook-port from 1 to 65535.")
    return settings


def check(settings: Settings) -> None:
    """Check that a stopped platform can be started.

    Raises:
        UpError: The system is not Linux, the directory contains unrelated files, the file format is unsupported, or an
            address is in use.
    """
    if sys.platform != "linux":
        raise UpError(
            "The local platform runs only on Linux, because it needs /proc and the whole loopback address range. "
            f"This system is {sys.platform}. Use a Linux machine or a Kubernetes cluster with Argo Workflows."
        )
    if others := other_files(settings.home):
        raise UpError(
            f"{settings.home} contains files that do not belong to Tiphys ({others}), and `tiphys down --purge` "
            "would delete them. Set --home or TIPHYS_HOME to a new or empty directory."
        )
    state_format, version = read_format(settings.home)
    if state_format != STATE_FORMAT:
        raise UpError(
            f"The files in {settings.home} were created by Tiphys {version} (format {state_format}), but this "
            f"version reads only format {STATE_FORMAT}. Use the version that created them, or run `tiphys down "
            "--purge` to delete them and start over."
        )
    if problems := addresses.address_conflicts(settings):
        raise UpError(". ".join(problems))


def wait_for_end(home: Path, announce: Callable[[], None]) -> None:
    """Wait for a shutdown in progress to finish. A shutdown continues even if `tiphys down` is interrupted."""
    announced = False
    for _ in poll(SECONDS, interval=0.1):
        if not (is_up(home) and Record.load(home).ending):
            return
        if not announced:
            announce()
            announced = True


def start_supervisor(settings: Settings) -> None:
    """Start the supervisor in a new session and wait until it is running.

    Raises:
        UpError: The supervisor exited or did not start in time. The message includes its last log line.
    """
    settings.save()
    write_format(settings.home)
    write_kubeconfig(settings)
    settings.logs.mkdir(exist_ok=True, mode=0o700)
    log = settings.logs / "supervisor.log"
    with log.open("ab") as output:
        process = subprocess.Popen(
            [sys.executable, "-m", "tiphys.local.platform.supervisor", "--home", str(settings.home)],
            stdin=subprocess.DEVNULL,
            stdout=output,
            stderr=output,
            env=part_environment(settings.home),
            cwd=settings.home,
            start_new_session=True,
        )
    for _ in poll(SUPERVISOR_SECONDS, interval=0.02):
        if is_up(settings.home) and Record.load(settings.home).pid == process.pid:
            return
        if process.poll() is not None:
            break
    last = log.read_text(errors="replace").strip().splitlines()[-1:]
    raise UpError(f"The supervisor did not start: {_log_message(last)}. See {log}")


def _log_message(lines: list[str]) -> str:
    """Return the text or event name from a JSON log line, or the raw line if it cannot be parsed."""
    line = lines[0] if lines else "its log is empty"
    try:
        fields = json.loads(line)
        return str(fields.get("text") or fields["event"])
    except ValueError, KeyError, AttributeError:
        return line


async def prepare_mysql(show: Show) -> MySQL:
    """Install MySQL and create its data directory template if necessary, reporting progress."""

    def progress(message: str, fraction: float | None) -> None:
        show("mysql", Readiness("starting", message + ("" if fraction is None else f" {fraction:.0%}")))

    def work() -> MySQL:
        mysql = ensure(progress)
        data_template(progress)
        return mysql

    try:
        mysql = await asyncio.to_thread(work)
    except MySQLUnavailable as error:
        raise UpError(str(error)) from error
    show("mysql", Readiness("ready", f"{mysql.version} ({mysql.origin})"))
    return mysql


async def prepare_api(settings: Settings, kube: Kube, show: Show) -> Applied | None:
    """Create the namespaces and the webhook's Secrets, then apply the manifests. Return None if there are none."""
    await _wait_for_leftover_cleanup(settings)
    await kube.wait_ready(SECONDS)
    for name in ("default", "kube-system", NAMESPACE):
        namespace: dict[str, Any] = {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": name}}
        with contextlib.suppress(AlreadyExists):
            await kube.create("namespaces", namespace)
    await ensure_webhook_secrets(kube)
    await remove_node_objects(kube, settings)
    folder = base_folder()
    if folder is None:
        message = "manifests/base not found; run `tiphys render`, then `tiphys up` again"
        show("manifests", Readiness("absent", message))
        return None
    objects = read_folder(folder, *folder.parent.glob("node-permissions/roles.yaml"))
    add_setting(objects, VERSION_SETTING, default_version())  # No other version may be installed.
    applied = await apply(kube, objects)
    show("manifests", Readiness("ready", str(applied)))
    return applied


async def _wait_for_leftover_cleanup(settings: Settings) -> None:
    """Wait until the new supervisor has stopped any components that a killed supervisor left running.

    Until then, the old API server may still respond even though it is about to be stopped.
    """
    async for _ in poll(SECONDS, interval=0.05):
        parts = Record.load(settings.home).parts.values()
        if not parts or any(part.state != "waiting" for part in parts):
            return


async def wait_for_parts(settings: Settings, kube: Kube, show: Show) -> dict[str, Readiness]:
    """Wait until every component is ready or absent, and return their final states.

    Raises:
        UpError: A component failed or did not become ready in time, or the supervisor exited.
    """
    async for _ in poll(SECONDS, interval=0.1):
        if not is_up(settings.home):
            raise UpError(f"The supervisor exited unexpectedly. See {settings.logs / 'supervisor.log'}")
        parts = await read_readiness(settings, kube)
        for name, readiness in parts.items():
            show(name, readiness)
        waiting = [name for name, readiness in parts.items() if not readiness.settled]
        if failed := [f"{name} ({part.detail})" for name, part in parts.items() if part.state == "failed"]:
            raise UpError(
                f"Failed to start {'; '.join(failed)}. The other components are still running. Run `tiphys status` "
                "to see them or `tiphys down` to stop them."
            )
        if not waiting:
            return parts
    reasons = "; ".join(f"{name} is {parts[name].state} {parts[name].detail}".strip() for name in waiting)
    raise UpError(f"The platform was not ready after {SECONDS:.0f} s: {reasons}. See the logs in {settings.logs}")


async def bring_up(settings: Settings, show: Show) -> Applied | None:
    """Install MySQL, apply the manifests and wait until all components are ready."""
    async with Kube.from_home(settings.home) as kube:
        try:
            async with asyncio.TaskGroup() as group:
                group.create_task(prepare_mysql(show))
                applied = group.create_task(prepare_api(settings, kube, show))
                group.create_task(wait_for_parts(settings, kube, show))
        except ExceptionGroup as errors:
            expected, others = errors.split((UpError, ManifestError))
            if expected:
                raise UpError("; ".join(map(str, expected.exceptions))) from errors
            failed, _ = (others or errors).split((ApiError, OSError))
            if failed:
                raise UpError(
                    f"A request to the API server failed: {failed.exceptions[0]}. See the logs in {settings.logs}"
                ) from errors
            raise
        # Check readiness again, because the gateway opens its port only after an EventSource has been applied.
        await wait_for_parts(settings, kube, show)
        return applied.result()


async def remove_node_objects(kube: Kube, settings: Settings) -> list[str]:
    """Delete the nodes beyond ``settings.nodes`` and the pods bound to them. Return the deleted nodes' names.

    In a real cluster, an administrator deletes the Node of a retired machine and the pod garbage collector then
    force-deletes its pods. This function does both when `tiphys up --nodes` lowers the node count.
    """
    expected = set(node_names(settings))
    removed = [
        node["metadata"]["name"] for node in await kube.list("nodes") if node["metadata"]["name"] not in expected
    ]
    for name in removed:
        with contextlib.suppress(NotFound):
            await kube.delete("nodes", name)
        for pod in await kube.list("pods", fields=f"spec.nodeName={name}"):
            meta = pod["metadata"]
            with contextlib.suppress(NotFound):
                await kube.delete("pods", meta["name"], meta["namespace"], grace=0)
        log.info("node-removed", extra={"node": name})
    return removed
