"""Tests of supported upgrade paths, incompatibility findings and upgrade plans."""

import pytest

from steps.clients.mysql.version import Version, parse_version
from steps.cluster.model.operator.images import tag_of, unrecoverable
from steps.cluster.model.version_path import Back, Path, UpgradeFinding, upgrade_path
from steps.core.text import WIDTH
from steps.runbooks.upgrade_cluster.compatibility import Inventory, findings
from steps.runbooks.upgrade_cluster.plan import UpgradePlan


def v(text: str) -> Version:
    found = parse_version(text)
    assert found is not None
    return found


@pytest.mark.parametrize(
    ("current", "target", "back"),
    [
        ("9.7.3", "9.7.4", Back.IN_PLACE),
        ("8.4.0", "8.4.6", Back.IN_PLACE),
        ("9.7.4", "9.7.4", Back.IN_PLACE),
        ("8.4.6", "9.7.4", Back.COPY),
        ("8.0.36", "8.4.6", Back.COPY),
        ("8.4.6", "9.3.0", Back.COPY),
        ("9.3.0", "9.6.0", Back.COPY),
        ("9.6.0", "9.7.4", Back.COPY),
        ("8.0.36", "8.3.0", Back.COPY),
        ("9.7.4", "10.1.0", Back.COPY),
        # Patch releases of an LTS series can be downgraded in place.
        ("9.7.4", "9.7.3", Back.IN_PLACE),
        ("8.4.6", "8.4.5", Back.IN_PLACE),
        # Innovation releases cannot be downgraded in place.
        ("9.3.0", "9.3.1", Back.COPY),
        # MySQL 8.0 does not start on the data files of a later 8.0 release.
        ("8.0.36", "8.0.37", Back.COPY),
    ],
)
def test_supported_path_has_the_expected_rollback_method(current: str, target: str, back: Back) -> None:
    path = upgrade_path(v(current), v(target))
    assert path.refused == ""
    assert path.back is back


@pytest.mark.parametrize(
    ("current", "target", "message"),
    [
        ("8.0.36", "9.7.4", "skips the LTS series 8.4"),
        ("8.0.36", "9.0.0", "skips the LTS series 8.4"),
        ("8.3.0", "9.1.0", "skips the LTS series 8.4"),
        ("9.3.0", "10.0.0", "skips the LTS series 9.7"),
        ("8.4.6", "10.0.0", "skips the LTS series 9.7"),
        ("9.7.4", "9.6.0", "is a downgrade"),
        ("9.7.4", "8.4.6", "restore a backup from 8.4 or older"),
        ("9.3.1", "9.3.0", "is a downgrade"),
        ("8.0.37", "8.0.36", "is a downgrade"),
        ("5.7.44", "8.0.36", "older than 8.0"),
    ],
)
def test_unsupported_path_is_refused(current: str, target: str, message: str) -> None:
    assert message in upgrade_path(v(current), v(target)).refused


@pytest.mark.parametrize(
    ("text", "version"),
    [("9.7.4", "9.7.4"), ("9.7.4-1+b1", "9.7.4"), ("8.4.6-aarch64", "8.4.6"), ("9.7", ""), ("latest", ""), ("", "")],
)
def test_version_is_parsed_from_server_strings_and_tags(text: str, version: str) -> None:
    assert str(parse_version(text) or "") == version


@pytest.mark.parametrize(
    ("image", "tag"),
    [
        ("container-registry.oracle.com/mysql/community-server:9.7.4", "9.7.4"),
        ("localhost:5000/mysql/community-server:9.7.4-aarch64", "9.7.4"),
        ("localhost:5000/mysql/community-server", ""),
        ("registry/mysql/community-server:9.7.4@sha256:abc", "9.7.4"),
    ],
)
def test_version_is_read_from_the_image_tag(image: str, tag: str) -> None:
    assert tag_of(image) == tag


def names(found: list[UpgradeFinding]) -> list[str]:
    return [item.name for item in found if item.stops and item.name != "series"]


