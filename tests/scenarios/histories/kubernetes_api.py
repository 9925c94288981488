"""A small client for the Kubernetes API, which shares no code with the product."""

import base64
import json
import ssl

import urllib3
import yaml

GROUPS = {"workflows": "apis/argoproj.io/v1alpha1", "innodbclusters": "apis/mysql.oracle.com/v2"}


def name_of(item):
    return item["metadata"]["name"]


def uid_of(item):
    return item["metadata"]["uid"]


def labels_of(item):
    return item["metadata"].get("labels") or {}


def annotations_of(item):
    return item["metadata"].get("annotations") or {}


def is_terminating(item):
    return "deletionTimestamp" in item["metadata"]


class KubernetesApi:
    """The namespace of a kubeconfig with one context. A request for a missing object returns None."""

    def __init__(self, kubeconfig):
        config = yaml.safe_load(kubeconfig.read_text())
        cluster = config["clusters"][0]["cluster"]
        authority = base64.b64decode(cluster["certificate-authority-data"]).decode()
        self.namespace = config["contexts"][0]["context"]["namespace"]
        self._token = config["users"][0]["user"]["token"]
        self._pool = urllib3.connection_from_url(
            cluster["server"], ssl_context=ssl.create_default_context(cadata=authority), timeout=120
        )

    def close(self):
        self._pool.close()

    def find(self, resource, name):
        body = self._request("GET", resource, name)
        return body and json.loads(body)

    def all(self, resource, selector=""):
        return json.loads(self._request("GET", resource, fields={"labelSelector": selector}))["items"]

    def create(self, resource, item):
        return json.loads(self._request("POST", resource, body=json.dumps(item)))

    def patch(self, resource, name, patch):
        self._request("PATCH", resource, name, body=json.dumps(patch))

    def delete(self, resource, name, grace_seconds=None):
        options = {} if grace_seconds is None else {"gracePeriodSeconds": grace_seconds}
        self._request("DELETE", resource, name, body=json.dumps(options))

    def secret(self, name):
        """Return the values of a Secret, or no values if it is missing."""
        data = (self.find("secrets", name) or {}).get("data") or {}
        return {key: base64.b64decode(value).decode() for key, value in data.items()}

    def log_lines(self, pod):
        """Return the log of a step's pod, which is empty until it has started."""
        log = self._request("GET", "pods", f"{pod}/log", tolerated=(400, 404), fields={"container": "main"})
        return (log or b"").decode(errors="replace").splitlines()

    def _request(self, method, resource, name="", tolerated=(404,), **request):
        path = f"/{GROUPS.get(resource, 'api/v1')}/namespaces/{self.namespace}/{resource}/{name}".rstrip("/")
        media_type = "application/merge-patch+json" if method == "PATCH" else "application/json"
        headers = {"Authorization": f"Bearer {self._token}", "Content-Type": media_type}
        response = self._pool.request(method, path, headers=headers, **request)
        if response.status in tolerated:
            return None
        assert response.status < 300, f"{method} {path}: {response.status} {response.data[:500]}"
        return response.data
