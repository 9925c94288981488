from datetime import UTC, datetime

import pytest
from hypothesis import given
from hypothesis import strategies as st

from steps.backups.binlogs.replay.feed import changed_users
from steps.backups.recovery.target import parse_target
from steps.clients.mysql.binlog.protocol import dump_request, parse_dump_request
from steps.clients.mysql.gtid import Gtid, GtidSet
from steps.core.errors import BadParameters

UUID = "3a4c4bac-e97d-5732-9658-17a6cbea77fe"
gtids = st.sets(st.builds(Gtid, st.sampled_from([UUID, f"{UUID}:mysqlsh"]), st.integers(1, 12)))


@given(gtids, gtids)
def test_gtid_sets_behave_as_sets(one, other):
    left, right = GtidSet.of(one), GtidSet.of(other)
    assert (set(left | right), set(left - right), set(left & right)) == (one | other, one - other, one & other)
    assert {gtid for gtid in other if gtid in left} == one & other
    assert GtidSet.parse(str(left)) == parse_dump_request(dump_request(left)) == left


@pytest.mark.parametrize(
    ("statement", "users"),
    [
        ("/* why */ drop user if exists a, `b c`@'%'", ["a", "b c"]),
        (r"ALTER USER 'a'@'%' IDENTIFIED WITH 'x' AS 'it\'s, root','b'@'h'", ["a", "b"]),
        ("CREATE USER 'a'@'%' DEFAULT ROLE r, s", ["a"]),
        ("GRANT SELECT (`to`, b), INSERT ON `root`.`t` TO 'a'@'%' AS 'root'@'%'", ["a"]),
        ("REVOKE ALL, GRANT OPTION FROM root", ["root"]),
        ("RENAME USER a TO root", ["a", "root"]),
        ("SET DEFAULT ROLE r, s TO a", ["a"]),
        ("CREATE DEFINER=`root`@`%` PROCEDURE p() DROP USER root", []),
        ("DROP TABLE user", []),
    ],
)
def test_the_accounts_of_a_statement_are_found(statement, users):
    assert changed_users(statement) == users


@pytest.mark.parametrize("text", ["2020-12-18T10:00:00+09:00", "2020-12-18 01:00 UTC", " 2020-12-18 10:00:00 +0900"])
def test_a_time_is_read_with_its_zone(text):
    assert parse_target(text, None, None, None).until == datetime(2020, 12, 18, 1, tzinfo=UTC)


@pytest.mark.parametrize(
    ("options", "message"),
    [
        ({"until": "2020-12-18 10:00"}, "2020-12-18T10:00:00Z for UTC, or 2020-12-18T10:00:00.* local time"),
        ({"until": "yesterday"}, "is not a recognized time"),
        ({"until": "2999-01-01T00:00Z"}, "in the future"),
        ({"until": "latest", "before_gtid": f"{UUID}:1"}, "only one"),
        ({"until": "latest", "partial": True}, "whole cluster"),
        ({"until_gtid": f"{UUID}:1-9"}, "names 9 transactions"),
        *(({"skip_gtid": text}, "cannot be read") for text in (UUID, "a:1", ",", f"{UUID}:9-1", f"{UUID}:1:l2")),
    ],
)
def test_an_unclear_target_is_refused(options, message):
    with pytest.raises(BadParameters, match=message):
        parse_target(**dict.fromkeys(["until", "until_gtid", "before_gtid", "skip_gtid"]) | options)
