"""Tests of create-database, and of the rotation of its Secrets, on a real group."""

import itertools
import re
import shlex
from urllib.parse import unquote, urlsplit

import pytest

from steps.clients.mysql.connection import SERVER_PORT, query, quoted, session
from steps.cluster.health.records import judge_records
from steps.cluster.model.client import Kube
from steps.cluster.model.removed_logins import ANNOTATION
from steps.cluster.state.operator.accounts import ARCHIVER
from steps.core import advice
from steps.core.errors import BadParameters, Incomplete, Refused, StepError, Temporary
from steps.orchestration import access as removal
from steps.runbooks.create_database import step
from steps.runbooks.reap.step import reap
from steps.runbooks.rotate_credentials import servers
from steps.runbooks.rotate_credentials import step as rotation
from tests.help import PROJECT
from tests.help.advice import parse_command
from tests.help.cluster.group_cluster import make_pod
from tests.help.cluster.group_cluster import place as place  # Imported as a pytest fixture.
from tests.help.killing import Killed
from tests.help.local.apiserver import object_of
from tests.help.mysql.absence import outside_group
from tests.help.mysql.group import ROOT, THREE
from tests.help.mysql.locked_login import can_log_in
from tests.help.mysql.login import login_as
from tests.help.mysql.login_loop import login_loop
from tests.help.scenarios.platform_run import wait_for

pytestmark = pytest.mark.both_versions
SECRET = "demo-my-app-db"
RUNS = (f"run-{number}" for number in itertools.count())


def sql(*statements, login=ROOT, address=THREE[0]):
    with session(address, SERVER_PORT, login) as connection:
        return [query(connection, statement) for statement in statements][-1]


def everywhere(statement):
    wait = f"SELECT WAIT_FOR_EXECUTED_GTID_SET('{sql('SELECT @@gtid_executed')[0][0]}')"
    return [sql(wait, statement, address=address) for address in THREE]


@pytest.fixture(autouse=True)
def kube(place):
    users = "SELECT CAST(user AS CHAR), CAST(host AS CHAR) FROM mysql.user"
    accounts, schemas = set(sql(users)), set(sql("SHOW DATABASES"))
    operator = {"clusterAdminUsername": ROOT.user, "clusterAdminPassword": ROOT.password}
    place.create("secrets", object_of("Secret", "demo-privsecrets", stringData=operator))
    if place.find("pods", "demo-reports-0"):
        place.delete("pods", "demo-reports-0", grace_seconds=0)  # A removal fails while a read replica is down.
    yield place
    place.patch_cluster("demo", {"metadata": {"annotations": {ANNOTATION: None}}, "spec": {"instances": 3}})
    for user, host in set(sql(users)) - accounts:
        sql(f"DROP USER {quoted(user)}@{quoted(host)}")
    for (schema,) in set(sql("SHOW DATABASES")) - schemas:
        sql(f"DROP DATABASE {quoted(schema)}")
    everywhere("SET GLOBAL partial_revokes = OFF, GLOBAL log_bin_trust_function_creators = OFF")
    for secret in place.all("secrets"):
        if secret["metadata"]["name"] != "demo-secret":
            place.delete("secrets", secret["metadata"]["name"])


def call(command, parameters):
    advice.take_offered()
    values = {"namespace": "tiphys", "cluster": "demo", "workflow": next(RUNS)} | parameters
    arguments = [f"--{name.replace('_', '-')}={value}" for name, value in values.items()]
    return command.call(**command.make_context("step", arguments).params)


def create(**parameters):
    return call(step.create_database, {"database": "my_app"} | parameters)


def rotate(**parameters):
    return call(rotation.rotate_credentials, {"secret": SECRET} | parameters)


def follow(entry):
    steps = {"rotate-credentials": rotation.rotate_credentials, "create-database": step.create_database}
    return call(steps[entry.runbook], entry.parameters)


