"""Tests of doctor's quota check, with the error messages of Kubernetes's admission plugins."""

from functools import cache

import pytest

from steps.clients.kube.errors import Forbidden
from tiphys.doctor import check_quota
from tiphys.errors import ToolError
from tiphys.install import pack


@cache
def objects():
    return pack.load(pack.InstallOptions(), "tiphys").objects


class Namespace:
    namespace = "tiphys"

    def __init__(self, refusal=None, quotas=("team",)):
        self.refusal, self.quotas, self.pods = refusal, quotas, []

    def call(self, method, path, body=None, query=None):
        if method == "GET":
            return {"items": [{"metadata": {"name": name}} for name in self.quotas if path.endswith("quotas")]}
        assert query == {"dryRun": "All"}
        self.pods.append(body["spec"])
        if self.refusal:
            raise self.refusal
        return body


def forbidden(text):
    return Forbidden(f'not allowed (403): pods "x" is forbidden: {text}; ask for the permission, or use another one')


def test_namespace_without_limits_gets_no_dry_run():
    namespace = Namespace(quotas=())
    assert list(check_quota.check(namespace, objects())) == [] and namespace.pods == []


def test_each_size_is_tried_once_with_the_containers_that_argo_adds():
    namespace = Namespace()
    assert [finding.level for finding in check_quota.check(namespace, objects())] == ["ok"]
    shapes = {
        tuple(item["name"] for item in pod.get("initContainers", []) + pod["containers"]) for pod in namespace.pods
    }
    assert shapes == {("init", "wait", "main"), ("main",), ("main", "reloader", "metrics")}
    assert len({repr(pod) for pod in namespace.pods}) == len(namespace.pods)


@pytest.mark.parametrize(
    ("error", "level", "ending"),
    [
        (forbidden("failed quota: team: must specify limits.cpu for: wait"), "error", "limits.cpu for: wait"),
        (forbidden("maximum memory usage per Container is 1Gi, but limit is 2Gi"), "error", "limit is 2Gi"),
        (ToolError("spec.containers[1].resources.requests: must be less than cpu limit"), "error", "cpu limit"),
        (forbidden("exceeded quota: team, requested: pods=1, used: pods=9, limited: pods=9"), "warning", "pods=9"),
        (forbidden('User "ann" cannot create resource "pods"'), "warning", "use another one"),
    ],
)
def test_refusal_is_reported_once(error, level, ending):
    (finding,) = check_quota.check(Namespace(error), objects())
    assert finding.level == level and finding.text.endswith(ending)
