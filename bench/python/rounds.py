"""What the rows of both libraries share. The package comment of ../internal/driver describes a round and a row."""

import os
from collections.abc import Callable
from dataclasses import dataclass
from typing import Any, Protocol

HOUR = 3600
DIGITS = os.urandom(2 << 20).hex()
FRAME_BYTES = len('{"n":1000000,"text":""}')

Data = dict[str, Any]
Handler = Callable[[Any, Data], object]  # gets the library's job and its payload


@dataclass(frozen=True)
class Round:
    call: str = ""
    callers: int = 0
    count: int = 0
    sample: int = 0
    batch: int = 0
    bytes: int = 0
    prefix: str = ""
    queue: str = "none"
    next: str = "none"
    shared: str = "none"

    def data(self, n: int) -> Data:
        start = n * self.bytes % (len(DIGITS) - self.bytes)
        return {"n": n, "text": DIGITS[start : start + self.bytes - FRAME_BYTES]}

    def many(self, n: int) -> list[Data]:
        return [self.data(n * self.batch + i) for i in range(self.batch)]

    def key(self, n: int) -> str:
        return f"{self.prefix}{n}"


@dataclass(frozen=True)
class Row:
    """With asyncio, call and the handlers may return an awaitable. before and check always block."""

    check: Callable[[int, Any], bool]
    before: Callable[[int], object] | None = None
    beside: Handler | None = None
    call: Callable[[int, Any], object] | None = None
    work: Handler | None = None
    reads: bool = False


class Library(Protocol):
    setup: str

    def rows(self, r: Round) -> dict[str, Row]: ...

    def work(self, r: Round, handle: Handler, ready: Callable[[], None]) -> None:
        """Runs a worker in the main thread, until SIGTERM has stopped it and its acks are sent."""
