"""Tests of the runbooks that change the spec, on a real server whose InnoDBCluster is managed by Argo CD."""

import signal
from collections.abc import Iterator
from typing import Any

import pytest

from steps.cluster.locks import cluster_lock
from steps.cluster.model.client import Kube
from steps.cluster.model.config.stored import EXTRA_KEY
from steps.core.errors import Refused, StepError
from steps.runbooks.scale_cluster.step import scale_cluster
from steps.runbooks.set_config.step import set_config
from steps.runbooks.upgrade_cluster.step import check_upgrade, upgrade_cluster
from tests.help.cluster.group_cluster import make_pod
from tests.help.drills.journal import make_book
from tests.help.local.apiserver import object_of
from tests.help.mysql.group import ROOT, Server
from tests.help.mysql.releases import INSTALLED, PREVIOUS

MYCNF = "[mysqld]\nlong_query_time = 10\n"
SPEC = {"secretName": "demo-secret", "instances": 1, "router": {"instances": 0}, "mycnf": MYCNF, "version": PREVIOUS}
TRACKED = {"argocd.argoproj.io/tracking-id": "shop:mysql.oracle.com/InnoDBCluster:tiphys/demo"}
UPGRADE = {"backup_max_age": "0", "accept": None, "measure": False, "allow_outage": True, "version": INSTALLED}


@pytest.fixture(autouse=True)
def managed(server: Server, kube: Kube) -> Iterator[None]:
    if kube.find("innodbclusters", "demo") is None:
        make_book(kube)
        kube.create("secrets", object_of("Secret", "demo-secret", stringData={"rootPassword": ROOT.password}))
        kube.create("configmaps", object_of("ConfigMap", "demo-initconf", data={EXTRA_KEY: MYCNF}))
        kube.create("innodbclusters", object_of("InnoDBCluster", "demo", "mysql.oracle.com/v2", spec=SPEC))
        kube.annotate("innodbclusters", "demo", TRACKED)
        make_pod(kube, "demo-0", server.address, "mysqld", "mysql", "node-0")
        containers = [{"name": "mysql", "image": f"localhost/host:{PREVIOUS}"}]
        kube.patch("pods", "demo-0", {"spec": {"containers": containers}})
        template = {"metadata": {"labels": {"a": "b"}}, "spec": {"containers": containers}}
        spec = {"selector": {"matchLabels": {"a": "b"}}, "serviceName": "demo", "template": template}
        kube.create("statefulsets", object_of("StatefulSet", "demo", "apps/v1", spec=spec))
    handler = signal.getsignal(signal.SIGTERM)
    yield
    signal.signal(signal.SIGTERM, handler)


@pytest.fixture
def self_heal(monkeypatch: pytest.MonkeyPatch) -> None:
    """Revert the InnoDBCluster spec immediately after each change, as a GitOps sync does."""
    patch = Kube.patch

    def patch_and_revert(kube: Kube, resource: str, name: str, body: Any, **options: Any) -> Any:
        result = patch(kube, resource, name, body, **options)
        if resource == "innodbclusters" and "spec" in body:
            patch(kube, resource, name, {"spec": SPEC})
        return result

    monkeypatch.setattr(Kube, "patch", patch_and_revert)


def scale(servers: int | None, routers: int | None, *, dry_run: bool) -> Any:
    return scale_cluster.call(
        namespace="tiphys",
        cluster="demo",
        servers=servers,
        routers=routers,
        delete_claims=False,
        allow_outage=False,
        dry_run=dry_run,
        timeout_seconds=10,
        workflow="scale-1",
    )


def test_scale_dry_run_prints_only_the_fields_that_change() -> None:
    change = scale(3, 0, dry_run=True).git_change
    assert change.startswith("Argo CD (Application shop) manages demo.")
    assert "serverInstances: 3" in change and "router" not in change
    assert scale(1, 0, dry_run=True).git_change == ""


@pytest.mark.usefixtures("self_heal")
@pytest.mark.parametrize(("servers", "routers", "message"), [(2, None, "from 2 to 1"), (None, 1, "from 1 to 0")])
def test_reverted_scaling_fails_with_the_cause(servers: int | None, routers: int | None, message: str) -> None:
    with pytest.raises(StepError, match=f"instances of demo was changed {message}.*probably by Argo CD"):
        scale(servers, routers, dry_run=False)


@pytest.mark.variation
def test_set_config_prints_the_mycnf_that_it_stores(kube: Kube) -> None:
    def run(settings: str, dry_run: bool = False) -> str:
        return str(
            set_config.call(
                namespace="tiphys",
                cluster="demo",
                workflow="config-1",
                settings=settings,
                member_timeout_seconds=0,
                dry_run=dry_run,
            ).git_change
        )

    try:
        planned, applied = run("long_query_time=3", dry_run=True), run("long_query_time=3")
        stored = kube.cluster("demo")["spec"]["mycnf"].splitlines()
        assert planned == applied and "3" in stored[-1]
        assert [line.strip() for line in applied.splitlines()[-len(stored) - 1 :]] == ["mycnf: |", *stored]
        assert run("long_query_time=3") == ""
    finally:
        run("long_query_time=DEFAULT")
        kube.patch("innodbclusters", "demo", {"spec": SPEC})


@pytest.mark.variation
def test_upgrade_is_refused_until_the_sync_is_declared_paused(kube: Kube) -> None:
    def check(**options: Any) -> Any:
        return check_upgrade.call(
            namespace="tiphys", cluster="demo", workflow="upgrade-1", make_backup=False, **UPGRADE, **options
        )

    before = kube.cluster("demo")
    with pytest.raises(Refused, match="argocd app set shop") as refused:
        check(dry_run=True)
    assert f"serverVersion: {INSTALLED}" in refused.value.outputs.git_change
    with pytest.raises(Refused, match="argocd app set shop"):
        upgrade_cluster.call(
            namespace="tiphys", cluster="demo", workflow="upgrade-1", member_timeout_seconds=0, **UPGRADE
        )
    assert kube.cluster("demo") == before
    assert f"serverVersion: {INSTALLED}" in check(dry_run=True, sync_paused=True).git_change
    real = check(dry_run=False, sync_paused=True)
    assert (real.goes_on, real.git_change) == (True, "")


@pytest.mark.usefixtures("self_heal")
def test_upgrade_reverted_at_once_restarts_no_server(kube: Kube) -> None:
    before = kube.servers("demo")
    with pytest.raises(StepError, match=f"from {INSTALLED} to {PREVIOUS} during the upgrade, probably by Argo CD"):
        upgrade_cluster.call(
            namespace="tiphys",
            cluster="demo",
            workflow="upgrade-1",
            member_timeout_seconds=0,
            sync_paused=True,
            **UPGRADE,
        )
    assert kube.servers("demo") == before and cluster_lock.read(kube.cluster("demo")) is None
