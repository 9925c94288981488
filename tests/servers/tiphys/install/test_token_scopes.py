"""Tests of the value `tokenScopes` in the installer, the chart and the commands that read a token."""

import json

import pytest

from eventsources.scopes import ANNOTATION, SCOPES
from tests.help.http_server import Quiet, serving
from tests.help.tiphys.helm import CHART, by_name, helm, of_kind, parse
from tests.help.tiphys.install import ARGO, connect, install, named, small_pack, tiphys
from tests.help.workflows.rendered_templates import built
from tiphys.doctor import check_tokens
from tiphys.install import pack

pytestmark = [pytest.mark.variation, pytest.mark.usefixtures("small_pack")]

__all__ = ["helm", "small_pack"]

ROUTES = {"alerts": "alertmanager", "harmless": "backup", "changes": "scale-cluster"}
SOURCES = [named(ARGO, "EventSource", "runbooks")]
RBAC_GROUP = "rbac.authorization.k8s.io"


def install_scopes(options, *scopes, code=0):
    return install(f"{options} --events --values -", stdin=json.dumps({"tokenScopes": scopes}), code=code)


def accepted(kube, source="runbooks"):
    """Return the token that the installed EventSource expects for each scope."""
    routes = kube.get("eventsources", source)["spec"]["webhook"]
    return {scope: kube.secret(routes[name]["authSecret"]["name"])["token"] for scope, name in ROUTES.items()}


def printed(namespace):
    return {scope: tiphys(f"token -n {namespace} --scope {scope}").strip() for scope in SCOPES}


def sent_by_trigger(kube, runbook):
    headers = []

    class Webhook(Quiet):
        def do_POST(self):
            self.rfile.read(int(self.headers["Content-Length"]))
            headers.append(self.headers["Authorization"])
            self.send_response(200)
            self.end_headers()

    kube.create_object(named(ARGO, "WorkflowTemplate", runbook, spec=built(runbook)["spec"]))
    with serving(Webhook) as port:
        tiphys(f"trigger {runbook} -c shop -n {kube.namespace} --url http://127.0.0.1:{port}")
    return headers[0].removeprefix("Bearer ")


def test_scopes_can_be_turned_on_and_off_and_the_common_token_stays(api, monkeypatch):
    kube = connect(api, monkeypatch, "orders")
    install("-n orders --events")
    common = accepted(kube)["changes"]
    assert "has a new token" in install_scopes("-n orders", "alerts", "harmless")
    tokens = accepted(kube)
    assert len(set(tokens.values())) == 3
    assert printed("orders") == tokens
    assert sent_by_trigger(kube, "backup") == tokens["harmless"]
    assert sent_by_trigger(kube, "rolling-restart") == tokens["changes"] == common

    assert list(check_tokens.check(kube, SOURCES)) == []
    kube.delete_object(named("v1", "Secret", "tiphys-webhook-alerts"))
    (finding,) = check_tokens.check(kube, SOURCES)
    assert "no Secret tiphys-webhook-alerts" in str(finding)
    assert "no Secret tiphys-webhook-alerts" in tiphys("token -n orders --scope alerts", code=1)

    install_scopes("-n orders")
    assert printed("orders") == accepted(kube) == dict.fromkeys(SCOPES, common)


def test_first_installation_gives_alerts_their_own_token(api, monkeypatch):
    kube = connect(api, monkeypatch, "first")
    install("-n first --kit")
    assert "Alertmanager needs the one in Secret tiphys-webhook-alerts" in install("-n first --events")
    tokens = accepted(kube)
    assert tokens["alerts"] != tokens["harmless"] == tokens["changes"]
    assert printed("first") == tokens
    assert not list(check_tokens.check(kube, SOURCES))
    install("-n first --values -", stdin=json.dumps({"commonLabels": {"team": "dba"}}))
    assert accepted(kube) == tokens


def test_upgrade_keeps_the_token_that_alertmanager_has(api, monkeypatch):
    kube = connect(api, monkeypatch, "older")
    install_scopes("-n older")
    kube.patch("configmaps", "tiphys-install", {"data": {"values": None}})
    kube.patch("configmaps", "tiphys-settings", {"metadata": {"annotations": {ANNOTATION: None}}})
    (common,) = set(accepted(kube).values())
    install("-n older")
    assert printed("older") == accepted(kube) == dict.fromkeys(SCOPES, common)
    (finding,) = check_tokens.check(kube, SOURCES)
    assert "can also start runbooks" in str(finding)
    install_scopes("-n older", "alerts")
    assert not list(check_tokens.check(kube, SOURCES))


@pytest.mark.parametrize(
    ("annotations", "secret"),
    [(None, "tiphys-webhook-alerts"), ({}, "tiphys-webhook"), ({ANNOTATION: "alerts"}, "tiphys-webhook-alerts")],
    ids=["new", "one token", "own token"],
)
def test_chart_separates_alerts_unless_an_existing_webhook_has_one_token(own_api, helm, annotations, secret):
    if annotations is not None:
        with own_api.connect() as kube:
            role = {"apiGroup": RBAC_GROUP, "kind": "Role", "name": "tiphys-events"}
            binding = named(f"{RBAC_GROUP}/v1", "RoleBinding", "tiphys-events", roleRef=role)
            kube.create("configmaps", {"metadata": {"name": "tiphys-settings", "annotations": annotations}})
        own_api.kubectl("create", "-n", "tiphys", "-f", "-", given=json.dumps(binding))
    words = ["template", "tiphys", CHART, helm.image, "--namespace=tiphys", "--dry-run=server"]
    words += ["--disable-openapi-validation", "--take-ownership"]
    rendered = parse(helm.run(*words, values={"events": {"enabled": True}}, kubeconfig=own_api.settings.kubeconfig))
    routes = rendered["EventSource", "runbooks"]["spec"]["webhook"]
    assert [routes[name]["authSecret"]["name"] for name in ("alertmanager", "backup")] == [secret, "tiphys-webhook"]


def test_all_scopes_on_a_shared_bus(api, monkeypatch):
    bus = connect(api, monkeypatch, "bus")
    bus.create_object(named(ARGO, "EventBus", "default", spec={"jetstream": {"version": "2.10.10"}}))
    install_scopes("-n blog --events-namespace bus", *SCOPES)
    assert printed("blog") == accepted(bus, "tiphys-blog-runbooks")
    assert "add --scope" in tiphys("token -n blog", code=1)


def test_unknown_scope_is_refused(api, monkeypatch, helm):
    connect(api, monkeypatch, "typo")
    assert "tokenScopes[0] cannot be 'alert'" in install_scopes("-n typo", "alert", code=2)
    assert "tokenScopes" in helm.text({"tokenScopes": ["alert"]}, ok=False)


@pytest.mark.parametrize("bus", ["", "bus"])
def test_chart_applies_the_scopes_as_the_installer_does(helm, bus):
    values = {"tokenScopes": ["alerts", "changes"]}
    rendered = helm.objects({**values, "events": {"enabled": True, "namespace": bus}})
    options = pack.InstallOptions(values=json.dumps(values), events_namespace=bus)
    installed = by_name(pack.load(options, "team-a").objects)
    for source in of_kind(installed, "EventSource"):
        assert rendered["EventSource", source["metadata"]["name"]]["spec"] == source["spec"]
    for objects in (rendered, installed):
        assert objects["ConfigMap", "tiphys-settings"]["metadata"]["annotations"][ANNOTATION] == "alerts,changes"