def login(kube, name=SECRET):
    """Return a Secret's credentials, after checking that its URI agrees with the other keys."""
    values = kube.secret(name)
    uri = urlsplit(values["uri"])
    parts = [uri.hostname, str(uri.port), uri.path[1:], uri.username, uri.password]
    assert list(map(unquote, parts)) == [values[key] for key in ("host", "port", "database", "user", "password")]
    return login_as(values["user"], values["password"])


def works(credentials):
    return can_log_in(THREE[0], credentials)


def state(kube):
    return kube.all("secrets"), sql("SELECT @@gtid_executed")


def refused(kube, message, run=create, **parameters):
    before = state(kube)
    with pytest.raises((Refused, BadParameters), match=message) as caught:
        run(**parameters)
    assert state(kube) == before
    return caught.value.advice


def interrupt(monkeypatch, owner, name, word, run):
    """Kill a run after the first call of a function with `word` in its arguments."""
    real = getattr(owner, name)

    def call_and_die(*arguments, **keywords):
        result = real(*arguments, **keywords)
        if word in str(arguments):
            raise Killed
        return result

    with monkeypatch.context() as patch, pytest.raises(Killed):
        patch.setattr(owner, name, call_and_die)
        run(workflow="killed")


def test_dry_run_changes_nothing(kube):
    sql("CREATE DATABASE My_App")
    before = state(kube)
    plan = create(dry_run=True).summary
    assert "create the account my_app@%" in plan and "My_App differs only in case" in plan
    assert state(kube) == before
    [real] = advice.take_offered()
    call(step.create_database, real.parameters)
    assert real.risk is advice.Risk.NONE and works(login(kube))


@pytest.mark.quick_cases("a%s`'\"@:/#_-OFF")
@pytest.mark.parametrize("partial_revokes", ["OFF", "ON"])
@pytest.mark.parametrize("name", ["my_app", "Bü-价_x", "a%s`'\"@:/#_", "a\\b_", "x" * 62 + "_"])
def test_owner_has_only_its_schema_and_a_repetition_changes_nothing(kube, name, partial_revokes):
    everywhere(f"SET GLOBAL partial_revokes = {partial_revokes}")
    sql(f"CREATE DATABASE {quoted(name.replace('_', 'x'))}")
    owner = login(kube, secret := create(database=quoted(name)).secret)
    before = state(kube)
    assert "Nothing was changed" in create(database=quoted(name)).summary and state(kube) == before
    everywhere("DO 0")
    for address in THREE:
        visible = {each for (each,) in sql("SHOW DATABASES", login=owner, address=address)}
        assert visible - {"information_schema", "performance_schema"} == {name}
    rotate(secret=secret)
    assert works(owner) and works(login(kube, secret))


def test_repetition_follows_partial_revokes(kube):
    create()
    everywhere("SET GLOBAL partial_revokes = ON")
    create()
    sql("USE my_app", login=login(kube))


@pytest.mark.variation
def test_owner_can_create_every_kind_of_object(kube):
    create()
    owner = login(kube)
    plain = ["TABLE t (id INT PRIMARY KEY)", "VIEW v AS TABLE t", "PROCEDURE p() DELETE FROM v"]
    for definition in [*plain, "EVENT e ON SCHEDULE EVERY 1 DAY DISABLE DO CALL p()"]:
        sql("USE my_app", f"CREATE {definition}", login=owner)
    for definition in ["FUNCTION f() RETURNS INT NO SQL RETURN 7", "TRIGGER g BEFORE INSERT ON t FOR EACH ROW DO f()"]:
        everywhere("SET GLOBAL log_bin_trust_function_creators = OFF")
        with pytest.raises(StepError, match="1419"):
            sql("USE my_app", f"CREATE {definition}", login=owner)
        everywhere("SET GLOBAL log_bin_trust_function_creators = ON")
        sql("USE my_app", f"CREATE {definition}", login=owner)
    assert sql("USE my_app", "CALL p()", "INSERT INTO t VALUES (f())", "TABLE v", login=owner) == [(7,)]


