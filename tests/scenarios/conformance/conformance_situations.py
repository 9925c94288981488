"""The parameters and the preparation of the runbooks that need more than the name of a healthy cluster."""

import itertools
import json
from collections.abc import Callable
from contextlib import ExitStack
from dataclasses import dataclass, field

from steps.backups.binlogs.archive.layout import archives_of
from steps.clients.kube.pods import name_of
from steps.clients.mysql.connection import SERVER_PORT, query, session
from steps.cluster.model.operator.names import data_claim
from steps.cluster.model.operator.resources import server_resources
from steps.orchestration.standby.records import new_standby_id
from tests.help.local.apiserver import object_of
from tests.help.local.damage import crash
from tests.help.local.platform import own_subnet
from tests.help.mysql.login import login_as
from tests.help.mysql.moving_shop import open_shop, repeating, secret_of, source_server, sql
from tests.help.s3.second_bucket import local_second_bucket
from tests.help.scenarios.platform_run import UNSYNCED, wait_for
from tests.help.scenarios.shop_writers import Shop, commit_with_tag, connect
from tests.scenarios.conformance.conformance_cluster import LEAKED_SESSIONS, Subject
from tiphys.local.mysql.packages import find

ROWS = 1000
VALUES = ", ".join(f"({number})" for number in range(ROWS))
QUICK_DRILL = {"steady-seconds": 1, "settle-seconds": 1, "max-write-downtime-seconds": 300}
unused_numbers = itertools.count(201)


@dataclass
class Situation:
    """A request that has something to do.

    Attributes:
        is_done: Reads from the cluster whether it is as requested.
        reverts: Whether the declared rollback restores the earlier state. If not, another run must finish the change.
        heal: Ends the part of a prepared failure that the runbook is not meant to repair.
        subject: The cluster, if it is not the shared one.
        creates: The resource and name of each Kubernetes object that is a result of the run.
    """

    parameters: dict = field(default_factory=dict)
    is_done: Callable[[], bool] = lambda: True
    reverts: bool = True
    heal: Callable[[], None] = lambda: None
    subject: Subject | None = None
    creates: set = field(default_factory=set)


def all_report(subject, statement, value):
    return lambda: all(rows == [(value,)] for rows in subject.everywhere(statement))


def has_all_rows(subject, table):
    return all_report(subject, f"SELECT COUNT(*) FROM {table}", ROWS)


def all_replaced(subject, aspect):
    before = subject.state()[aspect]
    return lambda: not before & subject.state()[aspect]


def has_changed(subject, aspect):
    before = subject.state()[aspect]
    return lambda: before != subject.state()[aspect]


def filled_table(subject):
    table = f"{subject.shop.schema}.t{next(unused_numbers)}"
    subject.shop.commit(f"CREATE TABLE {table} (id INT PRIMARY KEY)")
    subject.shop.commit(f"INSERT INTO {table} VALUES {VALUES}")
    return table


def back_up(subject):
    subject.platform.succeeds("backup", cluster=subject.name, server="primary")


def create_database(subject, _):
    name = f"app{next(unused_numbers)}"
    return Situation(
        {"database": name},
        all_report(subject, f"SELECT COUNT(*) FROM mysql.db WHERE user = '{name}'", 1),
        creates={("secrets", f"{subject.name}-{name}-db")},
    )


def deploy_cluster(subject, cleanup):
    new = Subject(subject.platform, subject.bucket)
    cleanup.callback(new.delete)
    return Situation({"servers": 1, "routers": 1}, lambda: new.everywhere("SELECT 1") == [[(1,)]], subject=new)


def delete_cluster(subject, cleanup):
    new = deploy_cluster(subject, cleanup).subject
    new.platform.succeeds("deploy-cluster", cluster=new.name, servers=1, routers=1, mycnf=UNSYNCED)
    return Situation(
        {"accept": "applications"}, lambda: not new.kube.find_cluster(new.name), reverts=False, subject=new
    )


def import_sql(subject, cleanup):
    schema = f"imported{next(unused_numbers)}"
    script = f"CREATE TABLE t (id INT PRIMARY KEY);\nINSERT INTO t VALUES {VALUES};\n"
    subject.bucket.put(key := f"imports/{schema}.sql", script.encode())
    cleanup.callback(subject.bucket.delete, key)
    parameters = {"file": key, "schema": schema, "accept": "unencrypted"}  # Some platforms have a backup key.
    # The rollback removes only a scratch server. As the manual says, the next run drops the staging schemas.
    return Situation(parameters, has_all_rows(subject, f"{schema}.t"), reverts=False)


