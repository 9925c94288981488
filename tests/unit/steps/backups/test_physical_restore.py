"""Tests of the checks that precede and follow the restore of a physical backup."""

import socket
from contextlib import suppress
from dataclasses import replace
from datetime import UTC, datetime
from itertools import count
from types import SimpleNamespace
from unittest.mock import MagicMock, Mock

import pytest

from steps.backups.catalog.model import Backup, Catalog
from steps.backups.dump_format.manifest import Manifest
from steps.backups.dump_format.source_settings import SourceSettings
from steps.backups.loading.rows import Target
from steps.backups.loading.time_zone import defer_time_zone, deferred_time_zone
from steps.backups.physical.protocol import VERSION, Stage, State
from steps.backups.physical.seeding import seed
from steps.backups.physical.seeding.baseline import cloned_gtids
from steps.backups.physical.seeding.choice import FINISHED_ANNOTATION, NewCluster, unfinished_backup
from steps.backups.physical.seeding.requirements import mycnf_of, spec_problems, version_of, version_problems
from steps.backups.physical.seeding.seed import BACKUP_ANNOTATION
from steps.backups.physical.stored import Recording
from steps.backups.scratch import records as record
from steps.clients.mysql.gtid import GtidSet
from steps.clients.mysql.option_file import settings_of
from steps.cluster.model.handle import ClusterHandle
from steps.cluster.model.resource import Cluster
from steps.cluster.model.spec.copy import copy_of
from steps.cluster.model.spec.innodbcluster import ClusterRequest, new_cluster
from steps.cluster.model.spec.source import SourceSpec
from steps.core.errors import BadParameters, Refused, StepError, Temporary, VerdictInvalid
from steps.orchestration.verification.verdict import judge
from steps.runbooks.recover_table.request import Request
from steps.runbooks.restore import clone_backup as step
from steps.runbooks.verify_backup.restore import verify_restore
from tiphys.runs.backups import page

OLD, NEW = "aaaaaaaa-0000-0000-0000-000000000001", "bbbbbbbb-0000-0000-0000-000000000002"


def backup(encrypted=0, **settings):
    settings = {"version_compile_os": "Linux", "version_compile_machine": "x86_64", **settings}
    stages = {Stage.FILE_COPY: State(Stage.FILE_COPY)._replace(disk=2 << 30)}
    record = Recording(VERSION, settings, {}, stages, (), encrypted).to_json()
    manifest = Manifest("b", "shop", "ns", "", "", "8.4.2", f"{OLD}:1-10", "", "", {})
    return replace(manifest, gtid_after=f"{OLD}:1-20", physical=record)


def problems(manifest, nodes=("amd64",), mycnf="", storage="5Gi", **spec):
    request = ClusterRequest(1, 0, version_of(manifest, ""), mycnf_of(manifest, mycnf), storage)
    return "; ".join(spec_problems(manifest, new_cluster("copy", request)["spec"] | spec, nodes))


@pytest.mark.parametrize(
    ("source", "version", "fits"),
    [
        ("8.4.2", "8.4.0", True),
        ("9.7.4-commercial", "9.7.1", True),
        ("8.0.36", "8.0.36", True),
        ("8.0.37", "8.0.40", True),
        ("8.0.36", "8.0.40", False),
        ("8.4.2", "9.7.4", False),
        ("8.4.2", "", False),
        ("8.0.20", "8.0.20", False),
    ],
)
def test_version_must_be_of_the_same_series(source, version, fits):
    assert (not version_problems(source, version)) is fits


def test_new_cluster_gets_the_settings_of_the_source():
    manifest = backup(innodb_page_size="8192", character_set_server="latin1", collation_server="latin1_bin")
    manifest = replace(manifest, settings=SourceSettings({"lower_case_table_names": "1"}))
    assert set(mycnf_of(manifest, "max_connections=9").split(";")) == {
        "innodb_page_size=8192",
        "character_set_server=latin1",
        "collation_server=latin1_bin",
        "lower_case_table_names=1",
        "max_connections=9",
    }
    assert problems(manifest) == problems(manifest, mycnf="innodb-page-size=8k") == ""


def test_each_incompatibility_is_named():
    assert "needs innodb_page_size=8192" in problems(backup(innodb_page_size="8192"), mycnf="innodb_page_size=16k")
    assert "needs Linux on amd64" in problems(backup(), nodes=["arm64"])
    assert "on arm64" in problems(backup(), podSpec={"nodeSelector": {"kubernetes.io/arch": "arm64"}})
    assert "need 2.0Gi, but storage is 1Gi" in problems(backup(), storage="1Gi")
    assert "no keyring" in problems(backup(encrypted=1))
    assert problems(backup(encrypted=1), nodes=["arm64", "amd64"], keyring={"file": {}}) == ""


