"""Tests that the reference matches the templates, and that the docs' links, commands and parameters are valid."""

import ast
import re
import shlex
from collections.abc import Iterator
from importlib.metadata import version
from pathlib import Path
from typing import Any

import click
import pytest
import yaml

from tests.help import PROJECT
from tests.help.workflows.rendered_templates import built
from tiphys.cli import cli
from tiphys.install import upstream
from tiphys.reference.pages import runbook_page, runbooks_page, settings_page

FOLDERS = (
    "bench",
    "docs",
    "eventsources",
    "examples",
    "images",
    "manifests",
    "sensors",
    "steps",
    "tiphys",
    "workflows",
)
FILES = sorted(
    path
    for path in [*PROJECT.iterdir(), *(path for folder in FOLDERS for path in (PROJECT / folder).rglob("*"))]
    if path.suffix in {".md", ".py", ".yaml", ".toml", ".json"} or path.name in {"Makefile", "Dockerfile"}
)
every_page = pytest.mark.parametrize(
    "page", [path for path in FILES if path.suffix == ".md"], ids=lambda path: str(path.relative_to(PROJECT))
)


def template(name: str, **spec: Any) -> dict[str, Any]:
    about = {"workflows.argoproj.io/description": f"Does {name}."}
    return {"kind": "WorkflowTemplate", "metadata": {"name": name, "annotations": about}, "spec": spec}


def test_parameters_and_outputs_are_listed_under_their_template() -> None:
    parameters = [
        {"name": "cluster", "description": "Which | one."},
        {"name": "mood", "value": "calm", "enum": ["calm", "wild"], "description": "How."},
        {"name": "limit", "value": ""},
        {"name": "loud", "value": "false", "enum": ["true", "false"], "description": "Say more."},
        {"name": "backup", "value": "latest", "description": "Which backup."},
    ]
    outputs = {
        "parameters": [{"name": "inner"}, {"name": "v", "globalName": "verdict", "description": "PASS or FAIL."}]
    }
    earlier = {"parameters": [{"name": "v", "globalName": "verdict", "description": "Of an earlier step."}]}
    drill = template(
        "drill", arguments={"parameters": parameters}, templates=[{"outputs": earlier}, {"outputs": outputs}]
    )
    index = runbooks_page([template("zebra", templates=[]), drill])
    assert index.index("## drill") < index.index("(runbooks/drill.md)") < index.index("## zebra")
    page = runbook_page(drill)
    assert "Does drill." in page
    assert "| `cluster` | **required** | Which \\| one. |" in page
    assert "| `mood` | `calm` | How. One of `calm`, `wild`. |" in page
    assert "| `limit` | (empty) |" in page
    assert "| `loud` | `false` | Say more. |" in page
    assert "runbooks.md#rules" not in page, "the index has rules only for declared runbooks"
    assert "| `verdict` | PASS or FAIL. |" in page
    assert "earlier step" not in page, "the last step that writes an output provides its description"
    assert "| `backup` | `latest` | Which backup. Required in webhook calls. |" in page
    assert "inner" not in page
    assert "## Schedules" not in index


def test_cron_workflow_is_listed_with_its_schedule() -> None:
    cron = {
        "kind": "CronWorkflow",
        "metadata": {"name": "reap", "annotations": {"workflows.argoproj.io/description": "Cleans\nup."}},
        "spec": {"schedules": ["*/5 * * * *"], "timezone": "UTC"},
    }
    assert "| `reap` | `*/5 * * * *` UTC | Cleans up. |" in runbooks_page([cron])


def test_full_description_replaces_the_short_description() -> None:
    drill = template("drill", templates=[])
    drill["metadata"]["annotations"]["tiphys.dev/about"] = "Does it.\n\nAnd more.\n"
    page = runbook_page(drill)
    assert "Does it.\n\nAnd more.\n" in page
    assert "Does drill." not in page


def test_every_log_event_is_listed_with_its_level() -> None:
    assert "| `step-failed` | error | " in (PROJECT / "docs/log-events.md").read_text()


def test_settings_are_listed_with_their_installed_value() -> None:
    settings = {"kind": "ConfigMap", "metadata": {"name": "tiphys-settings"}, "data": {"s3-checksum": "md5"}}
    page = settings_page([settings])
    assert re.search(r"^\| `s3-checksum` \| [^|]+ \| `md5` \|$", page, re.MULTILINE)
    assert re.search(r"^\| `bucket` \| [^|]+ \|$", page, re.MULTILINE)