def migrate_in(subject, cleanup):
    """Start a source, and deploy another cluster, because the shared one has data."""
    new = deploy_cluster(subject, cleanup).subject
    deployment = new.platform.submit("deploy-cluster", cluster=new.name, servers=1, routers=1, mycnf=UNSYNCED)
    source = cleanup.enter_context(source_server(new.platform.home / f"source-of-{new.name}", f"{own_subnet(61)}.9"))
    open_shop(source)
    sql(source, f"INSERT INTO shop.ledger (id) VALUES {VALUES}")
    new.kube.create("secrets", object_of("Secret", secret := f"{new.name}-source", stringData=secret_of(source)))
    cleanup.callback(new.kube.delete, "secrets", secret)
    assert new.ended(deployment).phase == "Succeeded"
    return Situation({"source": secret}, has_all_rows(new, "shop.ledger"), subject=new)


def approving_cut_overs(subject):
    def approve():
        for run in subject.kube.all("workflows", "workflows.argoproj.io/phase=Running"):
            if name_of(run).startswith("cut-over-") and "Suspend" in str(run["status"].get("nodes")):
                subject.platform.tiphys("resume", name_of(run), "-p", "approve=YES")

    return repeating(approve, 2)


def cut_over(subject, cleanup):
    """Start a move, and approve every cut-over of it."""
    move = migrate_in(subject, cleanup)
    new = move.subject
    new.platform.succeeds("migrate-in", cluster=new.name, **move.parameters)
    cleanup.enter_context(approving_cut_overs(new))
    is_open = all_report(new, "SELECT account_locked FROM mysql.user WHERE user = 'app'", "N")
    return Situation({}, is_open, reverts=False, subject=new)


def mirror_backups(subject, cleanup):
    back_up(subject)
    return Situation({"to-bucket": cleanup.enter_context(local_second_bucket(subject.kube))})


def prune_backups(subject, _):
    back_up(subject)
    back_up(subject)
    return Situation({"max-count": 1})


def end_sessions(subject, cleanup):
    login = login_as("leaky", "Leaky-password-1")
    with connect(subject.platform, subject.name) as connection:
        query(connection, f"CREATE USER IF NOT EXISTS leaky IDENTIFIED BY '{login.password}'")
    wait_for(lambda: all(subject.everywhere("SELECT 1 FROM mysql.user WHERE user = 'leaky'")), "the account")
    primary = subject.wait_until_healthy().primary
    for _ in range(20):
        cleanup.enter_context(session(primary.address, SERVER_PORT, login))
    return Situation({"account": "leaky", "idle-seconds": 0}, lambda: not any(subject.everywhere(LEAKED_SESSIONS)))


def purge_binlogs(subject, _):
    subject.everywhere("FLUSH LOCAL BINARY LOGS")
    return Situation({"keep": 0}, all_replaced(subject, "binary logs"))


def rebuild_member(subject, _):
    pod = subject.wait_until_healthy().secondaries[0].pod

    def volume():
        return subject.kube.get("persistentvolumeclaims", data_claim(pod))["metadata"]["uid"]

    old = volume()
    # A run that follows a killed one can find the pod already deleted.
    return Situation({"member": pod, "accept": "unreachable"}, lambda: volume() != old, reverts=False)


def recover_table(subject, cleanup):
    table = filled_table(subject)
    back_up(subject)
    cleanup.callback(subject.shop.archive, "off")
    subject.shop.archive("on")
    gtid = commit_with_tag(subject.platform, subject.name, f"DROP TABLE {table}")
    subject.shop.wait_until_archived()
    return Situation({"tables": table, "before-gtid": gtid, "replace": True}, has_all_rows(subject, table))


def repair_cluster(subject, cleanup):
    """Stop the group. One server cannot start, because the operator would otherwise restart the group itself."""
    damaged = subject.wait_until_healthy().secondaries[0].pod
    files = crash(subject.kube, subject.name, [damaged], [damaged])[damaged]
    healing = cleanup.enter_context(ExitStack())
    healing.callback(files.undo_damage)
    online = "SELECT COUNT(*) FROM performance_schema.replication_group_members WHERE member_state != 'OFFLINE'"
    is_running = all_report(subject, online, 2)
    wait_for(is_running, "the member to be expelled")
    wait_for(lambda: subject.everywhere("STOP GROUP_REPLICATION") and all_report(subject, online, 0)(), "the outage")
    return Situation({"accept": "unreachable"}, is_running, reverts=False, heal=healing.close)


def resize_storage(subject, _):
    size = f"{1000 + next(unused_numbers)}Mi"

    def is_done():
        claims = subject.kube.all("persistentvolumeclaims", f"mysql.oracle.com/cluster={subject.name}")
        return {claim["status"]["capacity"]["storage"] for claim in claims} == {size}

    return Situation({"storage": size}, is_done, reverts=False)


def restore(subject, _):
    table = filled_table(subject)
    back_up(subject)
    subject.shop.commit(f"DROP TABLE {table}")
    return Situation({"backup": "latest", "tables": table}, has_all_rows(subject, table))


