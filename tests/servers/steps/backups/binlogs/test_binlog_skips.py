"""Tests of recovering the transactions that follow a skipped transaction."""

import pytest

from steps.backups.binlogs.impact import differences
from steps.backups.binlogs.impact.analysis import Copy, analyze
from steps.backups.binlogs.recovery_plan import RecoveryTarget, plan_recovery
from steps.backups.catalog.listing import read_catalog
from steps.core.errors import Refused
from tests.help.backups.binlogs import Archived, sql
from tests.help.backups.recovery import recover_into
from tests.help.backups.server import test_address
from tests.help.mysql import group as mysql_group

PEOPLE = "CREATE TABLE app.people (id INT PRIMARY KEY, phone VARCHAR(40), mail VARCHAR(40) UNIQUE, city VARCHAR(40))"
NOTES = (
    "CREATE TABLE app.notes (id INT PRIMARY KEY, parent INT,"
    " FOREIGN KEY (parent) REFERENCES people (id) ON DELETE CASCADE)"
)
ANN = "INSERT INTO app.people VALUES (1, '555', 'ann@', 'Oslo')"


def verdict(done):
    return done.verdict, done.missing_objects


def test_writes_after_a_skipped_drop_column_land_in_the_right_columns(source, copy):
    source.commit(PEOPLE, ANN)
    source.back_up()
    mistake = source.commit("ALTER TABLE app.people DROP COLUMN phone")
    source.commit("ALTER TABLE app.people COMMENT 'phone'")
    source.commit(
        "INSERT INTO app.people VALUES (2, 'bob@', 'Rome')", "UPDATE app.people SET city = 'Bern' WHERE id = 1"
    )
    assert verdict(recover_into(copy, source, skip=mistake)) == ("complete", "")
    assert sql(copy, "TABLE app.people") == [(1, "555", "ann@", "Bern"), (2, None, "bob@", "Rome")]


@pytest.mark.variation
def test_skipped_drop_keeps_columns_of_all_types_across_later_updates(source, copy):
    values = {
        "TINYINT": "1",
        "MEDIUMINT UNSIGNED": "2",
        "FLOAT(30)": "1.5",
        "DECIMAL(20,5)": "2.5",
        "BIT(9)": "3",
        "YEAR": "2020",
        "DATE": "'2020-01-02'",
        "TIME(2)": "'10:00:00.25'",
        "TIMESTAMP(6) NULL": "'2020-01-02 03:04:05'",
        "CHAR(200)": "'c'",
        "NATIONAL CHAR VARYING(3)": "'n'",
        "VARBINARY(5)": "'b'",
        "LONGTEXT": "'t'",
        "ENUM('a', 'b') NOT NULL DEFAULT 'a'": "'b'",
        "SET('a', 'b')": "'a,b'",
        "JSON": "'[1]'",
        "POINT": "POINT(1, 2)",
    }
    names = [f"c{number}" for number in range(len(values))]
    columns = ", ".join(f"{name} {kind}" for name, kind in zip(names, values, strict=True))
    source.commit("CREATE TABLE app.t (id INT PRIMARY KEY, KEY ((id + 1)))")
    source.back_up()
    source.commit(f"ALTER TABLE app.t ADD ({columns}, doc JSON, data LONGBLOB)")
    source.commit(f"INSERT INTO app.t VALUES (1, {', '.join(values.values())}, JSON_ARRAY(1, REPEAT('x', 99)), '')")
    before = sql(source.primary, f"SELECT {', '.join(names)} FROM app.t")
    mistake = source.commit(f"ALTER TABLE app.t DROP {', DROP '.join(names)}")
    source.commit("SET binlog_row_value_options = PARTIAL_JSON", "UPDATE app.t SET doc = JSON_SET(doc, '$[0]', 2)")
    source.commit(
        "SET binlog_transaction_compression = ON", "INSERT INTO app.t VALUES (2, NULL, REPEAT('y', 17000000))"
    )
    assert verdict(recover_into(copy, source, skip=mistake)) == ("complete", "")
    assert sql(copy, f"SELECT {', '.join(names)} FROM app.t WHERE id = 1") == before
    kept = "SELECT id, doc, SHA2(data, 256) FROM app.t WHERE id + 1 IN (2, 3) ORDER BY id"
    assert sql(copy, kept) == sql(source.primary, kept)
    assert sql(copy, "CHECK TABLE app.t")[0][-1] == "OK"


