"""A version change updates the images and the configuration on the local platform."""

from dataclasses import replace

from tests.help.local.apiserver import ApiServer
from tests.help.local.operator import cluster
from tiphys.local.api.client import Kube
from tiphys.local.innodbcluster.spec import parse
from tiphys.local.operator import objects
from tiphys.local.operator.versions import apply_version_change
from tiphys.local.operator.workloads import router_deployment, stateful_set


async def test_version_change_updates_only_images_and_configuration(own_api: ApiServer) -> None:
    async with Kube.from_home(own_api.home) as kube:
        created = await kube.create("innodbclusters", cluster())
        spec = parse(created)
        assert await apply_version_change(kube, spec, created) is None
        await kube.create("statefulsets", stateful_set(spec, 5))
        await kube.create("deployments", router_deployment(spec, 1))
        await kube.create("configmaps", objects.initconf(spec))
        strategy = {"type": "OnDelete", "rollingUpdate": None}
        await kube.patch("statefulsets", "demo", {"spec": {"updateStrategy": strategy}}, "tiphys")
        await kube.patch("configmaps", "demo-initconf", {"data": {"99-extra.cnf": "edited"}}, "tiphys")

        async def change_to(version: str):
            current = await kube.get("innodbclusters", "demo", "tiphys")
            return await apply_version_change(kube, replace(spec, version=version), current)

        event = await change_to("9.7.4")
        assert event is not None and "9.7.4 (was 9.7.3)" in event.text
        assert await change_to("9.7.4") is None
        servers = await kube.get("statefulsets", "demo", "tiphys")
        assert servers["spec"]["updateStrategy"] == {"type": "OnDelete"}
        pod = servers["spec"]["template"]["spec"]
        containers = [*pod["containers"], *pod["initContainers"]]
        assert {container["image"].rpartition(":")[2] for container in containers} == {"9.7.4"}
        assert "sleep 5 &&" in str(pod), "only the images change"
        routers = await kube.get("deployments", "demo-router", "tiphys")
        assert routers["spec"]["template"]["spec"]["containers"][0]["image"].endswith(":9.7.4")
        assert routers["spec"]["replicas"] == 1
        data = (await kube.get("configmaps", "demo-initconf", "tiphys"))["data"]
        assert "max_connections=77" in data["99-extra.cnf"]
        refused = await change_to("5.7.44")
        assert refused is not None and refused.reason == "VersionRefused"
        assert (await kube.get("statefulsets", "demo", "tiphys")) == servers
