"""Tests of the sidecar's `initDB` load from S3, which can be repeated and never overwrites existing data."""

from collections.abc import Iterator
from contextlib import closing
from typing import Any

import pytest

from steps.clients.mysql.connection import query, session
from steps.core.errors import Refused, StepError
from tests.help.backups.sample_dump import SAMPLE_DUMP
from tests.help.mysql.group import MEMBER, ROOT, Server
from tests.help.s3.faults import Proxy, bucket_of
from tests.help.s3.faults import Server as S3Server
from tiphys.local.containers import init_db
from tiphys.local.innodbcluster.accounts import Account
from tiphys.local.innodbcluster.backup_spec import InitSpec, S3Location

pytestmark = pytest.mark.variation

ADMIN = Account(ROOT.user, ROOT.password)
ROWS = 9100


@pytest.fixture(scope="module")
def s3(faulty: tuple[S3Server, Proxy]) -> S3Server:
    with closing(bucket_of(faulty[0].environment())) as bucket:
        for path in SAMPLE_DUMP.iterdir():
            bucket.put(f"dumps/shop/{path.name}", path.read_bytes())
        # A damaged `tiphys.json` must not affect the load, because MySQL Shell would ignore that file.
        bucket.put("dumps/shop/tiphys.json", b"{}")
    return faulty[0]


@pytest.fixture
def connection(server: Server) -> Iterator[Any]:
    with session(server.address, 3306, ROOT) as opened:
        yield opened
        query(opened, "SET GLOBAL super_read_only = OFF, GLOBAL read_only = OFF")
        for schema in ("shop", "tiphys"):
            query(opened, f"DROP SCHEMA IF EXISTS {schema}")
        query(opened, "DROP USER IF EXISTS shopper")


def load(s3: S3Server, prefix: str = "dumps/shop", secret: str = "", **options: Any) -> int:
    location = S3Location(s3.bucket, prefix, "their-s3", "default", s3.url)
    key = f"aws_access_key_id = {s3.key}\naws_secret_access_key = {secret or s3.secret}\n"
    return init_db.load_dump(MEMBER, InitSpec(location, options), {"credentials": f"[default]\n{key}"}, ADMIN)


def users(connection: Any) -> list[tuple[Any, ...]]:
    return query(connection, "SELECT user FROM mysql.user WHERE user = 'shopper'")


def test_restarted_sidecar_does_not_load_rows_twice(connection: Any, s3: S3Server) -> None:
    assert load(s3) == ROWS
    assert query(connection, "SELECT @@super_read_only") == [(1,)], "the server stays read-only until it joins a group"
    assert load(s3) == ROWS
    total = "SELECT SUM(n) FROM (SELECT COUNT(*) n FROM shop.{} UNION ALL SELECT COUNT(*) FROM shop.{}) both_of_them"
    assert query(connection, total.format("customer", "orders")) == [(6000,)]
    assert query(connection, "CHECKSUM TABLE shop.customer") == [("shop.customer", 2820272405)]
    assert users(connection) == []


def test_load_users_creates_the_accounts(connection: Any, s3: S3Server) -> None:
    assert load(s3, loadUsers=True) == ROWS
    assert users(connection) == [("shopper",)]


def test_existing_schema_is_not_overwritten(connection: Any, s3: S3Server) -> None:
    query(connection, "CREATE SCHEMA shop")
    with pytest.raises(Refused, match="already has shop"):
        load(s3)


@pytest.mark.parametrize(
    ("wrong", "message"),
    [({"prefix": "dumps/none"}, "contains no backup"), ({"secret": "x"}, "SignatureDoesNotMatch|403")],
)
def test_unreadable_dump_fails_with_the_reason(
    connection: Any, s3: S3Server, wrong: dict[str, str], message: str
) -> None:
    with pytest.raises(StepError, match=message):
        load(s3, **wrong)
