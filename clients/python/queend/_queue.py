"""The requests that declare a queue, set its timers, and look up and change its jobs."""

import contextlib
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from typing import Any, Generic, Literal, TypedDict, TypeVar

from . import _checks, _journal, _json, _runtime, _wire
from ._messages import Timer, new_id
from ._transport import Request, Transport, route
from .errors import Conflict, NotFound

R = TypeVar("R")

OWN_GROUP = "__QUEUE_MODE__"  # the broker's name for the group None
POLL_SECONDS = 20
PAGE_SIZE = 200
UNFINISHED = ("scheduled", "waiting", "running", "retrying", "suspended")
STATES = (*UNFINISHED, "completed", "failed", "expired", "cancelled", "skipped", "done")


@dataclass(frozen=True)
class LogLine:
    at: str  # in ISO 8601, like the times of an attempt
    line: str


@dataclass(frozen=True)
class JobAttempt:
    """One delivery of a job. A member is None if it is not known."""

    attempt: int  # counts from 1, and again after the retry of a failed job
    outcome: str | None  # "running", "completed", "failed", "postponed" or "lost"
    started_at: str
    ended_at: str | None
    worker: str | None
    error: str | None
    log: tuple[LogLine, ...]


@dataclass(frozen=True)
class JobStatus(Generic[R]):
    """What the broker knows about a job. A member is None if it is not known."""

    id: str
    state: str  # one of STATES
    attempts: int | None
    error: str | None
    worker: str | None
    cancel_requested: bool
    progress: Any
    result: R | None
    partition: str | None
    queue: str
    group: str
    created_at: str | None  # in ISO 8601, like the other times
    started_at: str | None
    next_attempt_at: str | None
    ended_at: str | None
    timer_key: str | None  # of a scheduled job
    history: tuple[JobAttempt, ...]  # its last attempts, the oldest first, if the call has asked for them


@dataclass(frozen=True)
class FoundJobs:
    """The jobs with one id, one for each group, without their progress and results."""

    jobs: list[JobStatus[Any]]
    partial: bool  # the search has stopped at a limit, so there may be more


class _NoticeDetails(TypedDict, total=False):
    group: str
    error: str  # its first KiB


class FailureNotice(_NoticeDetails):
    """The payload of the job that a queue with the option onFailure sends for each one that fails or expires."""

    queue: str
    id: str
    partition: str
    state: Literal["failed", "expired"]
    attempts: int


@dataclass(frozen=True)
class QueueRef:
    """A queue as one group sees it. The group None is the queue's own."""

    transport: Transport
    name: str
    group: str | None
    for_jobs: bool  # a request that creates the queue gives it the preset for jobs

    def __post_init__(self) -> None:
        _checks.text("the name of a queue", self.name, required=True)
        _checks.text("group", self.group)

    async def declare(self, jobs: bool, options: Mapping[str, Any] | None) -> None:
        if not isinstance(jobs, bool):
            raise TypeError(f"jobs must be True or False, not {jobs!r}")
        body: _wire.ConfigureRequest = {"queue": self.name, "mode": "merge", "options": dict(options or {})}
        body["requireKey"] = True
        # The preset would reset the options that an operator has tuned.
        if (jobs or self.for_jobs) and not await self._is_parallel():
            body["preset"] = "jobs"
        answer = await self.transport.request(Request("/configure", "options", _json.encode(body)), repeatable=True)
        await _runtime.own_thread()
        self.transport.warn_and_wait(answer.get("warnings") or [])

    async def _is_parallel(self) -> bool:
        with contextlib.suppress(NotFound):
            return bool((await self.look_up())["options"].get("delivery") == "parallel")
        return False

    async def look_up(self) -> Any:
        """Raises NotFound if the queue does not exist."""
        request = Request(route("resources", "queues", self.name, limit=1), "options")
        return await self.transport.request(request, repeatable=True)

    async def apply_timer(self, timer: Timer) -> None:
        request = Request("/timers", "results", f'{{"operations":[{timer.encoded}]}}')
        await self.transport.request(request, repeatable=True)

    async def retry_dead_letter(self, id: str) -> None:
        _checks.text("id", id, required=True)
        request = Request(route("dlq", id, "replay"), "replayedAs", '{"onlyGroup":true}')
        await self.transport.request(request, repeatable=False)

    async def delete_dead_letter(self, id: str) -> None:
        _checks.text("id", id, required=True)
        await self.transport.request(Request(route("dlq", id), "dlqId", method="DELETE"), repeatable=False)

    def pages(self, state: str) -> Iterator[list[JobStatus[Any]]]:
        """Returns the jobs in a state. Each step of the iterator makes one request."""
        if state not in STATES:
            raise ValueError(f"state must be one of {', '.join(STATES)}, not {state!r}")
        return self._pages(state)

    def _pages(self, state: str) -> Iterator[list[JobStatus[Any]]]:
        after = None
        while True:
            path = route("jobs", self.name, state=state, group=self.group, after=after, limit=PAGE_SIZE)
            page = _runtime.run(self.transport.request(Request(path, "jobs"), repeatable=True))
            yield [status_of(job) for job in page["jobs"]]
            if not (after := page.get("next")):
                return


