"""A worker for queend. It needs Python 3.10 or later and no packages, so copy this file into your project:

    worker = Worker("emails", lambda job: send(job.data), concurrency=32)
    signal.signal(signal.SIGTERM, lambda *_: worker.stop())
    worker.run()

Run as a program, it prints the jobs of a queue: python3 worker.py QUEUE
"""

import asyncio
import contextlib
import http.client
import inspect
import itertools
import json
import logging
import math
import os
import random
import signal
import socket
import sys
import threading
import time
from collections import deque
from collections.abc import AsyncGenerator, Awaitable, Callable, Iterable, Iterator, MappingView, Set
from concurrent.futures import Future, ThreadPoolExecutor
from dataclasses import dataclass
from queue import SimpleQueue
from typing import Any
from urllib.parse import quote, urlencode, urlsplit

MAX_POP = 64  # the broker's limit of partitions in one pop
MAX_DELAY_SECONDS = 86_400  # and of a retry delay
POLL_SECONDS = 20
REQUEST_SECONDS = 30  # after this much silence a connection counts as dead
POP_GRACE_SECONDS = 0.25  # a shutdown waits this long for a response that may be on its way

log = logging.getLogger("queend")


@dataclass(frozen=True)
class Job:
    """One message of the queue."""

    data: Any
    headers: dict[str, str]
    id: str
    transaction_id: str
    partition: str
    attempt: int  # counts from 1
    lease_lost: threading.Event  # is set when another worker may have been given the job


class RetryLater(Exception):
    """Raised by a handler, this delivers the job again after a delay, without charging the retry budget."""

    def __init__(self, seconds: float, reason: str = "retry later") -> None:
        super().__init__(reason)
        self.delay_ms = math.ceil(min(max(seconds, 0), MAX_DELAY_SECONDS) * 1000)


class DeadLetter(Exception):
    """Raised by a handler, this makes the job a dead letter without further retries."""


class Refused(Exception):
    """A response that waiting will not change, such as that to an invalid token."""


@dataclass(eq=False)
class _Lease:
    """The lease that the jobs of one pop share."""

    id: str
    running: dict[str, Job]  # by partition id
    expiry: float  # by time.monotonic


