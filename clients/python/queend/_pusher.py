"""Lets concurrent pushes share requests."""

import itertools
import threading
import time
from collections import deque
from collections.abc import Iterable
from concurrent.futures import Future
from dataclasses import dataclass, field

from . import _runtime, _wire
from ._messages import Message
from ._transport import Request, Transport, last_failure
from .errors import OutcomeUnknown, Overloaded, PartlyPushed, Refused, StorageFull, Unauthorized, Unavailable

MAX_ITEMS = 1000
MAX_BYTES = 1 << 20  # of a request with several items

Pushed = tuple[str | None, bool]  # the partition of a message, and whether it is a duplicate


@dataclass
class _Call:
    """One push or push_many."""

    future: Future[list[Pushed]]
    deadline: float  # moves on whenever the broker takes some of the items
    messages: list[Message]
    pushed: list[Pushed]
    unsettled: int
    errors: dict[int, BaseException] = field(default_factory=dict)
    halted: dict[str | None, Exception] = field(default_factory=dict)  # partitions where an item would follow a hole

    def settle(self, index: int, error: BaseException | None) -> None:
        if error:
            self.errors[index] = error
        self.unsettled -= 1
        if self.unsettled or not self.future.set_running_or_notify_cancel():
            return
        if self.errors:
            self.future.set_exception(self._failure())
        else:
            self.future.set_result(self.pushed)

    def _failure(self) -> BaseException:
        first = self.errors[min(self.errors)]
        unknown = next((error for error in self.errors.values() if isinstance(error, OutcomeUnknown)), None)
        failure: PartlyPushed | OutcomeUnknown
        if len(self.errors) < len(self.messages):
            failure = PartlyPushed(f"{len(self.errors)} of {len(self.messages)} items failed: {first}", self.errors)
        elif unknown:
            failure = OutcomeUnknown(str(unknown), unknown.status, unknown.code)  # other calls share the original
            failure.__cause__ = unknown.__cause__
        else:
            return first
        failure.ids = [message.id for message in self.messages]
        return failure


_Item = tuple[Message, _Call, int]  # with its index in the call


