"""The private event loop that makes all requests of a process.

It has a thread of its own and runs no code of the application, so a handler that blocks cannot delay a renewal.
Client and AsyncClient differ only in how they wait for it.
"""

import asyncio
import os
import threading
from collections import deque
from collections.abc import Callable, Coroutine
from concurrent.futures import Future
from typing import Any, TypeVar

T = TypeVar("T")


class Loop(asyncio.SelectorEventLoop):
    def __init__(self) -> None:
        self._pid = os.getpid()
        self._posted: deque[tuple[Callable[..., object], tuple[object, ...]]] = deque()
        self._woken = False
        self._spawned: set[asyncio.Task[Any]] = set()
        super().__init__()

    def is_closed(self) -> bool:
        """A forked child must leave its parent's connections alone, and aiohttp does so if their loop is closed."""
        return self._pid != os.getpid() or super().is_closed()

    def post(self, function: Callable[..., object], *arguments: object) -> None:
        """Calls function on the loop. Unlike call_soon_threadsafe, it makes one system call for a whole burst."""
        self._posted.append((function, arguments))
        if not self._woken:
            self._woken = True
            self.call_soon_threadsafe(self._run_posted)

    def _run_posted(self) -> None:
        self._woken = False
        for _ in range(len(self._posted)):
            function, arguments = self._posted.popleft()
            self.call_soon(function, *arguments)

    def spawn(self, coroutine: Coroutine[Any, Any, T]) -> asyncio.Task[T]:
        """Starts a task, and keeps it from the garbage collector until it ends."""
        task = self.create_task(coroutine)
        self._spawned.add(task)
        task.add_done_callback(self._spawned.discard)
        return task

    def run_in_executor(self, executor: object, func: Callable[..., T], *args: Any) -> asyncio.Future[T]:  # type: ignore[override]
        """Uses a daemon thread. A pool is joined at the exit, and refuses work once the main thread has ended."""
        future: Future[T] = Future()

        def call() -> None:
            if future.set_running_or_notify_cancel():
                try:
                    future.set_result(func(*args))
                except BaseException as error:
                    future.set_exception(error)

        threading.Thread(target=call, name="queend-call", daemon=True).start()
        return asyncio.wrap_future(future, loop=self)


_loops: list[Loop] = []  # the last is that of this process, and the others were inherited through a fork
_starting: dict[int, threading.Lock] = {}  # by process id, because a child may inherit a lock that is held


def loop() -> Loop:
    """Returns the loop of this process, and starts it at the first call."""
    if not _loops or _loops[-1].is_closed():
        with _starting.setdefault(os.getpid(), threading.Lock()):
            if not _loops or _loops[-1].is_closed():
                started = Loop()
                threading.Thread(target=started.run_forever, name="queend", daemon=True).start()
                _loops.append(started)
    return _loops[-1]


def submit(coroutine: Coroutine[Any, Any, T]) -> Future[T]:
    return asyncio.run_coroutine_threadsafe(coroutine, loop())


def block(coroutine: Coroutine[Any, Any, T]) -> T:
    """Runs coroutine on the private loop, for a thread."""
    future = submit(coroutine)
    try:
        return future.result()
    finally:
        future.cancel()  # after a KeyboardInterrupt


async def wait(coroutine: Coroutine[Any, Any, T]) -> T:
    """Runs coroutine on the private loop, for a task of another loop."""
    return await asyncio.wrap_future(submit(coroutine))
