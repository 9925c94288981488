"""MySQL Router with a static route. It ends TLS with its own certificate, as the operator's Routers do."""

import os
import subprocess
from contextlib import contextmanager

from steps.clients.mysql.connection import ROUTER_RW_PORT
from tests.help.mysql.router import listens
from tests.help.mysql.tls import issued, write_files
from tests.help.waiting import eventually
from tiphys.local.mysql.packages import find

CONFIGURATION = """\
[DEFAULT]
logging_folder=
{plugins}
[routing]
bind_address={address}
bind_port={port}
destinations={server}:3306
routing_strategy=first-available
client_ssl_mode=PREFERRED
client_ssl_cert={folder}/tls.crt
client_ssl_key={folder}/tls.key
server_ssl_mode=PREFERRED
{setting}
"""


@contextmanager
def real_router(folder, address, server, subject, setting):
    """Listen at `address`, with a certificate for `subject` and one more setting of the route."""
    mysql, path = find(), folder / "router.conf"
    write_files(folder, issued("router", subject))
    plugins = f"plugin_folder={mysql.router_plugin_dir}" if mysql.router_plugin_dir else ""
    route = {"address": address, "port": ROUTER_RW_PORT, "server": server, "setting": setting}
    path.write_text(CONFIGURATION.format(plugins=plugins, folder=folder, **route))
    command = mysql.command("mysqlrouter", "--config", str(path))
    with subprocess.Popen(command, env=os.environ | mysql.environment) as process:
        try:
            eventually(lambda: listens(address))
            yield
        finally:
            process.kill()