def test_all_conflicts_are_refused_together_before_anything_is_loaded(source, copy):
    source.commit(PEOPLE, ANN, "CREATE TABLE app.sizes (id INT PRIMARY KEY, size VARCHAR(9))", "CREATE USER clerk")
    source.commit("CREATE TABLE app.fine (id INT PRIMARY KEY)")
    source.back_up()
    mistakes = source.commit("DELETE FROM app.people", "ALTER TABLE app.sizes MODIFY size INT", "DROP USER clerk")
    conflicts = source.commit(
        "INSERT INTO app.people VALUES (2, NULL, 'ann@', NULL)",
        "INSERT INTO app.sizes VALUES (1, 5)",
        "CREATE USER clerk",
    )
    source.commit("INSERT INTO app.fine VALUES (1)", "INSERT INTO app.people (id) VALUES (3)")
    with pytest.raises(Refused, match=f"app.people: .*app.sizes: .*account clerk: .*add {conflicts} to skip-gtid"):
        recover_into(copy, source, skip=mistakes)
    assert ("app",) not in sql(copy, "SHOW SCHEMAS")
    done = recover_into(copy, source, skip=mistakes, accept_missing=True)
    assert verdict(done) == ("incomplete", "table app.people, table app.sizes, account clerk")
    assert sql(copy, "SELECT id FROM app.people ORDER BY id") == [(1,), (3,)] and sql(copy, "TABLE app.fine") == [(1,)]


@pytest.mark.quick_cases("False")
@pytest.mark.parametrize("inserts_skipped", [False, True])
def test_ids_reused_after_skipped_truncate_do_not_change_old_rows(source, copy, inserts_skipped):
    source.commit("CREATE TABLE app.tickets (id INT AUTO_INCREMENT PRIMARY KEY, title VARCHAR(9))")
    source.commit("INSERT INTO app.tickets VALUES (1, 'old 1')")
    source.back_up()
    source.commit("INSERT INTO app.tickets VALUES (2, 'old 2')")
    skip = source.commit("TRUNCATE app.tickets")
    inserts = source.commit(
        "INSERT INTO app.tickets VALUES (1, 'new 1')", "INSERT INTO app.tickets VALUES (2, 'new 2')"
    )
    source.commit("UPDATE app.tickets SET title = 'closed' WHERE id = 1", "DELETE FROM app.tickets WHERE id = 2")
    source.commit("INSERT INTO app.tickets VALUES (3, 'new 3')")
    done = recover_into(copy, source, skip=skip | inserts if inserts_skipped else skip, accept_missing=True)
    assert verdict(done) == ("incomplete", "table app.tickets")
    assert sql(copy, "TABLE app.tickets") == [(1, "old 1"), (2, "old 2"), (3, "new 3")]


@pytest.mark.variation
@pytest.mark.parametrize("max_keys", [differences.MAX_KEYS, 0])
def test_later_update_of_other_columns_does_not_apply_skipped_value(source, copy, monkeypatch, max_keys):
    monkeypatch.setattr(differences, "MAX_KEYS", max_keys)
    source.commit(PEOPLE, ANN)
    source.back_up()
    mistake = source.commit("UPDATE app.people SET phone = 'wrong'")
    (unrelated,) = source.commit("UPDATE app.people SET city = 'Bern'")
    source.commit("UPDATE app.people SET phone = CONCAT('+1 ', phone)")
    with pytest.raises(Refused, match="app.people: .* may be based on them"):
        recover_into(copy, source, skip=mistake)
    assert verdict(recover_into(copy, source, skip=mistake, until_gtid=unrelated)) == ("complete", "")
    assert sql(copy, "TABLE app.people") == [(1, "555", "ann@", "Bern")]


@pytest.mark.variation
def test_duplicate_found_during_replay_is_reported_with_accept_missing(source, copy):
    source.commit(PEOPLE, ANN, "CREATE TABLE app.fine (id INT PRIMARY KEY)")
    source.back_up()
    mistake = source.commit("TRUNCATE app.people")
    source.commit("BEGIN", "INSERT INTO app.people (id) VALUES (1)", "INSERT INTO app.fine VALUES (1)", "COMMIT")
    source.commit("UPDATE app.people SET city = 'Bern'")
    assert verdict(recover_into(copy, source, skip=mistake, accept_missing=True)) == ("incomplete", "table app.people")
    assert sql(copy, "TABLE app.people") == [(1, "555", "ann@", "Oslo")] and sql(copy, "TABLE app.fine") == [(1,)]


