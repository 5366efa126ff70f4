"""Workers, which pass the jobs of a queue to their handlers."""

import asyncio
import concurrent.futures
import contextlib
import copy
import math
import os
import socket
import time
from collections.abc import Callable, Mapping
from concurrent.futures import Future
from typing import Any, TypeVar

from . import _checks, _runtime
from ._engine import TICK_SECONDS, Engine, Settings
from ._handlers import UNKNOWN, Dispatcher, Handler, Route, is_async
from ._lease import Delivery
from ._queue import QueueRef
from ._runners import HandlerLoop, Tasks, Threads

MAX_NAME_BYTES = 128

W = TypeVar("W", bound="_Worker")

# One function, or handlers by the names of their jobs, where None is for the jobs without a name.
Handlers = Callable[[Any], object] | Mapping[Any, Callable[[Any], object] | Handler]


class _Worker:
    stores_results = True  # set it to False before run to discard what the handler returns
    _has_threads: bool  # for handlers that are not async

    def __init__(
        self,
        queue: QueueRef,
        handlers: Handlers | None,
        tasks: Mapping[str, Handler],
        concurrency: int,
        lease_seconds: int,
        name: str | None,
        replay_steps: bool,
    ) -> None:
        _checks.seconds("lease_seconds", lease_seconds)
        _checks.whole("lease_seconds", lease_seconds or 0, 1)
        _checks.whole("concurrency", concurrency or 0, 1)
        _checks.text("name", name)
        if name is not None and len(name.encode()) > MAX_NAME_BYTES:
            raise ValueError(f"the name of a worker has at most {MAX_NAME_BYTES} bytes")
        self._queue = queue
        self._tasks = tasks  # tasks may still be added until run
        self._concurrency = concurrency
        self._lease_seconds = lease_seconds
        self._name = name
        self._replay_steps = replay_steps
        self._routes: dict[str | None, Route] = {}
        self._otherwise = UNKNOWN
        if isinstance(handlers, Mapping):
            for job_name, handler in handlers.items():
                _checks.text("the name of a job", job_name)
                self._routes[job_name] = self._route(handler)
        elif handlers is not None:
            self._routes[None] = self._route(handlers)
            if not queue.for_jobs:
                self._otherwise = self._routes[None]
        self._deadlines: list[float] = []  # the end of the grace period of each call of stop
        self._done: Future[None] | None = None  # all jobs are acked or handed back, even if run has not returned

    def stop(self, grace: float | None = None) -> None:
        """Starts no more jobs, so that run returns once the running ones are acked. This call does not wait.

        After grace seconds, the handlers are told to stop and their jobs are handed back. Any thread or signal handler
        may call it.
        """
        _checks.wait("grace", grace)
        self._deadlines.append(time.monotonic() + (math.inf if grace is None else grace))

    def _route(self, handler: Callable[[Any], object] | Handler) -> Route:
        handler = handler if isinstance(handler, Handler) else Handler(handler)
        return Route(handler, threaded=self._has_threads and not is_async(handler.function))

    def _copy(self: W) -> W:
        """Returns a worker with the same handlers that has not run yet."""
        other = copy.copy(self)
        other._deadlines = []
        other._done = None
        return other

    def _dispatcher(self) -> Dispatcher:
        routes = dict(self._routes)
        for name, task in self._tasks.items():
            routes.setdefault(name, Route(task, threaded=not is_async(task.function)))
        if not routes:
            raise ValueError(f"the worker of {self._queue.name!r} has no handler, and its queue has no task")
        return Dispatcher(routes, self._otherwise, self.stores_results, self._replay_steps)

    def _launch(self, loop: Callable[[], asyncio.AbstractEventLoop]) -> Future[None]:
        if self._done:
            raise RuntimeError("a worker runs only once")

        def start(deliveries: list[Delivery]) -> None:
            by_kind: dict[bool, list[Delivery]] = {True: [], False: []}
            for delivery in deliveries:
                by_kind[dispatcher.route(delivery).threaded].append(delivery)
            if by_kind[True]:
                threads.start(by_kind[True], engine.busy_handlers())
            if by_kind[False]:
                tasks.start(by_kind[False])

        name = self._name or f"{socket.gethostname()[:64]}-{os.getpid()}"
        dispatcher = self._dispatcher()
        engine = Engine(Settings(self._queue, self._concurrency, self._lease_seconds, name), start, self._deadlines)
        threads = Threads(dispatcher, engine.finish, loop)
        tasks = Tasks(dispatcher, engine.finish, loop)
        self._done = _runtime.spawn(engine.run)
        self._done.add_done_callback(lambda _: threads.close())
        return self._done


class Worker(_Worker):
    """Runs each job at least once, and those of a partition one at a time and in order. Queue.worker makes one."""

    _has_threads = True

    def run(self) -> None:
        """Works until stop is called, and keeps trying while the broker is unreachable.

        It raises the broker's refusal of a pop, or WorkerStuck. It finishes and acks the running jobs before it returns
        or raises. A worker runs only once.
        """
        with contextlib.ExitStack() as stack:
            done = self._launch(stack.enter_context(contextlib.closing(HandlerLoop())).get)
            try:
                _join(done)
            except BaseException:  # such as KeyboardInterrupt
                self.stop()
                stack.callback(self.stop, 0)  # if this wait is interrupted too
                _join(done)
                raise
            done.result()


class AsyncWorker(_Worker):
    """A worker whose handlers run on the event loop that awaits run. AsyncQueue.worker makes one."""

    _has_threads = False

    async def run(self) -> None:
        """Works like Worker.run. Cancelling it is like stop, and cancelling it again like stop with no grace."""
        loop = asyncio.get_running_loop()
        done = asyncio.wrap_future(self._launch(lambda: loop))
        try:
            await asyncio.shield(done)
        except asyncio.CancelledError:
            self.stop()
            try:
                await asyncio.shield(done)
            finally:
                self.stop(0)
            raise


def _join(done: Future[None]) -> None:
    """Waits in short steps, because a signal that another thread receives does not wake the main thread."""
    while not done.done():
        with contextlib.suppress(concurrent.futures.TimeoutError):
            done.exception(TICK_SECONDS)
