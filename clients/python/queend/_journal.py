"""Reads the journal of a job, and finds in it what a handler asks for (docs/rules/step-rules.md).

The broker's times all have the same length and zone, so they are compared as strings.
"""

from collections import defaultdict, deque
from collections.abc import Callable
from dataclasses import dataclass
from typing import Any

from . import _runtime, _wire
from .errors import Conflict

# When a call of the handler has ended: a time, and an index in the journal.
Moment = tuple[str, int]


@dataclass(frozen=True)
class Event:
    """An event that a wait has taken."""

    name: str
    value: Any
    at: str  # when it has arrived, in ISO 8601


@dataclass(frozen=True)
class JournalEntry:
    """One fact about a job with steps. Rule WF2 of docs/rules/step-rules.md says which members each kind has."""

    index: int
    kind: str  # "step", "sleep", "wait", "received", "children", "event" or "child"
    at: str
    name: str | None
    event: str | None
    until: str | None
    number: int | None
    count: int | None
    queue: str | None
    id: str | None
    state: str | None
    value: Any
    error: str | None
    value_omitted: bool


def entry_of(entry: _wire.JournalEntry) -> JournalEntry:
    return JournalEntry(
        index=entry["index"],
        kind=entry["kind"],
        at=entry["at"],
        name=entry.get("name"),
        event=entry.get("event"),
        until=entry.get("until"),
        number=entry.get("number"),
        count=entry.get("count"),
        queue=entry.get("queue"),
        id=entry.get("id"),
        state=entry.get("state"),
        value=entry.get("value"),
        error=entry.get("error"),
        value_omitted=entry.get("valueOmitted", False),
    )


def moment_of(entry: _wire.JournalEntry) -> Moment:
    return entry["at"], entry["index"]


async def read(get: Callable[[str | None], _runtime.Work[_wire.Journal]]) -> _wire.Journal:
    """Returns all pages as one. get returns the page for a value of the parameter earlier."""
    pages = [await get(None)]
    while earlier := pages[-1].get("earlier"):
        try:
            pages.append(await get(earlier))
        except Conflict:  # the broker has moved the journal meanwhile
            pages = [await get(None)]
    pages[0]["entries"] = [entry for page in reversed(pages) for entry in page["entries"]]
    return pages[0]


@dataclass
class Family:
    """The children of one call."""

    count: int
    ends: dict[int, _wire.JournalEntry]  # by their numbers
    last: Moment

    @property
    def missing(self) -> int:
        return self.count - len(self.ends)


class Journal:
    """The entries that a worker has read, indexed so that no look-up takes longer in a longer journal."""

    now = ""  # the broker's time of the last read
    length = 0
    event_count = 0
    children_ended = 0

    def __init__(self) -> None:
        self.calls: dict[str, _wire.JournalEntry] = {}  # the steps, sleeps, waits and calls for children, by name
        self.received: dict[str, _wire.JournalEntry] = {}  # by the name of the wait
        self.families: dict[str, Family] = {}
        self.events: dict[int, _wire.JournalEntry] = {}  # by their numbers
        self._family_of_child: dict[int, Family] = {}
        self._event_ids: set[str] = set()
        self._taken: set[int] = set()
        self._inboxes: defaultdict[str, deque[_wire.JournalEntry]] = defaultdict(deque)

    def add(self, page: _wire.Journal) -> None:
        self.now = page["now"]
        self.length = page["length"]
        self.event_count = page["events"]
        self.children_ended = page["childrenEnded"]
        for entry in page["entries"]:
            if entry["kind"] == "event":
                self._add_event(entry)
            elif entry["kind"] == "child":
                self._add_child(entry)
            elif entry["kind"] == "received":
                self.received[entry["name"]] = entry
                self._taken.add(entry.get("number", 0))
            else:
                self._add_call(entry)

    def next_event(self, name: str) -> _wire.JournalEntry | None:
        """Returns the oldest event with a name that no wait has taken."""
        inbox = self._inboxes[name]
        while inbox and inbox[0]["number"] in self._taken:
            inbox.popleft()
        return inbox[0] if inbox else None

    def _add_call(self, entry: _wire.JournalEntry) -> None:
        self.calls[entry["name"]] = entry
        if entry["kind"] == "children":
            family = self.families[entry["name"]] = Family(entry["count"], {}, moment_of(entry))
            self._family_of_child |= dict.fromkeys(range(entry["number"], entry["number"] + family.count), family)

    def _add_child(self, entry: _wire.JournalEntry) -> None:
        if family := self._family_of_child.get(entry["number"]):  # unless a retry has forgotten its call
            family.ends[entry["number"]] = entry
            family.last = moment_of(entry)

    def _add_event(self, entry: _wire.JournalEntry) -> None:
        self.events[entry["number"]] = entry
        if id := entry.get("id"):
            if id in self._event_ids:
                return
            self._event_ids.add(id)
        self._inboxes[entry["name"]].append(entry)
