"""A server's socket path stays within the length limit for any folder depth."""

import os
import socket
from pathlib import Path

from tiphys.local.containers.images import short_link


def test_deep_folder_gets_a_short_socket_path(tmp_path: Path) -> None:
    deep = tmp_path / ("d" * 90) / ("e" * 90)
    deep.mkdir(parents=True)
    link = short_link(deep)
    path = link / "mysql.sock"
    assert len(str(path)) < 107
    with socket.socket(socket.AF_UNIX) as server:
        server.bind(str(path))
    assert (deep / "mysql.sock").is_socket()
    assert short_link(deep) == link
    other = deep.with_name("f" * 90)
    deep.rename(other)
    swept = short_link(other)
    assert not os.path.lexists(link)  # Creating a link also removes dangling links.
    swept.unlink()
    assert short_link(Path("/run/pod")) == Path("/run/pod")