@pytest.mark.parametrize(
    ("inventory", "current", "target", "expected"),
    [
        (Inventory(cnf={"spec.mycnf": "[mysqld]\ninnodb-log-file-size=1G"}), "8.4.6", "9.7.4", ["removed-setting"]),
        (Inventory(cnf={"spec.mycnf": "[mysqld]\nloose_innodb_log_file_size=1G"}), "8.4.6", "9.7.4", []),
        (Inventory(cnf={"spec.mycnf": "[mysqld]\ninnodb_log_file_size=1G"}), "9.7.3", "9.7.4", []),
        (Inventory(cnf={"spec.mycnf": "[mysqld]\nmax_connections=300"}), "8.4.6", "9.7.4", []),
        (Inventory(cnf={"spec.mycnf": "[mysqld]\nmaster-info-file=m"}), "8.0.33", "8.4.2", ["removed-setting"]),
        (Inventory(accounts={"mysql_native_password": ["app@%"]}), "8.4.6", "9.7.4", ["account"]),
        (Inventory(accounts={"mysql_native_password": ["app@%"]}), "8.0.36", "8.4.6", ["account"]),
        (
            Inventory(accounts={"mysql_native_password": ["app@%"]}, cnf={"c": "[mysqld]\nmysql_native_password=ON"}),
            "8.0.36",
            "8.4.6",
            [],
        ),
        (Inventory(accounts={"caching_sha2_password": ["app@%"]}), "8.4.6", "9.7.4", []),
        (Inventory(accounts={"sha256_password": ["app@%"]}), "8.4.6", "9.7.4", []),
        (Inventory(plugins=frozenset({"keyring_file"})), "8.0.36", "8.4.6", ["plugin"]),
        (Inventory(code={"view a.b": "select MD5(`x`) from t"}), "8.4.6", "9.7.4", ["function"]),
        (Inventory(code={"view a.b": "select my_md5(`x`), md5sum from t"}), "8.4.6", "9.7.4", []),
        (Inventory(drift=("max_connections: ConfigMap 300, spec.mycnf 151",)), "9.7.3", "9.7.4", []),
    ],
)
def test_removed_features_block_the_upgrade(
    inventory: Inventory, current: str, target: str, expected: list[str]
) -> None:
    assert names(findings(inventory, v(current), v(target))) == expected


def test_variables_persisted_by_mysql_shell_on_8_0_do_not_block() -> None:
    names = frozenset({"binlog_transaction_dependency_tracking", "group_replication_view_change_uuid"})
    inventory = Inventory(persisted={"demo-0": names, "demo-1": frozenset()})
    series, note = findings(inventory, v("8.0.33"), v("8.4.2"))
    assert series.name == "series" and not note.stops
    assert note.seen == "binlog_transaction_dependency_tracking is persisted on demo-0"
    assert [item.name for item in findings(inventory, v("8.4.2"), v("9.7.4"))] == ["series"]


def test_new_series_and_downgrade_require_acceptance() -> None:
    assert [item.name for item in findings(Inventory(), v("8.4.6"), v("9.7.4")) if item.stops] == ["series"]
    assert [item.name for item in findings(Inventory(), v("9.7.4"), v("9.7.3")) if item.stops] == ["downgrade"]
    assert findings(Inventory(), v("9.7.3"), v("9.7.4")) == []


def plan(path: Path, **more: object) -> UpgradePlan:
    defaults: dict[str, object] = {
        "cluster": "demo",
        "path": path,
        "versions": {f"demo-{n}": path.current for n in range(3)},
        "images": {f"demo-{n}": str(path.current) for n in range(3)},
        "order": ("demo-2", "demo-1", "demo-0"),
        "primary": "demo-0",
        "routers": 1,
        "routers_behind": ("demo-router-x 9.7.3",),
        "old": str(path.current),
    }
    return UpgradePlan(**{**defaults, **more})  # type: ignore[arg-type]


