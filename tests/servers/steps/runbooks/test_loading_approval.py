"""Tests of what an approval of import-sql, load-sample-data and deploy-cluster covers."""

import pytest

from steps.backups.loading.rows import Target
from steps.backups.restoring import stored_request
from steps.backups.swap import replace as swap
from steps.clients.mysql.connection import query, session
from steps.cluster.model.policy.declaration import PROTECTED
from steps.cluster.model.spec.innodbcluster import ClusterRequest, new_cluster, root_secret
from steps.core.errors import Refused
from steps.runbooks.deploy_cluster import step as deploy_step
from steps.runbooks.import_sql import step as import_step
from steps.runbooks.load_sample_data import load as sample_load
from steps.runbooks.load_sample_data import step as sample_step
from steps.sql_import.stored_file import upload_file
from tests.help.backups.server import alone
from tests.help.cluster.group_cluster import make_pod
from tests.help.killing import Killed
from tests.help.mysql.group import MEMBER, ROOT
from tests.help.runbooks.approval import approve as approve  # Imported as a pytest fixture.
from tests.help.runbooks.reap import kube as kube  # Imported as a pytest fixture.
from tests.help.runbooks.replace import die, drop_schemas, run, user_schemas

DUMP = b"CREATE TABLE a (id INT PRIMARY KEY); CREATE TABLE b (id INT PRIMARY KEY); INSERT INTO a VALUES (1);"
OLD_TABLE = ["CREATE SCHEMA shop", "CREATE TABLE shop.a (id INT PRIMARY KEY)"]
NEW_TABLE = "CREATE TABLE shop.b (id INT PRIMARY KEY)"


@pytest.fixture(autouse=True)
def cluster(kube):
    kube.create("secrets", root_secret("demo", ROOT.password))
    kube.create("innodbclusters", new_cluster("demo", ClusterRequest(3, 1)))
    kube.patch("innodbclusters", "demo", {"metadata": {"labels": {PROTECTED: "on"}}})


@pytest.fixture
def db(server, kube, monkeypatch):
    make_pod(kube, "demo-0", MEMBER, "mysqld", "mysql", "node-0")
    for module in (import_step, sample_step):
        monkeypatch.setattr(module, "read_topology", lambda *_, **__: alone(MEMBER))
    with session(MEMBER, 3306, ROOT) as connection:
        drop_schemas(connection)
        yield connection
        drop_schemas(connection)


@pytest.fixture
def import_file(db, bucket, monkeypatch):
    monkeypatch.setattr(import_step, "find_primary", lambda *_: Target(MEMBER, ROOT))
    monkeypatch.setattr(import_step.Bucket, "from_environment", lambda: bucket)
    upload = upload_file(bucket, [DUMP], None)
    return lambda file=upload, **more: import_step.import_sql.call(
        namespace="tiphys", cluster="demo", workflow="run", file=file, schema="shop", **more
    )


def test_import_is_refused_if_it_would_replace_another_table(db, import_file, approve):
    run(db, OLD_TABLE)
    assert "replaces: shop.a." in approve(lambda: import_file(replace=True)).summary
    query(db, NEW_TABLE)
    with pytest.raises(Refused, match=r"does not cover this: replace shop\.b\."):
        import_file(replace=True)
    assert user_schemas(db) == {"shop"} and not query(db, "TABLE shop.a")


def test_import_is_refused_if_the_file_has_changed(db, bucket, import_file, approve):
    bucket.put("own.sql", DUMP)
    approve(lambda: import_file("own.sql"))
    bucket.put("own.sql", DUMP + b"INSERT INTO b VALUES (2);")
    with pytest.raises(Refused, match="does not cover this: import the file"):
        import_file("own.sql")


@pytest.mark.variation
def test_import_replaces_a_table_that_has_grown(db, import_file, approve):
    run(db, OLD_TABLE)
    approve(lambda: import_file(replace=True))
    query(db, "INSERT INTO shop.a VALUES (7)")
    outputs = import_file(replace=True)
    assert outputs.verdict == "complete" and query(db, f"TABLE {outputs.aside}.a") == [(7,)]


@pytest.mark.variation
def test_approved_import_is_finished_by_a_retry_after_its_swap(db, import_file, approve, monkeypatch):
    approve(import_file)
    with monkeypatch.context() as patch, pytest.raises(Killed):
        patch.setattr(swap, "_finish", lambda *_: die())
        import_file()
    assert import_file().verdict == "complete" and query(db, "TABLE shop.a") == [(1,)]


def test_import_is_refused_before_the_approval_if_a_table_exists(db, import_file, approve):
    run(db, OLD_TABLE)
    with pytest.raises(Refused, match=r"already has shop\.a"):
        approve(import_file)


def load_sample(seed=1, rows=1000):
    return sample_step.load_sample_data.call(
        namespace="tiphys", cluster="demo", rows=rows, schema="shop", seed=seed, parallel=1, replace=True
    )


def test_sample_load_is_refused_if_it_would_move_another_table(db, approve):
    run(db, OLD_TABLE)
    assert "move shop.a to" in approve(load_sample).summary
    query(db, NEW_TABLE)
    with pytest.raises(Refused, match=r"does not cover this: move shop\.b"):
        load_sample()
    assert user_schemas(db) == {"shop"}


def test_sample_load_is_refused_if_it_would_drop_other_sample_data(db, approve):
    approve(load_sample)
    sample_step.fill(alone(MEMBER), ROOT, "shop", sample_load.DataSet(1000, 2), parallel=1, replace=False)
    with pytest.raises(Refused, match="does not cover this: drop the other sample data"):
        load_sample()


def test_sample_load_moves_a_table_that_has_grown_and_can_be_retried(db, approve):
    run(db, OLD_TABLE)
    approve(load_sample)
    query(db, "INSERT INTO shop.a VALUES (7)")
    assert query(db, f"TABLE {load_sample().aside}.a") == [(7,)]
    assert load_sample().rows == 1000


@pytest.fixture
def deploy(monkeypatch):
    """A function that asks for five servers, and raises Killed once the InnoDBCluster is changed."""
    monkeypatch.setattr(deploy_step, "wait_until", lambda *_, **__: die())
    return lambda: deploy_step.deploy_cluster.call(namespace="tiphys", cluster="demo", servers=5, routers=1)


def test_deployment_is_refused_if_it_would_also_add_routers(kube, deploy, approve):
    assert "increase the number of servers to 5" in approve(deploy).summary
    kube.patch("innodbclusters", "demo", {"spec": {"router": {"instances": 0}}})
    with pytest.raises(Refused, match="does not cover this: increase the number of Routers to 1"):
        deploy()
    assert kube.cluster("demo")["spec"]["instances"] == 3


def test_deployment_may_add_more_servers_to_reach_the_approved_number(kube, deploy, approve):
    approve(deploy)
    kube.patch("innodbclusters", "demo", {"spec": {"instances": 1}})
    for _attempt in range(2):
        with pytest.raises(Killed):
            deploy()
    assert kube.cluster("demo")["spec"]["instances"] == 5


def test_deployment_in_a_restore_is_not_compared_with_the_plan_of_the_restore(kube, deploy, approve, monkeypatch):
    approve(deploy)
    kube.delete("innodbclusters", "demo")
    monkeypatch.setenv(stored_request.VARIABLE, "backup=latest")
    with pytest.raises(Killed):
        deploy()
