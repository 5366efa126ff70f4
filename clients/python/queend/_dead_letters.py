"""The requests that list, retry and delete the dead letters of a queue."""

from collections.abc import Iterator
from dataclasses import dataclass
from datetime import datetime
from typing import Any

from . import _checks, _json, _wire
from ._messages import NAME_HEADER
from ._queue import PAGE_SIZE, QueueRef
from ._transport import Request, route
from .errors import Refused

MAX_REPLAYS = 1000  # in one request


@dataclass(frozen=True)
class FailedJob:
    """A dead letter. id is its own, and job_id that of its job."""

    id: str
    job_id: str
    name: str | None
    partition: str
    group: str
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
            page = self.queue.transport.request(request, repeatable=True)
            total = page["totalCount"]
            place = 0 if older is None else max(total - older, 0)
            rows = page["messages"][place - offset :] if place >= offset else []
            if not page["messages"] and place == offset:
                return
            offset = place + len(rows)
            older = max(total - offset, 0)
            yield [_failed_job(row) for row in rows if row["id"] not in seen]
            seen.update(row["id"] for row in rows)

    def retry(self) -> int:
        """Replays at most as many as match at first, so it ends even if they fail again meanwhile."""
        retried = 0
        left = MAX_REPLAYS
        first = True
        while left > 0:
            body = _json.encode({**self._filters(), "onlyGroup": True, "limit": min(left, MAX_REPLAYS)})
            answer = self.queue.transport.request(Request("/dlq/replay", "replayed", body), repeatable=False)
            retried += answer["replayed"]
            if answer["failed"]:
                raise Refused(f"{answer['failed']} dead letters could not be retried, and {retried} were")
            left = min(answer["remaining"], answer["remaining"] if first else left - answer["replayed"])
            first = False
            if not answer["replayed"]:
                break
        return retried

    def delete(self) -> int:
        request = Request(route("dlq", **self._filters()), "deleted", method="DELETE")
        deleted: int = self.queue.transport.request(request, repeatable=False)["deleted"]
        return deleted


def retry(queue: QueueRef, id: str) -> None:
    _checks.text("id", id, required=True)
    queue.transport.request(Request(route("dlq", id, "replay"), "replayedAs", '{"onlyGroup":true}'), repeatable=False)


def delete(queue: QueueRef, id: str) -> None:
    _checks.text("id", id, required=True)
    queue.transport.request(Request(route("dlq", id), "success", method="DELETE"), repeatable=False)


def _failed_job(row: _wire.DeadLetterRow) -> FailedJob:
    return FailedJob(
        id=row["id"],
        job_id=row["transactionId"],
        name=(row.get("headers") or {}).get(NAME_HEADER),
        partition=row["partition"],
        group=row["consumerGroup"],
        data=row.get("data"),
        error=row.get("errorMessage") or "",
        failed_at=datetime.fromisoformat(row["failedAt"].replace("Z", "+00:00")),
    )
