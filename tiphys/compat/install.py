"""Adapters for code that calls the installation checks with their signatures as of commit 777ac35."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from typing import Any

from tiphys.clients.objects import Kube
from tiphys.doctor.check_controllers import find_controllers
from tiphys.install import upstream

MOMENT_SECONDS = 0.2


def check_namespace(current: Callable[..., Any], kube: Kube) -> Iterator[Any]:
    yield from current(kube, find_controllers(kube, upstream.MYSQL))


def check_controller(current: Callable[..., Any], kube: Kube, part: upstream.Upstream) -> Any:
    return current(kube, part, find_controllers(kube, part))
