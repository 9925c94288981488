"""Reads kubeconfig files as kubectl does (tools/clientcmd in client-go).

The official client differs in the context that it takes from several files, in the precedence of credentials, in
impersonation and in proxies. It therefore receives only the fields that kubectl would use.
"""

import base64
import os
from collections.abc import Mapping
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path
from typing import Any
from urllib.parse import quote, unquote, urlsplit

import yaml
lazy from kubernetes.client.configuration import Configuration
lazy from kubernetes.config import kube_config

from steps.clients.kube.connection import Connection
from steps.clients.kube.credential_plugin import run_plugin
from steps.clients.kube.loading import load_official_client
from steps.clients.proxy import Proxy

_AUTHORITY = "certificate-authority-data"
_CERTIFICATE_FIELDS = ("client-certificate", "client-key")
_CONFLICTS = (
    ("certificate-authority", _AUTHORITY),
    ("certificate-authority", "insecure-skip-tls-verify"),
    (_AUTHORITY, "insecure-skip-tls-verify"),
    ("client-certificate", "client-certificate-data"),
    ("client-key", "client-key-data"),
    ("token", "username"),
    ("tokenFile", "username"),
    ("exec", "auth-provider"),
)


@dataclass(frozen=True, kw_only=True)
class _Entry:
    """The non-empty fields of a context, cluster or user, and the file that defines it."""

    fields: dict[str, Any]
    file: Path

    def data(self, name: str) -> dict[str, str]:
        """Return the field `NAME-data`, also if the entry has the path of a file instead."""
        field = f"{name}-data"
        if name in self.fields:
            return {field: base64.b64encode(self.read(name)).decode()}
        return {field: self.fields[field]} if field in self.fields else {}

    def read(self, name: str) -> bytes:
        try:
            return Path(self.file.parent, self.fields[name]).read_bytes()
        except OSError as error:
            raise ValueError(f"{name} {self.fields[name]} cannot be read: {error.strerror}") from error


def kubeconfig_files(paths: str) -> list[Path]:
    """Return the absolute path of each file in a value of KUBECONFIG."""
    # kubectl skips an entry with a literal ~. In a list, expanding it could therefore select another context.
    entries = paths.split(os.pathsep) if os.pathsep in paths else [os.path.expanduser(paths)]
    return [Path(entry).absolute() for entry in entries if entry]


