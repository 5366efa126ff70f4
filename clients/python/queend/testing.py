"""A real broker for tests."""

import asyncio
import concurrent.futures
import math
import os
import re
import shutil
import subprocess
import tempfile
import time
from collections.abc import Mapping
from concurrent.futures import Future
from pathlib import Path

from . import _checks, _json, _runtime
from ._transport import Request, Transport
from .worker import AsyncWorker, Worker

START_SECONDS = 30
DRAIN_STEP_MS = 500  # so that drain soon notices a worker that has failed


class Broker:
    """Starts the program in QUEEND_BINARY, or else queend from PATH, on a free loopback port and without data.

    settings are its environment variables. close, or the end of a with block, ends it and removes its data.
    """

    def __init__(self, settings: Mapping[str, str] | None = None) -> None:
        name = os.environ.get("QUEEND_BINARY") or "queend"
        program = shutil.which(name)
        if not program:
            raise FileNotFoundError(f"{name} was not found: put queend on PATH, or set QUEEND_BINARY to its path")
        self._directory = tempfile.TemporaryDirectory(prefix="queend-")
        home = Path(self._directory.name)
        environment = {"HOME": str(home), "TMPDIR": str(home), "PORT": "0", "QUEEN_FSYNC": "never"}
        environment |= {"QUEEN_DISK_HIGH_PCT": "99", "QUEEN_DISK_LOW_PCT": "98"}  # a test machine may be nearly full
        environment |= {"QUEEN_BIND_ADDR": "localhost"}  # with tokens, the default is every address
        environment |= settings or {}
        self._log = home / "log"
        with self._log.open("wb") as log:
            command = [os.path.abspath(program), "serve", "-temporary"]
            self._process = subprocess.Popen(command, cwd=home, env=environment, stdout=log, stderr=log)
        try:
            scheme = "https" if environment.get("QUEEN_TLS_CERT") else "http"
            self.url = f"{scheme}://{self._address()}"
        except BaseException:
            self.close()
            raise
        self._transport = Transport(self.url, None, None, START_SECONDS, None)

    def advance(self, seconds: float) -> None:
        """Moves the broker's clock forward, and returns when the timers that are then due have fired."""
        _checks.seconds("seconds", seconds)
        body = _json.encode({"advanceMs": math.ceil(seconds * 1000)})
        _runtime.run(self._transport.request(Request("/test/clock", "now", body), repeatable=False))

    def drain(self, *workers: Worker | AsyncWorker, timeout: float = 30) -> None:
        """Runs workers until no job of their queues runs, is ready or waits for a rate limit, or raises TimeoutError.

        It runs copies, so the same workers can be drained again. An AsyncWorker gets an event loop of its own.
        """
        self._drain(workers, timeout, None)

    async def drain_async(self, *workers: Worker | AsyncWorker, timeout: float = 30) -> None:
        """Works like drain, but an AsyncWorker runs on the caller's event loop."""
        loop = asyncio.get_running_loop()
        await _runtime.wait_in_thread(lambda: self._drain(workers, timeout, loop))

    def _drain(
        self, workers: tuple[Worker | AsyncWorker, ...], timeout: float, loop: asyncio.AbstractEventLoop | None
    ) -> None:
        _checks.wait("timeout", timeout)
        if not workers or not all(isinstance(worker, Worker | AsyncWorker) for worker in workers):
            raise TypeError("drain takes one or more workers, such as queue.worker()")
        deadline = time.monotonic() + timeout
        queues = [{"queue": worker._queue.name, "group": worker._queue.group} for worker in workers]
        request = Request("/test/drain", "empty", _json.encode({"queues": queues, "timeoutMs": DRAIN_STEP_MS}))
        copies = [worker._copy() for worker in workers]
        runs = [_start(worker, loop) for worker in copies]
        grace = 0.0
        try:
            while not any(run.done() for run in runs):
                answer = _runtime.run(self._transport.request(request, repeatable=True))
                if answer["empty"]:
                    grace = max(deadline - time.monotonic(), 0)  # a handler may go on after its step
                    break
                if time.monotonic() >= deadline:
                    raise TimeoutError(f"after {timeout} seconds there are still jobs in {', '.join(answer['busy'])}")
        finally:
            for worker in copies:
                worker.stop(grace)
            concurrent.futures.wait(runs)
        for run in runs:
            run.result()

    def _address(self) -> str:
        deadline = time.monotonic() + START_SECONDS
        while self._process.poll() is None and time.monotonic() < deadline:
            if ready := re.search(r" address=(\S+).* msg=ready", self._log.read_text(errors="replace"), re.DOTALL):
                return ready[1]
            time.sleep(0.01)
        raise RuntimeError(f"the broker has not started:\n{self._log.read_text(errors='replace')}")

    def close(self) -> None:
        self._process.kill()
        self._process.wait()
        self._directory.cleanup()

    def __enter__(self) -> "Broker":
        return self

    def __exit__(self, *_: object) -> None:
        self.close()


def _start(worker: Worker | AsyncWorker, loop: asyncio.AbstractEventLoop | None) -> Future[None]:
    if isinstance(worker, Worker):
        return _runtime.spawn(worker.run)
    if loop:
        return asyncio.run_coroutine_threadsafe(worker.run(), loop)
    return _runtime.spawn(lambda: asyncio.run(worker.run()))