@dataclass(frozen=True)
class JobRef:
    queue: QueueRef
    id: str
    partition: str | None
    result_type: Any = Any

    def __post_init__(self) -> None:
        _checks.text("id", self.id, required=True)
        _checks.text("partition", self.partition, empty=True)

    async def status(self, history: bool = False) -> JobStatus[Any]:
        request = Request(self.route(history="true" if history else None), "state")
        return status_of(await self.queue.transport.request(request, repeatable=True))

    async def cancel(self) -> JobStatus[Any]:
        return await self._change("cancel", repeatable=True)

    async def retry(self, from_step: str | None) -> JobStatus[Any]:
        """It is not repeated, because the job may have run and failed again meanwhile."""
        _checks.text("from_step", from_step)
        body = _json.encode({"from": from_step} if from_step else {})
        return await self._change("retry", repeatable=False, body=body)

    async def send(self, name: str, value: object, id: str | None) -> None:
        _checks.text("the name of an event", name, required=True)
        _checks.text("id", id)
        event = {"name": name, "id": id or new_id()}
        request = Request(self.route("events"), "number", _json.encode({**event, "value": value}))
        try:
            await self.queue.transport.request(request, repeatable=True)
        except Conflict:  # an earlier attempt may be what has let the job end
            if not any(entry.kind == "event" and entry.id == event["id"] for entry in await self.journal()):
                raise

    async def journal(self) -> list[_journal.JournalEntry]:
        def get(earlier: str | None) -> _runtime.Work[_wire.Journal]:
            request = Request(self.route("journal", earlier=earlier), "entries")
            return self.queue.transport.request(request, repeatable=True)

        return [_journal.entry_of(entry) for entry in (await _journal.read(get))["entries"]]

    async def delete(self) -> None:
        await self.queue.transport.request(Request(self.route(), "dlqId", method="DELETE"), repeatable=False)

    async def _change(self, action: str, repeatable: bool, body: str = "{}") -> JobStatus[Any]:
        job = await self.queue.transport.request(Request(self.route(action), "state", body), repeatable=repeatable)
        return status_of(job)

    def route(self, *action: str, **query: object) -> str:
        queue = self.queue
        return route("jobs", queue.name, self.id, *action, partition=self.partition or None, group=queue.group, **query)


async def find_jobs(transport: Transport, id: str) -> FoundJobs:
    _checks.text("id", id, required=True)
    found: _wire.FoundJobs = await transport.request(Request(route("jobs", id=id), "jobs"), repeatable=True)
    return FoundJobs([status_of(job) for job in found["jobs"]], found.get("partial", False))


def status_of(job: _wire.Job) -> JobStatus[Any]:
    return JobStatus(
        id=job["id"],
        state=job["state"],
        attempts=job.get("attempts"),
        error=job.get("error"),
        worker=job.get("worker"),
        cancel_requested=job.get("cancelRequested", False),
        progress=job.get("progress"),
        result=job.get("result"),
        partition=job.get("partition"),
        queue=job["queue"],
        group=job["group"],
        created_at=job.get("createdAt"),
        started_at=job.get("startedAt"),
        next_attempt_at=job.get("nextAttemptAt"),
        ended_at=job.get("endedAt"),
        timer_key=job.get("timerKey"),
        history=tuple(map(_attempt_of, job.get("history", ()))),
    )


def _attempt_of(attempt: _wire.JobAttempt) -> JobAttempt:
    return JobAttempt(
        attempt=attempt["attempt"],
        outcome=attempt.get("outcome"),
        started_at=attempt["startedAt"],
        ended_at=attempt.get("endedAt"),
        worker=attempt.get("worker"),
        error=attempt.get("error"),
        log=tuple(LogLine(each["at"], each["line"]) for each in attempt.get("log", ())),
    )