@pytest.mark.variation
def test_accounts_for_an_existing_schema_have_only_their_access(kube):
    sql("CREATE DATABASE my_app", "CREATE TABLE my_app.t (id INT PRIMARY KEY)", "INSERT INTO my_app.t VALUES (1)")
    reader, writer = (login(kube, create(access=access).secret) for access in ("read", "write"))
    sql("INSERT INTO my_app.t VALUES (2)", login=writer)
    assert sql("TABLE my_app.t", login=reader) == [(1,), (2,)]
    for account, statement in [(reader, "DELETE FROM my_app.t"), (writer, "DROP TABLE my_app.t")]:
        with pytest.raises(StepError, match="denied"):
            sql(statement, login=account)
    create(user=reader.user, access="write")
    sql("DELETE FROM my_app.t", login=reader)


@pytest.mark.variation
def test_refusals_change_nothing(kube):
    create()
    for name in ("MySQL", "`sys`", "tiphys", "mysql_innodb_cluster_metadata"):
        refused(kube, "system schema", database=name)
    for name in ("root", "mysql.sys", "mysqlrouter-a1b2c3d4e5", ARCHIVER):
        refused(kube, "system account", user=quoted(name))
    for name in ("``", "`a `", "a`b#`", "x" * 65):
        refused(kube, "one name", database=name)
    refused(kube, "counted twice", database="x" * 63 + "_")
    refused(kube, "never revokes", user="my_app", access="read")
    refused(kube, "belongs to the database my_app", user="my_app", database="other")
    refused(kube, "already has the Secret", secret="second")
    refused(kube, "was not created for", user="other", secret=SECRET)
    refused(kube, "was not created for", user="other", secret="demo-secret")
    refused(kube, "did not create Secret", rotate, secret="demo-secret")
    refused(kube, "either", rotate, accounts="root")
    refused(kube, "either", rotate, secret="")
    sql("CREATE USER my_app@'10.0.0.1' IDENTIFIED BY 'x', theirs")
    refused(kube, "did not create the account theirs@%", user="theirs")
    refused(kube, "my_app@10.0.0.1")
    refused(kube, "my_app@10.0.0.1", rotate)


@pytest.mark.variation
@pytest.mark.parametrize(
    "point",
    [(Kube, "create", "secrets"), (step, "query", " USER "), (Kube, "annotate", "secrets")],
    ids=lambda point: point[1],
)
def test_interrupted_creation_and_replacement_of_a_secret_resume(kube, monkeypatch, point):
    logins = []
    for _ in range(2):
        interrupt(monkeypatch, *point, create)
        logins.append(login(kube))
        create(workflow="killed")
        assert login(kube) == logins[-1] and all(map(works, logins))
        kube.delete("secrets", SECRET)
    [discard] = refused(kube, "already has two")
    sql(shlex.split(discard.manual.splitlines()[1])[-1])
    create()
    follow(advice.take_offered()[-1])
    assert works(login(kube)) and not any(map(works, logins))


@pytest.mark.variation
@pytest.mark.parametrize("way", [0, 1])
def test_replaced_password_is_restored_only_on_request(kube, way):
    create()
    leaked = login(kube)
    sql("ALTER USER my_app IDENTIFIED BY 'Emergency-1'")
    refused(kube, "disagree", rotate)
    follow(refused(kube, "disagree")[way])
    assert works(login_as(leaked.user, "Emergency-1")) == bool(way)
    assert works(leaked) == bool(way) and "Nothing was changed" in create().summary


@pytest.mark.variation
def test_command_of_the_manual_for_a_leak_ends_all_earlier_passwords(kube):
    create()
    earlier = [login(kube)]
    rotate()
    earlier.append(login(kube))
    page = (PROJECT / "docs/which-recovery.md").read_text()
    (command,) = re.findall(r"`(tiphys submit rotate-credentials [^`]*secret=[^`]*)`", page)
    call(rotation.rotate_credentials, parse_command(command)[1].parameters | {"cluster": "demo", "secret": SECRET})
    assert works(login(kube)) and not any(map(works, earlier))


