"""Checks a cluster before `make e2e` changes it, and reads the versions of its components."""

import os

from tiphys.clients.objects import ObjectClient
from tiphys.clients.user import address
from tiphys.doctor import check_cluster, check_controllers
from tiphys.doctor.findings import ERROR, Finding
from tiphys.install import upstream

NAMESPACE_PREFIX = "tiphys-e2e"


def connect(options):
    return ObjectClient(address(options.kubeconfig, NAMESPACE_PREFIX))


def components(options):
    return [part for part in upstream.ALL if options.has_events or part is not upstream.EVENTS]


def missing(kube, options):
    """Yield a finding for each prerequisite that is not met."""
    for part in components(options):
        kinds = check_cluster.kinds(kube, part)
        controllers = check_controllers.find_controllers(kube, part)
        finding = check_controllers.check(kube, part, controllers)
        if kinds.blocks:
            yield kinds
        elif finding.level == ERROR or not controllers.workloads:
            yield finding
    if not kube.may("create", "namespaces"):
        yield Finding("rights", ERROR, "you may not create namespaces", ("use an administrator's kubeconfig",))
    if find_storage_class(kube, options.storage_class) is None:
        wanted = f"storage class {options.storage_class}" if options.storage_class else "default storage class"
        yield Finding("storage-class", ERROR, f"there is no {wanted}", ("set STORAGE_CLASS to an existing one",))
    if options.bucket and not {"AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY"} <= os.environ.keys():
        yield Finding("s3", ERROR, "BUCKET needs keys", ("export AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY",))


def find_storage_class(kube, name):
    """Return the class of that name, or the default one if the name is empty."""
    for each in kube.call("GET", "/apis/storage.k8s.io/v1/storageclasses")["items"]:
        annotations = each["metadata"].get("annotations", {})
        is_default = annotations.get("storageclass.kubernetes.io/is-default-class") == "true"
        if each["metadata"]["name"] == name or (is_default and not name):
            return each
    return None


def component_versions(kube, options):
    versions = {"Kubernetes": kube.call("GET", "/version")["gitVersion"]}
    for part in components(options):
        _, container = check_controllers.find_controllers(kube, part).workloads[0]
        versions[part.name] = container["image"].rpartition("/")[2].partition(":")[2]
    return versions
