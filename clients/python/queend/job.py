"""The job that a handler gets."""

import contextvars
import threading
from collections.abc import Callable, Coroutine, Iterable
from typing import Any, Generic, NoReturn, TypeVar, overload

from . import _json, _runtime, _step, _wire
from ._hosts import LoopHost, ThreadHost
from ._journal import Event
from ._lease import Delivery, StopReason
from ._messages import Message, Timer
from ._transaction import Transaction
from ._workflow import Workflow
from .errors import Refused, Stopped

P = TypeVar("P")
R = TypeVar("R")
J = TypeVar("J", bound="_Job[Any]")

LOOP_THREAD = "queend-handlers"

running: contextvars.ContextVar[object] = contextvars.ContextVar("queend_job", default=None)


class _Job(Generic[P]):
    def __init__(self, delivery: Delivery) -> None:
        message = delivery.message
        self._delivery = delivery
        self.data: P = message["data"]
        self.id = delivery.id  # as in the handle of its push, also after a retry
        self.name = delivery.name  # None for a job without one
        self.message_id = message["id"]  # the broker's own id of the message
        self.partition = message["partition"]
        self.headers = delivery.headers
        self.attempt = message["deliveryAttempt"]  # counts from 1

    @classmethod
    def current(cls: type[J]) -> J:
        """Returns the job of the running handler or task: Job in a plain function, and AsyncJob in an async one."""
        job = running.get()
        if not isinstance(job, cls):
            raise RuntimeError(f"no {cls.__name__} is running here")
        return job

    @property
    def stop_reason(self) -> StopReason | None:
        """Why the handler should stop: "cancelled", "timeout", "lost" or "shutdown". It is None until then."""
        return self._delivery.stop_reason

    @property
    def stopping(self) -> threading.Event:
        """Is set when the handler should stop. An async handler is also cancelled then."""
        return self._delivery.stopping

    def log(self, line: object) -> None:
        """Adds a line of up to 8 KiB to the job's history. It neither waits nor raises.

        The lines are stored in order, and before the ack. An attempt has 64 KiB for them.
        """
        _step.add_line(self._delivery, line)

    def raise_if_stopping(self) -> None:
        """Raises Stopped if the handler should stop. Returning instead would complete the job."""
        if self.stop_reason:
            raise Stopped(f"job {self.id!r} should stop: {self.stop_reason}")

    def has(self, name: str) -> bool:
        """Reports whether the journal has a step, a sleep, a wait or children with this name."""
        return self._workflow().has(name)

    def _workflow(self) -> Workflow:
        delivery = self._delivery
        with delivery.lease.lock:
            if not delivery.workflow:
                host = LoopHost(delivery) if isinstance(self, AsyncJob) else ThreadHost()
                delivery.workflow = Workflow(delivery, host)
            return delivery.workflow


class Job(_Job[P], Generic[P, R]):
    """The job of a handler that runs in a thread."""

    def progress(self, value: object) -> None:
        """Stores up to 4 KiB of JSON durably. Raises Stopped if the job is cancelled or has lost its lease."""
        _refuse_handler_loop()
        _step.report(self._delivery, _json.encode(value)).result()

    def complete(
        self,
        *,
        result: R | None = None,
        push: Iterable[Message] = (),
        kv: Iterable[_wire.KvOperation] = (),
        timers: Iterable[Timer] = (),
    ) -> None:
        """Completes the job, pushes messages, changes keys and sets timers, all or none and at most once.

        After a success the job stays completed, whatever the handler does. After OutcomeUnknown it runs again unless
        the step was taken. After any other error nothing has changed. A handler that catches a rollback, such as
        Conflict or Duplicate, and then returns completes the job. Otherwise it fails, unless another step succeeds.
        """
        _refuse_handler_loop()
        try:
            _step.start(self._delivery, result, Transaction(push, kv, timers)).result()
        except Refused:
            if threading.get_ident() == self._delivery.thread:  # the handler may never see the error of another thread
                self._delivery.refusal_caught = lambda: True
            raise

    def step(self, name: str, function: Callable[[str], object], *, catch: bool = False) -> Any:
        """Calls function and records its value, which it returns as JSON brings it back.

        Later deliveries get that value without the call. function gets a key that is the same at every attempt, so that
        another system can drop a repetition. With catch, its error is recorded too, and raised as StepFailed.
        """
        _refuse_handler_loop()
        return _runtime.run(self._workflow().step(name, function, catch))

    def sleep(self, name: str, seconds: float) -> None:
        """Waits without a worker: it raises Suspended, and the handler starts again when the time has passed."""
        _refuse_handler_loop()
        _runtime.run(self._workflow().sleep(name, seconds))

    @overload
    def event(self, name: str, *, timeout: None = None, step: str | None = None) -> Event: ...

    @overload
    def event(self, name: str, *, timeout: float | None, step: str | None = None) -> Event | None: ...

    def event(self, name: str, *, timeout: float | None = None, step: str | None = None) -> Event | None:
        """Waits like sleep for an event of JobHandle.send, which may have come earlier. A timeout returns None.

        step names the wait, by default like the event. A job that waits for one event again needs another name.
        """
        _refuse_handler_loop()
        return _runtime.run(self._workflow().event(name, timeout, step))

    def children(self, name: str, messages: Iterable[Message]) -> list[Any]:
        """Pushes jobs once, and waits like sleep until all have ended. Returns their results, or raises ChildFailed."""
        _refuse_handler_loop()
        return _runtime.run(self._workflow().children(name, messages))

    def restart(self, data: P) -> NoReturn:
        """Starts the job again with a new payload and an empty journal. It keeps the events that no wait has taken."""
        _refuse_handler_loop()
        _runtime.run(self._workflow().restart(data))


class AsyncJob(_Job[P], Generic[P, R]):
    """The job of an async handler. Job describes the methods."""

    def progress(self, value: object) -> Coroutine[Any, Any, None]:
        """Starts at once, so that the calls for a job keep their order even if the handler does not await them."""
        return _runtime.watch(_step.report(self._delivery, _json.encode(value)))

    def complete(
        self,
        *,
        result: R | None = None,
        push: Iterable[Message] = (),
        kv: Iterable[_wire.KvOperation] = (),
        timers: Iterable[Timer] = (),
    ) -> Coroutine[Any, Any, None]:
        """Starts the step at once, so that it counts even if the handler does not await it."""
        return _step.step_outcome(self._delivery, _step.start(self._delivery, result, Transaction(push, kv, timers)))

    async def step(self, name: str, function: Callable[[str], object], *, catch: bool = False) -> Any:
        """What function returns is awaited if it can be."""
        return await self._workflow().step(name, function, catch)

    async def sleep(self, name: str, seconds: float) -> None:
        """If the handler waits for it through a task, as in asyncio.gather, a suspension cancels the handler."""
        await self._workflow().sleep(name, seconds)

    @overload
    async def event(self, name: str, *, timeout: None = None, step: str | None = None) -> Event: ...

    @overload
    async def event(self, name: str, *, timeout: float | None, step: str | None = None) -> Event | None: ...

    async def event(self, name: str, *, timeout: float | None = None, step: str | None = None) -> Event | None:
        return await self._workflow().event(name, timeout, step)

    async def children(self, name: str, messages: Iterable[Message]) -> list[Any]:
        return await self._workflow().children(name, messages)

    async def restart(self, data: P) -> NoReturn:
        await self._workflow().restart(data)


def _refuse_handler_loop() -> None:
    if threading.current_thread().name == LOOP_THREAD:
        raise TypeError("this job cannot be awaited, because the function given to worker() is not an async def")