class Worker:
    """Passes the jobs of a queue to handle, at least once each, and those of a partition one at a time and in order.

    handle runs in up to concurrency threads, or if it is async, in one event loop that the worker starts. Returning
    completes the job. Raising fails it, which charges the queue's retry budget.

    A new group starts at the oldest message, and the default is the queue's own group. lease_seconds is how long the
    jobs of a dead worker wait. url and token default to QUEEND_URL and QUEEND_TOKEN.
    """

    def __init__(
        self,
        queue: str,
        handle: Callable[[Job], object],
        *,
        group: str = "",
        concurrency: int = 16,
        lease_seconds: int = 30,
        url: str = "",
        token: str = "",
    ) -> None:
        if not queue or not all(isinstance(n, int) and n > 0 for n in (concurrency, lease_seconds)):
            raise ValueError("a worker needs a queue, and concurrency and lease_seconds must be whole numbers above 0")
        self._queue, self._handle, self._group = queue, handle, group
        self._concurrency, self._lease_seconds = concurrency, lease_seconds
        url = url or os.environ.get("QUEEND_URL") or "http://127.0.0.1:6632"
        token = token or os.environ.get("QUEEND_TOKEN", "")
        self._pops, self._acks, self._renewals = (_Connection(url, token) for _ in range(3))
        self._stop_requests: SimpleQueue[None] = SimpleQueue()  # unlike an Event, it is safe in a signal handler
        self._stopping = threading.Event()
        self._hung_up = threading.Event()  # the last pop has ended
        self._drained = threading.Event()  # no job runs, and none will start
        self._deferred = _Deferred()

        self._changed = threading.Condition()  # guards the members below, and the running jobs of the leases
        self._taken = 0  # the places of the jobs that run, or whose acks have not been sent
        self._finished: list[tuple[dict[str, Any], _Lease]] = []
        self._leases: set[_Lease] = set()  # those with a running job

    def stop(self) -> None:
        """Makes run return. Any thread or signal handler may call it."""
        self._stop_requests.put(None)

    def run(self) -> None:
        """Works until stop is called or the broker refuses a pop, and keeps trying while the broker is unreachable.

        It finishes and acks the running jobs before it returns or raises Refused. A worker runs only once.
        """
        with ThreadPoolExecutor(4) as background, ThreadPoolExecutor(self._concurrency) as handlers:
            loops = [background.submit(self._poll, handlers), background.submit(self._deferred.serve)]
            loops += [background.submit(self._send_acks), background.submit(self._renew_leases)]
            loops[0].add_done_callback(lambda _: self._hung_up.set())
            for loop in loops:
                loop.add_done_callback(lambda _: self.stop())
            try:
                self._stop_requests.get()
            finally:  # also after a KeyboardInterrupt
                self._announce(self._stopping)
                while not loops[0].done():
                    time.sleep(POP_GRACE_SECONDS)
                    self._pops.hang_up()
                handlers.shutdown()
                self._deferred.close()
                self._announce(self._drained)
        for connection in (self._pops, self._acks, self._renewals):
            connection.close()
        for loop in loops:
            loop.result()

    def _announce(self, event: threading.Event) -> None:
        with self._changed:
            event.set()
            self._changed.notify_all()

    def _poll(self, handlers: ThreadPoolExecutor) -> None:
        while not self._stopping.is_set():
            with self._changed:
                self._changed.wait_for(lambda: self._taken < self._concurrency or self._stopping.is_set())
                free = self._concurrency - self._taken
            if messages := self._pop(min(free, MAX_POP)):
                running = {message["partitionId"]: _job(message) for message in messages}
                lease = _Lease(messages[0]["leaseId"], running, time.monotonic() + self._lease_seconds)
                with self._changed:
                    self._taken += len(messages)
                    self._leases.add(lease)
                for message in messages:
                    handlers.submit(self._run_job, message, lease)

    def _pop(self, count: int) -> list[dict[str, Any]]:
        """Takes one job from each of up to count partitions. The broker holds a partition back until its ack."""
        query: dict[str, object] = {"batch": count, "partitions": count, "perPartition": 1}
        query |= {"wait": "true", "timeout": POLL_SECONDS * 1000, "leaseSeconds": self._lease_seconds}
        if self._group:
            query |= {"consumerGroup": self._group, "subscriptionMode": "all"}
        failures = 0
        while not self._stopping.is_set():
            try:
                response = self._pops.call(f"/pop/queue/{quote(self._queue, safe='')}?{urlencode(query)}")
                return response["messages"] if response else []
            except ConnectionError as error:
                if not self._stopping.is_set():
                    log.warning("pop: %s", error)
                self._stopping.wait(_backoff(failures))
                failures += 1
        return []

    def _run_job(self, message: dict[str, Any], lease: _Lease) -> None:
        job = lease.running[message["partitionId"]]
        ack = {key: message[key] for key in ("transactionId", "partitionId", "leaseId")} | self._outcome(job)
        with self._changed:
            del lease.running[message["partitionId"]]
            if not lease.running:
                self._leases.remove(lease)
            self._finished.append((ack, lease))
            self._changed.notify_all()

    def _outcome(self, job: Job) -> dict[str, Any]:
        if self._stopping.is_set():  # it has arrived during the shutdown
            return {"status": "retry"}
        try:
            self._deferred.finish(self._handle(job))
        except RetryLater as later:
            return {"status": "retry", "error": _text(later), "delayMs": later.delay_ms}
        except BaseException as error:  # even SystemExit would end only this call, and leave the job leased
            log.exception("job %r failed", job.transaction_id)
            if isinstance(error, DeadLetter):
                return {"status": "dlq", "error": _text(error)}
            return {"status": "retry" if job.lease_lost.is_set() else "failed", "error": _text(error)}
        return {"status": "completed"}

    def _send_acks(self) -> None:
        """One request is open at a time, and the jobs that finish meanwhile go together in the next.

        Their places are freed before it is sent, so that the broker can write the acks and the next pop with one sync.
        """
        while True:
            with self._changed:
                self._changed.wait_for(lambda: self._finished or self._drained.is_set())
                finished, self._finished = self._finished, []
                self._taken -= len(finished)
                self._changed.notify_all()
            if not finished:
                return
            if self._stopping.is_set():  # a job that these acks free must not go to a pop that is just hanging up
                self._hung_up.wait()
            body = {"consumerGroup": self._group or None, "acknowledgments": [ack for ack, _ in finished]}
            try:
                # An ack that is repeated has no second effect, because the first has ended its lease.
                for result in self._acks.post("/ack/batch", body, max(lease.expiry for _, lease in finished)):
                    if not result["success"]:
                        log.warning("the ack of %r was rejected: %s", result["transactionId"], result["error"])
            except (ConnectionError, Refused) as error:
                log.warning("%d acks failed, so their jobs may run again: %s", len(finished), error)

    def _renew_leases(self) -> None:
        """Renews each lease after a third of its length, the one that expires first before the others."""
        while not self._drained.wait(self._lease_seconds / 10):
            soon = time.monotonic() + self._lease_seconds * 2 / 3
            with self._changed:
                due = [lease for lease in self._leases if lease.expiry < soon]
            for lease in sorted(due, key=lambda lease: lease.expiry):
                self._renew(lease)

    def _renew(self, lease: _Lease) -> None:
        with self._changed:
            held = [partition for partition, job in lease.running.items() if not job.lease_lost.is_set()]
        if not held:
            return
        sent, body = time.monotonic(), {"seconds": self._lease_seconds, "partitionIds": held}
        try:
            result = self._renewals.post(f"/lease/{lease.id}/extend", body, lease.expiry)
            lease.expiry = sent + self._lease_seconds
            gone, problem = result.get("lostPartitionIds", []), "it has expired or was ended"
            if result["renewed"] + len(gone) < sum(partition in lease.running for partition in held):
                gone = held  # an older broker only counts
        except (ConnectionError, Refused) as error:
            gone, problem = held, str(error)
        for partition in gone:
            if job := lease.running.get(partition):
                log.warning("the lease of job %r is lost: %s", job.transaction_id, problem)
                job.lease_lost.set()