def test_plan_gives_order_and_rollback_within_the_terminal_width() -> None:
    told = plan(upgrade_path(v("9.7.3"), v("9.7.4"))).describe(dry_run=True)
    steps = [line.strip() for line in told.splitlines()]
    at = [next(i for i, line in enumerate(steps) if text in line) for text in ("evict demo-2", "evict demo-1")]
    moved = next(i for i, line in enumerate(steps) if "switch the primary from demo-0" in line)
    last = next(i for i, line in enumerate(steps) if "evict demo-0" in line)
    assert at[0] < at[1] < moved < last
    assert "nothing was changed" in told and "Rollback:" in told and "version=9.7.3" in " ".join(steps)
    assert max(map(len, told.splitlines())) <= WIDTH


def test_plan_for_a_new_series_warns_that_in_place_rollback_is_impossible() -> None:
    text = " ".join(plan(upgrade_path(v("8.4.6"), v("9.7.4"))).describe(dry_run=True).split())
    assert (
        "8.4.6 does not start on data files of another series" in text
        and "For each upgraded member, run rebuild-member" in text
    )


def test_refusals_precede_the_plan() -> None:
    text = plan(upgrade_path(v("9.7.3"), v("9.7.4")), refusals=("it skips",)).describe(dry_run=True)
    assert text.index("1. it skips") < text.index("evict demo-2")


def test_plan_is_done_only_if_servers_and_routers_are_upgraded() -> None:
    path = upgrade_path(v("9.7.4"), v("9.7.4"))
    assert plan(path, order=(), routers_behind=()).is_done
    assert not plan(path, order=()).is_done
    assert not plan(path, order=(), routers_behind=(), refusals=("no",)).is_done


def pod(image: str, **status: object) -> dict[str, object]:
    containers = [{"name": "mysql", "image": f"mysql/community-server:{image}"}]
    return {"metadata": {"name": "demo-2"}, "spec": {"containers": containers}, "status": status}


NO_IMAGE = {"state": {"waiting": {"reason": "ErrImagePull", "message": "no such image"}}, "name": "initmysql"}
CRASHED = {
    "name": "mysql",
    "restartCount": 3,
    "state": {"waiting": {"reason": "CrashLoopBackOff"}},
    "lastState": {"terminated": {"exitCode": 1}},
}


@pytest.mark.parametrize(
    ("server_pod", "message"),
    [
        (
            pod("9.7.9", initContainerStatuses=[NO_IMAGE]),
            "initmysql cannot get its image (ErrImagePull: no such image)",
        ),
        (pod("9.7.4", initContainerStatuses=[NO_IMAGE]), ""),
        (pod("9.7.9", containerStatuses=[CRASHED]), "code 1 and was restarted 3 times"),
        (pod("9.7.9", containerStatuses=[{**CRASHED, "restartCount": 1}]), ""),
        (pod("9.7.9", containerStatuses=[{**CRASHED, "state": {"running": {}}}]), ""),
        (pod("9.7.9"), ""),
    ],
)
def test_pod_is_unrecoverable_only_if_waiting_cannot_help(server_pod: dict[str, object], message: str) -> None:
    found = unrecoverable(server_pod, "9.7.9")
    assert message in found and bool(found) == bool(message)


def test_plan_for_a_new_series_has_no_switchover() -> None:
    steps = " ".join(plan(upgrade_path(v("8.4.2"), v("9.7.4"))).steps())
    assert "elect a primary when demo-0 stops" in steps and "switch the primary" not in steps


def test_unsupported_path_has_no_steps() -> None:
    text = plan(upgrade_path(v("9.7.4"), v("8.4.6")), refusals=("it is a downgrade",)).describe(dry_run=True)
    assert "1. it is a downgrade" in text and "evict" not in text


def test_plan_is_not_done_while_updates_are_paused() -> None:
    assert not plan(upgrade_path(v("9.7.4"), v("9.7.4")), order=(), routers_behind=(), updates_paused=True).is_done
