"""What a workflow does in one way for a handler in a thread, and in another for one on an event loop."""

import asyncio
import threading
from collections.abc import Callable
from concurrent.futures import Future
from typing import TypeVar

from . import _runtime
from ._lease import Delivery

T = TypeVar("T")

# The tasks of a handler get this many turns of the loop to react to an answer. A level of gather or wait takes three.
TURNS = 16

_pool = _runtime.PerProcess(lambda: _runtime.Pool(_runtime.MAX_CALLS))
_tasks: set[asyncio.Task[None]] = set()  # a loop has only weak references to them


class ThreadHost:
    """Does everything in the thread of the caller, where each wait blocks."""

    def is_handler(self) -> bool:
        """Reports whether the caller gets its answer without a task in between, which might be in a race."""
        return True

    def start(self, work: _runtime.Work[None]) -> None:
        _runtime.run(work)

    def later(self, seconds: float, function: Callable[[], None]) -> None:
        timer = threading.Timer(seconds, function)
        timer.daemon = True
        timer.start()

    async def request(self, work: _runtime.Work[T]) -> T:
        return await work

    async def join(self, future: Future[T]) -> T:
        """Waits for a future, which goes on if the caller is cancelled."""
        return future.result()

    async def let_handler_run(self) -> None:
        pass


class LoopHost:
    """Works like ThreadHost, but in tasks of the running loop."""

    def __init__(self, delivery: Delivery) -> None:
        self._delivery = delivery

    def is_handler(self) -> bool:
        return self._delivery.blocks_loop()

    def start(self, work: _runtime.Work[None]) -> None:
        task = asyncio.create_task(work)
        _tasks.add(task)
        task.add_done_callback(_tasks.discard)

    def later(self, seconds: float, function: Callable[[], None]) -> None:
        asyncio.get_running_loop().call_later(seconds, function)

    def request(self, work: _runtime.Work[T]) -> _runtime.Work[T]:
        return _runtime.wait(work, _pool)

    def join(self, future: Future[T]) -> _runtime.Work[T]:
        return _runtime.watch(future)

    async def let_handler_run(self) -> None:
        for _ in range(TURNS):
            await asyncio.sleep(0)


Host = ThreadHost | LoopHost
