"""The core of a worker: one thread pops for free places, one sends the acks, and one watches the time."""

import concurrent.futures
import contextlib
import functools
import math
import threading
import time
from collections.abc import Callable
from concurrent.futures import Future
from dataclasses import dataclass

from . import _acker, _runtime, _step, _wire
from ._acker import Ack
from ._lease import Delivery, Lease
from ._loop_watch import LoopWatch
from ._queue import POLL_SECONDS, QueueRef
from ._transport import Request, log, route
from .errors import OutcomeUnknown, Unavailable, WorkerStuck

MAX_POP = 64  # the broker's limit of partitions in one pop
MAX_RENEWALS = 32  # that are under way at once
TICK_SECONDS = 0.05
POP_SLACK_SECONDS = 10  # a pop that takes this much longer than its wait has a dead connection
HANG_UP_SECONDS = 0.25  # a shutdown waits this long for a response that may be on its way
BLAME_SECONDS = 0.15  # a failure waits this long for a shutdown, whose signal may have reached a child first
UNWIND_SECONDS = 1  # a handler that was told to stop has this long to end
BLOCKED_LEASES = 10  # an event loop that is blocked for this many leases hangs, unless a timeout allows more
HAND_BACK_SECONDS = 5  # after that, a shutdown with a grace period waits this long for the acks


@dataclass(frozen=True)
class Settings:
    queue: QueueRef
    concurrency: int
    lease_seconds: int
    name: str


