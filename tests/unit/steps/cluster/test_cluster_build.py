"""Tests the layers, sizes and profiles of a new cluster's spec."""

from types import SimpleNamespace

import pytest

from steps.backups.like import sized_like
from steps.clients.mysql.option_file import settings_of
from steps.cluster.model.operator.data_volumes import class_in_spec, size_in_spec
from steps.cluster.model.operator.resources import spec_fragment, spec_resources
from steps.cluster.model.spec import sizing
from steps.cluster.model.spec.amounts import GIB, MIB
from steps.cluster.model.spec.build import build_cluster
from steps.cluster.model.spec.innodbcluster import ClusterRequest, compare, new_cluster
from steps.cluster.model.spec.options import request_of
from steps.cluster.model.spec.profiles import BUILT_IN, Profiles, parse_profile
from steps.cluster.model.spec.source import SourceSpec
from steps.core.errors import BadParameters, Refused


def build(default=None, like=None, named=(), **parameters):
    source = like and SourceSpec("old", like)
    request = ClusterRequest(3, 2, profile="x" if named else "", **parameters)
    request = sized_like(source, request) if source else request
    return build_cluster("shop", request, Profiles(default or {}, named), source)


def layer(number):
    claim = {"storageClassName": f"class-{number}", "resources": {"requests": {"storage": f"{number}0Gi"}}}
    return {"datadirVolumeClaimTemplate": claim, "mycnf": f"wait_timeout={number}\nloose_own_{number}=1"}


def built_in(name):
    return parse_profile(name, BUILT_IN[name])


def test_cluster_without_size_or_profile_requests_nothing():
    cluster = build(mycnf="max_connections=9", storage="7Gi")
    assert cluster == new_cluster("shop", ClusterRequest(3, 2, mycnf="max_connections=9", storage="7Gi"))
    for pod in (cluster.spec["podSpec"], cluster.spec["router"]["podSpec"]):
        assert list(pod) == ["affinity"] and "topology.kubernetes.io/zone" in str(pod)


@pytest.mark.parametrize("count", [1, 2, 3, 4])
def test_later_layer_wins_and_keeps_the_other_settings(count):
    layers = [{"default": layer(1)}, {"like": layer(2)}, {"named": [layer(3)]}]
    layers.append({"storage_class": "class-4", "storage": "40Gi", "mycnf": "wait_timeout=4;loose_own_4=1"})
    cluster = build(**{key: value for each in layers[:count] for key, value in each.items()})
    assert (class_in_spec(cluster), size_in_spec(cluster)) == (f"class-{count}", f"{count}0Gi")
    assert settings_of(cluster.mycnf) == {"wait_timeout": str(count)} | {f"own_{n + 1}": "1" for n in range(count)}


@pytest.mark.parametrize(("storage", "is_used"), [("5Gi", True), (None, False), ("", False)])
def test_default_size_overrides_other_layers_only_if_the_user_has_set_it(storage, is_used):
    request = request_of(SimpleNamespace(storage=storage))
    source = SourceSpec("old", layer(9))
    with_profile = build_cluster("shop", request, Profiles(layer(1), ()))
    copy = build_cluster("shop", sized_like(source, request), Profiles({}, ()), source)
    assert [size_in_spec(with_profile), size_in_spec(copy)] == (["5Gi", "5Gi"] if is_used else ["10Gi", "90Gi"])


def test_storage_that_equals_the_source_wins_over_a_profile():
    assert size_in_spec(build(like=layer(9), named=[layer(1)], storage="90Gi")) == "90Gi"


def test_memory_sizes_every_container_and_buffer():
    cluster = build(memory="4Gi", cpu="2 cores", storage="50Gi")
    pod = cluster.spec["podSpec"]
    containers = [*pod["initContainers"], *pod["containers"], *cluster.spec["router"]["podSpec"]["containers"]]
    resources = {each["name"]: each["resources"] for each in containers}
    assert len(resources) == 6 and all(set(each["requests"]) == {"cpu", "memory"} for each in resources.values())
    server = {"requests": {"cpu": "2", "memory": "4Gi"}, "limits": {"memory": "4Gi"}}
    assert resources["mysql"] == resources["initmysql"] == server
    assert cluster.mycnf.split() == [
        "[mysqld]",
        "innodb_buffer_pool_size=2176M",
        "innodb_buffer_pool_instances=1",
        "innodb_redo_log_capacity=1088M",
        "loose_group_replication_message_cache_size=256M",
        "temptable_max_ram=128M",
    ]
    assert settings_of(build(memory="4Gi").mycnf)[sizing.REDO_LOG] == "512M"


def test_release_without_a_variable_for_the_redo_log_can_start():
    assert "loose_innodb_redo_log_capacity=512M" in build(memory="4Gi", version="8.0.28").mycnf.split()


