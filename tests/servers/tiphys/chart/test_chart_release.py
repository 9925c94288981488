"""Tests of `helm install`, `upgrade`, `rollback` and `uninstall` against the local API server."""

import base64
import json
from typing import Any

import pytest

from tests.help.local.apiserver import ApiServer
from tests.help.tiphys.helm import CHART, Helm, helm

__all__ = ["helm"]

CORE = "/api/v1/namespaces/team-a"
ARGO = "/apis/argoproj.io/v1alpha1/namespaces/team-a"
MIB = 1024 * 1024


def call(api: ApiServer, method: str, path: str, body: Any = None) -> Any:
    headers = {"Content-Type": "application/merge-patch+json"} if method == "PATCH" else {}
    status, answer = api.request(method, path, body and json.dumps(body).encode(), headers)
    assert status < 300, answer
    return json.loads(answer)


@pytest.mark.soak
def test_upgrade_and_rollback_keep_the_kill_switch_and_the_journals(helm: Helm, own_api: ApiServer) -> None:
    def run(*words: Any, **values: Any) -> str:
        return helm.run(*words, "-n", "team-a", values=values, kubeconfig=own_api.settings.kubeconfig)

    def data(name: str) -> dict[str, str]:
        return call(own_api, "GET", f"{CORE}/configmaps/{name}")["data"]

    def versions(plural: str) -> list[int]:
        return [int(item["metadata"]["resourceVersion"]) for item in call(own_api, "GET", f"{ARGO}/{plural}")["items"]]

    call(own_api, "POST", "/api/v1/namespaces", {"metadata": {"name": "team-a"}})
    everything = {"events": {"enabled": True}, "nodePermissions": {"enabled": True}}
    notes = run("install", "tiphys", CHART, helm.image, "--disable-openapi-validation", **everything)
    assert "tiphys doctor -n team-a" in notes and "0.2.0" not in notes
    assert max(versions("workflowtemplates")) < min(versions("cronworkflows"))
    release = call(own_api, "GET", f"{CORE}/secrets/sh.helm.release.v1.tiphys.v1")["data"]["release"]
    assert len(base64.b64decode(release)) < MIB * 0.75, "the release is close to the size limit of a Secret"

    changes = {
        "tiphys-settings": {"drills": "off"},
        "tiphys-drills": {"drill-1": "{}"},
        "tiphys-calendar": {"weekly": "2026-01-07"},
    }
    for name, entries in changes.items():
        call(own_api, "PATCH", f"{CORE}/configmaps/{name}", {"data": entries})

    def lost() -> list[str]:
        return [name for name, entries in changes.items() if not entries.items() <= data(name).items()]

    old_stream = {"streamConfig": "replicas: 1\nmaxBytes: 134217728\n"}
    call(own_api, "PATCH", f"{ARGO}/eventbus/default", {"spec": {"jetstream": old_stream}})

    # Add a label, so that the upgrade has to update all three ConfigMaps.
    changed = {"events": {"enabled": True}, "settings": {"max-concurrent-runs": 8}, "commonLabels": {"team": "a"}}
    run("upgrade", "tiphys", CHART, "--disable-openapi-validation", **changed)
    assert data("tiphys-settings")["max-concurrent-runs"] == "8"
    assert old_stream.items() <= call(own_api, "GET", f"{ARGO}/eventbus/default")["spec"]["jetstream"].items()
    assert lost() == []
    assert call(own_api, "GET", "/apis/rbac.authorization.k8s.io/v1/clusterrolebindings")["items"] == []

    run("rollback", "tiphys")
    assert data("tiphys-settings")["max-concurrent-runs"] == "4"
    assert lost() == []

    # Keep the release history, because the local API server rejects the protobuf request that Helm sends to delete it.
    run("uninstall", "tiphys", "--keep-history")
    assert versions("workflowtemplates") == versions("cronworkflows") == []
    assert "deletionTimestamp" not in call(own_api, "GET", CORE)["metadata"]