def test_cloned_gtids_exclude_those_of_the_new_cluster():
    assert str(cloned_gtids(backup(), GtidSet.parse(f"{OLD}:1-15,{NEW}:1-3"))) == f"{OLD}:1-15"


@pytest.mark.parametrize("executed", [f"{OLD}:1-9", f"{OLD}:1-21", f"{NEW}:1-15"])
def test_gtids_outside_the_bounds_fail_the_restore(executed):
    with pytest.raises(StepError, match="Do not use this cluster"):
        cloned_gtids(backup(), GtidSet.parse(executed))


def test_finished_restore_is_resumed_only_by_its_own_run():
    cluster = Cluster({"metadata": {"annotations": {BACKUP_ANNOTATION: "b"}}})
    assert (unfinished_backup(cluster), unfinished_backup(Cluster({"metadata": {}})), unfinished_backup(None)) == (
        "b",
        "",
        "",
    )
    cluster["metadata"]["annotations"][FINISHED_ANNOTATION] = "run"
    assert [unfinished_backup(cluster, run) for run in ("run", "other", "")] == ["b", "", ""]


def test_request_keeps_the_patterns_for_a_physical_backup():
    request = Request("id", "b", "", "now", (), patterns=("shop.*", "a.b"))
    assert Request.decode(request.encode()) == request


@pytest.mark.parametrize(
    ("needs_dump", "existing"), [(["tables applies only to a dump"], None), ([], Cluster(metadata={}))]
)
def test_latest_passes_over_a_physical_backup_that_cannot_serve_the_request(monkeypatch, needs_dump, existing):
    at = datetime.now(UTC)
    dump = Backup("dump", "shop", "ns", at, at, 0, 0, "tiphys", None, "8.4.2", "")
    catalog = Catalog(at, [replace(dump, name="files", method="physical"), dump])
    monkeypatch.setattr("steps.backups.physical.seeding.choice.read_catalog", lambda *_, **__: catalog)
    kube = SimpleNamespace(namespace="ns", find_cluster=lambda *_: existing)
    new = NewCluster(kube, None, "copy", ClusterRequest(1, 0), None, needs_dump)
    assert new.candidates("latest", "shop") == [dump]
    catalog.backups.remove(dump)
    with pytest.raises(Refused, match=r"files is a physical backup.*recover-table"):
        new.candidates("latest", "shop")


def idle_donor(**values):
    idle = {"total": 100, "sent": 0, "playbacks": {}, "refused": set(), "failure": None, "recipient_error": 0}
    return SimpleNamespace(**idle | values, host="10.0.0.1", port=3307, check=lambda: None)


def wait_for_clone(donor, *pods):
    """Wait for the clone in a fake cluster that has the given pods. Time out after 10 s without progress."""
    cluster = Cluster(metadata={"name": "copy"}, spec={"instances": 1})
    kube = SimpleNamespace(
        cluster=lambda _: cluster,
        servers=lambda _: list(pods),
        routers=lambda _: [],
        all=lambda *_, **__: [],
        find=lambda *_: None,
        log=lambda *_, **__: "",
        namespace="tiphys",
    )
    return seed._wait_for_group(ClusterHandle(kube, "copy"), SimpleNamespace(manifest=backup()), donor, 10)


@pytest.mark.parametrize(("numbers", "failed_clones"), [([1025, 1025], 2), ([1317, 1025, 1025], 3)])
def test_second_clone_with_the_same_error_ends_the_restore(fast_clock, monkeypatch, numbers, failed_clones):
    donor, polls = idle_donor(), count(1)

    def advance(cluster, backup, donor, on_failure, others):
        if donor.playbacks:
            on_failure(f"Error on rename of file {len(donor.playbacks)} (error {numbers[len(donor.playbacks) - 1]})")
        if (poll := next(polls)) % 3 == 1:
            donor.playbacks[poll] = None
        return "the clone has not finished"

    monkeypatch.setattr(seed, "_advance", advance)
    with pytest.raises(StepError, match=rf"failed twice.*rename of file {failed_clones} \(error 1025\)") as caught:
        wait_for_clone(donor)
    assert "port" not in str(caught.value)


def test_only_the_current_first_pod_and_the_configured_networks_may_clone(fast_clock, monkeypatch):
    def allowed(**addresses):
        pods = [{"metadata": {"name": f"copy-{key[-1]}"}, "status": {"podIP": ip}} for key, ip in addresses.items()]
        with pytest.raises(StepError, match=r"refused connections from 127\.0\.0\.6.*clone-networks"):
            wait_for_clone(donor, *pods)
        return set(map(str, donor.allowed))

    donor = idle_donor(refused={"127.0.0.6"})
    monkeypatch.setattr(seed, "root_credentials", Mock(side_effect=Temporary("no Secret")))
    assert allowed(pod0="10.1.0.5", pod1="10.1.0.6") == {"10.1.0.5/32"}
    assert allowed(pod0="127.9.0.5") == {"127.9.0.5/32", "127.0.0.1/32"}
    assert allowed() == set()
    monkeypatch.setenv("TIPHYS_CLONE_NETWORKS", "127.0.0.6, 10.2.0.1/16")
    assert allowed(pod0="10.1.0.7") == {"10.1.0.7/32", "127.0.0.6/32", "10.2.0.0/16"}
    monkeypatch.setenv("TIPHYS_CLONE_NETWORKS", "mesh")
    with pytest.raises(BadParameters, match="clone-networks is invalid: 'mesh'"):
        wait_for_clone(donor)


