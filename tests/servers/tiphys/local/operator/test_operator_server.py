"""Tests of the sidecar and the operator on a real server, with the accounts of operators 9.1 and 9.3."""

import os
import subprocess
from collections.abc import Iterator
from dataclasses import replace

import pytest

from tests.help.local.platform import own_subnet
from tests.help.waiting import eventually
from tiphys.local.containers.images import short_link
from tiphys.local.containers.init_db import finish_clone
from tiphys.local.containers.initmysql import prepare
from tiphys.local.containers.mycnf import Identity, compose
from tiphys.local.containers.router_start import awaits_registration
from tiphys.local.containers.sidecar import EARLIER_DATA, ServerNotReady, configure
from tiphys.local.innodbcluster.accounts import Account, group_statements
from tiphys.local.innodbcluster.metadata import SCHEMA, Instance, RouterInstance, schema_statements
from tiphys.local.innodbcluster.sql import Session, SqlError
from tiphys.local.mysql import packages as mysql_packages
from tiphys.local.operator import group
from tiphys.local.operator.probe import ask

pytestmark = pytest.mark.variation

ADDRESS = f"{own_subnet(84)}.9"
GROUP = "5b0e5d5e-0000-4000-8000-00000000abcd"
ROOT, ADMIN = Account("root", "first root"), Account("mysqladmin", "first admin")
RECOVERY = Account("mysql_innodb_cluster_recovery", "first recovery")
GENERATED = Account("mysqladmin-SjnfUeNLKR", "generated admin")
ROUTER = Account("mysqlrouter-jYgOdCxzqn", "router")
REPLICATED = group_statements(ROUTER, Account("mysqlbackup", "backup"))
FIRST = Instance("11111111-0000-4000-8000-000000000000", ADDRESS, "my-shop-0")
CLUSTERSET = (
    f"SELECT domain_name, m.cluster_name, member_role, invalidated, c.attributes->>'$.replicationAccountUser'"
    f" FROM {SCHEMA}.v2_cs_members m JOIN {SCHEMA}.v2_cs_clustersets USING (clusterset_id, view_id)"
    f" JOIN {SCHEMA}.v2_gr_clusters c USING (clusterset_id, cluster_id)"
)
CLUSTERSET_USERS = "SELECT user FROM mysql.user WHERE user LIKE 'mysql_innodb_cs%'"
PERSISTED = "TABLE performance_schema.persisted_variables"


@pytest.fixture
def socket(tmp_path_factory: pytest.TempPathFactory) -> Iterator[str]:
    """Run a server as a pod's container would, and yield its socket path."""
    mysql = mysql_packages.ensure()
    folder = tmp_path_factory.mktemp("server")
    data, run, settings = folder / "data", folder / "run", folder / "conf.d"
    assert prepare(data, mysql)
    (data / "mark").write_text("data")
    assert not prepare(data, mysql), "a folder with data is never touched"
    assert (data / "mark").exists()
    run.mkdir()
    settings.mkdir()
    (settings / "group.cnf").write_text(
        f"[mysqld]\ngtid_mode=ON\nenforce_gtid_consistency=ON\nplugin_load_add=auth_socket.so\n"
        f"loose_group_replication_group_name={GROUP}\n"
    )
    path = short_link(run) / "mysql.sock"
    identity = Identity(ADDRESS, 7, data, run, path, run / "mysqld.pid")
    (folder / "my.cnf").write_text(mysql_packages.find().option_defaults + compose(identity, settings))
    (folder / "my.cnf").chmod(0o600)
    argv = mysql.command("mysqld", f"--defaults-file={folder / 'my.cnf'}", *mysql.server_options)
    with (folder / "log").open("wb") as log:
        server = subprocess.Popen(argv, stderr=log, env={**os.environ, **mysql.environment})
    try:
        yield str(path)
        assert int((run / "mysqld.pid").read_text()) == server.pid
    finally:
        server.kill()  # Kill the server, because a clean shutdown takes six seconds.
        server.wait(60)
        if short_link(run) != run:
            short_link(run).unlink()