def test_pool_needs_no_rounding_and_leaves_room_at_every_size():
    for memory in range(2 * GIB, 300 * GIB, 1700 * MIB):
        size = sizing.server_size(memory, {})
        assert size.fits and size.pool % (size.pool_instances * 128 * MIB) == 0
        assert size.pool * 1.1 + size.message_cache + size.temporary_tables + GIB < memory


def test_mycnf_wins_and_the_pool_allows_for_it():
    mycnf = "temptable-max-ram=1G"
    cluster = build(memory="4Gi", mycnf=mycnf)
    assert settings_of(cluster.mycnf).items() >= {sizing.TEMPORARY_TABLES: "1G", sizing.POOL: "1408M"}.items()
    assert not compare(cluster, ClusterRequest(3, 2, mycnf=mycnf)).refusals
    assert settings_of(build(memory="4Gi", mycnf=f"{sizing.POOL}=3G").mycnf)[sizing.POOL] == "3G"


@pytest.mark.parametrize("values", [{"memory": "1Gi"}, {"memory": "4Gi", "mycnf": f"{sizing.POOL}=4G"}])
def test_too_little_memory_is_refused_with_an_amount_that_works(values):
    with pytest.raises(Refused, match="set memory to at least") as refusal:
        build(**values)
    advised = str(refusal.value).split()[-1].rstrip(".")
    assert spec_resources(build(**values | {"memory": advised}))["limits"]["memory"] == advised


def test_copied_memory_does_not_get_the_buffers_of_the_default_profile():
    small = spec_fragment({"limits": {"memory": "1Gi"}})
    cluster = build(default=built_in("production"), like=small)
    assert sizing.POOL not in cluster.mycnf
    assert spec_resources(cluster) == {"limits": {"memory": "1Gi"}}


def test_profile_with_less_memory_replaces_the_copied_buffers_and_request():
    cluster = build(like=build(memory="64Gi").spec, named=[spec_fragment({"limits": {"memory": "2Gi"}})])
    assert settings_of(cluster.mycnf) == settings_of(build(memory="2Gi").mycnf)
    assert spec_resources(cluster)["requests"]["memory"] == "2Gi"


def test_restricted_profile_removes_the_copied_entry_of_the_root_container():
    cluster = build(like=build(memory="2Gi").spec, named=[built_in("restricted")])
    assert [each["name"] for each in cluster.spec["podSpec"]["initContainers"]] == ["initconf", "initmysql"]


def test_null_removes_a_copied_field():
    like = {"podSpec": {"nodeSelector": {"pool": "db"}, "priorityClassName": "high"}}
    profile = parse_profile("x", "\ufeffpodSpec:\r\n  nodeSelector: null\r\n")
    assert build(like=like, named=[profile]).spec["podSpec"] == {"priorityClassName": "high"}


@pytest.mark.parametrize(
    ("text", "message"),
    [
        ("a: b\nc: [hunter2", "not valid YAML near line 2"),
        ("podSpec: {}\nmycnf: hunter2\npodSpec: {}", "line 3 repeats the key 'podSpec'"),
        ("podSpec:\n  tolerations: [{key: a, key: hunter2}]", "line 2 repeats the key 'key'"),
        ("podSpec:\n\tpriority: hunter2", "line 2 has a tab instead of a space"),
        ("podSpec:\n\xa0\xa0priority: 1", "line 2 has a no-break space"),
        ("a: b\nmycnf:\xa0hunter2\nc: d", "line 2 has a no-break space"),
        ("- a", "not a mapping"),
        ("spec: {mycnf: a=b}", "at the top level"),
        ("instances: 5", "use the parameter servers"),
        ("version: 8.4", "version has an invalid value"),
        ("router: 2", "router has an invalid value"),
        ("podLabels: {day: 2027-01-01}", "podLabels.day needs quotes"),
        ("podSpec: {toleration: []}", "podSpec.toleration is an unknown field"),
        ("podSpec: {nodeSelector: {db: true}}", "must be a string in quotes"),
        ("podSpec: {containers: [{image: a}]}", "needs a name"),
        ("podSpec: {containers: [mysql]}", "must be a mapping"),
        ("podSpec: {containers: [{name: mysql, resources: {limits: {memory: 4GB}}}]}", "must be a quantity"),
        ("datadirVolumeClaimTemplate: {storageClass: a}", "storageClass is an unknown field"),
        ("datadirVolumeClaimTemplate: {volumeName: a}", "belongs to a single cluster"),
        ("podSpec: {hostNetwork: true}", "privileged access"),
        ("serviceAccountName: tiphys-runbooks", "privileged access"),
    ],
)
def test_invalid_profile_is_named_with_its_fault(text, message):
    with pytest.raises(BadParameters, match=f"profile site .*{message}") as error:
        parse_profile("site", text)
    assert "hunter2" not in str(error.value)