class _Deferred:
    """Runs the work that a handler returns instead of doing it, so that no job is completed before it has run."""

    def __init__(self) -> None:
        self._loop = asyncio.new_event_loop()  # one for all jobs, because clients and locks belong to a loop
        self._closed = self._loop.create_future()

    def serve(self) -> None:
        with contextlib.closing(self._loop):
            while not self._closed.done():
                with contextlib.suppress(SystemExit, KeyboardInterrupt):  # of a handler, whose job fails with it
                    self._loop.run_until_complete(self._closed)

    def close(self) -> None:
        self._loop.call_soon_threadsafe(self._closed.set_result, None)

    def finish(self, result: object) -> None:
        """Runs all of result, also after an error, and then raises the first."""
        found, errors = [result], []
        seen: set[int] = set()  # a container may contain itself
        for value in found:
            if id(value) in seen:
                continue
            seen.add(id(value))
            try:
                found.extend(self._run(value))
            except BaseException as error:
                errors.append(error)
        if errors:
            raise errors[0]

    def _run(self, value: object) -> Iterable[object]:
        """Returns the results or the members of value."""
        if inspect.isawaitable(value) or isinstance(value, AsyncGenerator):
            return asyncio.run_coroutine_threadsafe(self._results(value), self._loop).result()
        if isinstance(value, Future):
            return [value.result()]
        if isinstance(value, dict):  # a record may have callbacks
            return [member for member in value.values() if not callable(member)]
        lazy = isinstance(value, Iterator) and type(value).__module__ in ("builtins", "itertools")  # no file or cursor
        if isinstance(value, Iterable) and (lazy or isinstance(value, list | tuple | Set | deque | MappingView)):
            return value
        if isinstance(value, threading.Thread):
            value.join()  # raises if it was not started
        elif callable(value):
            raise TypeError(f"the handler returned a {type(value).__name__} instead of calling it")
        return []

    @staticmethod
    async def _results(value: Awaitable[object] | AsyncGenerator[object, None]) -> list[object]:
        return [item async for item in value] if isinstance(value, AsyncGenerator) else [await value]


