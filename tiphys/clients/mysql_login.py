"""The account with which the command line connects to a cluster's members."""

from __future__ import annotations

import os
from typing import cast

from steps.clients.mysql import tls
from steps.clients.mysql.connection import Credentials
from steps.clients.s3.settings import CONFIG_MAP
from steps.cluster.model.client import Kube
from steps.cluster.model.credentials import root_credentials
from steps.cluster.model.resource import Cluster as InnoDBCluster
from steps.core.errors import StepError
from tiphys.clients.cluster import Cluster
from tiphys.errors import NotFound, ToolError


def root_login(api: Cluster, resource: InnoDBCluster) -> Credentials:
    """Return the root account. As in a step, it requires a verified certificate if `mysql-tls-verify` is on."""
    try:
        setting = api.config_map(CONFIG_MAP).get(tls.SETTING, "")
    except NotFound:
        setting = ""
    own = os.environ.get(tls.VARIABLE, "")
    try:
        os.environ[tls.VARIABLE] = own if tls.is_required() else setting
        return root_credentials(cast(Kube, api), resource)
    except StepError as error:
        raise ToolError(str(error)) from error
    finally:
        os.environ[tls.VARIABLE] = own
