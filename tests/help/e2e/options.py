"""The options of `make e2e`. The defaults describe the local platform."""

from dataclasses import dataclass, field
from pathlib import Path

import pytest


@dataclass(frozen=True)
class Options:
    """See docs/end-to-end.md for the meaning of each option."""

    kubeconfig: str = ""
    step_image: str = ""
    versions: list[str] = field(default_factory=lambda: [""])
    storage_class: str = ""
    bucket: str = ""
    s3_endpoint: str = ""
    s3_region: str = ""
    wordpress_image: str = ""
    previous: str = ""
    may_drain: bool = True
    may_stop_operator: bool = True
    results: Path | None = None
    lose_node: str = ""
    return_node: str = ""
    has_events: bool = True
    has_delegation: bool = False


OPTIONS = pytest.StashKey[Options]()


def options_of(config):
    return config.stash.get(OPTIONS, Options())