class Pusher:
    """Has one request open for each queue, which keeps the order. What is pushed meanwhile goes into the next."""

    def __init__(self, transport: Transport) -> None:
        self._transport = transport
        self._lock = threading.RLock()
        self._callers: set[int] = set()  # the threads of the application that are sending
        self._waiting: dict[str, deque[_Item]] = {}  # by queue; an entry exists while somebody sends for it

    def push(self, messages: list[Message], *, blocking: bool) -> Future[list[Pushed]]:
        """Pushes messages of one queue.

        A blocking caller that finds nobody sending does so itself, so a lone producer needs no other thread.
        """
        pushed: list[Pushed] = [(None, False)] * len(messages)
        call = _Call(Future(), time.monotonic() + self._transport.timeout, messages, pushed, len(messages))
        if not messages:
            call.future.set_result([])
            return call.future
        queue = messages[0].queue
        items = deque((message, call, index) for index, message in enumerate(messages))
        caller = threading.get_ident()
        if blocking and caller in self._callers:  # a signal handler has interrupted a push, and cannot wait for it
            _runtime.run(self._send_own(items, ()))
            return call.future
        with self._lock:
            if queue in self._waiting:
                self._waiting[queue].extend(items)
                return call.future
            waiting = self._waiting[queue] = deque() if blocking else items
        if not blocking:
            _runtime.start(self._send_all(queue), _runtime.background, on_loop=True)
            return call.future
        try:
            self._callers.add(caller)
            _runtime.run(self._send_own(items, waiting))
        finally:
            self._callers.discard(caller)
            self._pass_on(queue)
        return call.future

    async def _send_own(self, items: deque[_Item], waiting: Iterable[_Item]) -> None:
        while items:
            await self._send(_take_batch(items), [items, waiting], uncertain=False)

    def _pass_on(self, queue: str) -> None:
        """Leaves the items that are waiting to another thread."""
        if self._has_more(queue):
            _runtime.spawn(lambda: _runtime.run(self._send_all(queue)))

    def _has_more(self, queue: str) -> bool:
        """Reports whether items are waiting. If not, the next push has to find a sender."""
        with self._lock:
            if not self._waiting[queue]:
                del self._waiting[queue]
            return queue in self._waiting

    async def _send_all(self, queue: str) -> None:
        waiting = self._waiting[queue]
        while self._has_more(queue):
            batch = _take_batch(waiting)
            try:
                await self._send(batch, [waiting], uncertain=False)
            except (KeyboardInterrupt, SystemExit):  # a signal has interrupted the event loop
                for _, call, _ in batch:
                    call.future.cancel()
                self._pass_on(queue)
                raise

    async def _send(self, batch: list[_Item], behind: list[Iterable[_Item]], uncertain: bool) -> None:
        """Halves a batch that is refused as a whole, until it has found the items that are the cause.

        behind has the items that wait for the batch. uncertain says that the items may be stored already.
        """
        while batch := [item for item in batch if _admit(item, uncertain)]:
            try:
                errors = await self._request(batch, uncertain)
            except Exception as error:
                uncertain |= isinstance(error, OutcomeUnknown)
                last = last_failure(error)
                about_items = isinstance(last, Refused) and not isinstance(last, Unauthorized | StorageFull)
                too_many = isinstance(last, Overloaded) and last.code == "queue_full"
                if len(batch) > 1 and (about_items or too_many):
                    first, second = batch[: len(batch) // 2], batch[len(batch) // 2 :]
                    await self._send(first, [second, *behind], uncertain)
                    await self._send(second, behind, uncertain)
                    return
                if not about_items:
                    with self._lock:
                        others = list(itertools.chain(*behind))
                    batch = _give_up(batch, others, error)
                    continue
                errors = [error]
            for (_, call, index), failure in zip(batch, errors, strict=True):
                call.settle(index, failure)
            return

    async def _request(self, batch: list[_Item], uncertain: bool) -> list[Exception | None]:
        body = '{"items":[' + ",".join(message.encoded for message, _, _ in batch) + "]}"
        results: list[_wire.PushResult] = await self._transport.request(
            Request("/push", len(batch), body),
            repeatable=True,
            deadline=min(call.deadline for _, call, _ in batch),
            final_code="queue_full" if len(batch) > 1 else None,
            uncertain=uncertain,
            withdrawn=lambda: any(call.future.cancelled() for _, call, _ in batch),
        )
        deadline = time.monotonic() + self._transport.timeout
        errors: list[Exception | None] = []
        for (message, call, index), result in zip(batch, results, strict=True):
            call.deadline = deadline
            duplicate = result["status"] == "duplicate" and bool(message.options.get("id"))  # a random id meets itself
            call.pushed[index] = (result.get("partition", message.partition), duplicate)
            errors.append(Refused(result.get("error", "the push has failed")) if result["status"] == "failed" else None)
        return errors


def _take_batch(waiting: deque[_Item]) -> list[_Item]:
    batch = [waiting.popleft()]
    size = len(batch[0][0].encoded)
    while waiting and len(batch) < MAX_ITEMS:
        size += len(waiting[0][0].encoded)
        if size > MAX_BYTES:
            break
        batch.append(waiting.popleft())
    return batch


def _admit(item: _Item, uncertain: bool) -> bool:
    """Reports whether an item is still to be sent, and fails it if it would overtake one that has failed."""
    message, call, index = item
    error = call.halted.get(message.partition)
    if error is None:
        return not call.future.cancelled()
    if uncertain != isinstance(error, OutcomeUnknown):
        error = (OutcomeUnknown if uncertain else Unavailable)(f"an earlier item has failed: {error}")
    call.settle(index, error)
    return False


def _give_up(batch: list[_Item], behind: list[_Item], error: Exception) -> list[_Item]:
    """Fails the calls that have ended a request by running out of time, or else all. Returns the other items.

    It halts the partitions of those calls, and the named ones also for the calls that wait behind them.
    """
    now = time.monotonic()
    over = [call.deadline <= now or call.future.cancelled() for _, call, _ in batch]
    if not any(over) or not isinstance(last_failure(error), Unavailable | OutcomeUnknown):
        over = [True] * len(batch)
    holes = set()
    for (message, call, index), failed in itertools.zip_longest(batch + behind, over):
        if failed or message.partition in holes:
            call.halted[message.partition] = error
        if failed:
            if message.partition and not call.future.cancelled():
                holes.add(message.partition)
            call.settle(index, error)
    return [item for item, failed in zip(batch, over, strict=True) if not failed]
