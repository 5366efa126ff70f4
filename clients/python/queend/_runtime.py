"""The threads that work in the background.

The protocol is written once, as blocking code. Client runs it in the caller's thread, and AsyncClient awaits it from a
pool. No event loop is involved, so it also works where threads are greenlets. All threads are daemons, and the modules
threading and queue are looked up late, because gevent may patch them after this import.
"""

import asyncio
import contextlib
import contextvars
import os
import queue
import threading
import time
from collections.abc import Callable
from concurrent.futures import CancelledError, Future, InvalidStateError
from typing import Generic, TypeVar

T = TypeVar("T")

MAX_CALLS = 64  # the calls of an application that are under way at once; others wait their turn
IDLE_SECONDS = 10  # a thread of a pool ends after this long without work


class PerProcess(Generic[T]):
    """A value that each process makes for itself, as a forked child has its parent's locks without their threads."""

    def __init__(self, make: Callable[[], T]) -> None:
        self._make = make
        self._values: dict[int, T] = {}

    def get(self) -> T:
        pid = os.getpid()
        if pid not in self._values:
            self._values.setdefault(pid, self._make())
        return self._values[pid]


class Call:
    """A function that runs in the background. Cancelling its future ends its pauses and its request."""

    def __init__(self) -> None:
        self.cancelled = threading.Event()
        self.hang_up: Callable[[], None] | None = None  # ends the request that is under way
        self.waited = 0.0  # the seconds that it has waited for a thread
        self._pid = os.getpid()

    def cancel(self) -> None:
        self.cancelled.set()
        if hang_up := self.hang_up:
            hang_up()

    def check(self) -> None:
        """Raises CancelledError after a cancel."""
        halt_if_inherited(self._pid)
        if self.cancelled.is_set():
            raise CancelledError


current: contextvars.ContextVar[Call | None] = contextvars.ContextVar("queend_call", default=None)
_forked_into: contextvars.ContextVar[int] = contextvars.ContextVar("queend_fork", default=0)  # in the forking thread

if hasattr(os, "register_at_fork"):
    os.register_at_fork(after_in_child=lambda: _forked_into.set(os.getpid()))


def halt_if_inherited(pid: int) -> None:
    """Never returns in a child of the process pid, except to the thread that has forked it.

    A fork ends all other threads, but greenlets go on, and would do their parent's work a second time.
    """
    if pid != os.getpid() != _forked_into.get():
        threading.Event().wait()


def check() -> None:
    """Raises CancelledError if this is a Call that should end."""
    if call := current.get():
        call.check()


def sleep(seconds: float) -> None:
    if call := current.get():
        call.cancelled.wait(seconds)
        call.check()
    else:
        time.sleep(max(seconds, 0))


def settle(future: Future[T], function: Callable[[], T]) -> None:
    """Gives future the outcome of function, unless it is cancelled."""
    with contextlib.suppress(InvalidStateError):
        try:
            value = function()
        except BaseException as error:
            future.set_exception(error)
        else:
            future.set_result(value)


class Pool:
    """Up to limit threads. Those of ThreadPoolExecutor would keep the process alive, and refuse work at its end."""

    def __init__(self, limit: float) -> None:
        self._limit = limit
        self._inbox: queue.SimpleQueue[Callable[[], None]] = queue.SimpleQueue()
        self._lock = threading.Lock()
        self._threads = 0
        self._unfinished = 0

    def submit(self, function: Callable[[], T]) -> Future[T]:
        """Runs function as a Call. Its future stays pending meanwhile, so that it can be cancelled."""
        future: Future[T] = Future()
        call = Call()
        submitted = time.monotonic()

        def run() -> T:
            call.check()
            call.waited = time.monotonic() - submitted
            current.set(call)
            return function()

        future.add_done_callback(lambda done: call.cancel() if done.cancelled() else None)
        with self._lock:
            self._unfinished += 1
            grows = self._threads < min(self._unfinished, self._limit)
            self._threads += grows
        self._inbox.put(lambda: contextvars.Context().run(settle, future, run))
        if grows:
            try:
                threading.Thread(target=self._serve, name="queend", daemon=True).start()
            except RuntimeError:  # the process has too many threads
                future.cancel()
                with self._lock:
                    self._threads -= 1
                raise
        return future

    def _serve(self) -> None:
        while True:
            try:
                self._inbox.get(timeout=IDLE_SECONDS)()
            except queue.Empty:
                with self._lock:
                    if self._threads > self._unfinished:
                        self._threads -= 1
                        return
            else:
                with self._lock:
                    self._unfinished -= 1


_background = PerProcess(lambda: Pool(float("inf")))
_calls = PerProcess(lambda: Pool(MAX_CALLS))


def spawn(function: Callable[[], T]) -> Future[T]:
    """Runs function at once, in another thread."""
    return _background.get().submit(function)


def block(future: Future[T]) -> T:
    try:
        return future.result()
    finally:
        future.cancel()  # after a KeyboardInterrupt


async def wait(function: Callable[[], T]) -> T:
    """Runs a blocking function for a task, and cancels it with the task."""
    return await asyncio.wrap_future(_calls.get().submit(function))
