"""Lets auto-repair work on an incident before any person does."""

from contextlib import contextmanager

from steps.cluster.model.policy.auto_repair import CURES, MAX_STORAGE, RUNBOOKS
from steps.orchestration.records import RECORDS


@contextmanager
def allowing_repairs(site):
    """Allow all three cures on a production cluster, and shorten the waits."""
    kube = site.kube
    arguments = kube.get("workflowtemplates", "auto-repair")["spec"]["arguments"]
    for parameter in arguments["parameters"][1:]:
        parameter["value"] = "0"
    kube.patch("workflowtemplates", "auto-repair", {"spec": {"arguments": arguments}})
    kube.patch("configmaps", RECORDS, {"data": {f"auto-repair.{site.name}": None}})
    kube.annotate("innodbclusters", site.name, {RUNBOOKS: ",".join(CURES), MAX_STORAGE: "10Gi"})
    kube.label("innodbclusters", site.name, {"tiphys.dev/environment": "production"})
    try:
        yield
    finally:
        kube.annotate("innodbclusters", site.name, {RUNBOOKS: None})
        kube.label("innodbclusters", site.name, {"tiphys.dev/environment": None, "tiphys.dev/protected": None})


def repair_after(site, template, **parameters):
    """Run a report or a check, and return the finished run of auto-repair that it has started."""
    selector = f"tiphys.dev/template=auto-repair,tiphys.dev/cluster={site.name}"
    before = len(site.kube.all("workflows", selector))
    with site.writing():
        site.platform.run(template, **parameters)
        done = site.platform.ended(site.kube.all("workflows", selector)[before]["metadata"]["name"], 900)
    assert done.phase == "Succeeded", site.platform.logs(done)[-3000:]
    return done
