"""The requests that list, retry and delete the dead letters of a queue that match a filter."""

from collections.abc import Iterator
from dataclasses import dataclass
from datetime import datetime
from typing import Any

from . import _checks, _json, _wire
from ._messages import NAME_HEADER
from ._queue import OWN_GROUP, PAGE_SIZE, QueueRef
from ._runtime import run
from ._transport import Request, route
from .errors import Error

MAX_REPLAYS = 1000  # in one request


@dataclass(frozen=True)
class FailedJob:
    """A dead letter. id is its own, and job_id that of its job."""

    id: str
    job_id: str
    name: str | None
    partition: str
    group: str | None  # None for the queue's own
    data: Any
    error: str
    failed_at: datetime


@dataclass(frozen=True)
class Selection:
    """The dead letters of a queue that match. Without a group, those of all groups do."""

    queue: QueueRef
    partition: str | None
    error_contains: str | None

    def __post_init__(self) -> None:
        _checks.text("partition", self.partition)
        _checks.text("error_contains", self.error_contains)

    def _filters(self) -> dict[str, str]:
        filters = {"queue": self.queue.name, "consumerGroup": self.queue.group}
        filters |= {"partition": self.partition, "errorContains": self.error_contains}
        return {name: value for name, value in filters.items() if value is not None}

    def pages(self) -> Iterator[list[FailedJob]]:
        """Returns the newest first. Each step of the iterator makes one request.

        It keeps its place by the number of older letters, which stays while the caller removes those that it has got
        and new ones arrive. If older ones go, it meets some letters again.
        """
        seen: set[str] = set()
        older = None
        offset = 0
        while older != 0:
            request = Request(route("dlq", **self._filters(), limit=PAGE_SIZE, offset=offset), "totalCount")
            page = run(self.queue.transport.request(request, repeatable=True))
            total = page["totalCount"]
            place = 0 if older is None else max(total - older, 0)
            rows = page["messages"][place - offset :] if place >= offset else []
            if not page["messages"] and place == offset:
                self._checked(len(seen))
                return
            offset = place + len(rows)
            older = max(total - offset, 0)
            yield [_failed_job(row) for row in rows if row["id"] not in seen]
            seen.update(row["id"] for row in rows)

    def retry(self) -> int:
        """Replays at most as many as match at first, so it ends even if they fail again meanwhile."""
        answer = self._replay(MAX_REPLAYS)
        retried: int = answer["replayed"]
        wanted = retried + answer["remaining"]
        while answer["replayed"] and answer["remaining"] and retried < wanted:
            answer = self._replay(min(wanted - retried, MAX_REPLAYS))
            retried += answer["replayed"]
        if answer["failed"]:
            raise Error(f"{retried} dead letters were retried, but {answer['failed']} others could not be")
        return self._checked(retried)

    def _replay(self, limit: int) -> Any:
        body = _json.encode({**self._filters(), "onlyGroup": True, "limit": limit})
        return run(self.queue.transport.request(Request("/dlq/replay", "replayed", body), repeatable=False))

    def delete(self) -> int:
        request = Request(route("dlq", **self._filters()), "deleted", method="DELETE")
        deleted: int = run(self.queue.transport.request(request, repeatable=False))["deleted"]
        return self._checked(deleted)

    def _checked(self, count: int) -> int:
        """Raises NotFound if nothing has matched because the queue does not exist."""
        if count == 0:
            run(self.queue.look_up())
        return count


def _failed_job(row: _wire.DeadLetterRow) -> FailedJob:
    return FailedJob(
        id=row["id"],
        job_id=row.get("originalTransactionId") or row["transactionId"],
        name=(row.get("headers") or {}).get(NAME_HEADER),
        partition=row["partition"],
        group=None if row["consumerGroup"] == OWN_GROUP else row["consumerGroup"],
        data=row.get("data"),
        error=row.get("errorMessage") or "",
        failed_at=datetime.fromisoformat(row["failedAt"].replace("Z", "+00:00")),
    )
