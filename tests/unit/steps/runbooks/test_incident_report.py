"""Tests of the incident report's page, archive, timeline and removal of secrets."""

import base64
import json
import tarfile
from dataclasses import replace
from pathlib import Path

import pytest

from steps.cluster.model.operator.log import own_lines
from steps.orchestration.incident_analysis import report, timeline
from steps.orchestration.incident_analysis.cause import diagnose
from steps.orchestration.incident_analysis.evidence import Evidence, Gap
from steps.orchestration.incident_analysis.redact import Redactor, inline_secrets, secret_values
from tests.help.runbooks.incidents import GROUP, PODS, real


@pytest.mark.parametrize(
    "text",
    [
        "CREATE USER a IDENTIFIED BY 'hunter2'",
        "alter user a identified with caching_sha2_password by 'x' replace 'hunter2'",
        "CREATE USER a IDENTIFIED BY\n  'hunter2",
        "SET PASSWORD FOR 'a'@'%' = 'hunter2'",
        "CHANGE REPLICATION SOURCE TO SOURCE_PASSWORD = 'it''s hunter2', SOURCE_PORT=1",
        "mysql://admin:p@ss/hunter2@demo-0:3306",
        "exporter:hunter2@(localhost:3306)/",
        "MYSQL_PWD=hunter2 mysql",
        "mysqladmin -uroot -phunter2 ping",
        "--password=hunter2",
        "{'user': 'a', 'password': 'my hunter2'}",
        r'{"body": "{\"rootPassword\": \"my hunter2\"}"}',
        "aws_secret_access_key = hunter2",
        "Authorization: Bearer hunter2",
        "https://s3.example/x?X-Amz-Signature=hunter2&y=1",
        "-----BEGIN RSA PRIVATE KEY-----\nhunter2\n-----END RSA PRIVATE KEY-----",
    ],
)
def test_text_that_looks_like_a_secret_is_removed(text: str) -> None:
    assert "hunter2" not in Redactor().text(text) and "[removed]" in Redactor().text(text)


def test_real_logs_without_secrets_are_not_changed() -> None:
    denied = "Access denied for user 'root'@'10.0.0.1' (using password: YES)"
    for text in (*real("shutdown").logs.values(), denied):
        assert Redactor(["art"]).text(text) == text


def test_values_of_a_secret_are_removed_in_every_encoding_but_user_names_stay() -> None:
    values = {"rootUser": "root", "rootPassword": "a/b'c\"d&e", "credentials": "[x]\nk = 0123456789abcdefXYZ\n"}
    secret = {"data": {key: base64.b64encode(value.encode()).decode() for key, value in values.items()}}
    text = f"root a/b'c\"d&e a%2Fb%27c%22d%26e a/b''c\"d&e {secret['data']['rootPassword']} 0123456789abcdefXYZ"
    assert Redactor(secret_values(secret)).text(text) == "root" + " [removed]" * 5


def written(evidence: Evidence, folder: Path, redactor: Redactor, reason: str = "") -> dict[str, str]:
    document = report.document(evidence, diagnose(evidence), [], reason, "run-1", redactor)
    (folder / "report.html").write_text(report.render(document))
    (folder / "report.json").write_text(json.dumps(document))
    report.write_archive(folder / "a.tar.gz", evidence, redactor, sorted(folder.glob("report.*")))
    with tarfile.open(folder / "a.tar.gz") as archive:
        return {entry.name.partition("/")[2]: archive.extractfile(entry).read().decode() for entry in archive}


def with_crash_query(query: str) -> Evidence:
    evidence = real("abort")
    logs = {
        run: f"{text}Query (7f00): {query}\n" if "got signal" in text else text for run, text in evidence.logs.items()
    }
    return replace(evidence, logs=logs)


def test_no_secret_reaches_the_page_or_the_archive(tmp_path: Path) -> None:
    evidence = with_crash_query("SELECT 'known<hunter2>', 'inline-hunter2'; CREATE USER a IDENTIFIED BY 'hunter2'")
    for obj in (evidence.resource, *evidence.servers):
        copies = ("kubectl.kubernetes.io/last-applied-configuration", "kopf.zalando.org/last-handled-configuration")
        obj["metadata"]["annotations"] = dict.fromkeys((*copies, "tiphys.dev/drill"), '{"x": "hunter2"}')
    evidence.resource["spec"]["mycnf"] = "[mysqld]\n# hunter2\nldap_bind_root_pwd=hunter2\nmax_connections=77\n"
    variables = [{"name": "A", "value": "hunter2"}, {"name": "API_TOKEN", "value": "inline-hunter2"}]
    evidence.servers[0]["spec"]["containers"][0] |= {"env": variables, "args": ["hunter2"]}
    evidence.events[-1]["message"] = "probe said known<hunter2>"
    member = replace(evidence.members["demo-0"], errors=["known<hunter2>"])
    evidence = replace(
        evidence,
        members={**evidence.members, "demo-0": member},
        operator_log="[2026-12-26 09:03:40,000] kopf.objects [ERROR   ] demo-0 known<hunter2>\n",
        error_logs={"demo-0": f"2026-12-26T09:03:41Z 0 [Error] [MY-1] [Repl] {'x' * 380} known<hunter2>\n"},
        gaps=[Gap("Events", "known<hunter2>")],
    )
    redactor = Redactor({"known<hunter2>"} | inline_secrets(evidence.servers))
    files = written(evidence.after(evidence), tmp_path, redactor, "known<hunter2>")
    assert [name for name, text in files.items() if "hunter" in text or "known&lt;" in text] == []
    assert "max_connections=77" in files["objects/innodbcluster.json"] and "first/objects/pods.json" in files


