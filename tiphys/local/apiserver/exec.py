"""The pods/exec subresource, served over a WebSocket (v4.channel.k8s.io and v5.channel.k8s.io).

The first byte of each message is the channel: 0 for stdin, 1 for stdout, 2 for stderr, 3 for the final Status object
and 4 for the terminal size. In v5, 255 followed by a channel number closes that channel. The command runs with the
environment and working directory of the container's main process.
"""

import asyncio
import fcntl
import json
import logging
import os
import pty
import signal
import struct
import termios
from contextlib import suppress
from http import HTTPStatus
from pathlib import Path
from typing import Any

from aiohttp import WSMsgType, web

from tiphys.local.api.errors import ApiError
from tiphys.local.apiserver.containers import select_container, status_of
from tiphys.local.apiserver.errors import bad_request, not_allowed
from tiphys.local.apiserver.requests import RequestTarget, is_true
from tiphys.local.apiserver.store import Store
from tiphys.local.process.launch import Launch, LaunchError, exec_launch
from tiphys.local.process.service import die_with_parent
from tiphys.local.process.settings import PLATFORM_VARIABLE, Settings

log = logging.getLogger(__name__)

STDIN, STDOUT, STDERR, OUTCOME, RESIZE, CLOSE = 0, 1, 2, 3, 4, 255
_PROTOCOLS = ("v5.channel.k8s.io", "v4.channel.k8s.io")
_CHUNK_SIZE = 64 * 1024
_GRACE_SECONDS = 2.0
"""Grace period between SIGTERM and SIGKILL for a command whose client has disconnected."""


async def handle_exec(request: web.Request, target: RequestTarget, store: Store, home: Path) -> web.StreamResponse:
    """Run a command in a container and connect its streams to the client."""
    if request.method not in ("GET", "POST"):
        raise not_allowed()
    pod = store.require(target.kind, target.namespace, target.name or "").obj
    container = select_container(pod, request.query.get("container", ""))
    argv = request.query.getall("command", [])
    if not argv:
        raise bad_request("you must specify at least one command for the container")
    if "running" not in (status_of(pod, container).get("state") or {}):
        raise bad_request(f'container "{container}" of pod "{pod["metadata"]["name"]}" is not running')
    if request.headers.get("Upgrade", "").lower() != "websocket":
        raise bad_request(f"exec requires a WebSocket connection ({', '.join(_PROTOCOLS)}); SPDY is not supported")
    launch = _launch(home, pod, container, argv)
    socket = web.WebSocketResponse(protocols=_PROTOCOLS, max_msg_size=0, heartbeat=30)
    await socket.prepare(request)
    try:
        outcome = await _run(socket, launch, is_true(request, "stdin"), is_true(request, "tty"))
    except (FileNotFoundError, PermissionError, NotADirectoryError) as error:
        outcome = _failure(f'error executing command in container: "{argv[0]}": {error.strerror}')
    with suppress(ConnectionError):
        await socket.send_bytes(bytes([OUTCOME]) + json.dumps(outcome).encode())
        await socket.close()
    return socket


def _launch(home: Path, pod: dict[str, Any], container: str, argv: list[str]) -> Launch:
    # Volumes are linked below the pod's root directory, so translate an argument that is a mount path, as for `df`.
    root = Settings(home).pod_folder(pod["metadata"]["uid"]) / "root"
    specs = [item for item in pod["spec"]["containers"] if item["name"] == container]
    mounts = {mount["mountPath"] for item in specs for mount in item.get("volumeMounts") or []}
    argv = [str(root / word.lstrip("/")) if word in mounts else word for word in argv]
    try:
        return exec_launch(home, pod, container, argv)
    except LaunchError as error:
        raise ApiError(HTTPStatus.INTERNAL_SERVER_ERROR, "InternalError", f"cannot exec: {error}") from error


class _Terminal:
    """The master side of a pseudoterminal."""

    def __init__(self) -> None:
        self.master, self.slave = pty.openpty()
        os.set_blocking(self.master, False)

    def make_controlling(self) -> None:
        """Make this terminal the controlling terminal of the calling process. This method runs in the forked child."""
        die_with_parent()
        os.setsid()
        fcntl.ioctl(0, termios.TIOCSCTTY, 0)

    def resize(self, size: bytes) -> None:
        """Set the terminal size from the client's JSON message, which gives Width and Height in characters."""
        with suppress(ValueError, KeyError, TypeError, struct.error, OSError):
            dimensions = json.loads(size)
            packed = struct.pack("HHHH", dimensions["Height"], dimensions["Width"], 0, 0)
            fcntl.ioctl(self.master, termios.TIOCSWINSZ, packed)


def _new_session() -> None:
    die_with_parent()
    os.setsid()


