"""Makes the shared MySQL server present different certificates."""

from __future__ import annotations

import functools
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import pytest

from steps.clients.mysql.connection import SERVER_PORT, Credentials, close, query, session
from steps.clients.mysql.tls import VARIABLE
from steps.cluster.model.client import Kube
from steps.cluster.model.credentials import root_credentials
from steps.cluster.model.resource import Cluster
from steps.cluster.model.spec import scratch_tls
from tests.help.cluster.group_cluster import make_pod
from tests.help.local.apiserver import object_of
from tests.help.mysql.group import ROOT, Server

SERVICE = "demo-instances.tiphys.svc.cluster.local"
Present = Callable[[dict[str, str] | None], None]


@functools.cache
def issued(name: str = f"*.{SERVICE}", subject: str = "demo") -> dict[str, str]:
    return scratch_tls.issue(subject, [name])


@pytest.fixture
def present(server: Server, kube: Kube, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Present]:
    """Enable TLS verification. Yield a function that sets the server's certificate, or disables TLS if given None."""
    if kube.find("innodbclusters", "demo") is None:
        kube.create("secrets", object_of("Secret", "demo-secret", stringData={"rootPassword": ROOT.password}))
        kube.create("secrets", object_of("Secret", "demo-ca", stringData={"ca.pem": issued()["ca.pem"]}))
        spec = {"secretName": "demo-secret", "instances": 1}
        kube.create("innodbclusters", object_of("InnoDBCluster", "demo", "mysql.oracle.com/v2", spec=spec))
        make_pod(kube, "demo-0", server.address, "mysqld", "mysql", "node-0")
    admin = server.connect()
    original = query(admin, "SELECT @@ssl_ca, @@ssl_cert, @@ssl_key")[0]

    def load(*files: str) -> None:
        query(admin, "SET GLOBAL ssl_ca = %s, GLOBAL ssl_cert = %s, GLOBAL ssl_key = %s", files)
        query(admin, "ALTER INSTANCE RELOAD TLS NO ROLLBACK ON ERROR")

    def present(keys: dict[str, str] | None) -> None:
        paths = [tmp_path / name for name in ("ca.pem", "tls.crt", "tls.key")]
        for path in paths:
            path.write_text(keys[path.name] if keys else "")
        load(*map(str, paths))

    monkeypatch.setenv(VARIABLE, "on")
    yield present
    load(*original)
    close(admin)


def credentials_for(kube: Kube, **spec: Any) -> Credentials:
    cluster = kube.cluster("demo")
    return root_credentials(kube, Cluster({**cluster, "spec": Cluster({**cluster["spec"], **spec})}))


def cipher(server: Server, credentials: Credentials, **options: Any) -> str:
    with session(server.address, SERVER_PORT, credentials, **options) as connection:
        return str(query(connection, "SHOW SESSION STATUS LIKE 'Ssl_cipher'")[0][1])
