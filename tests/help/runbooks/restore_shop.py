"""A cluster of one server with a backup, on which tests run the steps of `restore`."""

import pytest

from steps.clients.s3.bucket import Bucket
from steps.cluster.model.client import CLUSTER_LABEL
from steps.runbooks.restore.step import restore
from tests.help.backups.binlogs import sql
from tests.help.local.apiserver import object_of
from tests.help.mysql.group import MEMBER, ROOT
from tests.help.runbooks.replace import Killed, at, die

LOAD, SWAP, AFTER_SWAP = "^LOAD DATA", "^LOCK TABLES", "^UNLOCK TABLES"


@pytest.fixture
def shop(source, kube, monkeypatch):
    """A cluster of one server with the table app.t, whose backup is `shop.first`."""
    name, bucket = source.name, source.bucket
    login = {"rootUser": "root", "rootPassword": ROOT.password}
    kube.create("secrets", object_of("Secret", name, stringData=login))
    spec = {"secretName": name, "instances": 1}
    kube.create("innodbclusters", object_of("InnoDBCluster", name, "mysql.oracle.com/v2", spec=spec))
    labels, containers = {CLUSTER_LABEL: name, "component": "mysqld"}, [{"name": "mysql", "image": "localhost/host:1"}]
    kube.create("pods", object_of("Pod", f"{name}-0", labels=labels, spec={"containers": containers}))
    kube.patch("pods", f"{name}-0", {"status": {"phase": "Running", "podIP": MEMBER}}, subresource="status")
    monkeypatch.setattr(Bucket, "from_environment", lambda connections: bucket)
    monkeypatch.setattr(Bucket, "close", lambda self: None)
    monkeypatch.setenv("TIPHYS_WORKFLOW", "restore-1")
    source.commit("CREATE TABLE app.t (id INT PRIMARY KEY)", "INSERT INTO app.t VALUES (1), (2)")
    source.commit("CREATE EVENT app.e ON SCHEDULE EVERY 1 YEAR STARTS '2037-01-01' DO DELETE FROM app.t")
    source.first = source.back_up()
    return source


def step(command, shop, *options):
    arguments = ["--namespace=tiphys", f"--cluster={shop.name}", *(f"--{option}" for option in options)]
    with command.make_context("step", arguments) as context:
        return command.call(**context.params)


def stop(shop, statement, *options):
    with pytest.raises(Killed), at(statement, die):
        step(restore, shop, "backup=latest", "parallel=1", *options)


def rows(shop):
    return sql(shop.primary, "SELECT id FROM app.t")
