"""The S3 component, which selects and starts a server, checks that it responds and publishes its address."""

import asyncio
import contextlib
import logging
import os
from dataclasses import replace
from pathlib import Path

lazy from botocore.exceptions import BotoCoreError, ClientError

from steps.core.polling import poll
from tiphys.local.api.client import Kube
from tiphys.local.api.errors import ApiError
from tiphys.local.process.service import die_with_parent
from tiphys.local.process.settings import Settings
from tiphys.local.s3 import build, programs
from tiphys.local.s3.credentials import Credentials, list_bucket, load_or_make
from tiphys.local.s3.programs import Program
from tiphys.local.s3.publish import publish
from tiphys.local.s3.state import State

STOP_SECONDS = 5.0
START_SECONDS = 30.0
MOTO_NOTE = "slower than versitygw and does not verify signatures; objects persist across restarts"
BUILD_DELAY_SECONDS = 300.0
"""Delay before building versitygw, so that the build does not slow down a demo run right after `tiphys up`."""

log = logging.getLogger(__name__)


async def run(home: Path) -> int:
    """Run the S3 server of the platform in `home` until cancelled. Return a nonzero exit code on failure."""
    settings = Settings.load(home)
    credentials = await asyncio.to_thread(load_or_make, settings)
    State("starting").save(home)
    background = [asyncio.create_task(_publish(settings, credentials))]
    try:
        program, message = await choose(home)
        if program.kind == "moto":
            background.append(asyncio.create_task(build_when_idle()))
        return await _serve(program, message, settings, credentials)
    except build.BuildFailed as error:
        log.error("s3-server-unavailable", extra={"reason": str(error)})
        State("failed", message=str(error)).save(home)
        return 1
    except asyncio.CancelledError:
        State("stopped").save(home)
        raise
    finally:
        for task in background:
            task.cancel()
            with contextlib.suppress(asyncio.CancelledError):
                await task


async def choose(home: Path) -> tuple[Program, str]:
    """Return the S3 server program to start and a note about its limitations for the user.

    Raises:
        build.BuildFailed: No S3 server is installed.
    """
    if program := programs.find_versitygw():
        return program, ""
    if program := programs.find_moto():
        return program, MOTO_NOTE
    raise build.BuildFailed(
        f"No S3 server is available for {home}. Install Tiphys with its dependencies, or put versitygw on PATH"
    )


async def build_when_idle(delay: float = BUILD_DELAY_SECONDS) -> None:
    """Build versitygw as soon as a CPU is idle, checking the load every `delay` seconds.

    The platform uses the new program after its next restart.
    """
    await asyncio.sleep(delay)
    while os.getloadavg()[0] >= (os.cpu_count() or 1):
        await asyncio.sleep(delay)
    try:
        log.info("build-finished", extra={"program": str(await build.build())})
    except (build.BuildFailed, OSError) as error:
        log.warning("build-failed", extra={"reason": str(error)})


async def _serve(program: Program, message: str, settings: Settings, credentials: Credentials) -> int:
    """Run the S3 server as a child process. Return a nonzero exit code if it fails to start or exits unexpectedly."""
    state = State("starting", program.kind, program.version, program.origin, message)
    state.save(settings.home)
    process = await asyncio.create_subprocess_exec(
        *programs.command(program, settings),
        env=programs.environment(program, credentials, settings.home),
        stdin=asyncio.subprocess.DEVNULL,
        stdout=asyncio.subprocess.DEVNULL,
        stderr=asyncio.subprocess.PIPE,
        preexec_fn=die_with_parent,
        cwd=settings.home,
    )
    assert process.stderr
    last_line = asyncio.create_task(_log_stderr(process.stderr))
    exit_task = asyncio.create_task(process.wait())
    readiness = asyncio.create_task(_wait_until_ready(credentials))
    try:
        await asyncio.wait({exit_task, readiness}, return_when=asyncio.FIRST_COMPLETED)
        if not exit_task.done() and not readiness.result():
            state = replace(state, phase="ready", pid=process.pid)
            state.save(settings.home)
            log.info("s3-server-started", extra={"kind": state.kind, "version": state.version, "note": message})
            await exit_task
            reason = f"{program.kind} exited with code {process.returncode}: {await last_line}"
        elif exit_task.done():
            reason = f"{program.kind} did not start (exit code {process.returncode}): {await last_line}"
        else:
            reason = f"{program.kind} did not respond to a signed request: {readiness.result()}"
        log.error("s3-server-failed", extra={"reason": reason})
        replace(state, phase="failed", message=reason, pid=0).save(settings.home)
        return 1
    finally:
        readiness.cancel()
        await _stop(process, exit_task)
        last_line.cancel()


async def _wait_until_ready(credentials: Credentials) -> str:
    """Poll the server until it can list the bucket. Return an empty string, or the last error on timeout."""
    async for _ in poll(START_SECONDS, interval=0.1):
        try:
            await asyncio.to_thread(list_bucket, credentials)
            return ""
        except (BotoCoreError, ClientError) as error:
            last_error = str(error)
    return last_error


async def _log_stderr(stream: asyncio.StreamReader) -> str:
    """Log the server's stderr output and return its last non-empty line."""
    last = ""
    while line := await stream.readline():
        if text := line.decode(errors="replace").strip():
            last = text
            log.info("s3-server-logged", extra={"said": text[:500]})
    return last


async def _stop(process: asyncio.subprocess.Process, exit_task: asyncio.Task[int]) -> None:
    """Stop the server with SIGTERM, followed by SIGKILL after `STOP_SECONDS`."""
    if exit_task.done():
        return
    with contextlib.suppress(ProcessLookupError):
        process.terminate()
    finished, _ = await asyncio.wait({exit_task}, timeout=STOP_SECONDS)
    if not finished:
        with contextlib.suppress(ProcessLookupError):
            process.kill()
        await exit_task


async def _publish(settings: Settings, credentials: Credentials) -> None:
    """Publish the S3 Secret and ConfigMap as soon as the API server is available."""
    waiting = False
    async with Kube.from_home(settings.home) as kube:
        while True:
            try:
                await kube.wait_ready(3600.0)
                await publish(kube, credentials)
                log.info("s3-credentials-published")
                return
            except (ApiError, OSError) as error:
                if not waiting:
                    log.info("s3-credentials-delayed", extra={"reason": str(error)})
                    waiting = True
            await asyncio.sleep(0.5)