class _Connection:
    """A connection to a broker that stays open, for one thread."""

    def __init__(self, url: str, token: str) -> None:
        parts, token = urlsplit(url), token.strip()
        if parts.scheme not in ("http", "https") or not parts.hostname:
            raise ValueError("the URL must look like http://host:6632")
        if not (token.isascii() and token.isprintable()):  # the error of http.client would show the token
            raise ValueError("the token contains a line break or another invalid character")
        kind = http.client.HTTPSConnection if parts.scheme == "https" else http.client.HTTPConnection
        self._http = kind(parts.hostname, parts.port or kind.default_port)
        self._api = parts.path.rstrip("/") + "/api/v1"
        self._headers = {"Authorization": f"Bearer {token}"} if token else {}

    def close(self) -> None:
        self._http.close()

    def hang_up(self) -> None:
        """Ends the request that another thread is waiting for."""
        if sock := self._http.sock:
            with contextlib.suppress(OSError):  # it is closed already
                sock.shutdown(socket.SHUT_RDWR)

    def post(self, path: str, body: object, deadline: float) -> Any:
        """Repeats a POST until it succeeds, is refused, or time.monotonic has reached the deadline."""
        for failures in itertools.count():
            try:
                return self.call(path, body, min(max(deadline - time.monotonic(), 1), REQUEST_SECONDS))
            except ConnectionError:
                if (left := deadline - time.monotonic()) <= 0:
                    raise
                time.sleep(min(_backoff(failures), left))

    def call(self, path: str, body: object = None, timeout: float = REQUEST_SECONDS) -> Any:
        """Makes a GET request, or a POST if there is a body. Returns None for 204.

        Any failure that may pass is a ConnectionError.
        """
        method, data = ("GET", None) if body is None else ("POST", json.dumps(body).encode())
        try:
            self._http.timeout = timeout
            if sock := self._http.sock:
                sock.settimeout(timeout)
            self._http.request(method, self._api + path, data, self._headers)
            response = self._http.getresponse()
            text = response.read().decode(errors="replace")
            if response.status in (200, 204):
                return json.loads(text, parse_int=_integer) if text else None
        except (OSError, http.client.HTTPException, json.JSONDecodeError, RecursionError) as error:
            self._http.close()
            raise ConnectionError(repr(error)) from error
        temporary = response.status >= 500 or response.status in (408, 429)
        raise (ConnectionError if temporary else Refused)(f"the broker responded with {response.status}: {text[:500]}")


def _job(message: dict[str, Any]) -> Job:
    return Job(
        data=message["data"],
        headers=message.get("headers", {}),
        id=message["id"],
        transaction_id=message["transactionId"],
        partition=message["partition"],
        attempt=message["deliveryAttempt"],
        lease_lost=threading.Event(),
    )


def _integer(digits: str) -> int | float:
    """int refuses thousands of digits, and one such payload must not fail the whole pop."""
    return int(digits) if len(digits) <= 4000 else float(digits)


def _text(error: BaseException) -> str:
    return (str(error) or type(error).__name__)[:4096].encode(errors="replace").decode()


def _backoff(failures: int) -> float:
    """Returns seconds that double up to 2. They are random, so that workers do not return together."""
    return min(0.1 * 2.0 ** min(failures, 5), 2) * random.uniform(0.5, 1)


def main() -> None:
    """Prints the jobs of the queue that the command line names."""
    if len(sys.argv) != 2:
        sys.exit("usage: worker.py QUEUE")

    def show(job: Job) -> None:
        print(f"{job.partition}: {json.dumps(job.data)}\n", end="", flush=True)  # in one write, so no lines mix

    worker = Worker(sys.argv[1], show, group="printer")
    for number in (signal.SIGINT, signal.SIGTERM):
        signal.signal(number, lambda *_: worker.stop())
    worker.run()


if __name__ == "__main__":
    main()