def test_query_of_a_crash_dump_is_text_in_the_page_and_stays_out_of_the_summary(tmp_path: Path) -> None:
    files = written(with_crash_query("INSERT INTO t VALUES ('<script>alice')"), tmp_path, Redactor(), "<img src=x>")
    page, document = files["report.html"], json.loads(files["report.json"])
    assert "&lt;script&gt;alice" in page and "<script" not in page and "<img" not in page
    assert "alice" not in document["summary"] + document["advice"]


def test_page_shows_gtid_sets_and_gaps_and_makes_no_claim_about_writes(tmp_path: Path) -> None:
    evidence = real("delete")
    behind = replace(evidence.members["demo-2"], executed=f"{GROUP}:1-20")
    page = written(replace(evidence, members={**evidence.members, "demo-2": behind}), tmp_path, Redactor())[
        "report.html"
    ]
    assert f"{GROUP}:1-20" in page and "this one lacks: 7" in page and "Log of the deleted pod demo-2" in page
    assert "cannot tell whether a write was lost" in page


def test_timeline_folds_what_several_members_log_and_hides_retries() -> None:
    evidence = real("abort")
    rows = timeline.build(evidence, diagnose(evidence).at)
    assert [row.at for row in rows] == sorted(row.at for row in rows)
    notable = {row.text: row for row in rows if row.tone != timeline.ROUTINE}
    assert notable["Member with address demo-1 has become unreachable."].subjects == ["demo-0", "demo-2"]
    assert "mysqld got signal 6" in notable and len(notable) < 20
    assert any(row.count > 3 and row.tone == timeline.ROUTINE for row in rows if "Failed to establish" in row.text)


def test_timeline_keeps_equal_messages_apart_if_they_mark_different_changes() -> None:
    evidence = real("healthy")
    rows = timeline.build(evidence, evidence.since)
    assert sorted(row.subjects for row in rows if row.text.startswith("This server was declared")) == [
        [p] for p in PODS
    ]


OWN = [
    "[2026-12-18 03:00:00,509] kopf.objects [INFO    ] diag instance demo-1 --> InstanceDiagStatus.ONLINE",
    "[2026-12-18 03:00:00,510] kopf.objects [INFO    ] demo: all={<MySQLPod demo-0>}",
    "2026-12-18 03:00:01: Info: About to connect to MySQL at: mysql://a@demo-1.demo-instances.team-a.svc.cluster.local",
    "[2026-12-18 03:00:02,000] kopf.objects [INFO    ] [team-a/demo-0] Handler 'on_pod_event' succeeded.",
]
FOREIGN = [
    "diag instance demo-2-0 --> ONLINE",
    "diag instance my-demo-1 --> ONLINE",
    "cluster demo2: a demo of something",
    "[team-a/shop] copies demo-0",
    "mysql://a@shop-1.shop-instances.demo.svc.cluster.local",
    "Handler 'on_pod_event' succeeded.",
]


def test_operator_log_keeps_only_the_lines_of_this_cluster() -> None:
    assert own_lines("\n".join(FOREIGN + OWN), "team-a", "demo").splitlines() == OWN


@pytest.mark.parametrize("namesake", ["demo-0.demo-instances.team-b.svc", "[team-b/demo] x", "monitoring team-b/demo"])
def test_lines_without_a_namespace_are_dropped_if_another_team_uses_the_name(namesake: str) -> None:
    assert own_lines("\n".join([*OWN, namesake]), "team-a", "demo").splitlines() == OWN[2:]


def test_cause_is_still_found_if_no_certificate_is_verified(tmp_path: Path) -> None:
    evidence = replace(real("abort", online=()), unverified=PODS, tls_advice="Replace the certificate.")
    files = written(evidence, tmp_path, Redactor())
    document = json.loads(files["report.json"])
    assert document["cause"] == "crashed" and not document["is_over"]
    assert document["advice"].startswith("Replace the certificate.") and "Read the crash dump" in document["advice"]
    assert "0 of 3 members ONLINE" not in files["report.html"]


def test_rejected_certificate_of_one_server_is_in_the_advice(tmp_path: Path) -> None:
    evidence = replace(real("abort", online=PODS[:2]), unverified=PODS[2:], tls_advice="Replace the certificate.")
    document = json.loads(written(evidence, tmp_path, Redactor())["report.json"])
    assert "Replace the certificate." in document["advice"] and "the primary is demo-0" in document["state"]
    assert "demo-2 could not be queried" in document["state"]
