"""Tests of `tiphys backups list` and `show`, with a real API server and a real S3 server."""

import base64
import json
import socket
from contextlib import ExitStack, closing
from dataclasses import replace
from datetime import UTC, datetime, timedelta

import pytest
import yaml
from click.testing import CliRunner

from steps.backups.dump_format.manifest import File, Manifest
from steps.clients.s3.bucket import Bucket
from steps.cluster.model.client import Kube
from steps.cluster.model.spec.innodbcluster import ClusterRequest, new_cluster
from tests.help.s3.faults import Proxy, Server, bucket_of
from tiphys.cli import cli
from tiphys.runs.backups import number, seconds, size


@pytest.fixture(scope="module")
def s3(kube: Kube, faulty: tuple[Server, Proxy]) -> Server:
    """An S3 server that contains backups. Also creates the S3 Secret and an InnoDBCluster in the API server."""
    server = faulty[0]
    kube.create("secrets", secret(server))
    shop = new_cluster("shop", ClusterRequest(3, 2))
    shop["metadata"]["annotations"] = {"tiphys.dev/prune-backups": "keep-last=1 keep-daily=0 keep-weekly=0"}
    kube.create("innodbclusters", shop)
    with closing(bucket_of(server.environment())) as bucket:
        fill(bucket)
    return server


