"""Gives the code under test an installation ID."""

from contextlib import contextmanager
from pathlib import Path
from tempfile import NamedTemporaryFile

import pytest

from steps.clients.kube import installation

US = installation.fingerprint(b"our CA")


@contextmanager
def in_our_pod():
    """Provide the CA certificate of the installation `US`, as Kubernetes does in a pod."""
    with NamedTemporaryFile() as file, pytest.MonkeyPatch.context() as patch:
        Path(file.name).write_text("our CA\n")
        patch.setattr(installation, "POD_CERTIFICATE", Path(file.name))
        patch.delenv("KUBECONFIG", raising=False)
        yield
