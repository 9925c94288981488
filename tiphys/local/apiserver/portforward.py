"""The pods/portforward subresource for one port, served over a WebSocket (v4.channel.k8s.io).

The first byte of each message is the channel: 0 for data and 1 for an error. The server first sends the port number on
both channels. kubectl uses SPDY instead, which is not supported.
"""

import asyncio
from contextlib import closing, suppress

from aiohttp import WSMsgType, web

from steps.clients.kube.lost_nodes import is_on_lost_node
from tiphys.local.api.errors import ApiError
from tiphys.local.apiserver.errors import bad_request
from tiphys.local.apiserver.requests import RequestTarget, whole_number
from tiphys.local.apiserver.store import Store

DATA, ERROR = b"\0", b"\1"
_CHUNK_SIZE = 64 * 1024


async def handle_port_forward(request: web.Request, target: RequestTarget, store: Store) -> web.StreamResponse:
    """Connect the client to a port of a pod."""
    record = store.require(target.kind, target.namespace, target.name or "")
    if not (address := (record.obj.get("status") or {}).get("podIP")):
        raise bad_request(f'pod "{target.name}" is not running')
    if is_on_lost_node(record.obj):
        raise ApiError(500, "InternalError", "error dialing backend: the kubelet does not respond")
    port, socket = whole_number(request, "ports") or 0, web.WebSocketResponse(protocols=["v4.channel.k8s.io"])
    if not 0 < port < 1 << 16 or not socket.can_prepare(request):
        raise bad_request("port forwarding requires a WebSocket and one port in `ports`; SPDY is not supported")
    await socket.prepare(request)
    with suppress(ConnectionError):
        for channel in (DATA, ERROR):
            await socket.send_bytes(channel + port.to_bytes(2, "little"))
        try:
            reader, writer = await asyncio.open_connection(address, port)
        except OSError as error:
            await socket.send_bytes(ERROR + f"error forwarding port {port} to pod {target.name}: {error}".encode())
        else:
            with closing(writer):
                await _relay(socket, reader, writer)
        await socket.close()
    return socket


async def _relay(socket: web.WebSocketResponse, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
    async def to_client() -> None:
        with suppress(ConnectionError):
            while data := await reader.read(_CHUNK_SIZE):
                await socket.send_bytes(DATA + data)
        await socket.close()

    sending = asyncio.create_task(to_client())
    try:
        async for message in socket:
            if message.type == WSMsgType.BINARY and message.data[:1] == DATA:
                writer.write(message.data[1:])
                await writer.drain()
    finally:
        sending.cancel()