def test_dropped_account_does_not_get_its_password_back(kube):
    create()
    leaked = login(kube)
    sql("DROP USER my_app")
    assert f"kubectl delete secret {SECRET}" in refused(kube, "no longer exists")[0].manual
    kube.delete("secrets", SECRET)
    create()
    assert not works(leaked)


@pytest.mark.variation
def test_locked_account_fails_the_proof():
    create()
    sql("ALTER USER my_app ACCOUNT LOCK")
    with pytest.raises(StepError, match=r"my_app cannot log in.*locked"):
        create()


@pytest.mark.variation
def test_rotation_keeps_the_application_logged_in_and_hides_passwords(kube, capfd):
    sql("SET GLOBAL log_output = 'TABLE', GLOBAL log_raw = ON, GLOBAL general_log = ON")
    sql(f"CREATE USER {ARCHIVER} IDENTIFIED BY 'kept'")
    try:
        shown = [create()]
        old = login(kube)
        everywhere("DO 0")
        with login_loop(THREE, [lambda: old, lambda: login(kube)]) as logins:
            shown.append(rotate())
    finally:
        sql("SET GLOBAL general_log = OFF, GLOBAL log_raw = OFF, GLOBAL log_output = DEFAULT")
    assert logins.succeeded and not logins.errors
    follow(refused(kube, "still has an old password", rotate)[0])
    assert works(login(kube)) and not works(old) and works(login_as(ARCHIVER, "kept"))
    text = f"{shown} {capfd.readouterr()} {sql('TABLE mysql.general_log')}"
    sql("SET sql_log_bin = 0", "TRUNCATE mysql.general_log")
    assert "RETAIN" in text and old.password not in text and login(kube).password not in text


@pytest.mark.variation
@pytest.mark.parametrize("point", [(rotation, "store_pending"), (servers, "alter_accounts"), (rotation, "publish")])
def test_interrupted_rotation_resumes(kube, monkeypatch, point):
    create()
    old = login(kube)
    interrupt(monkeypatch, *point, "", rotate)
    assert works(login(kube))
    rotate(workflow="killed")
    assert login(kube) != old and works(old) and works(login(kube))


@pytest.mark.variation
def test_similar_names_get_their_own_secrets_and_a_new_database_is_named(kube):
    assert "does not exist, so it is created empty" in " ".join(create(access="read", dry_run=True).summary.split())
    first, second = create(database="my-app"), create()
    assert first.secret == SECRET != second.secret and "my_app was created" in second.summary
    assert works(login(kube)) and works(login(kube, second.secret))
    assert create().secret == second.secret and "was created" not in create(access="read").summary


@pytest.mark.slow
def test_reader_has_several_schemas_and_the_read_only_port(kube):
    sql("CREATE DATABASE a", "CREATE DATABASE b_1", "CREATE DATABASE c", "CREATE DATABASE other")
    refused(kube, "there is no database typo", database="a,typo", access="read")
    create(database="a,b_1", access="read", user="analyst")
    create(database="c", access="read", user="analyst")
    analyst = login(kube, "demo-analyst-db")
    assert {"a", "b_1", "c"} == {name for (name,) in sql("SHOW DATABASES", login=analyst) if "schema" not in name}
    assert kube.secret("demo-analyst-db")["port"] == "6447"
    create(database="a", access="write", user="analyst")
    assert login(kube, "demo-analyst-db") == analyst and kube.secret("demo-analyst-db")["port"] == "6446"
    refused(kube, "belongs to the database a", database="other", access="read", user="analyst")


