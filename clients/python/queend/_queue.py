"""The requests that declare a queue, set its timers and follow its jobs. They run on the private loop."""

import asyncio
import contextlib
import math
import time
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any, Generic, TypeVar

from . import _wire
from ._messages import Timer
from ._transport import MIN_ATTEMPT_SECONDS, Transport, route
from .errors import NotCompleted, NotFound, OutcomeUnknown, ResultTimeout, Unavailable

R = TypeVar("R")

POLL_SECONDS = 20
UNFINISHED = ("scheduled", "waiting", "running", "retrying")


@dataclass(frozen=True)
class JobStatus(Generic[R]):
    """What the broker knows about a job. A member is None if it is not known."""

    id: str
    state: str  # one of UNFINISHED, or completed, failed, expired, cancelled, skipped or done
    attempts: int | None
    error: str | None
    worker: str | None
    cancel_requested: bool
    progress: Any
    result: R | None


@dataclass(frozen=True)
class QueueRef:
    """A queue as one group sees it. The group None is the queue's own."""

    transport: Transport
    name: str
    group: str | None

    def __post_init__(self) -> None:
        if not self.name:
            raise ValueError("a queue needs a name")

    async def declare(self, jobs: bool, options: Mapping[str, Any] | None) -> None:
        body: _wire.ConfigureRequest = {"queue": self.name, "mode": "merge", "options": dict(options or {})}
        body["requireKey"] = True
        if jobs and not await self._is_parallel():  # the preset would reset the options that an operator has tuned
            body["preset"] = "jobs"
        answer = await self.transport.request("/configure", _wire.encode(body), repeatable=True)
        if reports := self.transport.warn(answer.get("warnings") or []):
            await asyncio.wait(reports, timeout=self.transport.timeout)  # a script may end right after this call

    async def _is_parallel(self) -> bool:
        with contextlib.suppress(NotFound):
            answer = await self.transport.request(route("resources", "queues", self.name, limit=1), repeatable=True)
            return bool(answer["options"].get("delivery") == "parallel")
        return False

    async def schedule(self, timer: Timer) -> None:
        await self._timers(timer.encoded)

    async def unschedule(self, key: str) -> None:
        operation: _wire.TimerOperation = {"op": "cancel", "queue": self.name, "timerKey": key}
        await self._timers(_wire.encode(operation))

    async def _timers(self, operation: str) -> None:
        await self.transport.request("/timers", f'{{"operations":[{operation}]}}', repeatable=True)


@dataclass(frozen=True)
class JobRef:
    queue: QueueRef
    id: str
    partition: str | None

    async def status(self) -> JobStatus[Any]:
        return _status(await self.queue.transport.request(self._route(), repeatable=True))

    async def cancel(self) -> JobStatus[Any]:
        return _status(await self.queue.transport.request(self._route("cancel"), "{}", repeatable=True))

    async def result(self, timeout: float | None) -> Any:
        _wire.check_seconds(timeout)
        status = await self._end(time.monotonic() + (math.inf if timeout is None else timeout))
        if status.state != "completed":
            detail = f": {status.error}" if status.error else ""
            raise NotCompleted(f"job {self.id!r} has ended as {status.state}{detail}", status.state)
        return status.result

    async def _end(self, deadline: float) -> JobStatus[Any]:
        """Waits for a final state, also while the broker is unreachable."""
        transport = self.queue.transport
        failures = 0
        while True:
            left = max(deadline - time.monotonic(), 0.001)
            share = max(left / 4, MIN_ATTEMPT_SECONDS)  # so that a silent address leaves time for another
            seconds = min(left, share, POLL_SECONDS)
            path = self._route(wait="true", timeout=math.ceil(seconds * 1000))
            failure = None
            try:
                status = _status(await transport.attempt(path, None, seconds + min(share, transport.timeout, 5)))
                if status.state not in UNFINISHED:
                    return status
                failures = 0
            except (Unavailable, OutcomeUnknown) as error:
                failure = error
                await asyncio.sleep(min(transport.pause(failures, error), deadline - time.monotonic()))
                failures += 1
            if time.monotonic() >= deadline:
                raise ResultTimeout(f"job {self.id!r} has not ended in time") from failure

    def _route(self, *action: str, **query: object) -> str:
        queue = self.queue
        return route("jobs", queue.name, self.id, *action, partition=self.partition, group=queue.group, **query)


def _status(job: _wire.Job) -> JobStatus[Any]:
    return JobStatus(
        id=job["id"],
        state=job["state"],
        attempts=job.get("attempts"),
        error=job.get("error"),
        worker=job.get("worker"),
        cancel_requested=job.get("cancelRequested", False),
        progress=job.get("progress"),
        result=job.get("result"),
    )
