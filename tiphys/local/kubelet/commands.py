"""Run short commands inside a container for exec probes and preStop hooks."""

import asyncio
import os
import signal
from contextlib import suppress

from tiphys.local.process.launch import Launch

OUTPUT_LIMIT = 10_000


async def run_command(launch: Launch, seconds: float) -> tuple[int | None, str]:
    """Run a command in a new session and return its exit code (None on timeout) and its output.

    The output is truncated to `OUTPUT_LIMIT` bytes. Any processes that the command leaves running are killed.
    """
    try:
        process = await asyncio.create_subprocess_exec(
            *launch.argv,
            stdin=asyncio.subprocess.DEVNULL,
            stdout=asyncio.subprocess.PIPE,
            stderr=asyncio.subprocess.STDOUT,
            cwd=launch.cwd,
            env=dict(launch.env),
            start_new_session=True,
        )
    except OSError as error:
        return 126 if isinstance(error, PermissionError) else 127, str(error)
    reader = asyncio.create_task(_read(process.stdout))
    try:
        async with asyncio.timeout(seconds):
            code: int | None = await process.wait()
    except TimeoutError:
        code = None
    finally:
        # Kill the process group even after a normal exit, because leftover children would keep the output pipe open.
        with suppress(ProcessLookupError, PermissionError):
            os.killpg(process.pid, signal.SIGKILL)
        await process.wait()
        output = await reader
    return code, output.decode(errors="replace")


async def _read(stream: asyncio.StreamReader | None) -> bytes:
    output = b""
    while stream is not None and (chunk := await stream.read(65536)):
        output += chunk[: OUTPUT_LIMIT - len(output)]
    return output
