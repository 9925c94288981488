"""The pods/log subresource, which serves a container's log file and supports tail and follow."""

import asyncio
import os
from pathlib import Path
from typing import BinaryIO

from aiohttp import web

from tiphys.local.api.errors import ApiError
from tiphys.local.apiserver.containers import log_file, select_container, status_of
from tiphys.local.apiserver.errors import bad_request, not_allowed
from tiphys.local.apiserver.requests import RequestTarget, is_true, whole_number
from tiphys.local.apiserver.store import Store

_CHUNK_SIZE = 256 * 1024
_FOLLOW_INTERVAL = 0.1
_UNSUPPORTED_OPTIONS = ("sinceSeconds", "sinceTime", "timestamps", "stream")


async def handle_log(request: web.Request, target: RequestTarget, store: Store, home: Path) -> web.StreamResponse:  # noqa: C901
    if request.method != "GET":
        raise not_allowed()
    for name in _UNSUPPORTED_OPTIONS:
        if request.query.get(name, "false") not in ("false", "0", "", "All"):
            raise bad_request(
                f"{name} is not supported because the local kubelet does not record timestamps or streams for log lines"
            )
    pod = store.require(target.kind, target.namespace, target.name or "").obj
    container = select_container(pod, request.query.get("container", ""))
    previous = is_true(request, "previous")
    follow = is_true(request, "follow") and not previous
    tail, limit = whole_number(request, "tailLines"), whole_number(request, "limitBytes")
    status = status_of(pod, container)
    # While a container waits to restart, the current log file still contains the output of its previous run.
    # A request with `previous=true` therefore reads the current file during the back-off.
    backing_off = "waiting" in (status.get("state") or {}) and bool(status.get("lastState"))
    path = log_file(home, pod, container, previous and not backing_off)
    try:
        file = path.open("rb")
    except FileNotFoundError:
        raise _missing_log_error(pod["metadata"]["name"], container, previous, status) from None
    with file:
        if tail is not None:
            file.seek(_start_of_tail(file, tail))
        response = web.StreamResponse(headers={"Content-Type": "text/plain; charset=utf-8"})
        try:
            await response.prepare(request)
            remaining = limit if limit is not None else -1
            while remaining:
                # Check whether the container has exited before reading the log, so that its final output is not lost.
                ended = not follow or _has_ended(store, pod["metadata"]["uid"], container, file, path)
                sent = False
                while remaining and (data := file.read(_CHUNK_SIZE if remaining < 0 else min(remaining, _CHUNK_SIZE))):
                    await response.write(data)
                    sent, remaining = True, remaining if remaining < 0 else remaining - len(data)
                if ended:
                    break
                if not sent:
                    await asyncio.sleep(_FOLLOW_INTERVAL)
            await response.write_eof()
        except ConnectionError:
            pass  # The client disconnected.
    return response


def _missing_log_error(pod: str, container: str, previous: bool, status: dict[str, object]) -> ApiError:
    if previous:
        return bad_request(f'previous terminated container "{container}" in pod "{pod}" not found')
    state = status.get("state")
    waiting = state.get("waiting") if isinstance(state, dict) else None
    reason = (waiting or {}).get("reason") or "ContainerCreating"
    return bad_request(f'container "{container}" in pod "{pod}" is waiting to start: {reason}')


def _start_of_tail(file: BinaryIO, lines: int) -> int:
    """Return the offset at which the last `lines` lines of a file begin. The file is scanned backwards."""
    offset = file.seek(0, os.SEEK_END)
    if lines == 0:
        return offset
    newlines, tail = 0, b""
    while offset > 0:
        step = min(_CHUNK_SIZE, offset)
        offset -= step
        file.seek(offset)
        block = file.read(step)
        # Do not count the newline at the end of the file as the start of another line.
        body = block[:-1] if not tail and block.endswith(b"\n") else block
        tail = block
        count = body.count(b"\n")
        if newlines + count >= lines:
            position = len(body)
            for _ in range(lines - newlines):
                position = body.rindex(b"\n", 0, position)
            return offset + position + 1
        newlines += count
    return 0


def _has_ended(store: Store, uid: str, container: str, file: BinaryIO, path: Path) -> bool:
    """Return whether a log will receive no more output, because its container has exited, restarted or been deleted."""
    found = store.by_uid(uid)
    if found is None:
        return True
    state = status_of(found[1].obj, container).get("state") or {}
    if "terminated" in state:
        return True
    try:
        return os.fstat(file.fileno()).st_ino != path.stat().st_ino
    except FileNotFoundError:
        return True
