"""Lets the tests connect to the addresses of pods and Services from outside the cluster, through the Kubernetes API."""

import functools
import itertools
import socket
import threading
import time
from contextlib import contextmanager

import pytest
from mysql.connector import InterfaceError, errorcode
from mysql.connector.network import MySQLTCPSocket

from steps.clients.kube.pods import is_ready, is_terminating, name_of
from steps.clients.kube.port_forward import LOOPBACK, _relay
from steps.core.errors import StepError
from tests.help.application.history import Period
from tiphys.errors import ToolError

CACHE_SECONDS = 1
"""The pods are listed at most this often, because all clients reconnect several times a second during an outage."""

NOT_OF_A_RUN = "!workflows.argoproj.io/workflow"

CLOSE_SECONDS = 1
"""containerd waits this long before it passes on the end of a forwarded connection."""


class Routes:
    """Chooses the pod for an address. For a Service, it takes turns among the ready pods, as kube-proxy does."""

    def __init__(self, api):
        self._api = api
        self._turns = itertools.count()
        self._openings = []
        self._lock = threading.Lock()
        self._listed = functools.lru_cache(2)(lambda resource, _period: api.all(resource, NOT_OF_A_RUN))

    def _list(self, resource):
        with self._lock:
            return self._listed(resource, time.monotonic() // CACHE_SECONDS)

    def find(self, address, port):
        """Return the name and the port of a pod."""
        pods = [pod for pod in self._list("pods") if pod["status"].get("phase") == "Running"]
        for pod in pods:
            if pod["status"].get("podIP") == address:
                return name_of(pod), port
        for spec in (service["spec"] for service in self._list("services")):
            if spec.get("clusterIP") == address and (endpoints := _endpoints(spec["selector"], pods)):
                [target] = [each.get("targetPort", port) for each in spec["ports"] if each["port"] == port]
                return endpoints[next(self._turns) % len(endpoints)], target
        raise ToolError(f"no pod serves {address}")

    def added_seconds(self, outage):
        """Return by how much the tunnel can have prolonged an outage, in comparison with a client in the cluster.

        An attempt can fail just before the cluster recovers. Its client learns that late, and then connects again.
        """
        slowest = max((each.seconds for each in self._openings if each.overlap(outage)), default=0)
        return CLOSE_SECONDS + 2 * slowest

    def connect(self, address, port):
        began = time.monotonic()
        websocket = self._api.open_port_forward(*self.find(address, port))
        self._openings.append(Period(began, time.monotonic()))
        with socket.create_server((LOOPBACK, 0)) as listener:  # The driver sets options that only TCP has.
            near = socket.create_connection(listener.getsockname())
            far, _ = listener.accept()
        far.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        threading.Thread(target=_relay, args=(far, websocket), daemon=True).start()
        return near


def _endpoints(selector, pods):
    selected = [pod for pod in pods if selector.items() <= pod["metadata"].get("labels", {}).items()]
    return [name_of(pod) for pod in selected if is_ready(pod) and not is_terminating(pod)]


@contextmanager
def tunnelling(routes):
    """Forward every MySQL connection of this process during the block."""
    open_directly = MySQLTCPSocket.open_connection

    def open_connection(self):
        if self.server_host == LOOPBACK:  # A certificate is read through a port forward of its own.
            open_directly(self)
            return
        try:
            self.sock = routes.connect(self.server_host, self.server_port)
        except StepError as error:
            raise InterfaceError(str(error), errno=errorcode.CR_CONN_HOST_ERROR) from error
        self.sock.settimeout(self._connection_timeout)

    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(MySQLTCPSocket, "open_connection", open_connection)
        yield
