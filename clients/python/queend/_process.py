"""One process of the worker command. It loads the application's workers and runs them until all have ended."""

import asyncio
import concurrent.futures
import contextlib
import importlib
import logging
import math
import os
import signal
import sys
import threading
import time
from collections.abc import Callable, Sequence
from typing import NoReturn

from . import _runtime
from ._engine import TICK_SECONDS
from .async_client import AsyncQueue
from .client import Queue
from .errors import Error, Refused, StorageFull
from .worker import AsyncWorker, Worker

SIGNALS = (signal.SIGINT, signal.SIGTERM)
EXIT_SECONDS = 1  # a forced exit waits this long for the application's threads
LOG_FORMAT = "%(asctime)s %(levelname)s %(message)s"


class Process:
    def __init__(self, targets: Sequence[str], refused_code: int = 1) -> None:
        """Exits with 2 if a target is wrong. refused_code is the exit code after a refusal that will not heal."""
        self._refused_code = refused_code
        self._workers = list(dict.fromkeys(map(_load, dict.fromkeys(targets))))
        for worker in self._workers:
            try:
                worker._dispatcher()
            except ValueError as error:
                _refuse(str(error))
        self._forced = False  # the exit does not wait for handlers that go on
        self.lease_seconds = min(worker._lease_seconds for worker in self._workers)
        logging.basicConfig(format=LOG_FORMAT)  # unless the application has done so

    def stop(self, grace: float) -> None:
        self._forced |= grace < math.inf
        for worker in self._workers:
            worker.stop(grace)

    def run(self, on_signal: Callable[[], None]) -> None:
        """Handles the signals outside the event loop, because a handler may block that."""
        if sys.platform != "win32":
            _spare_children()
        for number in SIGNALS:
            signal.signal(number, lambda *_: on_signal())
        threading.Thread(target=self._watch, daemon=True).start()
        runs = [_runtime.spawn(worker.run) for worker in self._workers if isinstance(worker, Worker)]
        if async_workers := [worker for worker in self._workers if isinstance(worker, AsyncWorker)]:
            asyncio.run(_run_async(async_workers))
        while concurrent.futures.wait(runs, TICK_SECONDS).not_done:  # see _run_async
            pass
        if failure := self._failure():
            if not isinstance(failure, Error):
                raise failure
            print(f"queend: {failure}", file=sys.stderr)
            sys.exit(self._exit_code())

    def _exit_code(self) -> int:
        failure = self._failure()
        if isinstance(failure, Refused) and not isinstance(failure, StorageFull):
            return self._refused_code
        return 1 if failure else 0

    def _failure(self) -> BaseException | None:
        ended = [worker._done for worker in self._workers if worker._done and worker._done.done()]
        return next(filter(None, (done.exception() for done in ended)), None)

    def _watch(self) -> None:
        """Stops all workers when one fails, and ends the process if a handler holds it up.

        That handler may block the loop, or the thread of a pool, which Python would join at its exit.
        """
        while not all(worker._done and worker._done.done() for worker in self._workers):
            time.sleep(TICK_SECONDS)
            if self._failure():
                self.stop(math.inf)
        while not self._forced and not self._failure():
            time.sleep(TICK_SECONDS)
        time.sleep(EXIT_SECONDS)
        with contextlib.suppress(OSError, ValueError):  # a stream is closed
            if failure := self._failure():
                print(f"queend: {failure}", file=sys.stderr, flush=True)
            sys.stdout.flush()
        os._exit(self._exit_code())


async def _run_async(workers: list[AsyncWorker]) -> None:
    """Waits in short steps, because a signal that arrives just before the main thread sleeps does not wake it."""
    running = asyncio.gather(*(worker.run() for worker in workers), return_exceptions=True)
    while not running.done():
        await asyncio.wait([running], timeout=TICK_SECONDS)


def _load(target: str) -> Worker | AsyncWorker:
    module, _, name = target.partition(":")
    if not module or not name:
        _refuse(f"{target!r} must look like app:worker")
    try:
        loaded = importlib.import_module(module)
    except ModuleNotFoundError as error:
        if error.name != module:
            raise
        _refuse(str(error))
    if not hasattr(loaded, name):
        _refuse(f"{module} has no variable {name!r}")
    found = getattr(loaded, name)
    worker = found.worker() if isinstance(found, Queue | AsyncQueue) else found
    if not isinstance(worker, Worker | AsyncWorker):
        _refuse(f"{target} is not a worker or a queue; make a worker with queue.worker(handler)")
    return worker


def _refuse(problem: str) -> NoReturn:
    print(f"queend: {problem}", file=sys.stderr)
    sys.exit(2)


def _spare_children() -> None:
    """Gives a forked child the signal handlers from before the worker's. Signals wait until it has them."""
    handlers = {number: signal.getsignal(number) or signal.SIG_DFL for number in SIGNALS}

    def unblock() -> None:
        signal.pthread_sigmask(signal.SIG_UNBLOCK, SIGNALS)

    def restore() -> None:
        while handlers:  # only once, since the child may set its own and fork again
            signal.signal(*handlers.popitem())
        unblock()

    os.register_at_fork(
        before=lambda: signal.pthread_sigmask(signal.SIG_BLOCK, SIGNALS),
        after_in_parent=unblock,
        after_in_child=restore,
    )
