"""Records the operator's version for the steps, whose accounts cannot see beyond their namespace."""

from steps.clients.kube.api import Object
from steps.cluster.model.operator.version import tag_of
from steps.cluster.model.policy.settings import OPERATOR_SETTING, add_setting
from tiphys.clients.objects import ObjectClient
from tiphys.doctor.check_controllers import find_controllers
from tiphys.install import upstream


def record_operator(kube: ObjectClient, objects: list[Object]) -> None:
    """Add the setting to the objects of an installation, if the user can see the operator."""
    for _, container in find_controllers(kube, upstream.MYSQL).workloads[:1]:
        if tag := tag_of(container["image"]):
            add_setting(objects, OPERATOR_SETTING, tag)