def archived_history(subject, cleanup):
    back_up(subject)
    cleanup.callback(subject.shop.archive, "off")
    subject.shop.archive("on")
    subject.shop.wait_until_archived()
    return archives_of(subject.bucket, subject.kube.namespace, subject.name)[0].history.name


def create_standby(subject, cleanup):
    archived_history(subject, cleanup)
    new = Subject(subject.platform, subject.bucket)
    cleanup.callback(new.delete)
    parameters = {"from-cluster": subject.name, "servers": 1, "routers": 1, "mycnf": UNSYNCED}
    return Situation(parameters, all_report(new, "SELECT @@read_only", 1), subject=new)


def source_to_demote(subject, cleanup):
    """Return a cluster of its own, because it stays demoted. Open sessions of root would prevent the demotion."""
    platform, source = subject.platform, Subject(subject.platform, subject.bucket)
    cleanup.callback(source.delete)
    platform.succeeds("deploy-cluster", cluster=source.name, servers=1, routers=0, mycnf=UNSYNCED)
    source.shop = Shop(platform, source.name)
    source.everywhere("CREATE USER observer IDENTIFIED BY 'observer'")
    source.everywhere("GRANT SELECT, SHOW VIEW, PROCESS, REPLICATION CLIENT ON *.* TO observer")
    source.observer = login_as("observer", "observer")
    return source


def demote_cluster(subject, cleanup):
    source = source_to_demote(subject, cleanup)
    successor = new_standby_id(archived_history(source, cleanup))
    return Situation({"to": successor}, all_report(source, "SELECT @@read_only", 1), reverts=False, subject=source)


def promote_standby(subject, cleanup):
    platform, source = subject.platform, source_to_demote(subject, cleanup)
    creation = create_standby(source, cleanup)
    standby = creation.subject
    successor = platform.succeeds("create-standby", cluster=standby.name, **creation.parameters).outputs["standby-id"]
    platform.succeeds("demote-cluster", cluster=source.name, to=successor, dry_run=False)
    return Situation({}, all_report(standby, "SELECT @@read_only", 0), reverts=False, subject=standby)


def set_config(subject, _):
    value = next(unused_numbers)
    return Situation({"settings": f"max_connections={value}"}, all_report(subject, "SELECT @@max_connections", value))


def set_resources(subject, _):
    cpu = f"{next(unused_numbers)}m"

    def is_done():
        return all(cpu in str(server_resources(pod["spec"])) for pod in subject.kube.servers(subject.name))

    return Situation({"cpu": cpu}, is_done)


def undo_transaction(subject, _):
    table = filled_table(subject)
    gtid = commit_with_tag(subject.platform, subject.name, f"DELETE FROM {table}")
    return Situation({"gtid": gtid, "batch-rows": 100, "rows-per-second": 500}, has_all_rows(subject, table))


def upgrade_cluster(subject, _):
    version = find().version

    def is_done():
        return all(f'server:{version}"' in json.dumps(pod["spec"]) for pod in subject.kube.servers(subject.name))

    return Situation({"version": version, "backup-max-age": 0}, is_done)


SITUATIONS = {
    "create-database": create_database,
    "create-standby": create_standby,
    "cut-over": cut_over,
    "delete-cluster": delete_cluster,
    "demote-cluster": demote_cluster,
    "deploy-cluster": deploy_cluster,
    "failover-drill": lambda *_: Situation({"fault": "partition", "hold-seconds": 15, **QUICK_DRILL}),
    "game-day": lambda *_: Situation({"drills": "switchover:max-write-downtime-seconds=300"}),
    "import-sql": import_sql,
    "end-sessions": end_sessions,
    "migrate-in": migrate_in,
    "mirror-backups": mirror_backups,
    "node-drain-drill": lambda *_: Situation({"hold-seconds": 1, **QUICK_DRILL}),
    "promote-standby": promote_standby,
    "prune-backups": prune_backups,
    "purge-binlogs": purge_binlogs,
    "rebuild-member": rebuild_member,
    "recover-table": recover_table,
    "repair-cluster": repair_cluster,
    "resize-storage": resize_storage,
    "restore": restore,
    "rolling-restart": lambda subject, _: Situation({}, all_replaced(subject, "servers")),
    "rotate-credentials": lambda subject, _: Situation({"accounts": "operator"}, has_changed(subject, "passwords")),
    "scale-cluster": lambda subject, _: Situation({"servers": 4}, lambda: len(subject.everywhere("DO 0")) == 4),
    "set-config": set_config,
    "set-resources": set_resources,
    "set-topology": lambda *_: Situation({"mode": "multi-primary", "lifetime": "5 seconds"}),
    "switch-primary": lambda subject, _: Situation({}, has_changed(subject, "primary")),
    "undo-transaction": undo_transaction,
    "upgrade-cluster": upgrade_cluster,
}
"""For each runbook, a function that gets the healthy cluster and an ExitStack, and returns a new `Situation`."""
