"""The handle finds its account once and only if it is needed, so that Kubernetes alone suffices for locks."""

from unittest.mock import Mock

from steps.clients.mysql.connection import Credentials
from steps.cluster.model.handle import ClusterHandle

ROOT, OPERATOR = Credentials("root", "one"), Credentials("operator", "two")


def test_account_is_found_once_and_only_if_it_is_needed():
    find = Mock(return_value=ROOT)
    cluster = ClusterHandle(Mock(), "demo", find_credentials=find)
    cluster.read()
    find.assert_not_called()
    assert (cluster.credentials, cluster.credentials, find.call_count) == (ROOT, ROOT, 1)


def test_handle_with_another_account_renews_the_same_lease():
    cluster = ClusterHandle(Mock(), "demo", ROOT)
    cluster.renew_lease = Mock()
    other = cluster.with_credentials(OPERATOR)
    other.renew_lease()
    cluster.renew_lease.assert_called_once()
    assert (f"{other}", other.credentials, cluster.credentials) == ("demo", OPERATOR, ROOT)