@pytest.mark.slow
@pytest.mark.parametrize("defines_view", [False, True])
def test_removal_ends_the_sessions_and_keeps_the_data(kube, defines_view):
    create()
    owner = login(kube)
    sql("CREATE TABLE my_app.t (id INT PRIMARY KEY)", login=owner)
    sql(f"CREATE DEFINER = {'my_app' if defines_view else 'CURRENT_USER'} VIEW my_app.v AS TABLE my_app.t")
    everywhere("DO 0")
    refused(kube, "only a new account can be made temporary", ttl="1h")
    with pytest.raises(Temporary), session(THREE[2], SERVER_PORT, owner) as connection:
        create(remove=True)
        query(connection, "SELECT 1")
    assert not works(owner) and not kube.find("secrets", SECRET) and sql("TABLE my_app.v") == []
    assert len(sql("SELECT 1 FROM mysql.user WHERE user = 'my_app'")) == defines_view
    assert "Nothing was changed" in create(remove=True).summary
    create()
    assert works(login(kube)) and not works(owner)
    sql("CREATE USER person")
    refused(kube, "did not create person", remove=True, user="person")


@pytest.mark.slow
def test_reap_removes_an_account_only_after_its_time(kube):
    create(ttl="1s")
    create(ttl="1s", user="extended")
    create(ttl="1h", user="extended")
    create(ttl="1s", user="extended")
    temporary = login(kube)

    def is_removed():
        reap.function("tiphys")
        return not kube.find("secrets", SECRET)

    wait_for(is_removed, "the removal", 30)
    assert not works(temporary) and works(login(kube, "demo-extended-db"))


def grants(user):
    return sql(f"SHOW GRANTS FOR {user}")


@pytest.mark.slow
def test_postponing_a_reader_keeps_its_rights_and_its_port(kube):
    create(user="analyst", access="read", ttl="8h", secret="reports")
    before = grants("analyst"), kube.secret("reports")
    postponed = create(user="analyst", ttl="16h")
    assert (grants("analyst"), kube.secret(postponed.secret)) == before and "has read access" in postponed.summary


@pytest.mark.variation
def test_omitted_access_adds_no_privilege_and_no_database(kube):
    create()
    sql(r"REVOKE DROP ON `my\_app`.* FROM my_app", "CREATE DATABASE a", "CREATE DATABASE b")
    create(database="a,b", user="analyst", access="read")
    before = grants("my_app"), grants("analyst")
    for parameters in [{}, {"database": "b", "user": "analyst"}, {"database": "a,b", "user": "analyst"}]:
        assert "Nothing was changed" in create(**parameters).summary
    kube.delete("secrets", "demo-analyst-db")
    assert kube.secret(create(database="a", user="analyst").secret)["port"] == "6447"
    assert (grants("my_app"), grants("analyst")) == before
    refused(kube, "has no rights on my_app", user="analyst")
    refused(kube, "only access=read takes several", database="a,b", user="new")
    create(access="owner")
    assert grants("my_app") != before[0]


@pytest.mark.variation
@pytest.mark.parametrize("defines_view", [False, True])
def test_reader_that_is_postponed_too_late_does_not_return_as_an_owner(kube, defines_view):
    create(user="analyst", access="read", ttl="8h")
    before = grants("analyst")
    sql(f"CREATE DEFINER = {'analyst' if defines_view else 'CURRENT_USER'} VIEW my_app.v AS SELECT 1")
    create(user="analyst", remove=True)
    if defines_view:
        create(user="analyst", ttl="16h")
    else:
        follow(*refused(kube, "had read access and was removed", user="analyst", ttl="16h"))
    assert grants("analyst") == before and works(login(kube, "demo-analyst-db"))


@pytest.mark.variation
def test_damaged_record_of_removals_gives_nobody_the_default_access(kube):
    kube.annotate("innodbclusters", "demo", {ANNOTATION: "{broken"})
    refused(kube, "record of removed logins is damaged", user="analyst")
    assert "has read access" in create(user="analyst", access="read").summary
    create(user="analyst", remove=True)
    (finding,) = judge_records(kube.cluster("demo"))
    assert finding.advice[0].manual.endswith(f"innodbcluster demo -n tiphys {ANNOTATION}-")


