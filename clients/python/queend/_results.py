"""Waits for the results of any number of jobs, on a bounded number of connections.

The broker responds to a wait for several jobs only when all have ended, so a slow job would hold back the result of a
quick one. The first waits therefore get a long poll each, and one thread looks up all the others in rounds. The limit
is higher for the long polls that need no connection of their own.
"""

import functools
import math
import threading
import time
from collections import defaultdict
from concurrent.futures import Future
from dataclasses import dataclass
from typing import Any, NoReturn

from . import _checks, _json, _runtime, _wire
from ._queue import POLL_SECONDS, UNFINISHED, JobRef, QueueRef, status_of
from ._transport import MIN_ATTEMPT_SECONDS, Request, route
from .errors import NotCompleted, NotFound, OutcomeUnknown, Refused, ResultTimeout, Unavailable

MAX_LONG_POLLS = 32
MAX_MULTIPLEXED = 256  # this leaves room for other calls on their connection
MAX_IDS = 1000  # the broker's limit for one look-up
ROUND_SECONDS = 0.1  # the shortest pause between two rounds
LOOK_UP_SECONDS = 5  # for one attempt


@dataclass(frozen=True)
class _Wait:
    job: JobRef
    deadline: float
    future: Future[_wire.Job]

    def end(self, found: _wire.Job) -> None:
        _runtime.settle(self.future, lambda: found)

    def fail(self, error: BaseException) -> None:
        _runtime.settle(self.future, functools.partial(_raise, error))


class Results:
    def __init__(self) -> None:
        self._lock = threading.Lock()
        self._multiplexed = threading.Semaphore(MAX_MULTIPLEXED)
        self._long_polls = threading.Semaphore(MAX_LONG_POLLS)
        self._waits: list[_Wait] = []  # those without a long poll; a thread makes rounds while there are any

    async def wait(self, job: JobRef, timeout: float | None) -> _wire.Job:
        """Returns a job when it has ended. The wait goes on while the broker is unreachable."""
        _checks.wait("timeout", timeout)
        deadline = time.monotonic() + (math.inf if timeout is None else timeout)
        for places, poll in ((self._multiplexed, _poll_multiplexed), (self._long_polls, _long_poll)):
            if places.acquire(blocking=False):
                try:
                    if found := await poll(job, deadline):
                        return found
                finally:
                    places.release()
        wait = _Wait(job, deadline, Future())
        with self._lock:
            self._waits.append(wait)
            if len(self._waits) == 1:
                _runtime.spawn(self._make_rounds)
        return await _runtime.join(wait.future)

    def _make_rounds(self) -> None:
        while True:
            began = time.monotonic()
            by_queue: defaultdict[QueueRef, list[_Wait]] = defaultdict(list)
            with self._lock:
                self._waits = [wait for wait in self._waits if not wait.future.done()]
                for wait in self._waits:
                    by_queue[wait.job.queue].append(wait)
            if not by_queue:
                return
            for queue, waits in by_queue.items():
                for start in range(0, len(waits), MAX_IDS):
                    _look_up(queue, waits[start : start + MAX_IDS])
            _runtime.sleep(min(max(ROUND_SECONDS, 4 * (time.monotonic() - began)), 1))  # long rounds are rarer


def _look_up(queue: QueueRef, waits: list[_Wait]) -> None:
    """Settles the waits whose jobs have ended, and then those that are out of time."""
    ids = [{"id": wait.job.id, "partition": wait.job.partition or None} for wait in waits]
    request = Request(route("jobs", queue.name, group=queue.group), "jobs", _json.encode({"ids": ids}))
    left = min(wait.deadline for wait in waits) - time.monotonic()
    failure = None
    try:
        seconds = min(max(left, MIN_ATTEMPT_SECONDS), LOOK_UP_SECONDS)
        jobs = _runtime.run(queue.transport.attempt(request, seconds, "wait"))["jobs"]
        for wait, job in zip(waits, jobs, strict=True):
            # A job is incomplete if the response had no room for its result, which the next round brings.
            if job.get("state") not in UNFINISHED and not job.get("incomplete"):
                wait.end(job)
    except (Unavailable, OutcomeUnknown) as error:
        failure = error
    except Exception as error:
        if isinstance(error, Refused) and error.status in (400, 413) and len(waits) > 1:  # perhaps for one id
            _look_up(queue, waits[: len(waits) // 2])
            _look_up(queue, waits[len(waits) // 2 :])
        else:
            for wait in waits:
                wait.fail(error)
    now = time.monotonic()
    for wait in waits:
        if now >= wait.deadline:
            wait.fail(_timeout(wait.job, failure))


async def _poll(job: JobRef, deadline: float, plain: bool) -> _wire.Job | None:
    transport = job.queue.transport
    left = max(deadline - time.monotonic(), 0.001)
    share = max(left / 4, MIN_ATTEMPT_SECONDS)  # so that a silent address leaves time for another
    seconds = min(left, share, POLL_SECONDS)
    request = Request(job.route(wait="true", timeout=math.ceil(seconds * 1000)), "state")
    seconds += min(share, transport.timeout, LOOK_UP_SECONDS)
    found: _wire.Job | None = await transport.attempt(request, seconds, "wait", plain=plain)
    return found


async def _poll_multiplexed(job: JobRef, deadline: float) -> _wire.Job | None:
    """Returns None when it would need a connection or a pause, for which there are fewer places."""
    while True:
        sent = time.monotonic()
        failure = None
        try:
            found = await _poll(job, deadline, plain=False)
            if found is None or found["state"] not in UNFINISHED:
                return found
        except (Unavailable, OutcomeUnknown) as error:
            failure = error
        if time.monotonic() >= deadline:
            raise _timeout(job, failure)
        _runtime.check()
        if failure or time.monotonic() < sent + ROUND_SECONDS:
            return None


async def _long_poll(job: JobRef, deadline: float) -> _wire.Job | None:
    failures = 0
    while True:
        sent = time.monotonic()
        failure = None
        try:
            found = await _poll(job, deadline, plain=True)
            if found and found["state"] not in UNFINISHED:
                return found
            await _runtime.pause(min(sent + ROUND_SECONDS, deadline) - time.monotonic())  # in case it has not waited
            failures = 0
        except (Unavailable, OutcomeUnknown) as error:
            failure = error
            await _runtime.pause(min(job.queue.transport.pause(failures, error), deadline - time.monotonic()))
            failures += 1
        if time.monotonic() >= deadline:
            raise _timeout(job, failure)


def result_of(job: JobRef, found: _wire.Job) -> Any:
    """Returns the result of a job that has ended. It runs in the caller's thread, as a type may have code."""
    if "state" not in found:
        raise NotFound(f"job {job.id!r} is not known", 404, "not_found")
    status = status_of(found)
    if status.state != "completed":
        detail = f": {status.error}" if status.error else ""
        raise NotCompleted(f"job {job.id!r} has ended as {status.state}{detail}", status.state)
    if status.result is None:
        return None
    return _json.convert(status.result, job.result_type, f"the result of job {job.id!r}")


def _timeout(job: JobRef, cause: Exception | None) -> ResultTimeout:
    error = ResultTimeout(f"job {job.id!r} has not ended in time")
    error.__cause__ = cause
    return error


def _raise(error: BaseException) -> NoReturn:
    raise error
