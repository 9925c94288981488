"""Loads the official Kubernetes client without the libraries that a connection does not need."""

import sys
import threading
from functools import cache
from importlib import import_module

_MODULES = ("kubernetes.client.api_client", "kubernetes.config.incluster_config", "kubernetes.config.kube_config")
_LOADING = threading.Lock()


@cache
def load_official_client() -> None:
    """Import the client, and make its own imports lazy. pydantic and the OAuth libraries are most of its load time."""
    with _LOADING:  # Otherwise, a second thread could save the temporary mode, and restore that.
        mode, former_filter = sys.get_lazy_imports(), sys.get_lazy_imports_filter()
        sys.set_lazy_imports_filter(_is_import_of_client)
        sys.set_lazy_imports("all")
        try:
            for name in _MODULES:
                import_module(name)
        finally:
            sys.set_lazy_imports(mode)
            sys.set_lazy_imports_filter(former_filter)


def _is_import_of_client(importer: str | None, *_imported: object) -> bool:
    return (importer or "").partition(".")[0] == "kubernetes"