@pytest.mark.variation
def test_advice_for_a_lower_access_leads_to_it(kube):
    create()
    owner = login(kube)
    follow(*refused(kube, "never revokes", user="my_app", access="read"))
    assert "has read access" in create(user="my_app", access="read").summary and not works(owner)


@pytest.mark.variation
def test_member_outside_the_group_loses_removed_logins_and_rejoins(kube, group):
    names = ("removed", "expired", "dropped_earlier")
    logins = [login(kube, create(user=name, access="read", ttl="1h").secret) for name in names]
    with outside_group(group[2], group[0]):
        sql("GRANT INSERT ON `my\\_app`.* TO removed")  # The member must still be able to apply this.
        with pytest.raises(Temporary), session(THREE[2], SERVER_PORT, logins[0]) as connection:
            create(user="removed", remove=True)
            query(connection, "SELECT 1")
        sql("""ALTER USER expired ATTRIBUTE '{"tiphys": {"expires": "2020-01-01T00:00:00+00:00"}}'""")
        reap.function("tiphys")
        sql("DROP USER dropped_earlier")
        kube.delete("secrets", "demo-dropped-earlier-db")
        create(user="dropped_earlier", remove=True)
        assert not any(can_log_in(address, each) for address in THREE for each in logins)
        assert "Nothing was changed" in create(user="misspelled", remove=True).summary
    assert everywhere(f"SELECT COUNT(*) FROM mysql.user WHERE user IN {names}") == [[(0,)]] * 3


@pytest.mark.variation
def test_removal_and_expiry_fail_until_every_server_answers(kube):
    logins = [login(kube, create(user=name, ttl="1h").secret) for name in ("removed", "first", "second")]
    for name in ("first", "second"):
        sql(f"""ALTER USER {name} ATTRIBUTE '{{"tiphys": {{"expires": "2020-01-01T00:00:00+00:00"}}}}'""")
    kube.patch_cluster("demo", {"spec": {"instances": 4}})
    with pytest.raises(Incomplete, match="removed may still log in on demo-3") as caught:
        create(user="removed", remove=True)
    with pytest.raises(Incomplete, match="first may still log in on demo-3"):
        reap.function("tiphys")
    assert not any(can_log_in(address, each) for address in THREE for each in logins)
    assert not kube.find("secrets", "demo-removed-db") and caught.value.exit_code == 40
    kube.patch_cluster("demo", {"spec": {"instances": 3}})
    check, repeat = caught.value.advice
    assert check.runbook == "check-cluster" and "can no longer log in" in follow(repeat).summary
    reap.function("tiphys")
    assert not sql("SELECT 1 FROM mysql.user WHERE user IN ('removed', 'first', 'second')")


@pytest.mark.variation
def test_removal_fails_while_a_member_has_not_applied_it(kube, monkeypatch):
    monkeypatch.setattr(removal, "_APPLY_SECONDS", 1)
    create()
    removed = login(kube)
    everywhere("DO 0")
    with session(THREE[2], SERVER_PORT, ROOT) as blocker:
        query(blocker, "FLUSH TABLES WITH READ LOCK")
        with pytest.raises(Incomplete, match="demo-2: it has not applied"):
            create(remove=True)
    create()
    assert works(login(kube)) and not works(removed)


@pytest.mark.variation
def test_read_replica_that_does_not_replicate_loses_a_removed_login(kube, standalone):
    create()
    removed = login(kube)
    mark = """'{"tiphys": {"secret": "demo-my-app-db"}}'"""
    sql(f"CREATE USER my_app IDENTIFIED BY '{removed.password}' ATTRIBUTE {mark}", address=standalone.address)
    make_pod(kube, "demo-reports-0", standalone.address, "mysqld", "mysql", "node-0")
    kube.label("pods", "demo-reports-0", {"mysql.oracle.com/instance-type": "read-replica"})
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(removal, "_APPLY_SECONDS", 5)
        create(remove=True)
    assert not can_log_in(standalone.address, removed)
