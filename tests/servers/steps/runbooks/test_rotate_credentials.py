"""Tests of rotate-credentials on a real group. The cluster has its own accounts, so the group's root is not changed."""

import itertools
from collections.abc import Callable, Iterator
from dataclasses import replace
from typing import Any

import pytest

from steps.clients.mysql.connection import SERVER_PORT, Credentials, query, session
from steps.clients.mysql.password_hash import hash_like, matches
from steps.cluster.health.application_logins import check_logins
from steps.cluster.model.client import Kube
from steps.cluster.model.credentials import root_credentials
from steps.cluster.model.handle import ClusterHandle
from steps.cluster.model.policy.declaration import PROTECTED
from steps.cluster.state.cluster_set import ClusterSet
from steps.cluster.state.operator.accounts import ARCHIVER, account_for
from steps.cluster.state.waiting import read_cluster
from steps.core import advice
from steps.core.errors import Incomplete, Refused, Temporary, TimedOut
from steps.runbooks.archive_binlogs.step import create_account
from steps.runbooks.rotate_credentials import servers, step
from steps.runbooks.rotate_credentials.secret import ACCOUNTS, read_secret
from tests.help.advice import parse_command
from tests.help.cluster.approval import approve
from tests.help.cluster.group_cluster import make_pod, run
from tests.help.drills.journal import make_book
from tests.help.killing import Killed
from tests.help.local.apiserver import ApiServer, object_of
from tests.help.mysql.absence import outside_group
from tests.help.mysql.group import ROOT, THREE, Server
from tests.help.mysql.login import login_as
from tests.help.mysql.login_loop import accepts, login_loop

FIRST = "it's the först"
SECRETS = {
    "demo-secret": {"rootUser": "d'ba", "rootPassword": FIRST},
    "demo-privsecrets": {"clusterAdminUsername": "mysqladmin-a1b2c3d4e5", "clusterAdminPassword": FIRST},
    "demo-router": {"routerUsername": "mysqlrouter", "routerPassword": FIRST},
}
HOSTS = [("d'ba", "%"), ("d'ba", "10.0.0.1"), ("mysqladmin-a1b2c3d4e5", "%"), ("mysqlrouter", "%")]
RUNS = (f"rotate-{number}" for number in itertools.count())


def make_cluster(kube: Kube, name: str) -> None:
    spec = {"secretName": "demo-secret", "instances": 3}
    kube.create("innodbclusters", object_of("InnoDBCluster", name, "mysql.oracle.com/v2", spec=spec))


def sync(group: list[Server]) -> None:
    executed = run(group[0], "SELECT @@gtid_executed")[0][0]
    for server in group[1:]:
        run(server, f"SELECT WAIT_FOR_EXECUTED_GTID_SET('{executed}')")


@pytest.fixture
def kube(group: list[Server], own_api: ApiServer, monkeypatch: pytest.MonkeyPatch) -> Iterator[Kube]:
    monkeypatch.setattr(step, "GRACE_SECONDS", 0.5)
    with session(THREE[0], SERVER_PORT, ROOT) as connection:
        for account in HOSTS:
            query(connection, "CREATE USER %s@%s IDENTIFIED BY %s", [*account, FIRST])
            query(connection, "GRANT ALL ON *.* TO %s@%s", account)
    sync(group)
    with own_api.connect() as client:
        make_book(client)
        make_cluster(client, "demo")
        for name, values in SECRETS.items():
            client.create("secrets", object_of("Secret", name, stringData=values))
        for number, address in enumerate(THREE):
            make_pod(client, f"demo-{number}", address, "mysqld", "mysql", f"node-{number}")
        yield client
    with session(THREE[0], SERVER_PORT, ROOT) as connection:
        for account in HOSTS:
            query(connection, "DROP USER IF EXISTS %s@%s", account)


def rotate(accounts: str, workflow: str = "", **options: Any) -> Any:
    values = {"discard_old": False, "allow_outage": False, "timeout_seconds": 60, "dry_run": False, **options}
    return step.rotate_credentials.call(
        namespace="tiphys", cluster="demo", workflow=workflow or next(RUNS), accounts=accounts, **values
    )