async def _run(socket: web.WebSocketResponse, launch: Launch, stdin: bool, tty: bool) -> dict[str, Any]:
    terminal = _Terminal() if tty else None
    pipe = asyncio.subprocess.PIPE
    environment = {PLATFORM_VARIABLE: os.environ.get(PLATFORM_VARIABLE, ""), **launch.env}
    try:
        process = await asyncio.create_subprocess_exec(
            *launch.argv,
            env=environment,
            cwd=launch.cwd,
            stdin=terminal.slave if terminal else pipe if stdin else asyncio.subprocess.DEVNULL,
            stdout=terminal.slave if terminal else pipe,
            stderr=terminal.slave if terminal else pipe,
            preexec_fn=terminal.make_controlling if terminal else _new_session,
        )
    except OSError:
        if terminal:
            os.close(terminal.master)
        raise
    finally:
        if terminal:
            os.close(terminal.slave)
    incoming = asyncio.create_task(_forward_input(socket, process, terminal))
    if terminal:
        outgoing = [asyncio.create_task(_from_terminal(socket, terminal.master))]
    else:
        assert process.stdout and process.stderr
        outgoing = [
            asyncio.create_task(_from_pipe(socket, process.stdout, STDOUT)),
            asyncio.create_task(_from_pipe(socket, process.stderr, STDERR)),
        ]
    exited = asyncio.create_task(process.wait())
    try:
        await asyncio.wait([exited, incoming], return_when=asyncio.FIRST_COMPLETED)
        if not exited.done():
            await _terminate(process)
        # Wait only briefly for the remaining output, because a background process can keep the pipes open forever.
        await asyncio.wait(outgoing, timeout=1.0)
        return _outcome(await exited)
    finally:
        for task in (incoming, *outgoing):
            task.cancel()
        await asyncio.gather(incoming, *outgoing, return_exceptions=True)
        if process.returncode is None:
            await _terminate(process)
        if terminal:
            os.close(terminal.master)


async def _forward_input(
    socket: web.WebSocketResponse, process: asyncio.subprocess.Process, terminal: _Terminal | None
) -> None:
    """Forward the client's input to the command until the client disconnects."""
    async for message in socket:
        if message.type not in (WSMsgType.BINARY, WSMsgType.TEXT):
            continue
        data = message.data if isinstance(message.data, bytes) else message.data.encode()
        channel, body = (data[0], data[1:]) if data else (None, b"")
        with suppress(ConnectionError, BrokenPipeError):
            if channel == STDIN and terminal:
                await _write_all(terminal.master, body)
            elif channel == STDIN and process.stdin and body:
                process.stdin.write(body)
                await process.stdin.drain()
            elif channel == CLOSE and body[:1] == bytes([STDIN]) and process.stdin:
                process.stdin.close()
            elif channel == RESIZE and terminal:
                terminal.resize(body)


async def _write_all(descriptor: int, data: bytes) -> None:
    while data:
        try:
            data = data[os.write(descriptor, data) :]
        except BlockingIOError:
            await asyncio.sleep(0.01)


async def _from_pipe(socket: web.WebSocketResponse, stream: asyncio.StreamReader, channel: int) -> None:
    while data := await stream.read(_CHUNK_SIZE):
        await socket.send_bytes(bytes([channel]) + data)


async def _from_terminal(socket: web.WebSocketResponse, master: int) -> None:
    loop, ready = asyncio.get_running_loop(), asyncio.Event()
    loop.add_reader(master, ready.set)
    try:
        while True:
            await ready.wait()
            ready.clear()
            with suppress(BlockingIOError):
                data = os.read(master, _CHUNK_SIZE)
                if not data:
                    return
                await socket.send_bytes(bytes([STDOUT]) + data)
    except OSError:
        return  # Reading fails with EIO once the last process on the terminal has exited.
    finally:
        loop.remove_reader(master)


async def _terminate(process: asyncio.subprocess.Process) -> None:
    """Terminate a command and its process group after the client has disconnected."""
    with suppress(ProcessLookupError):
        os.killpg(process.pid, signal.SIGTERM)
    try:
        async with asyncio.timeout(_GRACE_SECONDS):
            await process.wait()
    except TimeoutError:
        with suppress(ProcessLookupError):
            os.killpg(process.pid, signal.SIGKILL)
        await process.wait()


def _outcome(code: int) -> dict[str, Any]:
    if code == 0:
        return {"metadata": {}, "status": "Success"}
    exit_code = code if code > 0 else 128 - code  # Like a shell, report death by signal N as exit code 128 + N.
    failed = _failure(f"command terminated with non-zero exit code: exit status {exit_code}", "NonZeroExitCode")
    failed["details"] = {"causes": [{"reason": "ExitCode", "message": str(exit_code)}]}
    return failed


def _failure(message: str, reason: str = "InternalError") -> dict[str, Any]:
    return {"metadata": {}, "status": "Failure", "message": message, "reason": reason}
