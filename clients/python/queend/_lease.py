"""The jobs that a worker holds, and the renewal of their leases. This runs on the private loop."""

import asyncio
import math
import threading
import time
from collections.abc import Callable
from concurrent.futures import Future
from typing import Literal

from . import _runtime, _wire
from ._queue import QueueRef
from ._transport import log, route
from .errors import Error, Stopped

StopReason = Literal["cancelled", "timeout", "lost", "shutdown"]

RENEW_SECONDS = 3  # at most, because a renewal is how a worker learns of a cancel


class Delivery:
    """One job, from its pop until the response to its ack. Its handler reads it from another thread."""

    def __init__(self, lease: "Lease", message: _wire.PoppedMessage) -> None:
        self.lease = lease
        self.message = message
        self.id = message["transactionId"]
        self.stop_reason: StopReason | None = None
        self.stopping = threading.Event()
        self.interrupt: Callable[[], object] | None = None  # cancels the task that the handler is waiting for
        self.step: Future[None] | None = None  # the last atomic step
        self.ending = False  # a step or an ack was sent, so the lease may rightly be without the job

    def ack(self, status: str) -> _wire.AckItem:
        partition = self.message["partitionId"]
        return {"transactionId": self.id, "partitionId": partition, "leaseId": self.lease.id, "status": status}

    def stop(self, reason: StopReason) -> None:
        """Tells the handler to stop. The first reason stands."""
        if self.stop_reason is None:
            self.stop_reason = reason
            self.stopping.set()
            if interrupt := self.interrupt:
                interrupt()

    def lose(self, problem: str) -> Stopped:
        """Records that the lease no longer holds the job, and returns the error for its handler."""
        self.lease.release(self)
        if self.lease.out_of_time():
            self.stop("timeout")
        else:
            log.warning("the lease of job %r is lost: %s", self.id, problem)
            self.stop("lost")
        return Stopped(f"job {self.id!r} has lost its lease: {problem}")


class Lease:
    """The lease that the jobs of one pop share. It is renewed until the last of them is released."""

    def __init__(self, queue: QueueRef, answer: _wire.PopAnswer, seconds: int, draining: asyncio.Event) -> None:
        self.queue = queue
        self.draining = draining  # is set when the worker begins to stop
        self.id = answer["messages"][0]["leaseId"]
        self.held = {message["partitionId"]: Delivery(self, message) for message in answer["messages"]}
        self.expiry = time.monotonic() + seconds
        self.patience = max(seconds / 3, 1)  # for one attempt, so that another still fits into the lease
        self._seconds = seconds
        self._limit = time.monotonic() + (answer.get("maxRunSeconds") or math.inf)
        self._keeper = _runtime.loop().spawn(self._keep())

    def holds(self, delivery: Delivery) -> bool:
        return delivery.message["partitionId"] in self.held

    def release(self, delivery: Delivery) -> None:
        if self.held.pop(delivery.message["partitionId"], None) and not self.held:
            self._keeper.cancel()

    def out_of_time(self) -> bool:
        """Reports whether maxRunSeconds have passed. The broker began to count a little earlier."""
        return time.monotonic() > self._limit - 0.5

    async def _keep(self) -> None:
        interval = min(self._seconds / 3, RENEW_SECONDS)
        sent = time.monotonic()
        while sent + interval < self._limit:
            await asyncio.sleep(sent + interval - time.monotonic())
            sent = time.monotonic()
            try:
                await self._renew()
                self.expiry = sent + self._seconds
            except Error as error:
                if time.monotonic() >= self.expiry:
                    self._lose_all(str(error))
        await asyncio.sleep(self._limit - time.monotonic())
        self._lose_all("timed out")

    def _lose_all(self, problem: str) -> None:
        for delivery in list(self.held.values()):
            delivery.lose(problem)

    async def _renew(self) -> None:
        asked = list(self.held)
        body: _wire.ExtendBody = {"seconds": self._seconds, "partitionIds": asked}
        answer: _wire.ExtendAnswer = await self.queue.transport.request(
            route("lease", self.id, "extend"),
            _wire.encode(body),
            repeatable=True,
            deadline=min(self.expiry, self._limit),
            patience=self.patience,
        )
        for cancelled in answer.get("cancelled", []):
            if delivery := self.held.get(cancelled["partitionId"]):
                delivery.stop("cancelled")
        for key in answer.get("lostPartitionIds", []):
            if key in self.held and not self.held[key].ending:
                self.held[key].lose("it has expired or was ended")
