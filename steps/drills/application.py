"""Finds the application that a drill monitors."""

from steps.cluster.model.client import Kube
from steps.cluster.model.handle import ClusterHandle
from steps.core.errors import BadParameters
from steps.drills.options import APP_URL_ANNOTATION, DrillOptions
from steps.drills.workload.app_endpoint import AppEndpoint, find_app_endpoint


def application_of(kube: Kube, options: DrillOptions) -> AppEndpoint | None:
    """Return the application, if there is one. Raise `BadParameters` if there is only a budget for it."""
    endpoint = find_app_endpoint(
        ClusterHandle(kube, options.cluster), options.app_url, verify_tls=options.app_verify_tls
    )
    if endpoint is None and options.max_app_downtime_seconds is not None:
        raise BadParameters(
            "max-app-downtime-seconds is set, but no application is monitored. Set app-url or the cluster's "
            f"annotation {APP_URL_ANNOTATION}, or omit the budget."
        )
    return endpoint
