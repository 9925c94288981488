"""A developer reads a report with a key that has the manual's bucket policy, on versitygw."""

import json
import re
import socket
import subprocess
from contextlib import closing

import pytest

from steps.backups.scratch.dump import RunDump
from steps.clients.s3.retry import is_denied
from steps.core.errors import StepError
from steps.runbooks.game_day import state
from steps.runbooks.migrate_in import copy
from steps.runbooks.recover_table import transfer
from steps.sql_import.script import server
from tests.help import PROJECT
from tests.help.programs.needed_programs import require
from tests.help.s3.faults import bucket_of
from tests.help.s3.servers import KEY, SECRET, s3_service
from tests.help.tiphys.fleet import finished_run
from tests.help.tiphys.install import connect, named, tiphys
from tests.help.tiphys.rbac_proxy import acting_as
from tiphys.doctor import check_reports
from tiphys.install import pack

__all__ = ["copy", "server", "transfer"]  # These modules define the temporary dumps.

pytestmark = pytest.mark.variation

LIMITED = {"AWS_ACCESS_KEY_ID": "reports", "AWS_SECRET_ACCESS_KEY": "secret-of-reports"}
BINDING = {
    "kind": "RoleBinding",
    "metadata": {"name": "developers"},
    "roleRef": {"kind": "Role", "name": "tiphys-developer"},
    "subjects": [{"name": "dev"}],
}
FOLDER = "runs/done/0b6f3c1e"
FILES = ("report.html", "report.json", "drills/01-crash.html")


@pytest.fixture(scope="module")
def service(tmp_path_factory):
    with s3_service("versitygw", tmp_path_factory.mktemp("s3")) as service:
        admin = [require("versitygw"), "admin", "-a", KEY, "-s", SECRET, "--er", service.environment["S3_ENDPOINT"]]
        access, secret = LIMITED.values()
        subprocess.run([*admin, "create-user", "-a", access, "-s", secret, "-r", "user"], check=True)
        yield service


@pytest.fixture
def environment(service):
    return service.new_bucket()


@pytest.fixture
def bucket(environment):
    with closing(bucket_of(environment)) as bucket:
        yield bucket


@pytest.fixture
def team(own_api, monkeypatch, environment, tmp_path):
    monkeypatch.chdir(tmp_path)
    kube = connect(own_api, monkeypatch, "orders")
    kube.create_object(s3_secret("tiphys-s3", environment))
    return kube


def s3_secret(name, environment):
    keys = {"bucket": "S3_BUCKET", "endpoint": "S3_ENDPOINT", "region": "S3_REGION"}
    keys |= {"accessKey": "AWS_ACCESS_KEY_ID", "secretKey": "AWS_SECRET_ACCESS_KEY"}
    return named("v1", "Secret", name, stringData={key: environment[variable] for key, variable in keys.items()})


def apply_policy(bucket, prefix="", may_write=False):
    [text] = re.findall(r"```json\n(.*?)```", (PROJECT / "docs/access.md").read_text(), re.DOTALL)
    text = text.replace("BUCKET", bucket.name).replace("PRINCIPAL", "reports").replace("runs/", f"{prefix}runs/")
    policy = json.loads(text)
    if may_write:
        policy["Statement"][1]["Action"].append("s3:PutObject")
    bucket.client.put_bucket_policy(Bucket=bucket.name, Policy=json.dumps(policy))


def assert_denied(request, *arguments):
    with pytest.raises(StepError) as caught:
        request(*arguments)
    assert is_denied(caught.value), arguments


def add_run_with_report(team, bucket, prefix=""):
    for file in FILES:
        bucket.put(f"{prefix}{FOLDER}/{file}", file.encode())
    artifacts = [{"name": file, "s3": {"key": f"{prefix}{FOLDER}/{file}"}} for file in FILES[:2]]
    run = finished_run("check-cluster", {}) | named("argoproj.io/v1alpha1", "Workflow", "done")
    run["status"]["nodes"] = {"a": {"id": "a", "name": "a", "outputs": {"artifacts": artifacts}}}
    team.create_object(run)


