"""The errors that the client raises, and those that a handler raises to choose the outcome of its job."""

import math
from collections.abc import Sequence
from dataclasses import dataclass
from typing import Any

from . import _checks

MAX_DELAY_SECONDS = 90 * 86_400  # the broker's limit of a retry delay


class Error(Exception):
    """The base of the client's errors. status and code are those of the broker's response, or 0 and "" without one."""

    def __init__(self, text: str, status: int = 0, code: str = "", retry_after: float = 0) -> None:
        super().__init__(text)
        self.status = status
        self.code = code
        self.retry_after = retry_after  # the seconds that the broker has asked to wait


class Unavailable(Error):
    """No broker has carried out the request in time. It had no effect."""


class Overloaded(Unavailable):
    """The broker has kept responding with 429, for example because the queue is full."""


class OutcomeUnknown(Error):
    """A response was lost, so the request may or may not have taken effect."""

    ids: Sequence[str] = ()  # of the items of a push, with which it is safe to repeat


class Refused(Error):
    """The broker has refused the request, and would refuse it again. It had no effect."""


class Unauthorized(Refused):
    """The token is missing or invalid, or does not allow the request."""


class NotFound(Refused):
    """The job does not exist, or is no longer remembered."""


class StorageFull(Refused):
    """The broker's disk is nearly full."""


class Conflict(Refused):
    """A key or a job is not in the state that the request needs. For a key, code says why, such as "version"."""


class Duplicate(Refused):
    """A transaction, or a step with keys or timers, has pushed an id that its queue already has."""


class LockHeld(Refused):
    """Somebody else holds the lock."""


class LockLost(Refused):
    """The lock has expired or was released."""


class PartlyPushed(Error):
    """push_many has stored only some items. errors has the error of each other item, by its index."""

    ids: Sequence[str] = ()  # of all items

    def __init__(self, text: str, errors: dict[int, BaseException] | None = None) -> None:
        super().__init__(text)
        self.errors = errors or {}


class NotCompleted(Error):
    """The job has no result, because its final state is not "completed"."""

    def __init__(self, text: str, state: str = "failed") -> None:
        super().__init__(text)
        self.state = state


class ResultTimeout(Error, TimeoutError):
    """The job has not ended in time. It may still do so."""


class Stopped(Error):
    """The handler should stop, for the reason in its job's stop_reason."""


class UnknownJob(Error):
    """The worker has no handler for the name of a job. The job fails with this error, and is retried."""


class WorkerStuck(Error):
    """The worker has stopped, because too many handlers went on after a timeout, or one blocks the event loop."""


class RetryLater(Exception):
    """Raised by a handler, this delivers the job again after a delay, without charging the retry budget."""

    def __init__(self, seconds: float, reason: str = "retry later") -> None:
        _checks.seconds("the delay", seconds, required=True, most=MAX_DELAY_SECONDS)
        super().__init__(seconds, reason)  # with these, pickle rebuilds it when it comes from a process pool
        self.delay_ms = math.ceil(seconds * 1000)

    def __str__(self) -> str:
        return str(self.args[1])


class DeadLetter(Exception):
    """Raised by a handler, this makes the job a dead letter without further retries."""


class StepFailed(DeadLetter):
    """The recorded error of a step with catch. Every delivery would get it, so it is a DeadLetter."""

    def __init__(self, step: str, error: str) -> None:
        super().__init__(step, error)
        self.step = step
        self.error = error  # the type and the message of what the step has raised

    def __str__(self) -> str:
        return f"the step {self.step!r} has failed: {self.error}"


@dataclass(frozen=True)
class ChildOutcome:
    """How a child has ended."""

    queue: str
    id: str
    state: str
    result: Any
    error: str | None
    omitted: bool  # its result or error was erased, or the journal had no room for it


class ChildFailed(DeadLetter):
    """Not all children of a call have given a result. Every delivery would get this, so it is a DeadLetter."""

    def __init__(self, step: str, outcomes: list[ChildOutcome]) -> None:
        super().__init__(step, outcomes)
        self.step = step
        self.outcomes = outcomes  # of all children of the call, in order

    def __str__(self) -> str:
        failed = [child for child in self.outcomes if child.state != "completed" or child.omitted]
        count = f"{len(failed)} of {len(self.outcomes)} children of {self.step!r} have no result"
        return f"{count}: {_problem_of(failed[0])}" if failed else count


def _problem_of(child: ChildOutcome) -> str:
    if child.state == "completed":
        return f"the result of job {child.id!r} was omitted, because it is erased or the journal is full"
    detail = f": {child.error.splitlines()[0]}" if child.error else ""
    return f"job {child.id!r} is {child.state}{detail}"


class Suspended(BaseException):
    """Ends a handler whose job has to wait. The job is suspended even if the handler catches it."""
