"""Runs handlers in threads or in tasks."""

import asyncio
import contextlib
import contextvars
import os
import queue
import threading
from collections.abc import Awaitable, Callable
from concurrent.futures import Future
from typing import Any

from . import _acker, _runtime
from ._acker import Ack
from ._handlers import Dispatcher
from ._lease import Delivery
from .job import LOOP_THREAD

Finish = Callable[[Ack], None]


async def _interruptibly(delivery: Delivery, work: Awaitable[object]) -> object:
    """Awaits work, and cancels it when the job should stop."""
    loop = asyncio.get_running_loop()
    task = asyncio.current_task()

    def cancel() -> None:
        if task and delivery.interrupt is interrupt:
            delivery.interrupt = None
            task.cancel()

    def interrupt() -> None:
        with contextlib.suppress(RuntimeError):  # the application has closed its loop
            loop.call_soon_threadsafe(cancel)

    delivery.work = work
    delivery.interrupt = interrupt
    if delivery.stop_reason:
        interrupt()
    try:
        return await work
    finally:
        delivery.interrupt = None


class Tasks:
    """Runs each job in a task of a loop."""

    def __init__(self, dispatcher: Dispatcher, finish: Finish, loop: Callable[[], asyncio.AbstractEventLoop]) -> None:
        self._dispatcher = dispatcher
        self._finish = finish
        self._loop = loop
        self._context = contextvars.copy_context()
        self._tasks: dict[asyncio.Task[None], Delivery] = {}

    def start(self, deliveries: list[Delivery]) -> None:
        loop = self._loop()
        for delivery in deliveries:
            delivery.loop = loop
        loop.call_soon_threadsafe(self._create, deliveries, context=self._context)

    def _create(self, deliveries: list[Delivery]) -> None:
        for delivery in deliveries:
            task = asyncio.create_task(self._run(delivery))
            self._tasks[task] = delivery
            task.add_done_callback(self._forget)

    def _forget(self, task: asyncio.Task[None]) -> None:
        delivery = self._tasks.pop(task)
        if task.cancelled():  # before it began, as when the application cancels all tasks
            self._finish(_acker.hand_back(delivery))

    async def _run(self, delivery: Delivery) -> None:
        self._finish(await self._dispatcher.run(delivery, lambda work: _interruptibly(delivery, work)))


class Threads:
    """Runs each job in a thread, and on a loop whatever its handler returns to be awaited.

    They are daemons, so that a handler that does not stop does not keep the process alive. Each lasts as long as the
    worker, and so does what a handler keeps in it, such as a connection to a database.
    """

    def __init__(self, dispatcher: Dispatcher, finish: Finish, loop: Callable[[], asyncio.AbstractEventLoop]) -> None:
        self._dispatcher = dispatcher
        self._finish = finish
        self._loop = loop
        self._started = 0
        self._pid = os.getpid()
        self._inbox: queue.SimpleQueue[Delivery | None] = queue.SimpleQueue()

    def start(self, deliveries: list[Delivery], needed: int) -> None:
        while self._started < needed:
            self._started += 1
            threading.Thread(target=self._serve, name="queend-handler", daemon=True).start()
        for delivery in deliveries:
            self._inbox.put(delivery)

    def close(self) -> None:
        for _ in range(self._started):
            self._inbox.put(None)

    def _serve(self) -> None:
        while delivery := self._inbox.get():
            _runtime.halt_if_inherited(self._pid)
            self._run(delivery)

    def _run(self, delivery: Delivery) -> None:
        async def wait(work: Awaitable[object]) -> object:
            outcome: Future[object] = Future()
            delivery.loop = self._loop()
            try:
                asyncio.run_coroutine_threadsafe(_relay(_interruptibly(delivery, work), outcome), delivery.loop)
                return outcome.result()
            finally:
                delivery.loop = None

        try:
            self._dispatcher.run(delivery, wait).send(None)  # wait blocks and never suspends, so this runs to the end
        except StopIteration as end:
            self._finish(end.value)


async def _relay(work: Awaitable[object], outcome: Future[object]) -> None:
    try:
        outcome.set_result(await work)
    except BaseException as error:
        outcome.set_exception(error)


class HandlerLoop:
    """An event loop in a thread, for the async handlers of a Client. All jobs share it, as clients and locks need."""

    def __init__(self) -> None:
        self._lock = threading.Lock()
        self._closed: asyncio.Future[Any] | None = None

    def get(self) -> asyncio.AbstractEventLoop:
        """Starts it at the first call, because under gevent the whole process would seem to run in it."""
        with self._lock:
            if self._closed is None:
                self._closed = asyncio.new_event_loop().create_future()
                threading.Thread(target=_serve_loop, args=[self._closed], name=LOOP_THREAD, daemon=True).start()
            return self._closed.get_loop()

    def close(self) -> None:
        if self._closed:
            self._closed.get_loop().call_soon_threadsafe(self._closed.set_result, None)


def _serve_loop(closed: asyncio.Future[Any]) -> None:
    with contextlib.closing(closed.get_loop()) as loop:
        while not closed.done():
            with contextlib.suppress(SystemExit, KeyboardInterrupt):  # of a handler, whose job fails with it
                loop.run_until_complete(closed)
