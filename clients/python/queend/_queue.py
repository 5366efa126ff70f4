"""The requests that declare a queue, set its timers, and look up and change its jobs."""

import contextlib
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from typing import Any, Generic, TypeVar

from . import _checks, _json, _wire
from ._messages import Timer
from ._transport import Request, Transport, route
from .errors import Conflict, NotFound

R = TypeVar("R")

OWN_GROUP = "__QUEUE_MODE__"  # the broker's name for the group None
POLL_SECONDS = 20
PAGE_SIZE = 200
UNFINISHED = ("scheduled", "waiting", "running", "retrying")
STATES = (*UNFINISHED, "completed", "failed", "expired", "cancelled", "skipped", "done")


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

    def declare(self, jobs: bool, options: Mapping[str, Any] | None) -> None:
        if not isinstance(jobs, bool):
            raise TypeError(f"jobs must be True or False, not {jobs!r}")
        body: _wire.ConfigureRequest = {"queue": self.name, "mode": "merge", "options": dict(options or {})}
        body["requireKey"] = True
        # The preset would reset the options that an operator has tuned.
        if (jobs or self.for_jobs) and not self._is_parallel():
            body["preset"] = "jobs"
        answer = self.transport.request(Request("/configure", "options", _json.encode(body)), repeatable=True)
        self.transport.warn_and_wait(answer.get("warnings") or [])

    def _is_parallel(self) -> bool:
        with contextlib.suppress(NotFound):
            return bool(self.look_up()["options"].get("delivery") == "parallel")
        return False

    def look_up(self) -> Any:
        """Raises NotFound if the queue does not exist."""
        request = Request(route("resources", "queues", self.name, limit=1), "options")
        return self.transport.request(request, repeatable=True)

    def apply_timer(self, timer: Timer) -> None:
        self.transport.request(Request("/timers", "results", f'{{"operations":[{timer.encoded}]}}'), repeatable=True)

    def retry_dead_letter(self, id: str) -> None:
        _checks.text("id", id, required=True)
        request = Request(route("dlq", id, "replay"), "replayedAs", '{"onlyGroup":true}')
        self.transport.request(request, repeatable=False)

    def delete_dead_letter(self, id: str) -> None:
        _checks.text("id", id, required=True)
        self.transport.request(Request(route("dlq", id), "dlqId", method="DELETE"), repeatable=False)

    def pages(self, state: str) -> Iterator[list[JobStatus[Any]]]:
        """Returns the jobs in a state. Each step of the iterator makes one request."""
        if state not in STATES:
            raise ValueError(f"state must be one of {', '.join(STATES)}, not {state!r}")
        return self._pages(state)

    def _pages(self, state: str) -> Iterator[list[JobStatus[Any]]]:
        after = None
        while True:
            path = route("jobs", self.name, state=state, group=self.group, after=after, limit=PAGE_SIZE)
            page = self.transport.request(Request(path, "jobs"), repeatable=True)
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

    def status(self) -> JobStatus[Any]:
        return status_of(self._look_up())

    def cancel(self) -> JobStatus[Any]:
        return self._change("cancel", repeatable=True)

    def retry(self) -> JobStatus[Any]:
        """It is not repeated, because the job may have run and failed again meanwhile."""
        return self._change("retry", repeatable=False)

    def delete(self) -> None:
        job = self._look_up()
        if "deadLetterId" not in job:
            raise Conflict(f"job {self.id!r} is {job['state']}, and has no dead letter to delete", code="conflict")
        self.queue.delete_dead_letter(job["deadLetterId"])

    def _look_up(self) -> _wire.Job:
        job: _wire.Job = self.queue.transport.request(Request(self.route(), "state"), repeatable=True)
        return job

    def _change(self, action: str, repeatable: bool) -> JobStatus[Any]:
        job = self.queue.transport.request(Request(self.route(action), "state", "{}"), repeatable=repeatable)
        return status_of(job)

    def route(self, *action: str, **query: object) -> str:
        queue = self.queue
        return route("jobs", queue.name, self.id, *action, partition=self.partition or None, group=queue.group, **query)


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
    )
