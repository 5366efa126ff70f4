"""The requests of a handler: its progress, its log and its atomic step.

Those of one job run one after another, in the background, and go on even if the handler does not wait for them.
"""

import asyncio
import contextlib
import dataclasses
import itertools
import math
import time
from collections.abc import Callable
from concurrent.futures import Future

from . import _acker, _json, _runtime, _wire
from ._acker import Ack
from ._lease import Delivery
from ._queue import OWN_GROUP, JobRef
from ._transaction import Transaction
from ._transport import Request, log, route
from .errors import Conflict, Error, OutcomeUnknown, Refused, Stopped, StorageFull, Unauthorized, Unavailable

ROOM_SECONDS = 1  # between two attempts while the disk is full
LOG_SECONDS = 5  # for one request of the log, for which the ack waits
MAX_LOG_BYTES = 64 << 10  # the broker's limit for one attempt
LINE_OVERHEAD = 8  # what it counts for a line besides the text
MAX_LINE_BYTES = 8 << 10  # so that one line cannot use up the log

_pool = _runtime.PerProcess(lambda: _runtime.Pool(_runtime.MAX_CALLS))


def report(delivery: Delivery, progress: str) -> Future[None]:
    """Starts to store progress. A newer one replaces it while it waits, and it is dropped after the job's end."""
    with delivery.lease.lock:
        if delivery.closed:
            return _ended(delivery)
        delivery.progress = progress
        turn = _Turn(delivery)
    return turn.start(lambda: _report(delivery))


def add_line(delivery: Delivery, value: object) -> None:
    """Starts to store a line, together with those that arrive while it waits. It is dropped after the job's end."""
    try:
        encoded = str(value)[:MAX_LINE_BYTES].encode(errors="replace")[:MAX_LINE_BYTES]
    except Exception:
        encoded = b"(the line cannot be read)"
    with delivery.lease.lock:
        if delivery.closed or delivery.log_bytes > MAX_LOG_BYTES:
            return
        delivery.log_bytes += len(encoded) + LINE_OVERHEAD
        line = encoded.decode(errors="ignore")
        if delivery.lines is not None:
            delivery.lines.append(line)
            return
        delivery.lines = [line]
        turn = _Turn(delivery)
    turn.start(lambda: _store_lines(delivery))


def start(delivery: Delivery, result: object, transaction: Transaction) -> Future[None]:
    """Starts the step. The worker waits for it before it acks."""
    encoded = _acker.encode_result(result)
    with delivery.lease.lock:
        if delivery.closed and delivery.stop_reason:
            return _ended(delivery)
        if delivery.ending or delivery.closed:
            raise RuntimeError(f"job {delivery.id!r} is already completed, or may be")
        delivery.ending = True
        delivery.refusal_caught = None
        turn = _Turn(delivery)
        delivery.step = turn.future
    return turn.start(lambda: _take(delivery, encoded, transaction))


def final_ack(ack: Ack) -> Ack | None:
    """Returns the ack of a job whose handler and calls have ended, or None if it needs none."""
    delivery = ack.delivery
    if not delivery.needs_ack:
        return None
    if delivery.step is None:
        return ack
    error = delivery.step.exception()
    if error is None:
        return None
    if isinstance(error, OutcomeUnknown):
        # Completing the job could lose its step. If that has committed, the broker rejects this retry.
        return _acker.hand_back(delivery, str(error))
    rolled_back = isinstance(error, Refused) and not isinstance(error, StorageFull | Unauthorized)
    handled = rolled_back and delivery.refusal_caught and delivery.refusal_caught()
    return _acker.after_error(delivery, error) if ack.item["status"] == "completed" and not handled else ack


async def step_outcome(delivery: Delivery, step: Future[None]) -> None:
    """A task that ends with the step's error has not caught it, and the handler may never look at that task."""
    try:
        await _runtime.watch(step)
    except Refused:
        if task := asyncio.current_task():
            delivery.refusal_caught = lambda: not (task.done() and (task.cancelled() or task.exception()))
        raise


class _Turn:
    """A place in the order of a job's calls. It is taken under the lock of the lease, and started without it."""

    def __init__(self, delivery: Delivery) -> None:
        self.future: Future[None] = Future()
        self._on_loop = delivery.loop is not None
        self._previous = delivery.last_call
        delivery.last_call = self.future

    def start(self, function: Callable[[], _runtime.Work[None]]) -> Future[None]:
        return _runtime.start(self._run(function), _pool, self.future, on_loop=self._on_loop)

    async def _run(self, function: Callable[[], _runtime.Work[None]]) -> None:
        if self._previous and not self._previous.done():
            with contextlib.suppress(Exception):  # its own caller gets that
                await _runtime.join(self._previous)
            await _runtime.own_thread()  # or else each call of a long line would run within the one before it
        try:
            await function()
        except Exception:
            await _runtime.own_thread()  # the ack that waits for this call may log its error
            raise


def _ended(delivery: Delivery) -> Future[None]:
    future: Future[None] = Future()
    if delivery.stop_reason:
        future.set_exception(Stopped(f"job {delivery.id!r} should stop: {delivery.stop_reason}"))
    else:
        future.set_result(None)
    return future