def login(kube: Kube, account: str) -> Credentials:
    secret = read_secret(kube, kube.cluster("demo"), account)
    return login_as(secret.user, secret.password)


def accepted_by(credentials: Credentials) -> int:
    return sum(accepts(address, credentials) for address in THREE)


def follow(command: str, **options: Any) -> Any:
    """Run a printed command with exactly its parameters."""
    namespace, run = parse_command(command.removesuffix(" --wait") + " --wait")
    assert (namespace, run.runbook, run.parameters["cluster"]) == ("tiphys", "rotate-credentials", "demo")
    pairs = [pair for pair in run.parameters.items() if pair[0] != "cluster"]
    pairs = [(name, int(value) if value.isdigit() else value) for name, value in pairs]
    return rotate(
        **{name.replace("-", "_"): {"true": True, "false": False}.get(value, value) for name, value in pairs}, **options
    )


def ways(kube: Kube, account: str) -> dict[str, str]:
    """Assert that a run is refused and changes nothing, and return the offered commands by the side that they trust."""

    def state() -> object:
        with session(THREE[0], SERVER_PORT, ROOT) as connection:
            return kube.all("secrets"), query(connection, "SELECT @@gtid_executed")

    before = state()
    with pytest.raises(Refused, match="disagree about the password") as refused:
        rotate(account)
    assert state() == before
    return {each.parameters.get("trust", ""): each.command("tiphys") for each in refused.value.advice if each.runbook}


def alter_user(group: list[Server], user: str, clause: str = "") -> Credentials:
    """Change a password as an administrator does after a leak."""
    with session(THREE[0], SERVER_PORT, ROOT) as connection:
        for account in HOSTS:
            if account[0] == user:
                query(connection, f"ALTER USER %s@%s IDENTIFIED BY 'Emergency-1' {clause}", account)
    sync(group)
    return login_as(user, "Emergency-1")


def interrupt(monkeypatch: pytest.MonkeyPatch, function: str, run_step: Callable[[], object]) -> None:
    """Kill a run just after its first call of `store_pending` or `alter_accounts`."""
    module = step if function == "store_pending" else servers
    change = getattr(module, function)

    def change_and_die(*arguments: Any) -> None:
        change(*arguments)
        raise Killed

    with monkeypatch.context() as patch, pytest.raises(Killed):
        patch.setattr(module, function, change_and_die)
        run_step()


@pytest.mark.quick_cases("router-")
@pytest.mark.parametrize("clause", ["", "RETAIN CURRENT PASSWORD"])
@pytest.mark.parametrize("account", ACCOUNTS)
def test_trusting_the_server_never_restores_a_leaked_password(kube, group, account, clause):
    leaked = login(kube, account)
    emergency = alter_user(group, leaked.user, clause)
    follow(ways(kube, account)["server"])
    assert accepted_by(leaked) == 0 and accepted_by(login(kube, account)) == 3
    assert accepted_by(leaked) == accepted_by(emergency) == 0 and accepted_by(login(kube, account)) == 3


@pytest.mark.variation
@pytest.mark.parametrize("account", ACCOUNTS)
def test_trusting_the_secret_does_not_call_its_password_new(kube, group, account):
    kept = login(kube, account)
    other = alter_user(group, kept.user)
    command = ways(kube, account)["secret"]
    assert "new" not in follow(command, dry_run=True).summary
    done = follow(command, workflow="same")
    assert "new" not in done.summary + follow(command, workflow="same").summary
    assert login(kube, account) == kept and (accepted_by(kept), accepted_by(other)) == (3, 0)


@pytest.mark.variation
def test_approved_new_password_does_not_cover_restoring_that_of_the_secret(kube, group, monkeypatch, tmp_path):
    old = login(kube, "operator")
    kube.label("innodbclusters", "demo", {PROTECTED: "on"})
    monkeypatch.setenv("TIPHYS_CAN_ASK", "true")
    asked = approve(monkeypatch, tmp_path, lambda: rotate("operator", trust="secret"))
    assert "add a new password" in " ".join(asked.summary.split()) and login(kube, "operator") == old
    monkeypatch.delenv("TIPHYS_CAN_ASK")
    alter_user(group, old.user)
    with pytest.raises(Refused, match="does not cover this: the password in Secret demo-privsecrets"):
        rotate("operator", trust="secret")
    assert accepted_by(old) == 0
    rotate("operator", trust="server")
    assert accepted_by(login(kube, "operator")) == 3