@pytest.fixture(scope="module")
def source() -> str:
    """The text of the code and the manifests, without the reference of settings."""
    folders = {"eventsources", "manifests", "sensors", "steps", "tiphys", "workflows"}
    paths = [path for path in FILES if path.relative_to(PROJECT).parts[0] in folders]
    return "\n".join(path.read_text() for path in paths if not path.match("reference/settings.yaml"))


def documented_keys() -> set[str]:
    return set(re.findall(r"^\| `([^`]+)` \|", settings_page([]), re.MULTILINE))


def domain_keys(source: str) -> set[str]:
    """Return the labels and annotations in `source`. A variable ending is written as on the page."""
    keys = set(re.findall(r"(?:\w+\.)?tiphys\.dev/[a-z][a-z-]*", source.replace("{DOMAIN}", "tiphys.dev/")))
    return {key + "ORDINAL" if key.endswith("-") else key for key in keys}


def test_settings_page_has_exactly_the_labels_and_annotations_of_the_source(source: str) -> None:
    documented = {key for key in documented_keys() if "tiphys.dev/" in key}
    composed_at_run_time = {"secrets.tiphys.dev/NAME", "tiphys.dev/verify-backup"}
    assert domain_keys(source) | composed_at_run_time == documented


def test_settings_page_has_exactly_the_environment_variables_of_the_source(source: str) -> None:
    variables = set(re.findall(r'"((?:TIPHYS|STEP|S3)_[A-Z0-9_]+)"', source))
    variables.discard("TIPHYS_ONLY_ASKS")  # This is a value of sql_mode.
    assert variables == {key for key in documented_keys() if re.match("(TIPHYS|STEP|S3)_", key)}


def test_settings_page_has_every_key_that_templates_or_steps_read(source: str) -> None:
    referenced = re.findall(r"(?:configMap|secret)KeyRef:\n(?: +name: .+\n)? +key: ([\w-]+)\n", source)
    constants = re.findall(r"^(?:\w+, )*(?:\w+_)?SETTINGS?(?:, \w+)* = (\"[a-z].*)", source, re.MULTILINE)
    installed = yaml.safe_load((PROJECT / "manifests" / "base" / "settings.yaml").read_text())["data"]
    keys = {*referenced, *installed, *re.findall(r'"([\w-]+)"', " ".join(constants))}
    assert {"accessKey", "clone-networks", "argo-ui-url"} <= keys
    page = settings_page([])
    assert [key for key in sorted(keys) if f"`{key}`" not in page] == []


def exists(link: str, origin: Path) -> bool:
    """Return whether a link in the file `origin` points to an existing file and heading."""
    name, _, anchor = link.partition("#")
    target = origin.parent / name if name else origin
    if not anchor or not target.exists():
        return target.exists()
    headings = re.findall(r"^#+ (.+)", target.read_text(), re.MULTILINE)
    return anchor in {re.sub(r"[^\w -]", "", heading).lower().replace(" ", "-") for heading in headings}


def commands(page: Path, program: str) -> Iterator[list[str]]:
    """Yield the arguments of each call of `program` in code blocks, inline code and command substitutions."""
    text = page.read_text().replace("\\\n", " ")
    for pattern in (rf"^ *(?:\$ )?{program} (.+)", rf"`{program}\s([^`]+)`", rf"\$\({program} ([^)]+)\)"):
        for line in re.findall(pattern, text, re.MULTILINE):
            yield shlex.split(re.split(r" (?:&&|\|) ", line)[0], comments=True)


@every_page
def test_links_point_to_existing_files_and_headings(page: Path) -> None:
    links = re.findall(r"\]\((?!https?:)([^)\s]+)\)", page.read_text())
    assert [link for link in links if not exists(link, page)] == []


def test_pages_named_in_source_exist() -> None:
    named = [(path, link) for path in FILES for link in re.findall(r"docs/[\w-]+\.md(?:#[\w-]+)?", path.read_text())]
    assert named
    assert [(path, link) for path, link in named if not exists(link, PROJECT / "README.md")] == []