@pytest.mark.parametrize("secret", ["tiphys-s3", "tiphys-reports"])
def test_advised_endpoint_replaces_an_unreachable_one(team, bucket, environment, tmp_path, secret):
    add_run_with_report(team, bucket)
    team.delete_object(named("v1", "Secret", "tiphys-s3"))
    with socket.socket() as unserved:
        unserved.bind(("127.0.0.1", 0))
        team.create_object(
            s3_secret(secret, environment | {"S3_ENDPOINT": f"http://127.0.0.1:{unserved.getsockname()[1]}"})
        )
        assert "add --endpoint" in tiphys("report done -n orders", code=1)
        tiphys(f"report done -n orders --endpoint {environment['S3_ENDPOINT']}")
    assert (tmp_path / "out/done/report.html").read_text() == "report.html"


@pytest.mark.parametrize("prefix", ["", "orders/"])
def test_developer_reads_a_report(own_api, team, bucket, environment, tmp_path, prefix):
    apply_policy(bucket, prefix)
    team.create_object(named("v1", "ConfigMap", "tiphys-settings", data={"s3-prefix": prefix}))
    add_run_with_report(team, bucket, prefix)
    objects = pack.load(pack.InstallOptions(delegation=True), "orders").objects

    with acting_as(own_api, "dev", [*objects, BINDING], "orders"):
        assert "the Secret tiphys-reports instead" in tiphys("report done -n orders", code=1)
        team.create_object(s3_secret("tiphys-reports", environment | LIMITED))
        tiphys("report done -n orders")
        assert [(tmp_path / "out/done" / file).read_text() for file in FILES] == list(FILES)

        bucket.client.delete_bucket_policy(Bucket=bucket.name)
        refusal = tiphys("report done -n orders", code=1)
        assert "Secret tiphys-reports" in refusal and "tiphys-s3" not in refusal


@pytest.mark.parametrize("may_write", [False, True])
def test_policy_protects_everything_but_artifacts(bucket, environment, may_write):
    apply_policy(bucket, may_write=may_write)
    dumps = [f"{kind(bucket, 'orders', 'done').prefix}@.json" for kind in RunDump.__subclasses__()]
    others = ["backups/a/tiphys.json", "binlogs/a/history.json", "history/.runs/a", "imports/a.sql"]
    report = f"{FOLDER}/report.html"
    bucket.put(report, b"report")
    with closing(bucket_of(environment | LIMITED)) as limited:
        for key in [*dumps, *others, f"{FOLDER}/{state.FILE}"]:
            bucket.put(key, b"data")
            assert_denied(limited.get, key)
            assert_denied(limited.put, key, b"forged")
            assert_denied(limited.delete, key)
        assert_denied(limited.keys, "backups/")
        assert_denied(limited.delete, report)
        assert limited.get(report) == b"report"
        # Argo Server lists this prefix before it serves a file.
        assert not limited.keys(f"{report}/")
        if may_write:
            limited.put(report, b"second")
        else:
            assert_denied(limited.put, report, b"second")
    assert len(dumps) >= 3


def test_doctor_warns_about_a_key_that_reaches_backups(team, bucket, environment):
    assert not list(check_reports.check(team))
    team.create_object(s3_secret("tiphys-reports", environment | LIMITED))
    bucket.put("backups/a/tiphys.json", b"{}")
    [unusable] = check_reports.check(team)
    assert unusable.level == "warning" and "could not be checked" in unusable.text

    apply_policy(bucket)
    assert [finding.level for finding in check_reports.check(team)] == ["ok"]

    team.delete_object(named("v1", "Secret", "tiphys-reports"))
    team.create_object(s3_secret("tiphys-reports", environment))
    [wide] = check_reports.check(team)
    assert wide.level == "warning" and "read backups, delete backups, read binlogs" in wide.text
    assert "read temporary dumps" in wide.text
    assert list(bucket.keys("")) == ["backups/a/tiphys.json"]


def test_report_outlives_its_workflow(team, bucket, tmp_path):
    for file in FILES:
        bucket.put(f"{FOLDER}/{file}", file.encode())
    assert "from the bucket" in tiphys("report done -n orders")
    assert [(tmp_path / "out/done" / file).read_text() for file in FILES] == list(FILES)
    assert "no run don in namespace orders" in tiphys("report don -n orders", code=1)
