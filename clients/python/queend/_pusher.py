"""Lets concurrent pushes share requests."""

import time
from collections import deque
from concurrent.futures import Future
from dataclasses import dataclass

from . import _runtime, _wire
from ._messages import Message
from ._transport import Transport
from .errors import Overloaded, PartlyPushed, Refused, StorageFull, Unauthorized

MAX_ITEMS = 1000
MAX_BYTES = 1 << 20  # of a request with several items


@dataclass
class _Call:
    """One push or push_many. Its future gets the partition of each message."""

    future: Future[list[str | None]]
    deadline: float
    partitions: list[str | None]
    unsettled: int
    errors: dict[int, BaseException]

    def settle(self, index: int, error: BaseException | None) -> None:
        if error:
            self.errors[index] = error
        self.unsettled -= 1
        if self.unsettled or not self.future.set_running_or_notify_cancel():
            return
        if not self.errors:
            self.future.set_result(self.partitions)
            return
        first = self.errors[min(self.errors)]
        if len(self.errors) < len(self.partitions):
            first = PartlyPushed(f"{len(self.errors)} of {len(self.partitions)} items failed: {first}", self.errors)
        self.future.set_exception(first)


_Item = tuple[Message, _Call, int]  # with its index in the call


class Pusher:
    """Has one request open for each queue, which keeps the order. What is pushed meanwhile goes into the next."""

    def __init__(self, transport: Transport) -> None:
        self._transport = transport
        # An entry exists while its sender runs. The loop is in the key, so a forked child sends nothing of its parent.
        self._waiting: dict[tuple[_runtime.Loop, str], deque[_Item]] = {}

    def push(self, messages: list[Message]) -> Future[list[str | None]]:
        """Pushes messages of one queue, and returns their partitions. Any thread may call it."""
        partitions = [message.partition for message in messages]
        call = _Call(Future(), time.monotonic() + self._transport.timeout, partitions, len(messages), {})
        if messages:
            loop = _runtime.loop()
            loop.post(self._add, loop, messages, call)
        else:
            call.future.set_result([])
        return call.future

    def _add(self, loop: _runtime.Loop, messages: list[Message], call: _Call) -> None:
        key = (loop, messages[0].queue)
        if key not in self._waiting:
            self._waiting[key] = deque()
            loop.spawn(self._send_all(key))
        self._waiting[key].extend((message, call, index) for index, message in enumerate(messages))

    async def _send_all(self, key: tuple[_runtime.Loop, str]) -> None:
        waiting = self._waiting[key]
        while waiting:
            batch = [waiting.popleft()]
            size = len(batch[0][0].encoded)
            while waiting and len(batch) < MAX_ITEMS:
                size += len(waiting[0][0].encoded)
                if size > MAX_BYTES:
                    break
                batch.append(waiting.popleft())
            await self._send(batch)
        del self._waiting[key]

    async def _send(self, batch: list[_Item]) -> None:
        """Halves a batch that is refused as a whole, until it has found the items that are the cause."""
        several = len(batch) > 1
        try:
            errors = await self._request(batch, "queue_full" if several else None)
        except Exception as error:
            about_items = isinstance(error, Refused) and not isinstance(error, Unauthorized | StorageFull)
            too_many = isinstance(error, Overloaded) and error.code == "queue_full"
            if several and (about_items or too_many):
                await self._send(batch[: len(batch) // 2])
                await self._send(batch[len(batch) // 2 :])
                return
            errors = [error] * len(batch)
        for (_, call, index), failure in zip(batch, errors, strict=True):
            call.settle(index, failure)

    async def _request(self, batch: list[_Item], final_code: str | None) -> list[Exception | None]:
        body = '{"items":[' + ",".join(message.encoded for message, _, _ in batch) + "]}"
        deadline = max(call.deadline for _, call, _ in batch)
        results: list[_wire.PushResult] = await self._transport.request(
            "/push", body, repeatable=True, deadline=deadline, final_code=final_code
        )
        errors: list[Exception | None] = []
        for (message, call, index), result in zip(batch, results, strict=True):
            call.partitions[index] = result.get("partition", message.partition)
            errors.append(Refused(result.get("error", "the push has failed")) if result["status"] == "failed" else None)
        return errors