def test_index_and_navigation_have_the_same_pages_in_each_part() -> None:
    navigation = (PROJECT / "mkdocs.yml").read_text().partition("\nnav:")[2].replace("repository/", "../")
    parts = {
        text.partition(":")[0]: set(re.findall(r"\S+\.md", text)) - {"README.md"}
        for text in navigation.split("\n  - ")[1:]
    }
    sections = (PROJECT / "docs" / "README.md").read_text().split("\n## ")[1:]
    assert {text.partition("\n")[0]: set(re.findall(r"\]\(([^)#]+)", text)) for text in sections} == parts
    assert re.findall(r"^\| \[([\w ]+)\]", (PROJECT / "README.md").read_text(), re.MULTILINE) == list(parts)
    listed = {"README.md"}.union(*parts.values())
    assert [page.name for page in (PROJECT / "docs").glob("*.md") if page.name not in listed] == []


def test_no_parameter_says_twice_that_a_webhook_cannot_set_it() -> None:
    rows = runbook_page(built("restore")).splitlines()
    assert max(row.count("Cannot be set through a webhook.") for row in rows) == 1


@every_page
def test_commands_and_their_options_exist(page: Path) -> None:
    for words in commands(page, "tiphys"):
        command: click.Command | None = cli
        rest = list(words)
        while isinstance(command, click.Group) and rest and not rest[0].startswith("-"):
            command = command.get_command(click.Context(command), rest.pop(0))
        assert command, words
        options = command.get_params(click.Context(command, **cli.context_settings))
        known = {name for option in options for name in option.opts + option.secondary_opts}
        assert {word.partition("=")[0] for word in rest if word.startswith("-")} <= known, words


@every_page
def test_make_targets_exist(page: Path) -> None:
    targets = re.findall(r"^([\w-]+):", (PROJECT / "Makefile").read_text(), re.MULTILINE)
    assert [words for words in commands(page, "make") if words[0] not in targets] == []


@every_page
def test_examples_pass_valid_parameters_to_their_runbook(page: Path) -> None:
    for words in commands(page, "tiphys"):
        if words[0] not in {"submit", "trigger"} or len(words) < 2 or not words[1][0].islower():
            continue
        if (page.name, words[1]) == ("python-api.md", "freeze-schema"):
            continue  # This example runbook is defined only in python-api.md, so it has no manifest.
        example = PROJECT / f"examples/pipelines/{words[1]}.yaml"
        template = yaml.safe_load(example.read_text()) if example.exists() else built(words[1])
        arguments = template["spec"].get("arguments", {})
        known = {parameter["name"]: parameter for parameter in arguments.get("parameters", [])}
        given = dict(words[index + 1].split("=", 1) for index, word in enumerate(words) if word == "-p")
        given |= {"cluster": words[words.index("-c") + 1]} if "-c" in words else {}
        required = {name for name, parameter in known.items() if "value" not in parameter}
        assert required <= given.keys() <= known.keys(), words
        assert all(value in known[name].get("enum", [value]) for name, value in given.items()), words


ON_THE_LOCAL_PLATFORM = {"quickstart.md", "local-platform.md"}
WITHOUT_NAMESPACE = re.compile(r"kubectl (cordon|drain|apply -k|patch pv )|-n argo")


def test_examples_for_a_real_cluster_use_the_same_namespace_and_cluster():
    wrong = []
    for page in [PROJECT / "README.md", *(PROJECT / "docs").glob("*.md")]:
        text = re.sub(r"## Try it locally.*?\n## ", "", page.read_text().replace("\\\n", " "), flags=re.DOTALL)
        if page.name in ON_THE_LOCAL_PLATFORM or text.startswith("<!-- Rendered"):
            continue
        for command in re.findall(r"^ *(?:\$ )?((?:tiphys|kubectl|helm) .+)", text, re.MULTILINE):
            clusters = re.findall(r"(?:cluster=|innodbcluster |-c (?!mysql|'))([\w-]+)", command)
            has_namespace = "-n orders" in command or WITHOUT_NAMESPACE.search(command)
            if not has_namespace or set(clusters) - {"shop", "shop2", "copy", "staging", "pr-17"}:
                wrong.append((page.name, command))
    assert wrong == []


def test_files_that_the_architecture_names_exist():
    text = (PROJECT / "docs/architecture.md").read_text()
    paths = re.findall(r"`((?:steps|tiphys|workflows|sensors|eventsources|tests)/[a-z_/.-]+)`", text)
    assert paths and [path for path in paths if not (PROJECT / path).exists()] == []