def configure_when_ready(*accounts: Account, socket: str) -> str:
    def attempt() -> str:
        try:
            return configure(ADDRESS, socket, *accounts)
        except ServerNotReady as reason:
            assert "is not responding" in str(reason)
            return ""

    return eventually(attempt, "the server to start", interval=0.1)


def test_server_is_configured_from_an_empty_folder_to_a_group(socket: str, monkeypatch: pytest.MonkeyPatch) -> None:
    with pytest.raises(SqlError):
        Session(ADMIN.user, ADMIN.password, address=ADDRESS)
    assert configure_when_ready(ROOT, ADMIN, RECOVERY, socket=socket) == "fresh data"
    monkeypatch.setattr("ssl.SSLContext.load_default_certs", lambda *_: pytest.fail("loaded unused certificates"))
    with Session(ROOT.user, ROOT.password, address=ADDRESS) as session:
        assert session.rows("SHOW STATUS LIKE 'Ssl_cipher'")[0][1], "not encrypted"
        assert session.rows("SELECT @@gtid_executed, @@super_read_only") == [("", 1)], "no errant transaction"
    assert configure_when_ready(ROOT, ADMIN, RECOVERY, socket=socket) == "configured already"

    # Simulate a cluster that was deleted and recreated with the same volume claims and new Secrets.
    with Session(ADMIN.user, ADMIN.password, address=ADDRESS) as session:
        session.run("SET sql_log_bin=0", "SET GLOBAL super_read_only=OFF", *schema_statements())
        session.run(f"INSERT INTO {SCHEMA}.clusters (cluster_id, cluster_name) VALUES ('an older one', 'demo')")
    root, admin = Account("root", "second root"), Account("mysqladmin", "second admin")
    recovery = Account(RECOVERY.user, "second recovery")
    assert configure_when_ready(root, admin, recovery, socket=socket) == EARLIER_DATA
    for refused in (root, admin):
        with pytest.raises(SqlError, match="Access denied"):
            Session(refused.user, refused.password, address=ADDRESS)
    with pytest.raises(SqlError, match="populated Metadata schema"):
        group.bootstrap(ADDRESS, ADMIN, recovery, GROUP)
    with Session("localroot", "", socket=socket) as session:
        session.run("SET sql_log_bin=0", "SET GLOBAL super_read_only=OFF", f"DROP SCHEMA {SCHEMA}")
        with pytest.raises(ServerNotReady, match="still has the passwords of an earlier cluster"):
            configure(ADDRESS, socket, root, admin, recovery)
        for user in (root, admin):
            session.rows("ALTER USER %s@'%' IDENTIFIED BY %s", (user.user, user.password))
    assert configure_when_ready(root, admin, recovery, socket=socket) == "configured already"
    with Session(root.user, root.password, address=ADDRESS) as session:
        assert session.rows("SELECT @@gtid_executed") == [("",)]

    with pytest.raises(group.GroupError, match="is configured for group"):
        group.bootstrap(ADDRESS, admin, recovery, "11111111-0000-4000-8000-000000000000")
    group.bootstrap(ADDRESS, admin, recovery, GROUP)
    with Session(admin.user, admin.password, address=ADDRESS) as session:
        view = ask(session)
        assert (view.state, view.has_quorum, view.metadata) == ("ONLINE", True, None)
        # The bootstrap flag must be off again, or the next join would bootstrap a second group.
        assert session.rows("SELECT @@group_replication_bootstrap_group") == [(0,)]
    with pytest.raises(group.GroupError, match="is ONLINE"):
        group.bootstrap(ADDRESS, admin, recovery, GROUP)

    # The passwords of a server that is in a group are never reset.
    with pytest.raises(ServerNotReady, match="access is denied for mysqladmin"):
        configure(ADDRESS, socket, ROOT, Account("mysqladmin", "third"), RECOVERY)

    # Operator 9.1 creates no ClusterSet, and its transactions have no tag.
    group.create_metadata(FIRST, admin, "my-shop", GROUP, REPLICATED)
    with Session(admin.user, admin.password, address=ADDRESS) as session:
        assert ask(session).metadata.instances == {FIRST}
        assert [session.rows(query) for query in (CLUSTERSET, CLUSTERSET_USERS, PERSISTED)] == [[], [], []]
        assert "mysqlsh" not in executed(session)
    assert not awaits_registration([ADDRESS], ROUTER, 1)