def copy_in_attempts(monkeypatch, donor, *lengths):
    """Simulate one clone attempt for each item of `lengths`, at one byte per poll. Only the last attempt succeeds."""

    def states():
        for number, length in enumerate(lengths):
            donor.playbacks[number] = None
            for donor.sent in range(length):
                yield "the clone has not finished"
        yield Target("10.1.0.5", None)

    monkeypatch.setattr(seed, "_advance", Mock(side_effect=states()))


def test_restarted_clone_extends_the_deadline(fast_clock, monkeypatch):
    copy_in_attempts(monkeypatch, donor := idle_donor(), 90, 100)
    assert wait_for_clone(donor).host == "10.1.0.5"


def test_clone_that_keeps_restarting_is_given_up(fast_clock, monkeypatch):
    copy_in_attempts(monkeypatch, donor := idle_donor(), *[2] * 8)
    with pytest.raises(StepError, match="restarted its clone 6 times"):
        wait_for_clone(donor)


@pytest.mark.parametrize(
    ("sent", "exit_code", "outcome", "sound"),
    [(0, 2, "INVALID", None), (100, 2, "FAIL", False), (100, 137, "INVALID", None), (100, 0, "INVALID", None)],
)
def test_timeout_counts_against_a_backup_only_if_mysqld_crashes_with_its_data(
    fast_clock, monkeypatch, tmp_path, sent, exit_code, outcome, sound
):
    status = {"name": "mysql", "restartCount": 3, "lastState": {"terminated": {"exitCode": exit_code}}}
    pod = {"metadata": {"name": "copy-0"}, "status": {"containerStatuses": [status]}}
    at = record.now()
    order = record.VerificationRequest("run", "ns", "shop", "b", "s3://b", "full", at, method="physical")
    log = "[ERROR] [MY-011906] [InnoDB] Database page corruption on disk"
    kube = SimpleNamespace(servers=lambda _: [pod], log=lambda *_, **__: log, find_cluster=lambda _: None)
    monkeypatch.setattr("steps.backups.scratch.load.clone_scratch", lambda *_: wait_for_clone(idle_donor(sent=sent)))
    restored = None
    with suppress(VerdictInvalid):
        restored = verify_restore(kube, order)
    scratch = record.ScratchTimes("scratch", at, at, "8.4.2", 1)
    result = judge(order, record.ObjectsResult(1, 1, 1), scratch, restored, None, ended_at=at)
    assert (result.outcome.name, result.sound) == (outcome, sound)


@pytest.mark.parametrize("kind", ["file", "encryptedFile"])
@pytest.mark.parametrize(
    ("keyring", "problem"),
    [
        ({"readOnly": True, "storage": {"emptyDir": {}}}, "readOnly is set"),
        ({"storage": {"secret": {"secretName": "keys"}}}, "read-only secret volume"),
        ({"storage": {"configMap": {"name": "keys"}}}, "read-only configMap volume"),
        ({"storage": {"persistentVolumeClaim": {"claimName": "keys", "readOnly": True}}}, "read-only persistent"),
    ],
)
def test_read_only_keyring_is_refused_only_for_encrypted_tablespaces(kind, keyring, problem):
    assert problem in problems(backup(encrypted=1), keyring={kind: keyring})
    assert problems(backup(), keyring={kind: keyring}) == ""


@pytest.mark.parametrize("name", ["shop", "copy"])
def test_new_cluster_does_not_write_the_keyring_file_of_its_source(monkeypatch, name):
    resource = new_cluster("shop", ClusterRequest(1, 0))
    resource["spec"]["keyring"] = {"file": {"fileName": "keys", "storage": {"nfs": {"server": "nas", "path": "/"}}}}
    built = []
    monkeypatch.setattr("steps.clients.s3.bucket.Bucket.from_environment", MagicMock())
    for dependency in ("client", "read_lease", "open_backup"):
        monkeypatch.setattr(step, dependency, MagicMock())
    monkeypatch.setattr(NewCluster, "plan", lambda new, _: (new.wanted, SourceSpec.of(resource)))
    monkeypatch.setattr(step, "checked_copy", lambda cluster, source, wanted, _: copy_of(source, cluster.name, wanted))
    monkeypatch.setattr(step, "seed", lambda *arguments, **_: built.extend(arguments[-1]()))
    step.clone_backup.call(
        namespace="other",
        cluster=name,
        backup="b",
        like="backup",
        servers=1,
        routers=0,
        storage="5Gi",
        version=None,
        mycnf=None,
        environment="test",
        drills="allowed",
    )
    assert built[0]["spec"]["keyring"]["file"]["fileName"] == f"keys-{name}"


