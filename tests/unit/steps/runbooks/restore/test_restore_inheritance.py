"""Tests of which persisted settings and which statuses of events a restored cluster takes from its source."""

import pytest

from steps.backups.binlogs.statements.statement import parse
from steps.backups.dump_format.source_settings import SourceSettings
from steps.backups.loading.persisted import inherited_settings
from steps.backups.recovery.replayed_events import status_clauses

CREATE = "CREATE DEFINER=`a`@`%` EVENT e ON SCHEDULE EVERY 1 DAY"


def test_parameter_or_size_of_the_new_cluster_overrides_a_persisted_value():
    persisted = {"sql_mode": "ANSI", "innodb_buffer_pool_size": "25769803776", "wait_timeout": "5", "back_log": "7"}
    inherited = inherited_settings(
        SourceSettings(persisted=persisted),
        source_mycnf="[mysqld]\nwait_timeout=9\nback_log=1\n",
        own_mycnf="[mysqld]\nwait_timeout=9\nback_log=1\ninnodb_buffer_pool_size=1G\n",
        given="back_log=1",
    )
    assert inherited == {"sql_mode": "ANSI", "wait_timeout": "5"}


def test_optimizer_switch_is_recorded():
    persisted = {"optimizer_switch": "mrr=off,index_merge=on"}
    assert SourceSettings.parse({"persisted": persisted}).persisted == persisted


@pytest.mark.parametrize(
    ("statements", "expected"),
    [
        ([f"{CREATE} COMMENT 'DISABLE' DO ALTER TABLE t DISABLE KEYS"], {"app.e": "ENABLE"}),
        ([f"{CREATE} DISABLE ON REPLICA DO DO 1"], {"app.e": "DISABLE"}),
        ([f"{CREATE} DO DO 1", "ALTER EVENT E DISABLE", "ALTER EVENT e RENAME TO b.f"], {"b.f": "DISABLE"}),
        ([f"{CREATE} DO DO 1", "DROP EVENT e"], {}),
        (["ALTER EVENT e COMMENT 'ENABLE'"], {"app.e": ""}),
    ],
)
def test_status_of_a_replayed_event_is_the_last_one_that_was_stated(statements, expected):
    clauses = status_clauses(parse(sql, "app", 0) for sql in statements)
    assert {str(name): clause for name, clause in clauses.items()} == expected
