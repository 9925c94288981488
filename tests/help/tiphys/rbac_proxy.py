"""A proxy that enforces RBAC for the local API server, which itself allows every request.

The proxy reads the RBAC rules from the given manifests. It responds to forbidden requests with status 403, and uses the
same rules to answer SelfSubjectAccessReviews.
"""

import json
import re
import threading
from collections.abc import Iterator
from contextlib import contextmanager
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any

import pytest

from tests.help.local.apiserver import ApiServer
from tests.help.workflows.roles import allows

Object = dict[str, Any]
METHODS = {"get": "GET", "list": "GET", "create": "POST", "patch": "PATCH", "delete": "DELETE"}
METHODS |= {"update": "PUT", "watch": "GET"}
DISCOVERY = re.compile(r"/(version|api(/v1)?|apis(/[^/]+){0,2})/?")
"""The paths that Kubernetes's ClusterRole system:discovery opens to every authenticated user."""


class Account:
    """A ServiceAccount, and the requests that it made."""

    def __init__(self, name: str, namespace: str, objects: list[Object]) -> None:
        self.name, self.namespace, self._objects = name, namespace, objects
        self.denied: list[tuple[str, str]] = []
        self.writes: list[tuple[str, str]] = []

    def may(self, method: str, path: str) -> bool:
        if DISCOVERY.fullmatch(path):
            return method == "GET"
        kinds = ["ClusterRoleBinding", *(["RoleBinding"] if f"/namespaces/{self.namespace}/" in path else [])]
        bound = [
            (item["roleRef"]["kind"], item["roleRef"]["name"])
            for item in self._objects
            if item["kind"] in kinds and self.name in [subject["name"] for subject in item["subjects"]]
        ]
        roles = [item for item in self._objects if (item["kind"], item["metadata"]["name"]) in bound]
        return allows(roles, method, path)

    def review(self, attributes: dict[str, str]) -> bool:
        parts = [f"apis/{attributes['group']}/v1" if "group" in attributes else "api/v1"]
        parts += ["namespaces", attributes["namespace"]] if "namespace" in attributes else []
        parts += [attributes["resource"]]
        parts += ["name", attributes.get("subresource", "")] if attributes["verb"] != "list" else []
        query = "?watch=1" if attributes["verb"] == "watch" else ""
        return attributes["verb"] in METHODS and self.may(METHODS[attributes["verb"]], "/" + "/".join(parts) + query)


@contextmanager
def acting_as(api: ApiServer, name: str, objects: list[Object], namespace: str = "tiphys") -> Iterator[Account]:
    """Point KUBECONFIG at a proxy that allows only what the roles in `objects` grant to a ServiceAccount."""
    account = Account(name, namespace, objects)

    class Handler(BaseHTTPRequestHandler):
        def answer(self) -> None:
            body = self.rfile.read(int(self.headers.get("Content-Length") or 0)) or None
            if self.path.endswith("/selfsubjectaccessreviews") and body:
                allowed = account.review(json.loads(body)["spec"]["resourceAttributes"])
                status, data = 201, json.dumps({"status": {"allowed": allowed}}).encode()
            elif account.may(self.command, self.path):
                if self.command != "GET":
                    account.writes.append((self.command, self.path))
                headers = {"Content-Type": self.headers.get("Content-Type", "application/json")}
                status, data = api.request(self.command, self.path, body, headers)
            else:
                account.denied.append((self.command, self.path))
                status, data = 403, json.dumps({"kind": "Status", "message": f"{self.path} is forbidden"}).encode()
            self.send_response(status)
            self.send_header("Content-Length", str(len(data)))
            self.end_headers()
            self.wfile.write(data)

        do_GET = do_POST = do_PATCH = do_DELETE = answer

        def log_message(self, format: str, *args: Any) -> None:
            pass

    with ThreadingHTTPServer(("127.0.0.1", 0), Handler) as proxy, pytest.MonkeyPatch.context() as patch:
        thread = threading.Thread(target=proxy.serve_forever, args=(0.01,))
        thread.start()
        config = {
            "clusters": [{"name": "proxy", "cluster": {"server": f"http://127.0.0.1:{proxy.server_port}"}}],
            "users": [{"name": name, "user": {"token": name}}],
            "contexts": [{"name": "proxy", "context": {"cluster": "proxy", "user": name}}],
            "current-context": "proxy",
        }
        path = api.home / f"kubeconfig-{proxy.server_port}"
        path.write_text(json.dumps(config))
        patch.setenv("KUBECONFIG", str(path))
        try:
            yield account
        finally:
            proxy.shutdown()
            thread.join()