@pytest.mark.variation
@pytest.mark.parametrize("is_changed_by_hand", [False, True])
def test_rotation_also_ends_a_password_that_was_kept(kube, group, is_changed_by_hand):
    earlier = [login(kube, "root")]
    rotate("root", keep_old=True)
    earlier.append(login(kube, "root"))
    if is_changed_by_hand:
        earlier.append(alter_user(group, earlier[0].user))
        follow(ways(kube, "root")["server"])
    else:
        rotate("root")
    assert not any(map(accepted_by, earlier)) and accepted_by(login(kube, "root")) == 3


def test_old_root_password_ends_but_a_running_step_still_connects(kube):
    of_step, leaked = root_credentials(kube, kube.cluster("demo")), login(kube, "root")
    archiver = account_for(leaked, kube.cluster("demo").uid)
    with session(THREE[0], SERVER_PORT, ROOT) as connection:
        create_account(connection, archiver)
    assert not rotate("root").next_command
    assert accepted_by(leaked) == accepted_by(archiver) == 0
    assert accepted_by(account_for(login(kube, "root"), kube.cluster("demo").uid)) == 3
    assert accepted_by(of_step) == 3 and accepted_by(replace(of_step, password="wrong")) == 0


@pytest.mark.variation
def test_check_reports_a_kept_root_password_and_its_advice_ends_it(kube):
    def findings():
        return check_logins(kube, read_cluster(ClusterHandle(kube, "demo", ROOT)), ROOT, 5)

    old = login(kube, "root")
    rotate("root", keep_old=True)
    (finding,) = findings()
    assert finding.severity == "warning" and "old password" in finding.seen and accepted_by(old) == 3
    follow(finding.advice[0].command("tiphys"))
    assert accepted_by(old) == 0 and not findings()


@pytest.mark.variation
@pytest.mark.parametrize("function", ["store_pending", "alter_accounts"])
@pytest.mark.parametrize("account", ACCOUNTS)
def test_interrupted_rotation_resumes_without_a_question(kube, monkeypatch, account, function):
    old = login(kube, account)
    interrupt(monkeypatch, function, lambda: rotate(account, "killed"))
    rotate(account, "killed")
    assert login(kube, account) != old and accepted_by(login(kube, account)) == 3


@pytest.mark.variation
@pytest.mark.parametrize("function", ["store_pending", "alter_accounts"])
def test_interrupted_choice_resumes_although_only_the_operator_can_log_in(kube, group, monkeypatch, function):
    leaked = login(kube, "operator")
    alter_user(group, leaked.user, "RETAIN CURRENT PASSWORD")
    alter_user(group, login(kube, "root").user)
    command = ways(kube, "operator")["server"]
    interrupt(monkeypatch, function, lambda: follow(command, workflow="killed"))
    follow(command, workflow="killed")
    assert accepted_by(leaked) == 0 and accepted_by(login(kube, "operator")) == 3


@pytest.mark.variation
@pytest.mark.parametrize("account", ACCOUNTS)
def test_pending_password_that_was_replaced_is_not_restored(kube, group, monkeypatch, account):
    interrupt(monkeypatch, "alter_accounts", lambda: rotate(account, "killed"))
    secret = read_secret(kube, kube.cluster("demo"), account)
    alter_user(group, secret.user)
    kube.patch_cluster("demo", {"metadata": {"annotations": dict.fromkeys(kube.cluster("demo").annotations)}})
    follow(ways(kube, account)["server"])
    assert accepted_by(login_as(secret.user, secret.pending)) == 0
    assert accepted_by(login_as(secret.user, secret.password)) == 0 and accepted_by(login(kube, account)) == 3


