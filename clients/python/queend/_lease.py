"""The jobs that a worker holds, and the renewal of their leases."""

import asyncio
import math
import threading
import time
from collections.abc import Callable
from concurrent.futures import Future
from typing import TYPE_CHECKING, Literal

from . import _json, _runtime, _wire
from ._messages import NAME_HEADER
from ._queue import QueueRef
from ._transport import Request, log, route
from .errors import Error, Stopped

if TYPE_CHECKING:
    from ._workflow import Workflow

StopReason = Literal["cancelled", "timeout", "lost", "shutdown"]

RENEW_SECONDS = 3  # at most, because a renewal is how a worker learns of a cancel


class Delivery:
    """One job, from its pop until the response to its ack. Its handler and the worker's threads share it."""

    stop_reason: StopReason | None = None
    interrupt: Callable[[], object] | None = None  # cancels the task that the handler is waiting for
    started = False  # its handler was called
    closed = False  # its handler has ended or was given up, so the job takes no more calls
    ending = False  # a step or an ack was sent, so the lease may rightly be without the job
    deadline = math.inf  # when its handler is out of time
    give_up_at = math.inf  # the end of the grace that follows
    loop: asyncio.AbstractEventLoop | None = None  # on which its handler runs or is to run
    thread = 0  # the identifier of the one that has called its handler
    work: object = None  # what its handler has returned to be awaited
    retries: int | None = None  # those of its name, which replace the queue's
    last_call: Future[None] | None = None  # the last request of its handler, behind which the next or the ack waits
    progress: str | None = None  # the newest, as JSON
    lines: list[str] | None = None  # those of its log that wait for their turn
    log_bytes: float = 0  # of all its lines; infinite once the broker takes no more
    step: Future[None] | None = None  # the last atomic step
    refusal_caught: Callable[[], bool] | None = None  # is set when the handler gets the error of that step
    workflow: "Workflow | None" = None
    replays_steps = False  # the option of its worker
    needs_ack = True  # not after a suspension, or after the broker has refused a request of its workflow with 409
    _stopping: threading.Event | None = None

    def __init__(self, lease: "Lease", message: _wire.PoppedMessage) -> None:
        self.lease = lease
        self.message = message
        self.transaction_id = message["transactionId"]  # for requests; a retry of a dead letter has a new one
        self.id = message.get("originalTransactionId") or self.transaction_id
        self.headers = message.get("headers") or {}
        self.name = self.headers.get(NAME_HEADER)

    @property
    def stopping(self) -> threading.Event:
        """The event is made on demand, as it would be the most expensive part of a job."""
        with self.lease.lock:
            if self._stopping is None:
                self._stopping = threading.Event()
                if self.stop_reason:
                    self._stopping.set()
            return self._stopping

    def ack(self, status: str) -> _wire.AckItem:
        return {
            "transactionId": self.transaction_id,
            "partitionId": self.message["partitionId"],
            "leaseId": self.lease.id,
            "status": status,
        }

    def details(self) -> str:
        """Returns what a line of the log says about the job besides its id."""
        name = f", name {self.name!r}" if self.name else ""
        return f"queue {self.lease.queue.name!r}{name}, attempt {self.message['deliveryAttempt']}"

    def begin(self, timeout: float | None) -> bool:
        """Reports whether the handler may start: the worker goes on, and the lease certainly holds the job."""
        now = time.monotonic()
        lease = self.lease
        with lease.lock:
            if self.closed or self.stop_reason or lease.draining() or now >= min(lease.expiry, lease.start_by):
                return False
            self.started = True
            self.thread = threading.get_ident()
            self.deadline = min(lease.limit, now + (timeout or math.inf))
            return True

    def blocks_loop(self) -> bool:
        """Reports whether its async handler is running at this moment, instead of awaiting something."""
        return bool(getattr(self.work, "cr_running", False))

    def close(self) -> bool:
        """Reports whether this was the first call, whose caller decides the outcome."""
        with self.lease.lock:
            first = not self.closed
            self.closed = True
            return first

    def stop(self, reason: StopReason) -> None:
        """Tells the handler to stop. The first reason stands."""
        with self.lease.lock:
            if self.stop_reason:
                return
            self.stop_reason = reason
        self.stopping.set()
        if interrupt := self.interrupt:
            interrupt()

    def lose(self, problem: str) -> Stopped:
        """Records that the lease no longer holds the job, and returns the error for its handler."""
        self.lease.release(self)
        if self.lease.out_of_time():
            self.stop("timeout")
        elif self.stop_reason != "lost":
            log.warning("the lease of job %r is lost: %s", self.id, problem)
            self.stop("lost")
        return Stopped(f"job {self.id!r} has lost its lease: {problem}")


class Lease:
    """The lease that the jobs of one pop share. It is renewed until the last of them is released.

    Its times count from when a request was sent, because the broker may have granted it at once.
    """

    def __init__(
        self, queue: QueueRef, answer: _wire.PopAnswer, seconds: int, sent: float, draining: Callable[[], bool]
    ) -> None:
        now = time.monotonic()
        run_seconds = answer.get("maxRunSeconds") or math.inf
        self.queue = queue
        self.draining = draining  # reports whether the worker has begun to stop
        self.lock = threading.Lock()  # for the changes of its deliveries
        self.id = answer["messages"][0]["leaseId"]
        self.held = {message["partitionId"]: Delivery(self, message) for message in answer["messages"]}
        self.expiry = sent + seconds  # until then it certainly holds its jobs
        self.patience = max(seconds / 3, 1)  # for one attempt, so that another still fits into the lease
        self.limit = now + run_seconds
        self.start_by = now + run_seconds / 4  # a job that starts later would be charged for the time of others
        self._seconds = seconds
        self._interval = min(seconds / 3, RENEW_SECONDS)
        self.renew_at = min(now + self._interval, self.expiry - seconds / 2)  # is infinite during a renewal

    def holds(self, delivery: Delivery) -> bool:
        return delivery.message["partitionId"] in self.held

    def release(self, delivery: Delivery) -> None:
        self.held.pop(delivery.message["partitionId"], None)

    def out_of_time(self) -> bool:
        """Reports whether maxRunSeconds have passed. The broker began to count a little earlier."""
        return time.monotonic() > self.limit - 0.5

    def lose_all(self, problem: str) -> None:
        for delivery in list(self.held.values()):
            delivery.lose(problem)

    def confirm(self) -> bool:
        """Renews a lease whose pop took so long that it may be nearly over, and reports whether that has worked."""
        return time.monotonic() < self.renew_at or self.renew(time.monotonic() + self._seconds)

    def renew(self, deadline: float) -> bool:
        sent = time.monotonic()
        body: _wire.ExtendBody = {"seconds": self._seconds, "partitionIds": list(self.held)}
        request = Request(route("lease", self.id, "extend"), "renewed", _json.encode(body))
        try:
            if body["partitionIds"]:
                renewal = self.queue.transport.request(
                    request, repeatable=True, deadline=deadline, patience=self.patience, lane="lease"
                )
                self._apply(_runtime.run(renewal))
                self.expiry = sent + self._seconds
        except Error as error:
            log.warning("a lease could not be renewed: %s", error)
            return False
        finally:
            self.renew_at = sent + self._interval
        return True

    def _apply(self, answer: _wire.ExtendAnswer) -> None:
        for cancelled in answer.get("cancelled", []):
            if delivery := self.held.get(cancelled["partitionId"]):
                delivery.stop("cancelled")
        for key in answer.get("lostPartitionIds", []):
            if (delivery := self.held.get(key)) and not delivery.ending:
                delivery.lose("it has expired or was ended")
