"""Chooses the handler of a job by its name, calls it, and turns the way in which it ends into an ack."""

import inspect
import os
from collections.abc import Callable, Mapping
from dataclasses import KW_ONLY, dataclass
from typing import Any

from . import _acker, _checks, _deferred, _runtime, _tracing
from ._acker import Ack
from ._lease import Delivery
from .errors import UnknownJob
from .job import AsyncJob, Job, running

MAX_RETRIES = 10_000  # the broker's limit


@dataclass(frozen=True)
class Handler:
    """The handler of a name, with its own limits. retries replaces the queue's, and timeout is in seconds."""

    function: Callable[[Any], object]
    _: KW_ONLY
    retries: int | None = None
    timeout: float | None = None

    def __post_init__(self) -> None:
        if not callable(self.function):
            raise TypeError(f"a handler must be a function, not {type(self.function).__name__}")
        _checks.whole("retries", self.retries, 0, MAX_RETRIES)
        _checks.seconds("timeout", self.timeout, positive=True)


@dataclass(frozen=True)
class Route:
    handler: Handler
    threaded: bool  # it runs in a thread and gets a Job, and otherwise on a loop with an AsyncJob


def is_async(function: Callable[..., object]) -> bool:
    return inspect.iscoroutinefunction(function) or inspect.iscoroutinefunction(type(function).__call__)


def _refuse(job: Job[Any, Any]) -> None:
    raise UnknownJob(f"this worker has no handler for {repr(job.name) if job.name else 'a job without a name'}")


UNKNOWN = Route(Handler(_refuse), threaded=True)


class Dispatcher:
    """routes are by name, where None is for jobs without one. All other jobs take the route otherwise."""

    def __init__(
        self, routes: Mapping[str | None, Route], otherwise: Route, stores_results: bool, replays_steps: bool
    ) -> None:
        self._routes = routes
        self._otherwise = otherwise
        self._stores_results = stores_results
        self._replays_steps = replays_steps
        self._pid = os.getpid()

    def route(self, delivery: Delivery) -> Route:
        return self._routes.get(delivery.name, self._otherwise)

    async def run(self, delivery: Delivery, wait: _deferred.Wait) -> Ack:
        """Runs one job, and never raises. For a thread it never suspends, so that can run it without a loop."""
        route = self.route(delivery)
        if not delivery.begin(route.handler.timeout):
            return _acker.hand_back(delivery)
        delivery.retries = route.handler.retries
        delivery.replays_steps = self._replays_steps
        failure = result = None
        try:
            job: Job[Any, Any] | AsyncJob[Any, Any] = Job(delivery) if route.threaded else AsyncJob(delivery)
            running.set(job)
            if delivery.message.get("journal"):
                await job._workflow().load()
            with _tracing.processing(delivery.lease.queue.name, delivery.id, delivery.headers):
                value = route.handler.function(job)
                if value is not None and inspect.isawaitable(value):
                    value = await wait(value)
                result = _acker.encode_result(value)
                if isinstance(result, TypeError | ValueError):  # only what is not JSON can have work in it
                    result = _acker.encode_result(await _deferred.resolve(value, wait))
        except BaseException as error:  # even SystemExit would end only this call, and leave the job leased
            failure = error
        running.set(None)
        self._end_child(failure)
        if delivery.workflow:
            failure = await delivery.workflow.end(failure)
        if failure is not None:
            if delivery.closed or not delivery.needs_ack:  # the job was decided otherwise, so this ack is not sent
                return _acker.hand_back(delivery)
            return _acker.after_error(delivery, failure)
        if not self._stores_results or delivery.ending:
            result = None
        if isinstance(result, Exception):
            return _acker.leave_out_result(delivery, result)
        return Ack(delivery, delivery.ack("completed"), result)

    def _end_child(self, error: BaseException | None) -> None:
        """Ends a child that a handler has forked, and that has left the handler. The job belongs to its parent."""
        if os.getpid() != self._pid:
            _runtime.halt_if_inherited(self._pid)
            code = error.code if isinstance(error, SystemExit) else error
            os._exit(code if isinstance(code, int) else int(code is not None))
