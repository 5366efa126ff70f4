"""Builds and sends the acks of a worker."""

import asyncio
import itertools
import time
from collections.abc import Callable
from typing import NamedTuple

from . import _json, _runtime, _wire
from ._describe import describe, stack_of
from ._lease import Delivery
from ._queue import QueueRef
from ._transport import Request, last_failure, log
from .errors import DeadLetter, Error, Refused, RetryLater, Stopped, StorageFull

MAX_BYTES = 1 << 20  # of the results in one request
MAX_RESULT_BYTES = 256 << 10
TIMED_OUT = "the job has timed out"


class Ack(NamedTuple):
    delivery: Delivery
    item: _wire.AckItem
    result: str | None = None  # as JSON


def hand_back(delivery: Delivery, why: str | None = None) -> Ack:
    """Returns the job without a charge."""
    item = delivery.ack("retry")
    if why:
        item["error"] = why
    return Ack(delivery, item)


def _failed(delivery: Delivery, error: BaseException) -> Ack:
    event = "has raised an error after its step" if delivery.ending else "failed"
    log.error("job %r %s (%s)", delivery.id, event, delivery.details(), exc_info=error)
    item = delivery.ack("failed")
    item["error"] = describe(error)
    if delivery.retries is not None:
        item["retryLimit"] = delivery.retries
    return Ack(delivery, item)


def after_error(delivery: Delivery, error: BaseException) -> Ack:
    """Returns the ack of a job whose handler or step has raised an error."""
    if isinstance(error, RetryLater):
        ack = hand_back(delivery, describe(error))
        ack.item["delayMs"] = error.delay_ms
        return ack
    if isinstance(error, DeadLetter):
        why = describe(error)
        log.warning("job %r becomes a dead letter (%s): %s", delivery.id, delivery.details(), why.partition("\n")[0])
        return Ack(delivery, {**delivery.ack("dlq"), "error": why})
    if delivery.stop_reason == "timeout":
        timeout = TimeoutError(TIMED_OUT).with_traceback(error.__traceback__)
        if not isinstance(error, asyncio.CancelledError | Stopped):
            timeout.__cause__ = error
        return _failed(delivery, timeout)
    if delivery.stop_reason:
        return hand_back(delivery, delivery.stop_reason)
    return _failed(delivery, error)


def abandoned(delivery: Delivery) -> Ack:
    """Returns the ack of a job whose handler goes on after its timeout."""
    log.error("the handler of job %r has not stopped, and gives up its place", delivery.id)
    if delivery.stop_reason == "lost":
        return hand_back(delivery, "lost")
    return _failed(delivery, TimeoutError(TIMED_OUT).with_traceback(stack_of(delivery.thread, delivery.work)))


def encode_result(value: object) -> str | Exception | None:
    """Returns JSON, or the reason why value cannot be stored."""
    try:
        result = None if value is None else _json.encode(value)
    except Exception as error:
        return error
    if result and len(result) > MAX_RESULT_BYTES:
        return OverflowError(f"it has more than {MAX_RESULT_BYTES} bytes")
    return result


def leave_out_result(delivery: Delivery, problem: object) -> Ack:
    """Completes the job anyway, because its work is done, and a failure would invite a repetition."""
    log.error("job %r is completed without its result, which cannot be stored: %s", delivery.id, problem)
    return Ack(delivery, delivery.ack("completed"))


def send(queue: QueueRef, acks: list[Ack], on_full_disk: Callable[[Ack], None]) -> None:
    """Sends acks together, and halves a refused request until it has found the results that are the cause."""
    if len(acks) == 1 or sum(len(ack.result or "") for ack in acks) <= MAX_BYTES:
        try:
            _persist(queue, acks)
            return
        except Error as error:
            last = last_failure(error)
            about_items = isinstance(last, Refused) and last.status in (400, 413, 507)
            if not about_items or (len(acks) == 1 and acks[0].result is None):
                log.warning("%d acks failed, so their jobs may run again: %s", len(acks), error)
                _release(acks)
                return
            if len(acks) == 1:
                if isinstance(last, StorageFull):
                    on_full_disk(acks[0])
                else:
                    send(queue, [leave_out_result(acks[0].delivery, last)], on_full_disk)
                return
    middle = len(acks) // 2
    send(queue, acks[:middle], on_full_disk)
    send(queue, acks[middle:], on_full_disk)


def _persist(queue: QueueRef, acks: list[Ack]) -> None:
    """Keeps trying while renewals keep a lease alive, also after a 401, as the token may just be changing.

    It has a limit, because the worker's other acks wait behind these.
    """
    limit = _expiry(acks) + queue.transport.timeout
    for failures in itertools.count():
        try:
            _request(queue, acks)
            return
        except Error as error:
            final = isinstance(last_failure(error), Refused) and error.status != 401
            if final or time.monotonic() >= min(_expiry(acks), limit):
                raise
            _runtime.sleep(queue.transport.pause(failures, error))


def _expiry(acks: list[Ack]) -> float:
    return max(ack.delivery.lease.expiry for ack in acks)


def _request(queue: QueueRef, acks: list[Ack]) -> None:
    items = ",".join(
        _json.with_member(_json.encode(ack.item), "result", ack.result) if ack.result else _json.encode(ack.item)
        for ack in acks
    )
    body = f'{{"consumerGroup":{_json.encode(queue.group)},"acknowledgments":[{items}]}}'
    # An ack that is repeated has no second effect, because the first has ended its lease.
    acking = queue.transport.request(
        Request("/ack/batch", len(acks), body),
        repeatable=True,
        deadline=_expiry(acks),
        patience=min(acks[0].delivery.lease.patience, queue.transport.timeout),
        lane="lease",
    )
    answers: list[_wire.AckAnswer] = _runtime.run(acking)
    _release(acks)
    for ack, answer in zip(acks, answers, strict=True):
        if not answer.get("success") and ack.delivery.stop_reason not in ("lost", "timeout"):
            log.warning("the ack of %r was rejected: %s", ack.delivery.id, answer.get("error"))


def _release(acks: list[Ack]) -> None:
    for ack in acks:
        ack.delivery.lease.release(ack.delivery)
