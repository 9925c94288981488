"""HTTP handlers for create, get, update, patch and delete."""

from typing import Any

from aiohttp import web

from tiphys.local.apiserver import apply, innodbcluster, listing, patches
from tiphys.local.apiserver.errors import bad_request, conflict, not_allowed, not_found, success, unsupported_media
from tiphys.local.apiserver.lifecycle import Lifecycle, copy_of
from tiphys.local.apiserver.requests import RequestTarget, as_object, delete_options, is_dry_run, is_true, read_body
from tiphys.local.apiserver.store import dump
from tiphys.local.apiserver.watches import WatchHub

_RETURNED = frozenset(("pods", "services", "serviceaccounts", "persistentvolumeclaims", "persistentvolumes"))
"""Resources for which DELETE returns the deleted object instead of a Status, as Kubernetes clients expect."""


class Verbs:
    """Handlers for the standard verbs on objects, collections and the status subresource."""

    def __init__(self, lifecycle: Lifecycle, hub: WatchHub):
        self._lifecycle = lifecycle
        self._store = lifecycle.store
        self._hub = hub

    async def handle(self, request: web.Request, target: RequestTarget) -> web.StreamResponse:
        """Dispatch a request for an object, its status or a collection."""
        method, is_named = request.method, target.name is not None
        if target.subresource is None and method == "POST" and not is_named:
            return await self._create(request, target)
        if method == "GET" and (not is_named or listing.is_watch(request)) and target.subresource is None:
            if listing.is_watch(request):
                return await listing.watch(request, target, self._store, self._hub)
            return listing.list_objects(request, target, self._store)
        if target.subresource is None and method == "DELETE":
            return await (self._delete(request, target) if is_named else self._delete_all(request, target))
        if is_named and method == "GET":
            return self._get(request, target)
        if is_named and method == "PUT":
            return await self._update(request, target)
        if is_named and method == "PATCH":
            return await self._patch(request, target)
        raise not_allowed()

    def _get(self, request: web.Request, target: RequestTarget) -> web.Response:
        record = self._store.require(target.kind, target.namespace, target.name or "")
        return listing.get_object(request, target.kind, record)

    async def _create(self, request: web.Request, target: RequestTarget) -> web.Response:
        obj = as_object(await read_body(request))
        if target.kind.namespaced and target.namespace is None:
            raise bad_request("this kind is namespaced; send the POST request to a path under /namespaces/NAME")
        _check_fields(request, target, obj)
        created = self._lifecycle.create(target.kind, target.namespace, obj, is_dry_run(request))
        return answer(created, 201)

    async def _update(self, request: web.Request, target: RequestTarget) -> web.Response:
        obj = as_object(await read_body(request))
        _check_fields(request, target, obj)
        return answer(
            self._lifecycle.update(
                target.kind,
                target.namespace,
                target.name or "",
                obj,
                target.subresource,
                dry=is_dry_run(request),
            )
        )

    async def _patch(self, request: web.Request, target: RequestTarget) -> web.Response:
        media = request.content_type
        accepted = (patches.JSON, patches.MERGE, patches.STRATEGIC, patches.APPLY)
        if media not in accepted:
            raise unsupported_media(media, accepted)
        patch = await read_body(request)
        kind, namespace, name = target.kind, target.namespace, target.name or ""
        record = self._store.get(kind, namespace, name)
        if media == patches.APPLY:
            manager, force = request.query.get("fieldManager", ""), is_true(request, "force")
            live = record.obj if record else None
            changed = apply.server_side_apply(kind, live, as_object(patch), manager, force)
            if record is None and target.subresource is None:
                changed["metadata"].setdefault("name", name)
                _check_fields(request, target, changed)
                return answer(self._lifecycle.create(kind, namespace, changed, is_dry_run(request)), 201)
        elif record is not None:
            changed = patches.patched(kind, copy_of(record), media, patch)
        if record is None:
            raise not_found(kind, name)
        meta = changed.get("metadata")
        if not isinstance(meta, dict):
            raise bad_request("the patched object has no metadata")
        if meta.get("resourceVersion") not in (None, record.obj["metadata"]["resourceVersion"]):
            raise conflict(kind, name)
        _check_fields(request, target, changed)
        updated = self._lifecycle.update(
            kind, namespace, name, changed, target.subresource, dry=is_dry_run(request), patched=True
        )
        return answer(updated)

    async def _delete(self, request: web.Request, target: RequestTarget) -> web.Response:
        options, dry = await delete_options(request)
        deletion = self._lifecycle.delete(target.kind, target.namespace, target.name or "", options, dry)
        if deletion.gone and target.kind.plural not in _RETURNED:
            return answer(success(target.kind, deletion.obj))
        return answer(deletion.obj)

    async def _delete_all(self, request: web.Request, target: RequestTarget) -> web.Response:
        options, dry = await delete_options(request)
        selects = listing.selection(request, target)
        deleted = []
        for record in self._store.list_records(target.kind, target.namespace):
            if selects is None or selects(record.obj):
                meta = record.obj["metadata"]
                deletion = self._lifecycle.delete(target.kind, meta.get("namespace"), meta["name"], options, dry)
                deleted.append(deletion.obj)
        meta = {"resourceVersion": str(self._store.version)}
        kind = target.kind
        return answer({"kind": f"{kind.kind}List", "apiVersion": kind.api_version, "metadata": meta, "items": deleted})


def answer(obj: dict[str, Any], status: int = 200) -> web.Response:
    return web.Response(body=dump(obj), status=status, content_type="application/json")


def _check_fields(request: web.Request, target: RequestTarget, obj: dict[str, Any]) -> None:
    """Reject unknown fields if the kind has a schema and the client requests strict validation, as kubectl does."""
    if target.kind.plural == "innodbclusters" and request.query.get("fieldValidation") == "Strict":
        unknown = innodbcluster.unknown_fields(obj)
        if unknown:
            message = ", ".join(f'unknown field "{path}"' for path in unknown)
            raise bad_request(f'InnoDBCluster in version "v2" cannot be handled: strict decoding error: {message}')
