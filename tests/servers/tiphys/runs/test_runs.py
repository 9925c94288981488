"""Tests of the CLI's run commands against the API server and the gateway.

No workflow engine is running, so the tests write each run's status themselves.
"""

import asyncio
import json
import os
import re
import signal
import subprocess
import sys
from collections.abc import Iterator
from contextlib import nullcontext
from datetime import datetime
from pathlib import Path

import boto3
import pytest
import yaml
from click.shell_completion import ShellComplete

from steps.drills.faults.registry import FAULTS
from tests.help import PROJECT
from tests.help.local.apiserver import ApiServer
from tests.help.local.gateway import (
    DRILL,
    create,
    objects,
    secret,
    start_gateway,
    template,
    with_webhook_port,
    workflows,
)
from tests.help.local.platform import free_network, running
from tests.help.tiphys.runs_cli import ENDED, call, node, put_run
from tiphys.cli import cli
from tiphys.local.process.settings import Settings
from tiphys.local.s3.credentials import load_or_make
from tiphys.local.s3.state import wait_until_ready
from tiphys.runs import reports

REAL_DRILL = PROJECT / "manifests/base/workflows/failover-drill.yaml"


@pytest.fixture(scope="module")
def platform(api: ApiServer) -> Settings:
    settings = with_webhook_port(api)
    create(settings.home, objects())
    create(settings.home, {"workflowtemplates": [yaml.safe_load(REAL_DRILL.read_text())]})
    return settings


def test_submit_creates_a_workflow_and_prints_only_the_requested_format(platform: Settings) -> None:
    done = call(platform, "submit", "test-drill", "-p", "cluster=demo", "-p", "note=a=b", "-o", "json")
    result = json.loads(done.stdout)
    assert done.returncode == 0 and result["spec"]["workflowTemplateRef"] == {"name": "test-drill"}
    assert result["spec"]["arguments"]["parameters"] == [
        {"name": "cluster", "value": "demo"},
        {"name": "note", "value": "a=b"},
    ]
    assert result["metadata"]["name"] in workflows(platform.home)
    named = call(platform, "submit", "test-drill", "-p", "cluster=demo", "--name", "mine", "-o", "name")
    assert named.stdout == "mine\n"
    again = call(platform, "submit", "test-drill", "-p", "cluster=demo", "--name", "mine")
    assert again.returncode == 1 and "already exists" in again.stderr


@pytest.mark.variation
@pytest.mark.parametrize(
    ("args", "expected"),
    [
        (["test-dril", "-p", "cluster=demo"], "did you mean test-drill?"),
        (["test-drill"], "cluster is missing and has no default; add -p cluster=..."),
        (["test-drill", "-p", "clutser=demo"], "no parameter 'clutser' (did you mean cluster?)"),
        (["test-drill", "-p", "cluster=demo", "-p", "fault=crahs"], "fault=crahs is not one of: crash"),
        (["test-drill", "-p", "cluster={{workflow.name}}"], "which Argo would expand"),
        (["test-drill", "-p", "cluster"], "expected NAME=VALUE"),
        (["test-drill", "-p", "cluster=a", "-p", "cluster=b"], "cluster is set twice"),
        (["test-drill", "-p", "cluster=demo", "--name", "No_name"], "is not a valid name"),
    ],
)
@pytest.mark.parametrize("command", ["submit", "trigger"])
def test_invalid_parameters_are_rejected_before_a_run_is_created(
    platform: Settings, command: str, args: list[str], expected: str
) -> None:
    if command == "trigger" and "--name" in args:
        pytest.skip("trigger names a run by its key")
    before = set(workflows(platform.home))
    done = call(platform, command, *args)
    assert done.returncode == 1 and expected in done.stderr and done.stderr.count("\n") == 2
    assert set(workflows(platform.home)) == before


