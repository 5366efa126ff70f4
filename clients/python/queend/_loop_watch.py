"""Finds out from another thread whether an event loop still runs its callbacks."""

import asyncio
import contextlib
import time
from collections.abc import Callable


class LoopWatch:
    """Has one probe under way at a time."""

    def __init__(self) -> None:
        self._waiting = False  # for the response to a probe
        self._alive_at = 0.0

    def probe(self, loop: asyncio.AbstractEventLoop, on_response: Callable[[], None]) -> None:
        def respond() -> None:
            on_response()
            self._waiting = False

        if not self._waiting:
            self.note_life()
            self._waiting = True
            with contextlib.suppress(RuntimeError):  # the application has closed its loop, which then stays silent
                loop.call_soon_threadsafe(respond)

    def note_life(self) -> None:
        """A probe may wait behind many handlers that block in turn, so the end of each counts too."""
        self._alive_at = time.monotonic()

    def silence(self, now: float) -> float:
        """Returns the seconds for which a probe has seen no sign of life."""
        return now - self._alive_at if self._waiting else 0
