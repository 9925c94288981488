"""Handlers for get, list and watch requests, with selectors and pagination."""

import asyncio
from contextlib import suppress
from http import HTTPStatus
from typing import Any

from aiohttp import web

from tiphys.local.api.errors import ApiError
from tiphys.local.api.registry import Kind
from tiphys.local.apiserver import tables
from tiphys.local.apiserver.errors import bad_request, status_of
from tiphys.local.apiserver.requests import RequestTarget, is_true, whole_number
from tiphys.local.apiserver.selectors import Predicate, fields_match, labels_match
from tiphys.local.apiserver.store import Record, Store, dump
from tiphys.local.apiserver.watches import Renderer, WatchHub, bookmark, continue_token, event_of, line, read_continue

BOOKMARK_SECONDS = 20.0
DEFAULT_WATCH_SECONDS = 1800
WRITE_SECONDS = 30.0
"""Write timeout for a watch stream. A client that stops reading for this long is disconnected."""


def selection(request: web.Request, target: RequestTarget) -> Predicate | None:
    """Return a predicate that matches objects against a request's selectors and the object name in its URL.

    Return None if the request selects all objects.
    """
    checks = [
        labels_match(request.query.get("labelSelector", "")),
        fields_match(target.kind, request.query.get("fieldSelector", "")),
    ]
    if target.name is not None:
        checks.append(fields_match(target.kind, f"metadata.name={target.name}"))
    predicates = [check for check in checks if check]
    if not predicates:
        return None
    return lambda obj: all(check(obj) for check in predicates)


def list_objects(request: web.Request, target: RequestTarget, store: Store) -> web.Response:
    """Handle a list request, returning either a List or a Table for kubectl."""
    kind, selects = target.kind, selection(request, target)
    records = store.list_records(kind, target.namespace)
    if selects:
        records = [record for record in records if selects(record.obj)]
    version = store.version
    token = request.query.get("continue", "")
    if token:
        version, last = read_continue(token)
        records = [record for record in records if _sort_key(record) > last]
    limit = whole_number(request, "limit") or 0
    meta: dict[str, Any] = {"resourceVersion": str(version)}
    if limit and len(records) > limit:
        meta["continue"] = continue_token(version, _sort_key(records[limit - 1]))
        if selects is None:
            meta["remainingItemCount"] = len(records) - limit
        records = records[:limit]
    if tables.wants_table(request):
        text = dump(tables.table(kind, records, meta, tables.include_object(request)))
    else:
        head = dump({"kind": f"{kind.kind}List", "apiVersion": kind.api_version, "metadata": meta})
        text = head[:-1] + b',"items":[' + b",".join(record.raw for record in records) + b"]}"
    return web.Response(body=text, content_type="application/json")


def _sort_key(record: Record) -> tuple[str, str]:
    meta = record.obj["metadata"]
    return meta.get("namespace", ""), meta["name"]


async def watch(request: web.Request, target: RequestTarget, store: Store, hub: WatchHub) -> web.StreamResponse:  # noqa: C901
    """Handle a watch request by sending the changes since a resource version and then streaming new ones."""
    kind, selects = target.kind, selection(request, target)
    render: Renderer = tables.event_renderer(request, kind) if tables.wants_table(request) else _raw
    start_version = request.query.get("resourceVersion", "")
    if start_version and not start_version.isdigit():
        raise bad_request(f"invalid resource version {start_version!r}: expected a number returned by this server")
    seconds = whole_number(request, "timeoutSeconds") or DEFAULT_WATCH_SECONDS
    initial = is_true(request, "sendInitialEvents")
    # Do not await anything until the subscription has been created, or a change could be missed.
    backlog: list[bytes] = []
    if start_version in ("", "0") or initial:
        records = store.list_records(kind, target.namespace)
        backlog = [line("ADDED", render(record)) for record in records if selects is None or selects(record.obj)]
        if initial:
            backlog.append(bookmark(kind, store.version, initial_end=True))
    else:
        for change in store.since(kind, int(start_version)):
            if target.namespace and change.new.obj["metadata"].get("namespace") != target.namespace:
                continue
            event = event_of(change, selects, render)
            if event:
                backlog.append(event)
    subscription = hub.subscribe(kind, target.namespace)
    response = web.StreamResponse(headers={"Content-Type": "application/json", "Cache-Control": "no-cache"})
    try:
        await response.prepare(request)
        if backlog:
            await _write(response, b"".join(backlog))
        loop = asyncio.get_running_loop()
        end, send_bookmarks = loop.time() + seconds, is_true(request, "allowWatchBookmarks")
        while not subscription.overrun and (remaining := end - loop.time()) > 0:
            version = store.version
            changes = await subscription.take(min(remaining, BOOKMARK_SECONDS))
            if changes:
                lines = [event_of(change, selects, render) for change in changes]
                text = b"".join(event for event in lines if event)
                if text:
                    await _write(response, text)
            elif send_bookmarks:
                # No event is pending, so the client has seen every change up to `version`. Send it as a bookmark.
                await _write(response, bookmark(kind, version))
        if subscription.overrun:
            too_slow = ApiError(HTTPStatus.GONE, "Expired", "the watch fell too far behind; list again")
            await _write(response, line("ERROR", dump(status_of(too_slow))))
        with suppress(ConnectionError):
            await response.write_eof()
    except ConnectionError, TimeoutError:
        pass  # The client disconnected or stopped reading. It can start a new watch.
    finally:
        hub.end(subscription)
    return response


async def _write(response: web.StreamResponse, data: bytes) -> None:
    async with asyncio.timeout(WRITE_SECONDS):
        await response.write(data)


def _raw(record: Record) -> bytes:
    return record.raw


def is_watch(request: web.Request) -> bool:
    """Return whether a GET request is a watch."""
    return is_true(request, "watch")


def get_object(request: web.Request, kind: Kind, record: Record) -> web.Response:
    if tables.wants_table(request):
        meta = {"resourceVersion": str(record.version)}
        text = dump(tables.table(kind, [record], meta, tables.include_object(request)))
    else:
        text = record.raw
    return web.Response(body=text, content_type="application/json")