class Engine:
    """Each job takes a place from its pop until its ack is about to be sent.

    start passes jobs to their handlers, each of which leads to one call of finish. deadlines has the end of the grace
    period of each call of stop. The worker appends to it, which is safe even in a signal handler.
    """

    def __init__(self, settings: Settings, start: Callable[[list[Delivery]], None], deadlines: list[float]) -> None:
        self._settings = settings
        self._start = start
        self._deadlines = deadlines
        self._pop_request = functools.cache(functools.partial(_pop_request, settings))
        self._renewals = _runtime.Pool(MAX_RENEWALS)
        self._loop_watch = LoopWatch()
        self._failure: BaseException | None = None  # the first reason why the worker cannot go on
        self._lock = threading.RLock()  # for all that follows
        self._place_freed = threading.Condition(self._lock)
        self._ack_ready = threading.Condition(self._lock)
        self._leases: list[Lease] = []
        self._placed: set[Delivery] = set()
        self._running: set[Delivery] = set()  # those whose handlers have not ended
        self._stuck: set[Delivery] = set()  # those whose handlers go on, although they have given up their places
        self._queued: set[Delivery] = set()  # those that were handed back while they waited behind a blocking handler
        self._acks: list[Ack] = []
        self._later: list[tuple[float, Ack]] = []  # acks that wait until a time
        self._polling = True
        self._hung_up = False  # the worker stops, and waits for no more jobs from its last pop

    def busy_handlers(self) -> int:
        with self._lock:
            return len(self._running) + len(self._stuck)

    def _stopping(self) -> bool:
        return bool(self._deadlines)

    def run(self) -> None:
        polling = self._spawn(self._poll_until_stopped)
        acking = self._spawn(self._send_acks)
        hang_up_at = math.inf
        try:
            while not acking.done():
                now = time.monotonic()
                self._watch_leases(now)
                self._watch_handlers(now)
                self._release_acks(now)
                if self._stopping():
                    hang_up_at = min(hang_up_at, now + HANG_UP_SECONDS)
                    if now >= hang_up_at:
                        polling.cancel()
                    hung_up = not self._polling or now >= hang_up_at + HANG_UP_SECONDS  # it may be connecting
                    if not self._wind_down(now - min(self._deadlines), hung_up):
                        break
                with contextlib.suppress(concurrent.futures.TimeoutError):
                    acking.exception(TICK_SECONDS)
                _runtime.check()
        finally:
            polling.cancel()
            acking.cancel()
            with self._lock:
                self._place_freed.notify()
                self._ack_ready.notify()
        if self._failure:
            raise self._failure

    def _spawn(self, function: Callable[[], None]) -> Future[None]:
        def run() -> None:
            try:
                function()
            except concurrent.futures.CancelledError:
                pass
            except Exception as error:
                self._fail(error)

        return _runtime.spawn(run)

    def _fail(self, error: BaseException) -> None:
        self._failure = self._failure or error
        self._deadlines.append(math.inf)

    def _wind_down(self, overtime: float, hung_up: bool) -> bool:
        """Takes the steps of a shutdown that are due, and reports whether it is still worth waiting."""
        with self._lock:
            self._hung_up = hung_up
            self._place_freed.notify()
            self._ack_ready.notify()
            if overtime >= 0:
                for delivery in self._placed:
                    delivery.stop("shutdown")
            if overtime >= UNWIND_SECONDS:
                for delivery in list(self._running):
                    self.finish(_acker.hand_back(delivery))
        return overtime < UNWIND_SECONDS + HAND_BACK_SECONDS

    def _watch_leases(self, now: float) -> None:
        with self._lock:
            self._leases = [lease for lease in self._leases if lease.held]
            leases = list(self._leases)
        for lease in leases:
            if now >= min(lease.expiry, lease.limit):
                lease.lose_all("it was not renewed in time")
            elif now >= lease.renew_at:
                lease.renew_at = math.inf
                self._renewals.submit(functools.partial(lease.renew, min(lease.expiry, lease.limit)))

    def _watch_handlers(self, now: float) -> None:
        with self._lock:
            for delivery in list(self._running):
                if not delivery.started:
                    if now >= delivery.lease.start_by:
                        self._give_up(delivery, self._queued)
                elif now >= delivery.give_up_at:
                    self._give_up(delivery, self._stuck)
                elif now >= delivery.deadline:
                    delivery.stop("timeout")
                    if not delivery.loop:
                        _begin_grace([delivery])
            self._watch_loop(now)

    def _watch_loop(self, now: float) -> None:
        """Probes the event loop while it has handlers, and stops the worker if it stays blocked.

        The grace of a handler that is out of time begins when the loop has delivered its cancel, as others may have
        held it up.
        """
        on_loop = [delivery for delivery in self._running | self._stuck if delivery.loop]
        if not on_loop or not (loop := on_loop[0].loop):
            return
        late = [delivery for delivery in on_loop if now >= delivery.deadline]
        self._loop_watch.probe(loop, lambda: _begin_grace(late))
        silence = self._loop_watch.silence(now)
        seconds = self._settings.lease_seconds
        if late and min(silence, now - min(delivery.deadline for delivery in late)) >= seconds:
            self._leave_loop(late, f"is still blocked {seconds} seconds after a timeout")
        elif silence >= BLOCKED_LEASES * seconds:
            # If the loop is in a task that a handler has started, any of them may be the cause.
            blocking = [delivery for delivery in on_loop if delivery.blocks_loop()]
            suspects = blocking or [delivery for delivery in on_loop if delivery.started]
            if not any(now < delivery.deadline < math.inf for delivery in suspects):
                self._leave_loop(suspects, f"has been blocked for {silence:.0f} seconds")

    def _leave_loop(self, failed: list[Delivery], problem: str) -> None:
        """Stops the worker. It fails some jobs of the blocked loop, and hands back the others."""
        if not self._failure:
            self._fail(WorkerStuck(f"the event loop of {self._settings.queue.name!r} {problem}"))
        for delivery in list(self._running):
            if delivery in failed:
                self._give_up(delivery, self._stuck)
            elif delivery.loop and delivery.close():
                delivery.stop("shutdown")
                self._close(_acker.hand_back(delivery))

    def _give_up(self, delivery: Delivery, group: set[Delivery]) -> None:
        """Decides a job without its handler, which stays in group until it ends."""
        with delivery.lease.lock:
            if delivery.closed or delivery.started != (group is self._stuck):  # it has just ended or started
                return
            delivery.closed = True
        delivery.stop("timeout")
        group.add(delivery)
        if len(self._stuck) >= self._settings.concurrency and not self._failure:
            queue = self._settings.queue.name
            self._fail(WorkerStuck(f"{len(self._stuck)} handlers of {queue!r} are still running after a timeout"))
        self._close(_acker.abandoned(delivery) if delivery.started else _acker.hand_back(delivery))

    def _poll_until_stopped(self) -> None:
        try:
            self._poll()
        finally:
            self._polling = False

    def _poll(self) -> None:
        failures = 0
        warned = False  # of the current outage
        while free := self._free_places():
            sent = time.monotonic()
            try:
                self._pop(min(free, MAX_POP), sent)
                failures = 0
                warned = False
            except (Unavailable, OutcomeUnknown) as error:
                if time.monotonic() - sent > 1:  # as when a proxy ends idle requests, so the broker may be well
                    failures = 0
                if not warned:
                    log.warning("a pop of %r has failed, and is repeated: %s", self._settings.queue.name, error)
                warned = True
                _runtime.sleep(self._settings.queue.transport.pause(failures, error))
                failures += 1

    def _free_places(self) -> int:
        """Waits for a free place. Returns 0 when the worker stops."""
        with self._lock:
            while not self._stopping():
                if (free := self._settings.concurrency - len(self._placed) - len(self._queued)) > 0:
                    return free
                self._place_freed.wait()
        return 0

    def _pop(self, count: int, sent: float) -> None:
        settings = self._settings
        request = self._pop_request(count)
        pop = settings.queue.transport.attempt(request, POLL_SECONDS + POP_SLACK_SECONDS, "wait")
        answer: _wire.PopAnswer = _runtime.run(pop)
        if not answer["messages"]:
            _runtime.sleep(sent + 2 * TICK_SECONDS - time.monotonic())  # a pop that has not waited must not spin
            return
        lease = Lease(settings.queue, answer, settings.lease_seconds, sent, self._stopping)
        if not lease.confirm():
            return  # the jobs return when the lease ends
        deliveries = list(lease.held.values())
        with self._lock:
            self._leases.append(lease)
            self._placed.update(deliveries)
            self._running.update(deliveries)
        try:
            if not self._stopping():
                self._start(deliveries)
                return
        except RuntimeError as error:  # no thread can be started, or the application has closed its loop
            self._fail(error)
        for delivery in deliveries:
            if not delivery.started:
                self.finish(_acker.hand_back(delivery))

    def finish(self, ack: Ack) -> None:
        """Any thread may call it."""
        delivery = ack.delivery
        if delivery.loop:
            self._loop_watch.note_life()
        with self._lock:
            if delivery.close():
                self._close(ack)
            else:  # the job was decided without its handler
                self._stuck.discard(delivery)
                self._queued.discard(delivery)
                self._place_freed.notify()

    def _close(self, ack: Ack) -> None:
        self._running.remove(ack.delivery)
        if call := ack.delivery.last_call:
            call.add_done_callback(lambda _: self._after_calls(ack))
        elif ack.delivery.needs_ack:
            self._decide(ack)
        else:
            self._after_calls(ack)

    def _after_calls(self, ack: Ack) -> None:
        with self._lock:
            if final := _step.final_ack(ack):
                self._decide(final)
            else:
                self._placed.remove(ack.delivery)
                self._place_freed.notify()
                self._ack_ready.notify()

    def _decide(self, ack: Ack) -> None:
        delivery = ack.delivery
        if ack.item["status"] == "failed" and not delivery.stop_reason:
            self._placed.remove(delivery)
            self._place_freed.notify()
            self._later.append((time.monotonic() + BLAME_SECONDS, ack))
        else:
            self._enqueue(ack)

    def _release_acks(self, now: float) -> None:
        with self._lock:
            later = self._later
            self._later = []
            for due, ack in later:
                if self._stopping() and ack.item["status"] == "failed":
                    self._enqueue(_acker.hand_back(ack.delivery, ack.item["error"]))
                elif now >= due:
                    self._enqueue(ack)
                else:
                    self._later.append((due, ack))

    def _enqueue(self, ack: Ack) -> None:
        ack.delivery.ending = True
        self._acks.append(ack)
        self._ack_ready.notify()

    def _send_acks(self) -> None:
        """One request is open at a time, and the jobs that finish meanwhile go together in the next."""
        while acks := self._take_acks():
            _acker.send(self._settings.queue, acks, self._wait_for_room)

    def _take_acks(self) -> list[Ack]:
        """Waits for acks, and returns none when the worker has finished.

        It frees their places before they are sent, so that the broker can write them and the next pop with one sync.
        """
        with self._lock:
            # A job that these acks free must not go to a pop that is just hanging up.
            while not self._acks or self._stopping() != self._hung_up:
                if self._hung_up and not self._placed and not self._later:
                    return []
                self._ack_ready.wait()
            acks = self._acks
            self._acks = []
            self._placed.difference_update(ack.delivery for ack in acks)
            self._place_freed.notify()
            return acks

    def _wait_for_room(self, ack: Ack) -> None:
        """Keeps the place and the lease of a job whose result has met a full disk, and sends its ack again later."""
        delivery = ack.delivery
        with self._lock:
            self._placed.add(delivery)
            if delivery.stop_reason or self._stopping():
                self._enqueue(_acker.leave_out_result(delivery, "the broker's disk is full"))
            else:
                log.warning("the result of job %r waits for room on the broker's disk", delivery.id)
                delivery.ending = False
                self._later.append((time.monotonic() + _step.ROOM_SECONDS, ack))


def _begin_grace(deliveries: list[Delivery]) -> None:
    for delivery in deliveries:
        delivery.give_up_at = min(delivery.give_up_at, time.monotonic() + UNWIND_SECONDS)


def _pop_request(settings: Settings, count: int) -> Request:
    """Asks for one job from each of up to count partitions. The broker holds a partition back until its ack."""
    queue = settings.queue
    query: dict[str, object] = {"batch": count, "partitions": count, "perPartition": 1, "worker": settings.name}
    query |= {"wait": "true", "timeout": POLL_SECONDS * 1000, "leaseSeconds": settings.lease_seconds}
    query["asWorker"] = "true"  # so that the broker keeps a job queue from getting a second group by accident
    if settings.concurrency > 1:
        query["concurrency"] = settings.concurrency
    if queue.for_jobs:
        query["preset"] = "jobs"
    if queue.group:
        query |= {"consumerGroup": queue.group, "subscriptionMode": "all"}
    return Request(route("pop", "queue", queue.name, **query), "messages")