class Kubeconfig:
    """One context in the files of a value of KUBECONFIG, by default the current one.

    A setting that cannot be honored raises a ValueError that names it.
    """

    def __init__(self, paths: str, context: str | None = None) -> None:
        self._paths = paths
        files = kubeconfig_files(paths)
        self._documents = {file: yaml.safe_load(file.read_bytes()) or {} for file in files if file.exists()}
        current = (document.get("current-context") for document in self._documents.values())
        self.context: str = context or next(filter(None, current), "")
        if not self.context:
            raise ValueError("no file sets current-context; select a context with --context")
        selected = self._require("context", self.context).fields
        self.namespace: str = selected.get("namespace", "")
        self._cluster = self._require("cluster", selected.get("cluster", ""))
        self._user = self._entries("user").get(selected.get("user", ""), _Entry(fields={}, file=Path()))

    def certificate_authority(self) -> bytes:
        """Return the cluster's CA certificate in PEM format. It is empty if the kubeconfig has none."""
        return base64.b64decode(self._cluster.data("certificate-authority").get(_AUTHORITY, ""))

    def connect(self) -> Connection:
        """Load the credentials, which may run a plugin."""
        proxy_url = self._cluster.fields.get("proxy-url")
        proxy = Proxy.parse(proxy_url, "proxy-url") if proxy_url else None
        return Connection(self._settings(), _impersonation_headers(self._user.fields), proxy, self._renew)

    def _renew(self) -> Any:
        """Return the settings with the credentials that the files give now, or None if that fails."""
        with suppress(ValueError, OSError, yaml.YAMLError):
            current = Kubeconfig(self._paths, self.context)
            is_same_server = current._cluster.fields.get("server") == self._cluster.fields["server"]
            is_same_role = _impersonation_headers(current._user.fields) == _impersonation_headers(self._user.fields)
            return current._settings() if is_same_server and is_same_role else None
        return None

    def _entries(self, kind: str) -> dict[str, _Entry]:
        """Return the contexts, clusters or users by name. The first file that has a name defines it."""
        entries: dict[str, _Entry] = {}
        for file, document in self._documents.items():
            items = document.get(f"{kind}s") or []
            names = [item["name"] for item in items]
            for name, item in zip(names, items, strict=True):
                if names.count(name) > 1:
                    raise ValueError(f"{file} has two {kind}s named {name}")
                fields = {key: value for key, value in (item.get(kind) or {}).items() if value}
                entries.setdefault(name, _Entry(fields=fields, file=file))
        return entries

    def _require(self, kind: str, name: str) -> _Entry:
        entries = self._entries(kind)
        if name not in entries:
            raise ValueError(f"there is no {kind} {name!r}; the {kind}s are: {', '.join(entries) or 'none'}")
        return entries[name]

    def _settings(self) -> Any:
        given = self._cluster.fields | self._user.fields
        if "server" not in given:
            raise ValueError(f"the cluster of context {self.context} has no server")
        url = urlsplit(given["server"] if "://" in given["server"] else f"http://{given['server']}")
        if url.scheme != "https":
            given.pop("insecure-skip-tls-verify", None)
        for first, second in _CONFLICTS:
            if first in given and second in given:
                raise ValueError(f"{first} and {second} cannot both be set")
        server = url._replace(netloc=url.netloc.rpartition("@")[2], query="", fragment="").geturl()
        cluster = self._cluster.fields | self._cluster.data("certificate-authority") | {"server": server}
        certificate = self._certificate()
        # Credentials are sent only over TLS. `kubectl proxy`, for example, adds its own.
        user = self._credentials(cluster, certificate) if url.scheme == "https" else {}
        if url.username:
            certificate = {name: value for name, value in user.items() if name.startswith(_CERTIFICATE_FIELDS)}
            user = certificate | {"username": unquote(url.username), "password": unquote(url.password or "")}
        return self._load(cluster, user)

    def _certificate(self) -> dict[str, Any]:
        if not (certificate := self._user.data("client-certificate")):
            return {}
        if not (key := self._user.data("client-key")):
            raise ValueError("client-certificate requires client-key")
        return certificate | key

    def _credentials(self, cluster: Mapping[str, Any], certificate: dict[str, Any]) -> dict[str, Any]:
        """Return the user's certificate, and the one other method that takes precedence."""
        user = self._user.fields
        if "tokenFile" in user:
            return certificate | {"token": self._user.read("tokenFile").decode().strip()}
        if "token" in user:
            return certificate | {"token": user["token"]}
        if "username" in user:
            return certificate | {"username": user["username"], "password": user.get("password", "")}
        if "auth-provider" in user:
            return certificate | {"auth-provider": user["auth-provider"]}
        if certificate:
            return certificate
        if "exec" in user:
            return run_plugin(user["exec"], self._user.file.parent, cluster)
        raise ValueError(f"the user of context {self.context} is missing or has no credentials")

    def _load(self, cluster: Mapping[str, Any], user: Mapping[str, Any]) -> Any:
        load_official_client()
        client: Any = kube_config  # The official Kubernetes client has no type hints for this module.
        document = {
            "contexts": [{"name": "only", "context": {"cluster": "only", "user": "only"}}],
            # `Connection` applies the proxy. The loader would set it again before each request.
            "clusters": [{"name": "only", "cluster": {key: cluster[key] for key in cluster.keys() - {"proxy-url"}}}],
            "users": [{"name": "only", "user": user}],
        }
        settings = Configuration()
        try:
            client.KubeConfigLoader(document, "only", config_persister=self._save_user).load_and_set(settings)
        except client.ConfigException as error:
            raise ValueError(str(error)) from error
        if "auth-provider" in user and not settings.api_key:
            raise ValueError(f"auth-provider {user['auth-provider'].get('name')} gives no token; use an exec plugin")
        return settings

    def _save_user(self) -> None:
        """Store the tokens that the loader has renewed in `auth-provider`, whose old refresh token may be spent."""
        self._user.file.write_text(yaml.safe_dump(self._documents[self._user.file]))


def _impersonation_headers(user: Mapping[str, Any]) -> list[tuple[str, str]]:
    values = {
        "User": [user["as"]] if user.get("as") else [],
        "Uid": [user["as-uid"]] if user.get("as-uid") else [],
        "Group": user.get("as-groups") or [],
    }
    for key, extra in (user.get("as-user-extra") or {}).items():
        values[f"Extra-{quote(key, safe='')}"] = extra
    if not all(isinstance(each, list) for each in values.values()):
        raise ValueError("as-groups and the values of as-user-extra must be lists")
    headers = [(f"Impersonate-{name}", str(value)) for name, each in values.items() for value in each]
    if headers and not user.get("as"):
        raise ValueError("as-uid, as-groups and as-user-extra require `as`")
    if not all(value.isprintable() for _, value in headers):
        raise ValueError("as, as-uid, as-groups and as-user-extra must not contain control characters")
    return headers