@pytest.mark.variation
def test_refusal_names_the_secret_to_correct_if_no_login_works(kube, group, fast_clock):
    for account in ("root", "operator"):
        alter_user(group, login(kube, account).user)
    with pytest.raises(Refused, match="as rootPassword in Secret demo-secret"):
        rotate("operator")
    kube.patch("secrets", "demo-secret", {"data": {"rootPassword": "RW1lcmdlbmN5LTE="}})
    assert list(ways(kube, "operator")) == ["server", "secret"]


def test_no_login_fails_and_no_password_is_shown(
    kube: Kube, group: list[Server], capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    old = {account: login(kube, account) for account in ACCOUNTS}
    archiver = account_for(old["root"], kube.cluster("demo").uid)
    with session(THREE[0], SERVER_PORT, ROOT) as connection:
        create_account(connection, archiver)
    assert "discard the old password" in " ".join(rotate("root", dry_run=True).summary.split())
    assert "keep the old password" in rotate("root", dry_run=True, keep_old=True).summary
    assert login(kube, "root") == old["root"]
    sent: list[object] = []
    monkeypatch.setattr(servers, "query", lambda *arguments: sent.append(arguments[1:]) or query(*arguments))
    readers = [lambda: old["root"], lambda: login(kube, "root"), lambda: login(kube, "operator")]
    with login_loop(THREE, readers) as logins, session(THREE[0], SERVER_PORT, old["operator"]) as logged_in:
        first = rotate("root,operator,router", keep_old=True)
        assert query(logged_in, "SELECT COUNT(*) > 0 FROM mysql.user") == [(1,)]
    assert logins.errors == [] and logins.succeeded
    new = {account: login(kube, account) for account in ACCOUNTS}
    assert {name: accepted_by(each) for name, each in old.items()} == {"root": 3, "operator": 0, "router": 0}
    assert first.next_command.endswith("-p cluster=demo -p accounts=root -p discard-old=true")
    with pytest.raises(Refused, match="still has an old password"):
        rotate("root", keep_old=True)

    with login_loop(THREE, readers[1:]) as logins:
        second = rotate("root", discard_old=True)
    assert logins.errors == [] and [accepted_by(each) for each in new.values()] == [3, 3, 3]
    assert accepted_by(old["root"]) == accepted_by(archiver) == 0
    assert accepted_by(account_for(new["root"], kube.cluster("demo").uid)) == 3
    other_host = "SELECT CAST(authentication_string AS CHAR) FROM mysql.user WHERE host = '10.0.0.1'"
    assert matches(run(group[2], other_host)[0][0], new["root"].password)
    shown = f"{capsys.readouterr()} {first} {second} {sent} {kube.cluster('demo')}"
    assert ARCHIVER in shown and not [each for each in new.values() if each.password in shown]


@pytest.mark.soak
def test_run_resumes_after_a_kill_at_every_change(kube: Kube, monkeypatch: pytest.MonkeyPatch) -> None:
    remaining = [0]

    def kill_after(change: Callable[..., Any]) -> Callable[..., Any]:
        def changed(*arguments: Any, **options: Any) -> Any:
            result = change(*arguments, **options)
            remaining[0] -= 1
            if remaining[0] == 0:
                raise Killed
            return result

        return changed

    monkeypatch.setattr(Kube, "patch", kill_after(Kube.patch))
    monkeypatch.setattr(servers, "alter_accounts", kill_after(servers.alter_accounts))
    for changes in itertools.count(1):
        old, workflow = {account: login(kube, account) for account in ACCOUNTS}, next(RUNS)
        remaining[0] = changes
        try:
            rotate("root,operator,router", workflow)
            break
        except Killed:
            assert [accepted_by(login(kube, account)) for account in ACCOUNTS] == [3, 3, 3]
        rotate("root,operator,router", workflow)
        assert not any(map(accepted_by, old.values())) and accepted_by(login(kube, "root")) == 3
    assert changes > 12


@pytest.mark.variation
def test_secret_keeps_the_old_password_while_a_member_lags(kube: Kube, group: list[Server]) -> None:
    old = login(kube, "root")
    with session(THREE[2], SERVER_PORT, ROOT) as blocker:
        query(blocker, "FLUSH TABLES WITH READ LOCK")
        with pytest.raises(TimedOut, match="demo-2 did not apply"):
            rotate("root", timeout_seconds=1)
    pending = read_secret(kube, kube.cluster("demo"), "root").pending
    assert login(kube, "root") == old
    with pytest.raises(Refused, match="does not have the newest password"):
        rotate("root", discard_old=True)
    rotate("root")
    assert login(kube, "root").password == pending and accepted_by(old) == 0


def hashes(server: Server) -> list[Any]:
    return run(server, "SELECT user, host, authentication_string, user_attributes FROM mysql.user WHERE user = 'd''ba'")


@pytest.mark.variation
@pytest.mark.parametrize("keeps", [[False], [True], [False, True]], ids=str)
def test_member_outside_the_group_gets_the_passwords_and_rejoins_with_the_same(kube, group, keeps):
    leaked = [login(kube, "router"), account_for(login(kube, "root"), kube.cluster("demo").uid)]
    with session(THREE[0], SERVER_PORT, ROOT) as connection:
        create_account(connection, leaked[1])
    with outside_group(group[2], group[0]):
        for keep_old in keeps:
            previous = login(kube, "root")
            rotate("root,router", keep_old=keep_old)
            assert accepted_by(previous) == (3 if keep_old else 0)
            assert [accepted_by(login(kube, account)) for account in ACCOUNTS] == [3, 3, 3]
        assert [accepted_by(each) for each in leaked] == [0, 3 if all(keeps) else 0]
    assert hashes(group[2]) == hashes(group[0])


@pytest.mark.variation
def test_rotation_fails_without_a_server_and_its_advice_reaches_that_one_later(kube, group):
    leaked = login(kube, "root")
    with outside_group(group[2], group[0]):
        kube.delete("pods", "demo-2", grace_seconds=0)
        with pytest.raises(Incomplete, match="may still work on demo-2") as caught:
            rotate("root")
        assert accepted_by(leaked) == 1 and "the new password is in" in " ".join(caught.value.outputs.summary.split())
        make_pod(kube, "demo-2", THREE[2], "mysqld", "mysql", "node-2")
        follow(caught.value.advice[-1].command("tiphys"))
        assert (accepted_by(leaked), accepted_by(login(kube, "root"))) == (0, 3)


@pytest.mark.variation
def test_root_is_kept_if_it_is_the_only_login_for_an_absent_member(kube, group):
    alter_user(group, login(kube, "operator").user)
    kube.patch_cluster("demo", {"spec": {"instances": 4}})
    with pytest.raises(Refused, match="would miss a new root password"):
        rotate("root")
    with pytest.raises(Incomplete):
        follow(ways(kube, "operator")["secret"])
    with pytest.raises(Incomplete):
        rotate("root")
    assert login(kube, "root").password != FIRST


def test_cluster_without_a_group_is_refused(kube, fast_clock):
    for number in range(3):
        kube.delete("pods", f"demo-{number}", grace_seconds=0)
    with pytest.raises(Refused, match="only in a group with one primary"):
        rotate("root")


@pytest.mark.variation
def test_rotation_gives_way_to_a_backup_lock_and_resumes(kube, monkeypatch):
    monkeypatch.setattr(servers, "LOCK_SECONDS", 1)
    old = login(kube, "root")
    with session(THREE[0], SERVER_PORT, ROOT) as backup:
        query(backup, "LOCK INSTANCE FOR BACKUP")
        with pytest.raises(Temporary, match="blocks ALTER USER"):
            rotate("root", "blocked")
    rotate("root", "blocked")
    assert (accepted_by(old), accepted_by(login(kube, "root"))) == (0, 3)


@pytest.mark.variation
def test_managed_secret_is_applied_but_never_written(kube: Kube) -> None:
    old = login(kube, "root")
    kube.annotate("secrets", "demo-secret", {"meta.helm.sh/release-name": "db"})
    with pytest.raises(Refused, match=r"Helm \(release db\) manages Secret demo-secret") as refused:
        rotate("operator,root")
    assert login(kube, "operator").password == FIRST
    edited = kube.patch("secrets", "demo-secret", {"data": {"rootPassword": "c2Vjb25k"}})
    apply = refused.value.advice[0].manual.splitlines()[1]
    assert ways(kube, "root") == {"secret": apply}
    assert "new" not in follow(apply).summary
    assert (accepted_by(login_as(old.user, "second")), accepted_by(old)) == (3, 0)
    assert kube.get("secrets", "demo-secret") == edited


@pytest.mark.variation
@pytest.mark.parametrize(("keep_old", "keeping"), [(True, ["demo", "other"]), (None, ["other"])])
def test_shared_secret_changes_only_after_every_cluster_has_the_password(kube, keep_old, keeping):
    old = login(kube, "root")
    make_cluster(kube, "other")
    kube.create("secrets", object_of("Secret", "other-privsecrets", stringData=SECRETS["demo-privsecrets"]))
    assert "-p cluster=other" in rotate("root").next_command and login(kube, "root") == old
    # The same servers stand in for the other cluster after its own run.
    for number, address in enumerate(THREE):
        make_pod(kube, f"other-{number}", address, "mysqld", "mysql", f"node-{number}")
        kube.label("pods", f"other-{number}", {"mysql.oracle.com/cluster": "other"})
    assert advice.take_offered()[-1].parameters["cluster"] == "other"
    assert accepted_by(old) == 3
    rotate("root", keep_old=keep_old)
    offered = [(each.parameters["cluster"], each.risk) for each in advice.take_offered()]
    assert offered == [(name, "downtime") for name in keeping]
    assert login(kube, "root") != old and accepted_by(login(kube, "root")) == 3
    assert accepted_by(old) == (3 if keep_old else 0)


@pytest.mark.variation
def test_unsafe_clusters_are_refused(kube: Kube, group: list[Server], monkeypatch: pytest.MonkeyPatch) -> None:
    before = kube.all("secrets")
    kube.patch_cluster("demo", {"spec": {"instances": 4}})
    with pytest.raises(Refused, match="demo-3 would miss a new operator password") as refused:
        rotate("operator")
    assert refused.value.advice[0].runbook == "repair-cluster"
    kube.patch_cluster("demo", {"spec": {"instances": 3, "router": {"instances": 1}}})
    with pytest.raises(Refused, match="allow-outage=true") as refused:
        rotate("router,root")
    [allowed] = refused.value.advice
    assert (
        allowed.risk == "downtime"
        and "d'ba" in follow(allowed.command("tiphys").replace(" -p dry-run=false", ""), dry_run=True).summary
    )
    with session(THREE[0], SERVER_PORT, ROOT) as connection:
        query(connection, "SET sql_log_bin = 0")
        query(connection, "DROP USER %s@%s", HOSTS[1])
    with pytest.raises(Refused, match="the accounts named d'ba differ"):
        rotate("root")
    monkeypatch.setattr("steps.cluster.state.waiting.cluster_set_of", lambda *_: ClusterSet("primary", "demo", 2))
    with pytest.raises(Refused, match="ClusterSet with other clusters"):
        rotate("operator")
    assert kube.all("secrets") == before


@pytest.mark.parametrize("storage", ["CRYPT5", "PBKDF2_SHA512"])
def test_hashes_agree_with_the_server(group: list[Server], storage: str) -> None:
    if storage != "CRYPT5" and not run(group[0], "SHOW VARIABLES LIKE 'caching_sha2_password_storage_format'"):
        storage = "CRYPT5"  # Older servers have only this format.
    with session(THREE[0], SERVER_PORT, ROOT) as connection:
        try:
            if storage != "CRYPT5":
                query(connection, f"SET GLOBAL caching_sha2_password_storage_format = '{storage}'")
            query(connection, "CREATE USER hashed IDENTIFIED BY %s", [FIRST * 5])
        finally:
            if storage != "CRYPT5":
                query(connection, "SET GLOBAL caching_sha2_password_storage_format = DEFAULT")
        stored = query(connection, "SELECT CAST(authentication_string AS CHAR) FROM mysql.user WHERE user = 'hashed'")
        assert matches(stored[0][0], FIRST * 5) and not matches(stored[0][0], FIRST)
        query(
            connection, "ALTER USER hashed IDENTIFIED WITH caching_sha2_password AS %s", [hash_like(stored[0][0], "x")]
        )
        assert accepts(THREE[0], login_as("hashed", "x"))
        query(connection, "DROP USER hashed")
