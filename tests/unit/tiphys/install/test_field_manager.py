"""Tests that Flux keeps the fields that users set with the commands in the manual and in messages."""

import re

from steps.clients.kube.kubectl import FIELD_MANAGER_OPTION, kubectl
from tests.help import PROJECT
from tiphys.clients.objects import MANAGER

SETS_A_FIELD = re.compile(
    r"kubectl .*((label|annotate) .*(innodbcluster|namespace|configmap) .*=|patch configmap tiphys-settings)"
)


def test_neither_flux_nor_the_installer_takes_over_the_fields() -> None:
    manager = kubectl("label innodbcluster demo a=b").rpartition(" --field-manager=")[2]
    assert manager != MANAGER and not manager.startswith(("kubectl", "before-first-apply", "kustomize-controller"))


def test_every_command_that_sets_a_label_or_a_setting_names_the_field_manager() -> None:
    patterns = ("README.md", "docs/*.md", "charts/tiphys/templates/*", "steps/**/*.py", "tiphys/**/*.py")
    texts = [path.read_text().replace("\\\n", " ") for pattern in patterns for path in PROJECT.glob(pattern)]
    commands = [
        line for text in texts for line in text.splitlines() if "kubectl " in line and SETS_A_FIELD.search(line)
    ]
    assert commands
    assert [line for line in commands if FIELD_MANAGER_OPTION not in line] == []
