"""Builds messages and timers. This runs in the caller's thread, which has the trace context and gets the errors."""

import base64
import math
import os
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Any, Generic, TypedDict, TypeVar

from . import _checks, _json, _tracing, _wire

if TYPE_CHECKING:
    from typing_extensions import Unpack

P = TypeVar("P")

NAME_HEADER = "queen:job"


class PushOptions(TypedDict, total=False):
    """The options of a push. None stands for the default."""

    name: str | None  # chooses the handler
    id: str | None  # random by default; a queue stores a repeated id only once
    replace: bool | None  # takes the place of the job with its id unless that has started, and otherwise runs after it
    partition: str | None  # the messages of a partition run one at a time and in order
    delay: float | None  # in seconds
    priority: int | None  # from 0 to 9, and the highest goes first
    ttl: float | None  # the seconds after which it is not delivered
    headers: Mapping[str, str] | None


@dataclass(frozen=True)
class Message:
    """A message with its id, for push_many, a timer, a transaction, an atomic step or job.children."""

    queue: str
    id: str
    partition: str | None
    encoded: str
    options: PushOptions = field(compare=False)  # as they were given


@dataclass(frozen=True)
class Timer:
    """The setting or the cancelling of a timer, for a transaction or an atomic step."""

    encoded: str


class Builder(Generic[P]):
    """The methods of a queue that make no request."""

    name: str
    _for_jobs: bool

    def message(self, data: P, **options: "Unpack[PushOptions]") -> Message:
        """Builds a message."""
        if isinstance(data, Message | Timer):
            raise TypeError(f"a {type(data).__name__} is no payload; push_many takes messages")
        item = self._fields(options, traced=True)
        id = options.get("id") or new_id()
        item |= {"transactionId": id, "payload": data}
        if delay := options.get("delay"):
            item["delayMs"] = math.ceil(delay * 1000)
        if options.get("replace"):
            if not options.get("id"):
                raise ValueError("replace needs the id of the job")
            item["replace"] = True
        return Message(self.name, id, options.get("partition"), _json.encode(item), options)

    def timer(
        self,
        key: str,
        data: P | Message,
        *,
        cron: str | None = None,
        time_zone: str | None = None,
        **options: "Unpack[PushOptions]",
    ) -> Timer:
        """Builds a timer that pushes data after delay seconds, or at each time of cron. It replaces its namesake.

        Each firing is a job of its own. If data is a message, the timer pushes its payload with its options.
        """
        _checks.text("the key of a timer", key, required=True)
        _checks.text("cron", cron)
        _checks.text("time_zone", time_zone)
        if isinstance(data, Message):
            self._check_own(data)
            options = data.options | options
            data = _json.decode(data.encoded)["payload"]
        operation = self._fields(options, traced=cron is None)
        delay = options.get("delay")
        if cron is None and delay is None:
            raise ValueError("a timer needs cron or delay")
        if options.get("replace"):
            raise ValueError("a timer replaces the one with its key, and takes no replace")
        if cron is None and time_zone is not None:
            raise ValueError("time_zone needs cron")
        operation |= {"op": "schedule", "timerKey": key}
        operation["payload"] = base64.b64encode(_json.encode(data).encode()).decode()
        # The broker appends the time of each run to the id of a recurring timer.
        operation["txn"] = options.get("id") or (new_id() if cron is None else key)
        if cron is not None:
            operation["cron"] = cron
        elif options.get("id"):
            operation["follow"] = True
        if delay is not None:
            operation["delayMs"] = math.ceil(delay * 1000)
        if time_zone is not None:
            operation["timeZone"] = time_zone
        return Timer(_json.encode(operation))

    def timer_cancellation(self, key: str) -> Timer:
        """Builds an operation that cancels a timer, if that exists."""
        _checks.text("the key of a timer", key, required=True)
        operation: _wire.TimerOperation = {"op": "cancel", "queue": self.name, "timerKey": key}
        return Timer(_json.encode(operation))

    def _fields(self, options: PushOptions, traced: bool) -> dict[str, Any]:
        """Returns the members that a pushed item and a timer have in common."""
        fields: dict[str, Any] = {"queue": self.name}
        if self._for_jobs:
            fields["preset"] = "jobs"
        headers = {}
        if options:
            check_options(options)
            if (partition := options.get("partition")) is not None:
                fields["partition"] = partition
            if (priority := options.get("priority")) is not None:
                fields["priority"] = priority
            if ttl := options.get("ttl"):
                fields["ttlSeconds"] = math.ceil(ttl)
            given = options.get("headers") or {}
            headers = {name: value for name, value in given.items() if name.lower() != NAME_HEADER}
            if name := options.get("name"):
                headers[NAME_HEADER] = name
        if headers := _tracing.with_context(headers) if traced else headers:
            fields["headers"] = headers
        return fields

    def _messages(self, items: Iterable[P | Message]) -> list[Message]:
        if isinstance(items, Mapping | str | bytes):
            raise TypeError(f"push_many takes several items, so put the {type(items).__name__} into a list or use push")
        return [self._check_own(item) if isinstance(item, Message) else self.message(item) for item in items]

    def _check_own(self, message: Message) -> Message:
        if message.queue != self.name:
            raise ValueError(f"a message is not for the queue {self.name!r}")
        return message


def child_of(message: Message) -> str:
    """Returns a message as the item for a child, whose id the broker chooses."""
    if not isinstance(message, Message):
        raise TypeError(f"a child must be a message from queue.message, not {type(message).__name__}")
    if message.options.get("id"):
        raise ValueError("a child takes no id, because the broker gives it one")
    return message.encoded.replace(f',"transactionId":"{message.id}"', "", 1)


def check_options(options: PushOptions) -> None:
    if unknown := options.keys() - PushOptions.__annotations__.keys():
        raise TypeError(f"{min(unknown)!r} is no option; a push has {', '.join(PushOptions.__annotations__)}")
    _checks.text("name", options.get("name"))
    _checks.text("id", options.get("id"))
    if not isinstance(options.get("replace"), bool | None):
        raise TypeError(f"replace must be True or False, not {options['replace']!r}")
    _checks.text("partition", options.get("partition"), empty=True)
    _checks.seconds("delay", options.get("delay"))
    _checks.whole("priority", options.get("priority"), 0, 9)
    _checks.seconds("ttl", options.get("ttl"), positive=True)
    if (headers := options.get("headers")) is not None:
        if not isinstance(headers, Mapping):
            raise TypeError(f"headers must be a dict, not {type(headers).__name__}")
        for name, value in headers.items():
            _checks.text("the name of a header", name, required=True)
            _checks.text(f"the header {name}", value, required=True, empty=True)


def new_id() -> str:
    return os.urandom(16).hex()
