"""Tests that extract the custom runbook example from docs/python-api.md and run it."""

import re
import subprocess
import sys

import pytest
import yaml

from steps import api
from steps.cluster.locks import cluster_lock
from steps.core import advice
from tests.help import PROJECT
from tests.help.scenarios.shop_writers import connect
from tests.help.waiting import eventually
from workflows.building.containers import IMAGE

pytestmark = pytest.mark.both_versions

PAGE = PROJECT / "docs/python-api.md"


def install_example(platform, page, folder):
    """Create the template of a page's example, with the image and the path that the local platform needs."""
    for code, name in re.findall(r"```python\n(# (\S+)\n.*?)```", page.read_text(), re.DOTALL):
        code = re.sub(r"registry\.example\.com/[a-z-]+:1", IMAGE, code).replace("/app/", f"{folder}/")
        (folder / name).write_text(code)
    [template] = folder.glob("*_template.py")
    manifest = subprocess.check_output([sys.executable, template], cwd=folder, text=True)
    platform.kube.create("workflowtemplates", yaml.safe_load(manifest))


@pytest.mark.variation
@pytest.mark.parametrize(
    ("release", "runbook", "outputs"),
    [("0.4.0", "analyze-tables", {"tables": "1"}), ("0.5.0", "freeze-schema", {"summary": "The schema is read-only."})],
)
def test_example_of_an_earlier_release_runs_unchanged(platform, demo, tmp_path, release, runbook, outputs):
    install_example(platform, PROJECT / f"tests/data/examples/python-api-{release}.txt", tmp_path)
    with connect(platform, demo) as connection:
        api.query(connection, "CREATE SCHEMA example")
        try:
            api.query(connection, "CREATE TABLE example.t (id INT PRIMARY KEY)")
            assert outputs.items() <= platform.succeeds(runbook, cluster=demo, schema="example").outputs.items()
        finally:
            api.query(connection, "ALTER SCHEMA example READ ONLY = 0")
            api.query(connection, "DROP SCHEMA example")
            platform.kube.delete("workflowtemplates", runbook)


@pytest.mark.variation
def test_the_documented_runbook_plans_rolls_back_and_gives_advice(platform, demo, tmp_path):
    def is_read_only():
        return "READ ONLY = 1" in api.query(connection, "SHOW CREATE SCHEMA `custom runbook`")[0][1]

    install_example(platform, PAGE, tmp_path)
    credentials = api.root_credentials(platform.kube, platform.kube.cluster(demo))
    primary = api.read_topology(platform.kube, demo).primary
    script, target = tmp_path / "freeze_schema.py", {"cluster": demo, "schema": "custom runbook"}
    with api.session(primary.address, primary.port, credentials) as connection:
        assert "Correct the parameter schema" in platform.run("freeze-schema", **target).outputs["next"]
        api.query(connection, "CREATE SCHEMA `custom runbook`")
        try:
            planned = platform.succeeds("freeze-schema", **target, dry_run=True)
            assert "1. make custom runbook read-only" in planned.outputs["summary"] and not is_read_only()
            documented = script.read_text()
            script.write_text(documented.replace("is_read_only=True", "is_read_only=False"))  # `verify` now fails.
            assert "is not read-only" in platform.logs(platform.run("freeze-schema", **target)) and not is_read_only()
            script.write_text(documented)
            run = platform.succeeds("freeze-schema", **target)
            assert is_read_only()
        finally:
            api.query(connection, "ALTER SCHEMA `custom runbook` READ ONLY = 0")
            api.query(connection, "DROP SCHEMA `custom runbook`")
            platform.kube.delete("workflowtemplates", "freeze-schema")
    assert [each.runbook for each in advice.loads(run.outputs["next"])] == ["backup"]
    assert cluster_lock.read(platform.kube.cluster(demo)) is None


STEP = """
from steps import api

RUNBOOK = api.Declaration(name="paint", rollback="paint:roll_back")

def roll_back(kube, cluster, lock):
    kube.label("innodbclusters", cluster, {"colour": lock.previous_state["colour"]})

@api.step("paint")
@api.target_options
@api.option("--workflow", required=True, help="Workflow.")
@api.option("--seconds", type=int, default=0, help="Time until the step fails.")
def paint(namespace: str, cluster: str, workflow: str, seconds: int) -> None:
    "Change a label, and then fail."
    kube = api.connect_kube(namespace)
    with api.hold_lock(kube, cluster, workflow, RUNBOOK.name, state={"colour": None}):
        kube.label("innodbclusters", cluster, {"colour": "red"})
        list(api.poll(seconds, 1))
        raise api.StepError("out of paint")

if __name__ == "__main__":
    paint()
"""
TEMPLATE = """
import paint
from workflows import api

texts = dict.fromkeys(("title", "summary", "description"), "Paint")
parameters = api.workflow_parameters([paint.paint])
with api.runbook("paint", **texts, parameters=parameters, declaration=paint.RUNBOOK) as template:
    api.container(paint.paint, program=["python", paint.__file__])
template.to_dict()
print(template.to_yaml())
"""


@pytest.mark.variation
def test_custom_rollback_runs_in_the_exit_handler_and_reap_never_skips_it(platform, demo, tmp_path):
    def state():
        cluster = platform.kube.cluster(demo)
        return cluster["metadata"]["labels"].get("colour"), cluster_lock.read(cluster) is not None

    (tmp_path / "paint.py").write_text(STEP)
    manifest = subprocess.check_output([sys.executable, "-c", TEMPLATE], cwd=tmp_path, text=True)
    platform.kube.create("workflowtemplates", yaml.safe_load(manifest))
    failed = platform.run("paint", cluster=demo)
    assert "out of paint" in platform.logs(failed) and state() == (None, False), platform.logs(failed)

    name = platform.submit("paint", cluster=demo, seconds=600)
    eventually(lambda: state() == ("red", True), "the label to change")
    assert platform.tiphys("terminate", name).returncode == 0
    platform.ended(name)
    reaped = platform.run("reap-once")
    assert reaped.phase == "Failed" and "TIPHYS_ROLLBACK=paint:roll_back" in platform.logs(reaped)
    assert state() == ("red", True)

    command = [sys.executable, "-m", "steps.cli", "drill-undo", "--namespace=tiphys", f"--cluster={demo}"]
    variables = {"TIPHYS_ROLLBACK": "paint:roll_back", "STEP_OUTPUTS": str(tmp_path)}
    environment = platform.environment | variables
    subprocess.run([*command, f"--workflow={name}"], cwd=tmp_path, env=environment, check=True)
    assert state() == (None, False)
    platform.kube.delete("workflowtemplates", "paint")
