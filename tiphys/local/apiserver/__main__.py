"""Run the API server: ``python -m tiphys.local.apiserver --home HOME``."""

import asyncio
import logging
import sqlite3
import ssl
import sys
from pathlib import Path

from aiohttp import web

from tiphys.local.apiserver.credentials import ensure_certificate, ensure_token
from tiphys.local.apiserver.server import Server
from tiphys.local.apiserver.store import Store
from tiphys.local.process.service import run_part
from tiphys.local.process.settings import Settings

log = logging.getLogger(__name__)


async def serve(home: Path) -> int:
    """Serve until cancelled. Return a nonzero exit code if the server cannot start or its store fails."""
    settings = Settings.load(home)
    settings.home.mkdir(parents=True, exist_ok=True, mode=0o700)
    try:
        store = Store(settings.home / "apiserver.db")
    except sqlite3.Error as error:
        log.error(
            "store-open-failed",
            extra={
                "text": "Cannot open the store. Check whether another API server is using this home directory.",
                "home": str(settings.home),
                "error": str(error),
            },
        )
        return 1
    server = Server(settings, store, ensure_token(settings.token_file))
    server.prepare()
    # Use a short shutdown timeout, because watch requests are long-lived and would delay the shutdown.
    runner = web.AppRunner(server.application(), access_log=None, shutdown_timeout=0.2)
    await runner.setup()
    try:
        await web.TCPSite(runner, settings.api_host, settings.api_port, backlog=512).start()
        certificate, key = ensure_certificate(settings)
        tls = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH)
        tls.load_cert_chain(certificate, key)
        await web.TCPSite(runner, settings.api_host, settings.api_tls_port, ssl_context=tls, backlog=512).start()
        log.info(
            "api-server-started", extra={"url": settings.api_url, "tls": settings.api_tls_url, "version": store.version}
        )
        await server.run()
    except OSError as error:
        log.error("listen-failed", extra={"url": settings.api_url, "error": str(error)})
    except asyncio.CancelledError:
        log.info("api-server-stopped")
        raise
    finally:
        await runner.cleanup()
        store.close()
    return 1


if __name__ == "__main__":
    sys.exit(run_part("apiserver", serve))