@pytest.mark.variation
@pytest.mark.parametrize(
    ("args", "expected"),
    [
        ([], f"add -p fault={'|'.join(FAULTS)} (Fault to inject"),
        (["cluster="], "cluster= must not be empty: at most 28 characters"),
        (["cluster=No_name"], "cluster=No_name is not a cluster name"),
        (["writers=0"], "writers=0 is not an integer from 1 to 32"),
        (["writers=four"], "writers=four is not an integer from 1 to 32"),
        (["max-write-downtime-seconds="], "must not be empty"),
        (["dry-run=maybe"], "dry-run=maybe is not one of: true, false"),
        (["fault=kill-router"], "(did you mean router-kill?)"),
    ],
)
@pytest.mark.parametrize("command", [["submit"], ["submit", "--dry-run"], ["trigger"]])
def test_values_are_validated_with_the_rules_of_the_steps(
    platform: Settings, command: list[str], args: list[str], expected: str
) -> None:
    pairs = [part for word in args for part in ("-p", word)]
    done = call(platform, *command, "failover-drill", *pairs)
    assert done.returncode == 1 and expected in done.stderr and done.stderr.count("\n") == 2


def test_templates_command_lists_templates_and_their_parameters(platform: Settings) -> None:
    listed = call(platform, "templates").stdout.splitlines()
    assert listed[0].split() == ["NAME", "ABOUT"]
    assert [line.split()[0] for line in listed[1:] if line[0] != " "] == ["failover-drill", "test-drill"]
    about = "Injects a fault and measures how long writes stop"
    assert about in " ".join(" ".join(listed).split()) and max(map(len, listed)) <= 80
    page = call(platform, "templates", "failover-drill").stdout
    assert f"fault[required;{'|'.join(FAULTS)}]Faulttoinject" in "".join(page.split())
    assert "  writers  [default 4; an integer from 1 to 32]\n" in page
    assert page.endswith("Run it: tiphys submit failover-drill -p cluster=... -p fault=... --wait\n")
    as_json = json.loads(call(platform, "templates", "failover-drill", "-o", "json").stdout)
    assert as_json[0]["name"] == "cluster" and as_json[0]["default"] is None
    assert "did you mean failover-drill?" in call(platform, "templates", "failover-dril").stderr


def test_template_name_used_as_a_command_suggests_submit(platform: Settings) -> None:
    assert (
        "restore is a runbook, not a command. Run it with `tiphys submit restore -p ...`"
        in call(platform, "restore").stderr
    )
    assert "did you mean backups?" in call(platform, "backps").stderr


def test_runs_are_listed_newest_first(platform: Settings) -> None:
    outputs = {"parameters": [{"name": "verdict", "value": "PASS"}]}
    put_run(platform, "listed", "Succeeded", [], outputs=outputs)
    lines = call(platform, "runs", "--limit", "200").stdout.splitlines()
    row = next(line for line in lines if line.startswith("listed "))
    assert lines[0].split() == ["NAME", "TEMPLATE", "PHASE", "AGE", "TOOK", "VERDICT"]
    name, template_name, phase, age, took, verdict = row.split()
    assert (name, template_name, phase, took, verdict) == ("listed", "test-drill", "Succeeded", "1m05s", "PASS")
    assert age.endswith("s") and not any(line.endswith(" ") for line in lines)
    assert len(call(platform, "runs", "--limit", "1", "-o", "name").stdout.splitlines()) == 1
    assert {"name": "listed", "verdict": "PASS"}.items() <= {
        item["name"]: item for item in json.loads(call(platform, "runs", "--limit", "200", "-o", "json").stdout)
    }["listed"].items()


def test_cron_workflow_can_be_submitted_immediately(platform: Settings) -> None:
    spec = {
        "entrypoint": "go",
        "arguments": {"parameters": [{"name": "age", "value": "5"}]},
        "templates": [{"name": "go", "container": {"image": "localhost/host:1", "command": ["true"]}}],
    }
    meta = {"name": "sweep", "namespace": "tiphys"}
    cron = {"apiVersion": "argoproj.io/v1alpha1", "kind": "CronWorkflow", "metadata": meta}
    create(platform.home, {"cronworkflows": [{**cron, "spec": {"schedules": ["0 0 1 1 *"], "workflowSpec": spec}}]})
    for args in (("sweep",), ("cronwf/sweep", "-p", "age=7")):
        done = call(platform, "submit", *args, "-o", "name")
        assert done.returncode == 0 and done.stdout.startswith("sweep-"), done.stderr
        result = workflows(platform.home)[done.stdout.strip()]
        assert result["metadata"]["labels"]["workflows.argoproj.io/cron-workflow"] == "sweep"
        age = "7" if len(args) > 1 else "5"
        assert result["spec"] == {**spec, "arguments": {"parameters": [{"name": "age", "value": age}]}}
    assert "has no parameter 'agee'" in call(platform, "submit", "sweep", "-p", "agee=7").stderr
    assert "expected the name of a runbook, or cronwf/NAME" in call(platform, "submit", "x/sweep").stderr
    assert "has no runbook sweeep" in call(platform, "submit", "sweeep").stderr


