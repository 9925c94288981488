"""Shared fixtures, and the assignment of test files to workers."""

import zlib
from collections import defaultdict
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.help.backups.recovery import archive_bucket, archive_client, copy, second_server, source, standalone
from tests.help.mysql.group import MEMBER, THREE, Server, as_new, group_as_new, mysql_group
from tests.help.mysql.tls_resumption import resume_tls_sessions
from tests.help.server_fixtures import (
    api,
    bucket,
    empty_bucket,
    faulty,
    kube,
    moto_bucket,
    moto_client,
    own_api,
    own_moto_bucket,
)

__all__ = [
    "api",
    "archive_bucket",
    "archive_client",
    "bucket",
    "copy",
    "empty_bucket",
    "faulty",
    "kube",
    "moto_bucket",
    "moto_client",
    "own_api",
    "own_moto_bucket",
    "second_server",
    "source",
    "standalone",
]

HERE = Path(__file__).parent
ONE_MEMBER_GROUPS = ("one_member-0", "one_member-1", "one_member-2", "one_member-1")
"""The group of a file that uses `one_member`, by a hash of its name. Two quarters with short tests share a group."""
LONGEST = (
    "three_members",
    "one_member-0",
    "one_member-1",
    "one_member-2",
    "second_server",
    "moves",
    "test_check_faults",
    "test_drill_abort",
    "test_operator_quorum_servers",
)
"""Test groups that are scheduled first, so that the run does not end with one worker busy and the others idle."""


def pytest_configure() -> None:
    resume_tls_sessions()


def group_of(path: Path, fixtures: set[str]) -> str:
    """Return the xdist group of a test file. The files of a group run on one worker, in a fixed order."""
    if path.parent.name == "moves":
        return "moves"  # In parallel, these files would need memory for eight more servers.
    if "three_members" in fixtures:
        return "three_members"
    if "one_member" in fixtures:
        return ONE_MEMBER_GROUPS[zlib.crc32(path.stem.encode()) % len(ONE_MEMBER_GROUPS)]
    return "second_server" if "second_server" in fixtures else path.stem


@pytest.hookimpl(wrapper=True)
def pytest_collection_modifyitems(items: list[pytest.Item]) -> Iterator[None]:
    """Group test files by the shared server that they use."""
    result = yield  # Tests that were deselected are removed from `items` during this yield.
    fixtures: dict[Path, set[str]] = defaultdict(set)
    for item in items:
        if item.path.is_relative_to(HERE):
            fixtures[item.path].update(item.fixturenames)
    groups = {path: group_of(path, used) for path, used in fixtures.items()}
    for item in items:
        if item.path in groups:
            item.add_marker(pytest.mark.xdist_group(groups[item.path]))
    rank = {group: position for position, group in enumerate(LONGEST)}
    items.sort(key=lambda item: rank.get(groups.get(item.path), len(rank)))
    return result


@pytest.hookimpl(trylast=True)
def pytest_runtest_teardown(item: pytest.Item, nextitem: pytest.Item | None) -> None:
    """Stop the shared servers at the end of each group.

    That frees their memory, and the state in which a test finds a server does not depend on the number of workers.
    """
    if nextitem and nextitem.get_closest_marker("xdist_group") != item.get_closest_marker("xdist_group"):
        item.session._setupstate.teardown_exact(None)


@pytest.fixture(scope="session")
def one_member(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Server]:
    """A MySQL server in a group of one, shared by the files of an xdist group."""
    with mysql_group(tmp_path_factory.mktemp("one-member"), [MEMBER]) as servers:
        yield servers[0]


@pytest.fixture(scope="module")
def server(one_member: Server) -> Server:
    """The shared server at `MEMBER`, without the schemas and accounts of earlier modules."""
    as_new(one_member)
    return one_member


@pytest.fixture(scope="session")
def three_members(tmp_path_factory: pytest.TempPathFactory) -> Iterator[list[Server]]:
    """A group of three MySQL servers, shared by the files of an xdist group."""
    with mysql_group(tmp_path_factory.mktemp("three-members"), THREE) as servers:
        yield servers


@pytest.fixture(scope="module")
def group(three_members: list[Server]) -> list[Server]:
    """The three shared servers, cleared of the changes of earlier modules. The first server is the primary."""
    group_as_new(three_members)
    return three_members