def test_deleting_parent_of_rows_kept_by_a_skip_is_refused(source, copy):
    source.commit(PEOPLE, ANN, "INSERT INTO app.people (id) VALUES (2)")
    source.commit(NOTES, "INSERT INTO app.notes VALUES (1, 1), (2, 2)")
    source.back_up()
    mistake = source.commit("DELETE FROM app.notes WHERE id = 1")
    (unrelated,) = source.commit("DELETE FROM app.people WHERE id = 2")
    source.commit("DELETE FROM app.people WHERE id = 1")
    with pytest.raises(Refused, match="table app.notes: .* removes a row of app.people"):
        recover_into(copy, source, skip=mistake)
    assert verdict(recover_into(copy, source, skip=mistake, until_gtid=unrelated)) == ("complete", "")
    assert sql(copy, "TABLE app.notes") == [(1, 1)]


@pytest.mark.variation
def test_deleting_parent_rows_after_skipped_drop_of_child_is_refused(source, copy):
    source.commit(PEOPLE, ANN, NOTES, "INSERT INTO app.notes VALUES (1, 1)")
    source.back_up()
    mistake = source.commit("DROP TABLE app.notes")
    source.commit("DELETE FROM app.people")
    with pytest.raises(Refused, match="table app.notes: .* removes a row of app.people"):
        recover_into(copy, source, skip=mistake)


@pytest.mark.variation
def test_cascades_that_the_binary_log_does_not_record_are_followed(tmp_path, archive_bucket, copy, monkeypatch):
    """Before MySQL 9.6, the binary log omits foreign key cascades. `innodb_native_foreign_keys=ON` simulates this."""
    monkeypatch.setattr(mysql_group, "SETTINGS", mysql_group.SETTINGS + "loose_innodb_native_foreign_keys=ON\n")
    with mysql_group.mysql_group(tmp_path, [test_address(96, 43)]) as servers:
        source = Archived(servers, archive_bucket)
        tags = NOTES.replace("app.notes", "app.tags").replace("people", "notes")
        source.commit("CREATE SCHEMA app", PEOPLE, NOTES, tags, "INSERT INTO app.people (id) VALUES (1), (2)")
        source.commit(*(f"INSERT INTO app.{name} VALUES (1, 1), (2, 2)" for name in ("notes", "tags")))
        source.back_up()
        mistake = source.commit("DELETE FROM app.people WHERE id = 1")
        partial = source.back_up(exclude=("app.notes",))
        source.commit("DELETE FROM app.people WHERE id = 2")
        assert verdict(recover_into(copy, source, skip=mistake)) == ("complete", "")
        assert sql(copy, "TABLE app.notes") == sql(copy, "TABLE app.tags") == [(1, 1)]
        backups = [backup for backup in read_catalog(archive_bucket).backups if backup.name == partial]
        script = analyze(plan_recovery(archive_bucket, backups, RecoveryTarget(), None), None, Copy())
        assert [conflict.subject for conflict in script.conflicts] == ["table app.tags"]


@pytest.mark.variation
def test_xa_transactions_whose_rows_are_all_left_out_do_not_stop_the_replay(source, copy):
    def xa(*changes, ending=("XA PREPARE 'x'", "XA COMMIT 'x'")):
        source.commit("XA START 'x'", *changes, "XA END 'x'", *ending)

    source.commit(PEOPLE, ANN, "ALTER TABLE app.people ADD photo LONGBLOB")
    source.back_up()
    # An event of this size is streamed in chunks, which can be read only once.
    large = "REPEAT('x', 3000000)"
    mistake = source.commit(f"INSERT INTO app.people (id, photo) VALUES (2, {large}), (3, ''), (4, ''), (5, '')")
    xa("DELETE FROM app.people WHERE id = 2")
    xa("DELETE FROM app.people WHERE id = 3", ending=["XA COMMIT 'x' ONE PHASE"])
    xa("DELETE FROM app.people WHERE id IN (1, 4)")
    xa("INSERT INTO app.people (id) VALUES (6)", "DELETE FROM app.people WHERE id = 5")
    assert verdict(recover_into(copy, source, skip=mistake)) == ("complete", "")
    assert sql(copy, "SELECT id FROM app.people") == [(6,)] and sql(copy, "XA RECOVER") == []
