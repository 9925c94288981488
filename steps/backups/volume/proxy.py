"""Passes S3 requests to versitygw, which authenticates them, and responds once their results are durable."""

import asyncio
import fcntl
import os
import shutil
import socket
import sys
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager, nullcontext, suppress
from pathlib import Path
from typing import Any
from urllib.parse import unquote

from aiohttp import ClientError, ClientSession, ClientTimeout, TCPConnector, web

from steps.backups.volume import space
from steps.backups.volume.journal import Journal
from steps.clients.s3 import gateway
from steps.core.log import log

STALL_SECONDS = 30
"""Inactivity timeout of a request body, so that a vanished client does not keep its object locked."""
_HOP_HEADERS = ("connection", "expect", "transfer-encoding")


class _GatewaySocket(socket.socket):
    """Discards data that versitygw no longer accepts.

    versitygw rejects a request without reading its body, and resets the connection. After a failed write, asyncio would
    close the socket without reading that response.
    """

    def send(self, data: Any, *_: Any) -> int:
        return self.sendmsg([data])

    def sendmsg(self, buffers: Any, *_: Any) -> int:
        blocks = list(buffers)
        try:
            return super().sendmsg(blocks)
        except ConnectionError:
            return sum(map(len, blocks))


class Proxy:
    def __init__(self, journal: Journal, upstream: str) -> None:
        self.journal, self.upstream = journal, upstream
        self.changing: dict[str, asyncio.Event] = {}

    async def handle(self, request: web.Request) -> web.StreamResponse:
        path, method = unquote(request.rel_url.raw_path)[1:].removesuffix("/"), request.method
        if path and {"", ".", ".."} & set(path.split("/")):
            return _error(400, "InvalidArgument", "A key cannot contain an empty or relative folder name")
        if method == "PUT" and not space.admit(self.journal.root, path, request.content_length or 0):
            return _error(507, "VolumeFull", "The backup volume is full. Run prune-backups, or enlarge its claim")
        writes = "/" in path and method == ("POST" if "uploadId" in request.query else "PUT")
        url = request.rel_url.build(scheme="http", authority=self.upstream).join(request.rel_url)
        headers = [item for item in request.headers.items() if item[0].lower() not in _HOP_HEADERS]
        body = _body(request) if request.body_exists else None
        connector = TCPConnector(socket_factory=lambda address: _GatewaySocket(*address[:3]))
        async with ClientSession(connector=connector, timeout=ClientTimeout(), auto_decompress=False) as session:
            try:
                async with self._change(path, writes) if writes or method == "DELETE" else nullcontext():
                    answer = await session.request(method, url, headers=headers, data=body, allow_redirects=False)
            except (ClientError, OSError) as error:
                return _error(503, "ServiceUnavailable", f"The backup volume's gateway failed: {type(error).__name__}")
            if method in ("GET", "HEAD"):  # Pruning and purging must not see an object that a crash could undo.
                prefix = path if "/" in path else f"{path}/{request.query.get('prefix', '')}"
                await asyncio.gather(*(done.wait() for key, done in self.changing.items() if key.startswith(prefix)))
            headers = [item for item in answer.headers.items() if item[0].lower() not in _HOP_HEADERS]
            response = web.StreamResponse(status=answer.status, headers=headers)
            response.headers[gateway.USAGE_HEADER] = f"{space.used_fraction(self.journal.root):.4f}"
            response.headers[gateway.FREE_HEADER] = str(shutil.disk_usage(self.journal.root).free)
            with suppress(ConnectionError):  # Clients often read only the start of an object.
                await response.prepare(request)
                async for block in answer.content.iter_any():
                    await response.write(block)
            answer.close()
            return response

    @asynccontextmanager
    async def _change(self, path: str, writes: bool) -> AsyncIterator[None]:
        while path in self.changing:
            await self.changing[path].wait()
        self.changing[path] = asyncio.Event()
        try:
            if writes:
                await asyncio.to_thread(self.journal.begin, path)
            yield
        finally:
            try:
                await asyncio.to_thread(self.journal.commit, path)
            except OSError as error:  # A failed fsync cannot be repeated. The next start undoes the write.
                log("volume-sync-failed", key=path, reason=str(error))
                os._exit(1)
            self.changing.pop(path).set()


async def _body(request: web.Request) -> AsyncIterator[bytes]:
    while not request.content.at_eof():
        yield await asyncio.wait_for(request.content.readany(), STALL_SECONDS)


def _error(status: int, code: str, message: str) -> web.Response:
    return web.Response(status=status, text=f"<Error><Code>{code}</Code><Message>{message}</Message></Error>")


def serve(root: str, upstream: str, host: str | None = None) -> None:
    journal = Journal(Path(root))
    journal.root.mkdir(exist_ok=True)
    # An evicted pod can still be running when its replacement starts.
    fcntl.flock(os.open(journal.root / "lock", os.O_RDWR | os.O_CREAT, 0o660), fcntl.LOCK_EX)
    (journal.root / space.RESERVE).unlink(missing_ok=True)  # Recovery needs space too.
    journal.recover(gateway.NAME)
    application = web.Application(handler_args={"auto_decompress": False})
    application.router.add_route("*", r"/{path:[\s\S]*}", Proxy(journal, upstream).handle)
    web.run_app(application, host=host, port=gateway.PORT, print=None, access_log=None)


if __name__ == "__main__":
    try:
        serve(*sys.argv[1:])
    except PermissionError as denied:
        log("warning-given", message=f"Make the volume writable for the user {os.getuid()}. {denied}")
        sys.exit(os.EX_NOPERM)