def test_dry_run_help_says_that_it_only_validates_parameters(platform: Settings) -> None:
    expected = " ".join(call(platform, "submit", "--help").stdout.split())
    assert "Validate the parameters without starting a run." in expected and "-p dry-run=true" in expected


def test_internal_template_is_not_listed(platform: Settings) -> None:
    meta = {"name": "start-nothing", "namespace": "tiphys", "labels": {"tiphys.dev/internal": "true"}}
    spec = {"templates": [{"name": "go", "container": {"image": "localhost/host:1", "command": ["true"]}}]}
    create(
        platform.home,
        {
            "workflowtemplates": [
                {"apiVersion": "argoproj.io/v1alpha1", "kind": "WorkflowTemplate", "metadata": meta, "spec": spec}
            ]
        },
    )
    done = call(platform, "templates", "nope")
    assert "has no runbook nope; it has:" in done.stderr and "failover-drill" in done.stderr
    assert "start-nothing" not in done.stderr and "start-nothing" not in call(platform, "templates").stdout


def test_submit_and_trigger_require_a_template(platform: Settings) -> None:
    for command in ("submit", "trigger"):
        done = call(platform, command)
        assert done.returncode == 1 and "`tiphys runbooks`" in done.stderr and "failover-drill" in done.stderr


def test_dry_run_creates_no_workflow(platform: Settings) -> None:
    before = set(workflows(platform.home))
    done = call(platform, "submit", "test-drill", "-p", "cluster=demo", "--dry-run")
    assert done.returncode == 0 and "nothing was started" in done.stdout
    lines = done.stdout.splitlines()[1:]
    assert lines[:4] == ["  cluster=demo", "  fault=crash", "  max-lost-writes=0", "  budget=30"]
    assert set(workflows(platform.home)) == before


def set_unreachable_proxy(patch: pytest.MonkeyPatch) -> None:
    for name in ("http_proxy", "https_proxy", "HTTP_PROXY", "HTTPS_PROXY"):
        patch.setenv(name, "http://127.0.0.1:9")
    patch.delenv("no_proxy", raising=False)


@pytest.fixture(scope="module")
def gateway(platform: Settings) -> Iterator[None]:
    """A running gateway. It must ignore the unreachable HTTP proxy that is set in its environment."""
    with pytest.MonkeyPatch.context() as patch:
        set_unreachable_proxy(patch)
        process = start_gateway(platform)
    yield
    process.terminate()
    process.wait(60)


@pytest.mark.usefixtures("gateway")
def test_trigger_goes_through_the_webhook_with_a_key(platform: Settings) -> None:
    args = ("trigger", "test-drill", "-p", "cluster=demo", "--key", "k1")
    first, second = call(platform, *args), call(platform, *args)
    assert first.stdout.startswith("test-drill-k1 started"), first.stderr
    assert second.stdout.startswith("test-drill-k1 already exists")
    other = call(platform, *args, "-p", "fault=switchover")
    assert other.returncode == 1 and "(409)" in other.stderr and "Idempotency-Key" in other.stderr
    shown = call(platform, "trigger", "test-drill", "-p", "cluster=demo", "-o", "json")
    labels = json.loads(shown.stdout)["metadata"]["labels"]
    assert labels["tiphys.dev/trigger"] == "webhook"
    assert call(platform, *args[:4], "--key", "Not a key").returncode == 1


@pytest.mark.usefixtures("gateway")
def test_loopback_requests_bypass_the_http_proxy(platform: Settings, monkeypatch: pytest.MonkeyPatch) -> None:
    set_unreachable_proxy(monkeypatch)
    posted = call(platform, "trigger", "test-drill", "-p", "cluster=demo", "--key", "past-the-proxy")
    assert posted.stdout.startswith("test-drill-past-the-proxy started"), posted.stderr