def test_timeout_names_the_last_clone_error(fast_clock, monkeypatch):
    monkeypatch.setattr(seed, "_advance", lambda *arguments: arguments[-2]("No key (error 1815)") or "waiting")
    with pytest.raises(StepError, match=r"last clone error was: No key \(error 1815\)"):
        wait_for_clone(idle_donor())


@pytest.fixture
def serve(monkeypatch):
    """Simulate a pod that reaches the API server over IPv6, and return the mock that starts the donor."""
    monkeypatch.setenv("KUBERNETES_SERVICE_HOST", "fd00::1")
    monkeypatch.setattr(seed, "serve", MagicMock())
    return seed.serve


def test_donor_of_a_dual_stack_pod_listens_on_its_ipv4_address(serve, monkeypatch):
    monkeypatch.setattr(socket, "gethostbyname", {socket.gethostname(): "10.244.1.7"}.get)
    with seed._donor(Mock(), Mock()):
        assert serve.call_args.args[1:3] == ("10.244.1.7", 3307)


@pytest.mark.parametrize("lookup", [Mock(side_effect=socket.gaierror), Mock(return_value="127.0.1.1")])
def test_pod_without_an_ipv4_address_is_refused(serve, monkeypatch, lookup):
    monkeypatch.setattr(socket, "gethostbyname", lookup)
    with pytest.raises(Refused, match=r"pod has no IPv4 address.*method=tiphys"), seed._donor(Mock(), Mock()):
        pass
    serve.assert_not_called()


@pytest.mark.parametrize(
    ("source", "given", "copied", "expected"),
    [
        ("OFF", "", "", "event_scheduler=OFF"),
        ("OFF", "", "event_scheduler=ON", "event_scheduler=OFF"),
        ("OFF", "", "event_scheduler=DISABLED", ""),
        ("OFF", "event_scheduler=ON", "", "event_scheduler=ON"),
        ("ON", "", "", ""),
    ],
)
def test_scheduler_stays_off_unless_the_user_turns_it_on(source, given, copied, expected):
    manifest = replace(backup(), settings=SourceSettings({"event_scheduler": source}))
    assert mycnf_of(manifest, given, copied) == expected


@pytest.mark.parametrize(
    ("zone", "deferred"), [("Asia/Seoul", True), ("UTC", True), ("+09:00", False), ("system", False)]
)
def test_only_a_named_time_zone_is_left_out_of_the_option_file(zone, deferred):
    cluster = new_cluster("copy", ClusterRequest(1, 0, mycnf=f"default-time-zone={zone};max_connections=9"))
    defer_time_zone(cluster)
    assert settings_of(cluster.mycnf) == {"max_connections": "9"} | ({} if deferred else {"time_zone": zone})
    assert deferred_time_zone(cluster) == (zone if deferred else "")


@pytest.mark.parametrize(
    ("container", "restarts", "message"),
    [
        ("mysql", 3, "crash loop.*kubectl logs copy-0 -c mysql --previous"),
        ("initmysql", 3, "crash loop"),
        ("mysql", 1, "made no progress"),
        ("sidecar", 9, "made no progress"),
    ],
)
def test_crash_loop_of_mysqld_ends_the_wait_for_the_clone(fast_clock, container, restarts, message):
    status = {"name": container, "restartCount": restarts, "lastState": {"terminated": {"exitCode": 1}}}
    status["state"] = {"waiting": {"reason": "CrashLoopBackOff"}}
    with pytest.raises(seed.NotStarted, match=message):
        wait_for_clone(idle_donor(), {"metadata": {"name": "copy-0"}, "status": {"containerStatuses": [status]}})


@pytest.mark.parametrize(("spec", "like"), [({"name": "shop"}, " -p like=backup"), (None, "")])
def test_backups_show_prints_a_command_that_creates_a_cluster(spec, like):
    at = datetime.now(UTC)
    listed = Backup("b", "shop", "ns", at, at, 0, 0, "physical", None, "8.4.2", "")
    lines = page(
        listed,
        replace(backup(), cluster_spec=spec),
        SimpleNamespace(keep=True, reasons=()),
        at,
        "bucket",
        prefix="",
        namespace="",
        location=None,
    )
    assert lines[-1].endswith(f"submit restore -p cluster=NEW -p create=true{like} -p backup=b --wait")