def has_string(source: str, text: str) -> bool:
    """Return whether a string of a module contains `text`. Parsing is slow, so first look for the words."""
    if not all(word in source for word in re.findall(r"\w+", text)):
        return False
    constants = [node.value for node in ast.walk(ast.parse(source)) if isinstance(node, ast.Constant)]
    return any(isinstance(value, str) and text in value for value in constants)


def test_messages_quoted_in_troubleshooting_exist_in_the_source() -> None:
    first_cells = re.findall(r"^\| (.+?) \|", (PROJECT / "docs" / "troubleshooting.md").read_text(), re.MULTILINE)
    quotes = {quote for cell in first_cells for quote in re.findall(r"`([^`]+)`", cell)}
    quotes.discard("too many open files")  # This message comes from the operating system, not from Tiphys.
    parts = {part.strip() for quote in quotes for part in quote.split("...")}
    sources = [path.read_text() for folder in ("steps", "tiphys") for path in (PROJECT / folder).rglob("*.py")]
    assert parts and [part for part in sorted(parts) if not any(has_string(each, part) for each in sources)] == []


def test_architecture_example_is_taken_from_the_source() -> None:
    files = [*(PROJECT / "steps/runbooks/rolling_restart").glob("*.py"), PROJECT / "workflows/rolling_restart.py"]
    source = "\n".join(file.read_text() for file in files)
    blocks = re.findall(r"```python\n(.*?)```", (PROJECT / "docs/architecture.md").read_text(), re.DOTALL)
    lines = [line.strip().removesuffix(" ...") for block in blocks for line in block.splitlines()]
    assert blocks and [line for line in lines if line not in source and "..." not in line] == []


@pytest.mark.parametrize("page", ["README.md", "docs/install.md"])
def test_install_instructions_have_the_required_versions_and_the_current_image_tag(page: str) -> None:
    text = (PROJECT / page).read_text()
    oldest = {"Kubernetes": upstream.KUBERNETES_OLDEST, **{part.name: part.oldest for part in upstream.ALL}}
    argo = [problem.fixed for problem in upstream.WORKFLOWS.problems if problem.is_fatal]
    assert " or ".join(f"{'.'.join(map(str, numbers))}+" for numbers in argo) in text
    oldest[upstream.WORKFLOWS.name] = min(argo)
    for name, numbers in oldest.items():
        assert re.search(rf"{name}(?:[^|]* \|)? {'.'.join(map(str, numbers))}\+", text), name
    assert set(re.findall(r"tiphys-step:(\S+)", text)) == {version("tiphys")}


def test_figures_in_the_readme_are_those_of_the_benchmarks() -> None:
    def seconds(text: str) -> set[float]:
        return {round(float(number), 1) for number in re.findall(r"([\d.]+) s\b", text)}

    figures = seconds((PROJECT / "README.md").read_text().partition("## Figures")[2])
    assert figures and figures <= seconds((PROJECT / "docs/benchmarks.md").read_text())


def test_readme_has_few_figures_and_one_is_a_loss() -> None:
    rows = re.findall(r"\| ([\d.]+) s \| [^|]+: ([\d.]+) s \|", (PROJECT / "README.md").read_text())
    assert 3 <= len(rows) <= 4
    assert any(float(ours) > float(theirs) for ours, theirs in rows)


def test_runbooks_are_listed_by_property() -> None:
    folder = PROJECT / "manifests/base/workflows"
    manifests = [yaml.safe_load((folder / f"{name}.yaml").read_text()) for name in ("backup", "repair-cluster")]
    page = runbooks_page(manifests)
    for label in ("are dry runs by default", "need approval in production", "webhooks and GitHub cannot start"):
        assert f"| {label} | `repair-cluster` |" in page
    for label in ("have no dry run", "webhooks and GitHub can start"):
        assert f"| {label} | `backup` |" in page


def test_flow_shows_nested_parallel_and_conditional_steps() -> None:
    def step(name: str, template: str = "pod", **fields: str) -> dict[str, str]:
        return {"name": name, "template": template, **fields}

    templates = [
        {"name": "main", "steps": [[step("check")], [step("work", "inner", when="x")]]},
        {"name": "inner", "steps": [[step("a"), step("b")], [step("again", "inner", when="x")]]},
        {"name": "end", "steps": [[step("undo", when="x")]]},
        {"name": "pod"},
    ]
    page = runbook_page(template("backup", entrypoint="main", onExit="end", templates=templates))
    assert "```text\nstart → check\n      → [work → a + b]\nexit  → [undo]\n```" in page