def test_wait_shows_each_change_and_the_outputs(platform: Settings) -> None:
    outputs = {"parameters": [{"name": "lost-writes", "value": "0"}, {"name": "verdict", "value": "PASS"}]}
    nodes = [
        node("good", "Steps"),
        node("group", "StepGroup", parent="good"),
        node("drill", "Steps", parent="good"),
        node("measure", parent="drill"),
    ]
    put_run(platform, "good", "Succeeded", nodes, outputs=outputs)
    done = call(platform, "wait", "good")
    assert done.returncode == 0, done.stderr
    assert done.stdout.splitlines() == ["verdict      PASS", "lost-writes  0"]
    ended = f"{datetime.fromisoformat(ENDED).astimezone():%H:%M:%S}"
    assert f"{ended} measure Succeeded after 1m05s" in done.stderr and "group" not in done.stderr
    assert [line.split()[1] for line in done.stderr.splitlines()] == ["measure", "good"]
    order = [line.split()[1] for line in call(platform, "wait", "good", "--verbose").stderr.splitlines()]
    assert order == ["measure", "drill", "good"], "a parent must be reported after its steps"
    whole = json.loads(call(platform, "wait", "good", "-o", "json").stdout)
    assert whole["status"]["outputs"] == outputs


def test_wait_for_a_failed_run_exits_with_1_and_prints_the_reason(platform: Settings) -> None:
    nodes = [
        node("bad", "Steps", "Failed"),
        node("measure", "Retry", "Failed", "bad", children=["measure(0)", "measure(1)"]),
        node("measure(0)", phase="Failed", parent="bad", message="exit code 75"),
        node("measure(1)", phase="Failed", parent="bad", message="exit code 20"),
    ]
    put_run(platform, "bad", "Failed", nodes)
    done = call(platform, "wait", "bad")
    assert done.returncode == 1
    assert done.stderr.count("exit code 20") == 1 and "bad Failed after 1m05s: measure failed" in done.stderr
    assert "measure(0)" not in done.stderr
    assert done.stderr.endswith("bad failed; see `tiphys logs bad -n tiphys`\n")
    nodes.append(node("late", outputs={"artifacts": [{"name": "report", "s3": {"key": "runs/bad/report.html"}}]}))
    put_run(platform, "bad", "Failed", nodes)
    assert "see `tiphys report bad -n tiphys` and `tiphys logs bad -n tiphys`" in call(platform, "wait", "bad").stderr