def secret(server: Server, **changed: str) -> dict[str, object]:
    values = {
        "endpoint": server.url,
        "region": "us-east-1",
        "bucket": server.bucket,
        "accessKey": server.key,
        "secretKey": server.secret,
        **changed,
    }
    data = {key: base64.b64encode(value.encode()).decode() for key, value in values.items()}
    return {"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "tiphys-s3"}, "data": data}


def fill(bucket: Bucket) -> None:
    for name, cluster, days, more in (
        ("shop-20261121-013000", "shop", 1, {}),
        ("shop-20261101-013000", "shop", 2, {"encryption": {"scheme": "AES-256-GCM", "fingerprint": "ab12"}}),
        ("shop-20261001-013000", "shop", 50, {"method": "operator"}),
        ("shop-20261001-023000", "shop", 50.1, {}),
        ("bank-20261101-013000", "bank", 20, {}),
    ):
        # Ages are counted from the S3 server's Date header, which can be a second behind.
        begin = datetime.now(UTC) - timedelta(days=days, minutes=1)
        manifest = Manifest(
            name=name,
            cluster=cluster,
            namespace="tiphys",
            server="s",
            pod="shop-1",
            server_version="9.7.4",
            gtid_executed="u:1-5",
            begin=begin.isoformat(timespec="seconds"),
            end=(begin + timedelta(seconds=90)).isoformat(timespec="seconds"),
            tables={"shop": {"orders": 3_700_000, "customer": 12}, "empty": {}},
            keyless=["shop.log"],
            files={"@.json": File(1_234_567_890, "0" * 64)},
            **more,  # type: ignore[arg-type]
        )
        bucket.put(f"backups/{name}/tiphys.json", manifest.dump())
    at = (datetime.now(UTC) - timedelta(hours=50)).isoformat()
    verification = {
        "verdict": "PASS",
        "at": at,
        "rtoSeconds": 41.3,
        "rpoSeconds": 7200.0,
        "run": "verify-1",
        "report": "r",
    }
    bucket.put("verifications/shop-20261101-013000/verify-1.json", json.dumps(verification).encode())
    read = {"verdict": "PASS", "at": at, "mode": "objects", "rpoSeconds": 60.0, "run": "verify-2", "report": "r"}
    bucket.put("verifications/bank-20261101-013000/verify-2.json", json.dumps(read).encode())
    bucket.put("backups/shop-20261102-013000/a@b@0.tsv.zst", b"killed")
    bucket.put("backups/shop-20261103-013000/tiphys.json", b"{")


def call(*arguments: str) -> tuple[int, str, str]:
    result = CliRunner().invoke(cli, ["backups", *arguments])
    assert result.exception is None or isinstance(result.exception, SystemExit), result.exception
    return result.exit_code, result.stdout, result.stderr


@pytest.mark.slow
def test_keep_and_release(s3):
    name = "shop-20261001-023000"
    assert call("keep", name, "--note", "for the\x1b audit")[0] == call("keep", name, "--days", "365")[0] == 0
    lines = call("list")[1].splitlines()
    assert lines[5].endswith("requested") and max(map(len, lines)) <= 80
    assert lines[lines.index("Kept on request:") + 1].endswith("UTC: for the  audit")
    assert "apply" in call("release", name)[1] and "was not kept" in call("release", name)[1]
    assert call("list")[1].splitlines()[5].endswith("not kept")
    assert "never finished" in call("keep", "shop-20261102-013000")[2]


def test_list_shows_age_verification_and_retention_in_80_columns(s3: Server) -> None:
    code, out, _ = call("list")
    lines = out.splitlines()
    assert code == 0
    assert [line for line in lines if len(line) > 80] == []
    assert lines[0].split("  ")[0] == "NAME" and "KEPT AS" in lines[0]
    assert lines[1].split() == ["shop-20261121-013000", "24h", "1.2GB", "3.7M", "tiphys", "never", "newest"]
    assert lines[2].split()[4:] == ["tiphys+key", "PASS", "2d", "41s", "newest", "PASS"]
    assert lines[3].startswith("bank-") and lines[3].split()[4:] == ["tiphys", "PASS", "2d", "files", "newest"]
    assert lines[4].split()[4:] == ["operator", "never", "month", f"{datetime.now(UTC) - timedelta(days=50):%Y-%m}"]
    assert lines[5].endswith("not kept")
    assert "shop-20261102-013000: 6 B" in out and "shop-20261103-013000: tiphys.json is not valid JSON" in out


def test_list_filters_by_cluster(s3: Server) -> None:
    _, out, err = call("list", "-c", "bank")
    assert [line.split()[0] for line in out.splitlines()] == ["NAME", "bank-20261101-013000"]
    assert err.splitlines() == [
        "Total: 1.2 GB in 1 backup",
        "Recovery time of bank: not measured for a dump of this size; verify-backup",
        "  measures it",
    ]
    _, out, _ = call("list", "--cluster", "nobody")
    assert "There is no cluster nobody, and no backup of it. These are known: bank, shop." in " ".join(out.split())


@pytest.mark.parametrize("form", ["json", "yaml"])
def test_list_prints_json_and_yaml(s3: Server, form: str) -> None:
    _, out, _ = call("list", "-o", form)
    listing = json.loads(out) if form == "json" else yaml.safe_load(out)
    assert [item["name"] for item in listing["unfinished"]] == ["shop-20261102-013000"]
    assert list(listing["unreadable"]) == ["shop-20261103-013000"]
    item = next(item for item in listing["backups"] if item["name"] == "shop-20261101-013000")
    assert (item["bytes"], item["rows"], item["kept"]) == (1_234_567_890, 3_700_012, True)
    assert item["encryption"]["fingerprint"] == "ab12" and item["verification"]["rtoSeconds"] == 41.3


@pytest.mark.variation
def test_show_prints_details_tables_and_the_restore_command(s3: Server) -> None:
    code, out, _ = call("show", "shop-20261101-013000")
    assert code == 0 and max(len(line) for line in out.splitlines()) <= 100
    for expected in (
        "tiphys/shop (MySQL 9.7.4)",
        "1.2 GB in 1 files",
        "3,700,012",
        "scheme=AES-256-GCM fingerprint=ab12",
        "PASS 2d ago (RTO 41s, RPO 2.0h); see `tiphys report verify-1 -n tiphys`",
        "the newest verified with PASS",
        "s3://tiphys/backups/shop-20261101-013000/",
        "3,700,000  shop.orders",
        "tiphys submit restore -n tiphys -p cluster=... -p backup=shop-20261101-013000 --wait",
    ):
        assert expected in out, expected
    _, out, _ = call("show", "bank-20261101-013000")
    assert "PASS 2d ago (only its files were read, RPO 60s); see `tiphys report verify-2 -n tiphys`" in out
    _, out, _ = call("show", "latest", "--cluster", "shop")
    assert "never: tiphys submit verify-backup -n tiphys -p cluster=shop -p backup=shop-20261121-013000 --wait" in out
    _, out, _ = call("show", "latest", "--cluster", "shop", "-o", "json")
    assert json.loads(out)["name"] == "shop-20261121-013000" and json.loads(out)["tables"]["shop"]["customer"] == 12


@pytest.mark.variation
@pytest.mark.parametrize(
    ("name", "expected"),
    [
        ("nothing", "there is no backup nothing; the newest backups are: shop-20261121-013000, "),
        ("latest", "`latest` needs a cluster: add --cluster NAME"),
        ("shop-20261102-013000", "was never finished"),
        ("shop-20261103-013000", "cannot be read: tiphys.json is not valid JSON"),
    ],
)
def test_show_reports_an_unusable_backup_in_one_line(s3: Server, name: str, expected: str) -> None:
    code, out, err = call("show", name)
    assert (code, out) == (1, "") and expected in err and len(err.splitlines()) == 1


def test_s3_problems_are_reported_in_one_line_with_advice(s3: Server, kube: Kube) -> None:
    with socket.socket() as closed:  # The socket is bound but not listening, so connections are refused.
        closed.bind(("127.0.0.1", 0))
        code, _, err = call("list", "--endpoint", f"http://127.0.0.1:{closed.getsockname()[1]}")
    assert code == 1 and "kubectl port-forward" in err and len(err.splitlines()) == 1
    try:
        for wrong, expected in (
            (secret(s3, bucket="elsewhere"), "Create the bucket"),
            (secret(s3, endpoint="s3.example"), "S3_ENDPOINT is 's3.example'"),
            ({**secret(s3), "data": {}}, "S3_BUCKET is not set"),
        ):
            kube.delete("secrets", "tiphys-s3")
            kube.create("secrets", wrong)
            code, _, err = call("list")
            assert code == 1 and expected in err and len(err.splitlines()) == 1, err
        kube.delete("secrets", "tiphys-s3")
        code, _, err = call("list")
        assert code == 1 and "no Secret tiphys-s3 in namespace tiphys" in err
    finally:
        kube.create("secrets", secret(s3))


def test_counts_sizes_and_durations_are_formatted_compactly() -> None:
    counts = [0, 999, 1000, 9949, 9999, 99_999, 999_499, 999_999, 3_700_000, 10**18]
    assert [number(item) for item in counts] == [
        "0",
        "999",
        "1.0k",
        "9.9k",
        "10k",
        "100k",
        "999k",
        "1.0M",
        "3.7M",
        "1000P",
    ]
    assert (size(5), size(1_500_000)) == ("5 B", "1.5 MB")
    assert [seconds(item) for item in (0.4, 41.2, 600, 9000)] == ["0s", "41s", "10m", "2.5h"]


@pytest.mark.slow
def test_other_namespaces_and_earlier_clusters_are_named(s3):
    assert "namespace" not in call("list")[1]
    with closing(bucket_of(s3.environment())) as bucket, ExitStack() as cleanup:
        model = Manifest.parse(bucket.get("backups/shop-20261001-023000/tiphys.json"))
        theirs = replace(model, name="shop-20260902-000000", namespace="billing")
        earlier = replace(model, name="shop-20260901-000000", gtid_executed="e:1")
        for manifest in (theirs, earlier):
            bucket.put(key := f"backups/{manifest.name}/tiphys.json", manifest.dump())
            cleanup.callback(bucket.delete, key)
        _, out, _ = call("list", "-c", "shop")
        assert f"Backups of other namespaces:\n  billing: {theirs.name}\n" in out
        _, out, _ = call("list", "-c", "shop", "--from-namespace=tiphys")
        assert earlier.name in out and theirs.name not in out
        assert f"{theirs.name} (namespace billing)" in call("show", "typo", "-c", "shop")[2]

        warning = call("show", "latest", "-c", "shop")[2]
        assert earlier.name in warning
        cleanup.callback(bucket.delete, f"verifications/{earlier.name}/released")
        assert call(*warning.splitlines()[-1].split()[2:])[0] == 0
        assert earlier.name not in call("show", "latest", "-c", "shop")[2]
