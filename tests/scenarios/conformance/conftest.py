"""The cluster that the tests of a file share."""

from contextlib import ExitStack

import pytest

from steps.core.runbook import declarations
from tests.help.scenarios.platform_run import older_version
from tests.help.scenarios.schedules import postponed
from tests.scenarios.conformance.conformance_case import CHANGES, Case
from tests.scenarios.conformance.conformance_cluster import STORAGE_CLASS, Subject
from tests.scenarios.conformance.conformance_situations import SITUATIONS, Situation
from tiphys.clients.s3 import bucket_of


@pytest.fixture(scope="module")
def bucket(platform):
    """Prepare the platform. The schedules are postponed, because `reap` would remove what a run has left."""
    kube = platform.kube
    storage_class = {"metadata": {"name": STORAGE_CLASS}, "provisioner": "local", "allowVolumeExpansion": True}
    kube._call("POST", "/apis/storage.k8s.io/v1/storageclasses", "create", body=storage_class)
    with ExitStack() as stack:
        stack.callback(kube._call, "DELETE", f"/apis/storage.k8s.io/v1/storageclasses/{STORAGE_CLASS}", "delete")
        stack.enter_context(postponed(kube))
        yield stack.enter_context(bucket_of(platform.api))


@pytest.fixture(scope="module")
def reusable():
    """Hold the cluster that the next test can use, if there is one."""
    subjects = []
    yield subjects
    for subject in subjects:
        subject.delete()


@pytest.fixture
def subject(request, platform, bucket, reusable):
    """Return a healthy cluster. It is shared until a test fails, or changes its version or number of servers."""
    if not reusable:
        reusable.append(Subject(platform, bucket))
        reusable[0].deploy()
    subject, failures = reusable[0], request.session.testsfailed
    subject.wait_until_healthy()
    subject.locks_seen.clear()
    yield subject
    resource = platform.kube.cluster(subject.name)
    is_standard = (resource.server_count, resource.version) == (3, older_version())
    if request.session.testsfailed > failures or not (is_standard and subject.is_reusable):
        reusable.pop().delete()


@pytest.fixture
def case(subject, runbook):
    with ExitStack() as cleanup:
        situation = SITUATIONS[runbook](subject, cleanup) if runbook in SITUATIONS else Situation()
        case = Case(situation.subject or subject, declarations()[runbook], situation)
        yield case
    # Without a situation, only a new cluster gives the runbook something to do again.
    subject.is_reusable = runbook in SITUATIONS or not case.changed(case.before, subject.state(), CHANGES)