def test_wait_follows_a_run_to_its_end(platform: Settings) -> None:
    put_run(platform, "going", "Running", [node("going", "Steps", "Running"), node("one", "Pod", "Running", "going")])
    command = [sys.executable, "-m", "tiphys.cli", "--home", str(platform.home), "wait", "going", "--timeout", "60"]
    command.append("--verbose")
    with subprocess.Popen(command, stderr=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as process:
        assert process.stderr is not None
        seen = [process.stderr.readline(), process.stderr.readline()]
        assert "going Running" in seen[0] and "one Running" in seen[1]
        put_run(platform, "going", "Succeeded", [node("going", "Steps"), node("one", parent="going")])
        assert process.wait(30) == 0
        assert "one Succeeded after 1m05s" in process.stderr.read()


@pytest.mark.variation
def test_interrupted_wait_says_that_the_run_continues(platform: Settings) -> None:
    put_run(platform, "left-alone", "Running", [])
    command = [sys.executable, "-m", "tiphys.cli", "--home", str(platform.home), "wait", "left-alone"]
    environment = {key: value for key, value in os.environ.items() if key != "KUBECONFIG"}
    with subprocess.Popen(command, stderr=subprocess.PIPE, text=True, env=environment) as process:
        assert process.stderr is not None
        assert "left-alone Running" in process.stderr.readline()
        process.send_signal(signal.SIGINT)
        rest = process.stderr.read()
        assert process.wait(30) == 130
    after = "Follow it with `tiphys wait left-alone -n tiphys`, or stop it with `tiphys stop left-alone -n tiphys`"
    assert rest == f"left-alone is still running. {after}\n"


@pytest.mark.usefixtures("fast_clock")
def test_wait_fails_on_timeout_or_unknown_run(platform: Settings) -> None:
    put_run(platform, "endless", "Running", [])
    late = call(platform, "wait", "endless", "--timeout", "0.5")
    assert late.returncode == 1 and "has not ended within 0.5 s and is still Running" in late.stderr
    assert "`tiphys wait endless -n tiphys`" in late.stderr and "`tiphys stop endless -n tiphys`" in late.stderr
    nothing = call(platform, "wait", "nothing-there")
    assert nothing.returncode == 1 and "no run nothing-there" in nothing.stderr and "the newest are" in nothing.stderr


@pytest.mark.parametrize("command", ["wait", "logs", "report", "stop", "terminate", "resume", "templates", "submit"])
def test_empty_or_path_like_name_is_rejected(platform: Settings, command: str) -> None:
    for name in ("", "a/../b"):
        done = call(platform, command, name)
        expected = (f"{name!r} is not a valid ", f"{name!r}: expected the name of a runbook")
        error = done.stderr.splitlines()[-1]
        assert done.returncode == 1 and error.startswith(tuple(f"Error: {each}" for each in expected))
    elsewhere = call(platform, command, "x", "-n", "../kube-system")
    assert elsewhere.returncode == 1 and "'../kube-system' is not a valid namespace name" in elsewhere.stderr


def test_missing_report_error_suggests_the_logs(platform: Settings) -> None:
    put_run(platform, "no-report", "Failed", [])
    done = call(platform, "report", "no-report")
    assert done.returncode == 1 and "has no report: it is Failed; see `tiphys logs no-report -n tiphys`" in done.stderr


def test_unwritable_report_path_error_names_the_option(
    platform: Settings, monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    page = node("written", outputs={"artifacts": [{"name": "report", "s3": {"key": "runs/written/report.html"}}]})
    put_run(platform, "written", "Succeeded", [page])
    monkeypatch.setattr(reports, "reports_bucket", lambda *_: nullcontext())
    done = call(platform, "report", "written", "--out", "/proc/nowhere")
    assert done.returncode == 1 and "/proc/nowhere cannot be written" in done.stderr and "with --out" in done.stderr

    (tmp_path / "report.html").write_text("the page")
    monkeypatch.setattr(reports, "fetch", lambda *_: [tmp_path / "report.html"])
    done = call(platform, "report", "written", "--html", "/proc/nowhere.html")
    assert (
        done.returncode == 1 and "/proc/nowhere.html cannot be written" in done.stderr and "with --html" in done.stderr
    )


def test_logs_reports_a_deleted_pod_or_unknown_step(platform: Settings) -> None:
    put_run(platform, "old", "Succeeded", [node("old-1", parent="old"), node("old", "Steps")])
    done = call(platform, "logs", "old")
    assert done.returncode == 0 and "pod old-run-1 was deleted" in done.stdout
    wrong = call(platform, "logs", "old", "--step", "mesure")
    assert wrong.returncode == 1 and "no step mesure in this run; it has: old-1" in wrong.stderr


@pytest.mark.usefixtures("fast_clock")
def test_home_option_overrides_the_environment(platform: Settings, tmp_path: Path) -> None:
    there = call(platform, "--home", str(platform.home), "wait", "x", kubeconfig="/nowhere")
    assert "no run x in namespace tiphys" in there.stderr
    empty = call(platform, "--home", str(tmp_path), "wait", "x", kubeconfig=str(platform.kubeconfig))
    assert empty.stderr.startswith(f"Error: there is no kubeconfig {tmp_path}/kubeconfig; start a platform with")
    other = call(platform, "--home", str(tmp_path), "wait", "x", "--kubeconfig", str(platform.kubeconfig))
    assert "no run x" in other.stderr, "--kubeconfig must override --home"


@pytest.mark.usefixtures("fast_clock")
def test_unreachable_cluster_error_names_the_source_of_the_kubeconfig(platform: Settings, tmp_path: Path) -> None:
    silent = tmp_path / "config"
    silent.write_text(platform.kubeconfig.read_text().replace(platform.api_host, f"127.{free_network()}.0.1"))
    done = call(platform, "wait", "x", kubeconfig=str(silent))
    problem = "does not respond (Connection refused)"
    assert f"{problem}; the kubeconfig is {silent} (it is set by $KUBECONFIG; run `unset KUBECONFIG`" in done.stderr
    done = call(platform, "wait", "x", "--kubeconfig", str(silent))
    assert f"{problem}; check the kubeconfig {silent}" in done.stderr


@pytest.mark.usefixtures("fast_clock")
def test_missing_or_invalid_kubeconfig_is_a_one_line_error(platform: Settings) -> None:
    missing = call(platform, "wait", "x", kubeconfig="/nowhere")
    assert missing.returncode == 1
    assert missing.stderr.startswith(
        "Error: there is no kubeconfig /nowhere; it is set by $KUBECONFIG; run `unset KUBECONFIG`"
    )
    typed = call(platform, "wait", "x", "--kubeconfig", "/nowhere", kubeconfig="/elsewhere")
    assert typed.stderr.startswith("Error: there is no kubeconfig /nowhere; start a platform with `tiphys up`")
    for number, text in enumerate(("", "just text", "[1, 2]", "a: {")):
        file = platform.home / f"kubeconfig-{number}"
        file.write_text(text)
        useless = call(platform, "wait", "x", kubeconfig=str(file))
        expected = (
            f"Error: (the kubeconfig {file} cannot be read: |{file} is not a valid kubeconfig; ).*unset KUBECONFIG.*\n"
        )
        assert useless.returncode == 1 and re.fullmatch(expected, useless.stderr), text
    both = call(platform, "wait", "x", kubeconfig=f"{platform.home / 'absent'}:{platform.kubeconfig}")
    assert "no run x" in both.stderr


def test_report_output_is_labelled_as_an_s3_key(platform: Settings) -> None:
    outputs = {"parameters": [{"name": "report", "value": "runs/a/report.html"}, {"name": "verdict", "value": "PASS"}]}
    put_run(platform, "keyed", "Succeeded", [], outputs=outputs)
    assert call(platform, "wait", "keyed").stdout.splitlines() == [
        "verdict          PASS",
        "report (S3 key)  runs/a/report.html",
    ]


@pytest.mark.variation
@pytest.mark.usefixtures("versitygw")
def test_report_is_downloaded_from_s3(platform: Settings) -> None:
    with running("tiphys.local.s3", platform):
        assert asyncio.run(wait_until_ready(platform.home, 60)).phase == "ready"
        keys = load_or_make(platform)
        client = boto3.client(
            "s3",
            endpoint_url=keys.endpoint,
            region_name=keys.region,
            aws_access_key_id=keys.access_key,
            aws_secret_access_key=keys.secret_key,
        )
        files = {"report.html": b"<h1>good</h1>", "report.json": b'{"verdict": "PASS"}', "measurement.json": b"{}"}
        result = []
        for file, body in files.items():
            client.put_object(Bucket=keys.bucket, Key=f"runs/reported/{file}", Body=body)
            result.append({"name": file.replace(".", "-"), "s3": {"key": f"runs/reported/{file}"}})
        known = {"parameters": [{"name": "report", "value": "runs/reported/report.html"}]}
        put_run(platform, "reported", "Succeeded", [node("r", outputs={"artifacts": result})], outputs=known)
        out = platform.home / "out"
        done = call(platform, "report", "reported", "--out", str(out))
        assert done.returncode == 0, done.stderr
        assert done.stdout.splitlines() == [str(out / "report.html"), str(out / "report.json")]
        assert (out / "report.html").read_bytes() == files["report.html"]
        as_json = call(platform, "report", "reported", "--out", str(out), "--json")
        assert json.loads(as_json.stdout) == {"verdict": "PASS"}
        page = platform.home / "page.html"
        call(platform, "report", "reported", "--out", str(out), "--html", str(page))
        assert page.read_bytes() == files["report.html"]


def test_sample_template_and_secret_have_the_expected_fields() -> None:
    assert template(DRILL)["spec"]["arguments"]["parameters"][0] == {"name": "cluster"}
    assert secret()["data"]["token"]


def test_cluster_can_be_given_with_c(platform: Settings) -> None:
    assert "cluster=demo" in call(platform, "submit", "test-drill", "-c", "demo", "--dry-run").stdout
    assert "set twice" in call(platform, "submit", "test-drill", "-c", "demo", "-p", "cluster=other").stderr
    assert "not installed in namespace default" in call(platform, "submit", "backup", "-n", "default").stderr
    assert call(platform, "runbooks").stdout == call(platform, "templates").stdout != ""


@pytest.mark.parametrize(
    ("words", "expected"),
    [
        (["test-d"], "test-drill"),
        (["test-drill", "-p", "fa"], "fault="),
        (["test-drill", "-p", "fault=cr"], "fault=crash"),
    ],
)
def test_shell_completes_runbooks_parameters_and_choices(platform, monkeypatch, words, expected):
    monkeypatch.setenv("KUBECONFIG", str(platform.home / "kubeconfig"))
    completion = ShellComplete(cli, {}, "tiphys", "_TIPHYS_COMPLETE")
    assert [each.value for each in completion.get_completions(["submit", *words[:-1]], words[-1])] == [expected]
