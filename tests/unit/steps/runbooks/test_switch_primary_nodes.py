"""Tests of which node conditions keep a member from becoming the primary."""

import json
from types import SimpleNamespace

import pytest

from steps.clients.kube.errors import Forbidden
from steps.runbooks.switch_primary.nodes import node_problem


@pytest.mark.parametrize(
    ("conditions", "problem"),
    [
        pytest.param({"KernelReady": "True", "NetworkingReady": "True"}, "", id="eks"),
        pytest.param({"SysctlChanged": "True", "KernelDeadlock": "False"}, "", id="gke"),
        pytest.param({"EtcdIsVoter": "True"}, "", id="k3s"),
        ({"SomethingElseReady": "False"}, ""),
        ({"DiskPressure": "True", "KernelDeadlock": "True"}, "its node n1 has DiskPressure, KernelDeadlock"),
        ({"KernelReady": "False"}, "its node n1 has KernelReady=False"),
    ],
)
def test_only_known_conditions_are_problems(conditions, problem):
    listed = [{"type": name, "status": status} for name, status in {"Ready": "True", **conditions}.items()]
    kube = SimpleNamespace(get=lambda *_: {"status": {"conditions": listed}})
    assert node_problem(kube, "n1") == problem


def test_default_installation_is_not_told_to_repair_its_roles(capsys):
    def refuse(*_):
        raise Forbidden("Apply the Tiphys RBAC manifests again.")

    assert node_problem(SimpleNamespace(get=refuse), "n1") == ""
    logged = json.loads(capsys.readouterr().err)
    assert (logged["level"], logged["why"]) == ("info", "the optional node permissions are not granted")