async def _report(delivery: Delivery) -> None:
    lease = delivery.lease
    if not lease.holds(delivery):
        return _ended(delivery).result()
    with lease.lock:
        progress = delivery.progress
        delivery.progress = None
    if progress is not None and (await _store(delivery, progress))["cancelled"]:
        delivery.stop("cancelled")
    if delivery.stop_reason == "cancelled":
        raise Stopped(f"job {delivery.id!r} is cancelled")


async def _store(delivery: Delivery, progress: str) -> _wire.ProgressStored:
    lease = delivery.lease
    members: _wire.ProgressRequest = {"leaseId": lease.id, "partition": delivery.message["partition"]}
    body = _json.with_member(_json.encode(members), "progress", progress)
    request = Request(route("jobs", lease.queue.name, delivery.transaction_id, "progress"), "cancelled", body)
    try:
        stored: _wire.ProgressStored = await lease.queue.transport.request(request, repeatable=True, lane="lease")
    except Conflict as error:
        await _runtime.own_thread()
        raise delivery.lose(str(error)) from error
    return stored


async def _store_lines(delivery: Delivery) -> None:
    """Does not repeat its request after a lost response, which could store the lines twice."""
    lease = delivery.lease
    with lease.lock:
        lines = delivery.lines
        delivery.lines = None
    if not lines or not lease.holds(delivery):
        return
    body: _wire.LogRequest = {"leaseId": lease.id, "partition": delivery.message["partition"], "lines": lines}
    request = Request(route("jobs", lease.queue.name, delivery.transaction_id, "log"), "stored", _json.encode(body))
    deadline = min(time.monotonic() + LOG_SECONDS, lease.limit - 1)  # the ack must come within maxRunSeconds
    transport = lease.queue.transport
    try:
        answer: _wire.LogStored = await transport.request(request, repeatable=False, deadline=deadline, lane="lease")
    except Conflict:  # the lease has ended, which its renewal reports
        _end_log(delivery)
    except Error as error:
        await _runtime.own_thread()
        log.warning("lines of the log of job %r are left out: %s", delivery.id, error)
    else:
        if answer["cancelled"]:
            delivery.stop("cancelled")
        if answer["stored"] < len(lines):
            _end_log(delivery)
            await _runtime.own_thread()
            log.warning("lines of the log of job %r are left out: the broker has no room for them", delivery.id)


def _end_log(delivery: Delivery) -> None:
    with delivery.lease.lock:
        delivery.lines = None
        delivery.log_bytes = math.inf


async def _take(delivery: Delivery, result: str | Exception | None, transaction: Transaction) -> None:
    members = {"type": "ack", "consumerGroup": delivery.lease.queue.group, **delivery.ack("completed")}
    ack = _json.encode(members)
    try:
        if isinstance(result, str):
            try:
                await _commit(delivery, _json.with_member(ack, "result", result), transaction)
                result = None
            except Refused as error:
                if error.status not in (400, 413):
                    raise
                result = error  # the result is the cause if the step commits without it
                await _commit(delivery, ack, transaction)
        else:
            await _commit(delivery, ack, transaction)
    except (Refused, Unavailable, Stopped):
        delivery.ending = False  # nothing has changed, so the handler may try another step
        raise
    delivery.lease.release(delivery)
    if result:
        await _runtime.own_thread()
        _acker.leave_out_result(delivery, result)


async def _commit(delivery: Delivery, ack: str, transaction: Transaction) -> None:
    """Repeats the transaction after a lost response. It cannot commit twice, as it ends the lease that it needs."""
    lease = delivery.lease
    transport = lease.queue.transport
    deadline = lease.expiry
    uncertain = False
    for failures in itertools.count():
        try:
            answer = await transaction.send(ack, lambda request: transport.attempt(request, lease.patience, "lease"))
            break
        except Error as error:
            uncertain |= isinstance(error, OutcomeUnknown)
            if isinstance(error, StorageFull) and not uncertain:
                await _wait_for_room(delivery, error)
                deadline = lease.expiry
            elif not isinstance(error, Refused) and time.monotonic() < deadline:
                await _runtime.pause(min(transport.pause(failures, error), deadline - time.monotonic()))
            elif uncertain:
                raise OutcomeUnknown(f"the step of job {delivery.id!r} may have been taken: {error}") from error
            else:
                raise
    if answer["success"] or (uncertain and await _has_committed(delivery, deadline)):
        return
    refusal = transaction.refusal(answer, acks=1)
    if refusal.code != "rejected_ack":
        raise refusal
    if uncertain:
        raise OutcomeUnknown(f"the step of job {delivery.id!r} may have been taken: {refusal}")
    await _runtime.own_thread()
    raise delivery.lose(str(refusal))


async def _wait_for_room(delivery: Delivery, error: StorageFull) -> None:
    delivery.ending = False  # so that a renewal reports a lost lease
    try:
        await _runtime.pause(ROOM_SECONDS)
    finally:
        delivery.ending = True
    if delivery.lease.draining():
        delivery.stop("shutdown")
    if delivery.stop_reason:
        raise error


async def _has_committed(delivery: Delivery, expiry: float) -> bool:
    """Until the lease expires, nobody else can have completed the job."""
    queue = dataclasses.replace(delivery.lease.queue, group=delivery.lease.queue.group or OWN_GROUP)
    with contextlib.suppress(Error):
        status = await JobRef(queue, delivery.transaction_id, delivery.message["partition"]).status()
        ours = status.attempts in (None, delivery.message["deliveryAttempt"])
        return status.state == "completed" and ours and time.monotonic() < expiry
    return False