def executed(session: Session) -> str:
    return session.rows("SELECT @@gtid_executed")[0][0]


def test_cluster_with_generated_account_names_is_the_primary_of_a_clusterset(socket: str) -> None:
    assert configure_when_ready(ROOT, GENERATED, RECOVERY, socket=socket) == "fresh data"
    group.bootstrap(ADDRESS, GENERATED, RECOVERY, GROUP)
    with Session(ROOT.user, ROOT.password, address=ADDRESS, read_seconds=60) as session:
        eventually(lambda: session.rows("SELECT @@super_read_only") == [(0,)], "a writable primary")
        # An interrupted attempt left a table with other columns, and the replication account.
        session.run("SET sql_log_bin=0", f"CREATE SCHEMA {SCHEMA}", "CREATE USER mysql_innodb_cs_3e8")
        session.run(f"CREATE TABLE {SCHEMA}.clusters (cluster_id CHAR(36) PRIMARY KEY)", "SET GLOBAL server_id=1000")
        group.create_metadata(FIRST, GENERATED, "my-shop", GROUP, REPLICATED)
        assert session.rows(CLUSTERSET) == [("my_shop", "my_shop", "PRIMARY", 0, "mysql_innodb_cs_3e8")]
        assert session.rows(CLUSTERSET_USERS) == [("mysql_innodb_cs_3e8",)]
        assert ("skip_replica_start", "ON") in session.rows(PERSISTED)
        created = executed(session)
        assert created.startswith(f"{GROUP}:mysqlsh:1-")
        group.create_metadata(FIRST, GENERATED, "my-shop", GROUP, REPLICATED)
        assert executed(session) == created, "a second call changes nothing"

        alone = ask(session).metadata
        routed = replace(alone, routers=frozenset({RouterInstance(1, "my-shop-router-a", ADDRESS)}))
        assert awaits_registration([ADDRESS], ROUTER, 1)
        group.update_metadata(ADDRESS, GENERATED, GROUP, alone, routed)
        assert not awaits_registration([ADDRESS], ROUTER, 1)
        group.update_metadata(ADDRESS, GENERATED, GROUP, routed, alone)
        assert executed(session) == f"{GROUP}:1:mysqlsh:1-{int(created.rpartition('-')[2]) + 1}"


def test_generated_account_is_added_to_old_or_cloned_data_and_earlier_accounts_remain(socket: str) -> None:
    configure_when_ready(ROOT, ADMIN, RECOVERY, socket=socket)
    other_root = Account("root", "second root")
    assert configure(ADDRESS, socket, other_root, GENERATED, RECOVERY) == "data without cluster metadata"
    with Session(GENERATED.user, GENERATED.password, address=ADDRESS, read_seconds=60) as session:
        assert executed(session) == ""
        session.run("SET sql_log_bin=0", "SET GLOBAL super_read_only=OFF", *schema_statements())

    # The sidecar leaves a server with metadata alone, unless it has just cloned that server's data.
    recipient = Account("mysqladmin-0aB1cD2eF3", "recipient's admin")
    assert configure(ADDRESS, socket, ROOT, recipient, RECOVERY) == EARLIER_DATA
    with pytest.raises(SqlError, match="Access denied"):
        Session(recipient.user, recipient.password, address=ADDRESS)
    finish_clone(ADDRESS, ROOT, recipient, RECOVERY)
    for account in (recipient, GENERATED, ADMIN, ROOT):
        with Session(account.user, account.password, address=ADDRESS) as session:
            assert session.rows("SELECT COUNT(*) > 0 FROM mysql.user") == [(1,)]
            assert ask(session).metadata is None
