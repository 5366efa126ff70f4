"""A multiplexed connection, on which many calls are open at once (docs/reference/multiplexing.md).

A switch between threads costs more than the rest of a call. So whoever makes a call also writes it, and one of the
callers that wait reads for all of them. Only a connection whose callers do not wait has a thread of its own.
"""

import contextlib
import itertools
import json
import math
import os
import queue
import re
import select
import socket
import ssl
import threading
import time
from collections import deque
from collections.abc import Callable

from . import _runtime
from ._responses import Response
from .errors import Error, OutcomeUnknown, Unavailable

MAX_CALLS = 512  # half of the broker's limit, because a call that is given up still counts there for a moment
MAX_BODY_BYTES = 64 << 10  # the broker's limit
MAX_PATH = 8192
MAX_LINE_BYTES = 1 << 20  # more than this without a line feed is not from the broker
READ_BYTES = 64 << 10  # more than a record of TLS, so that none stays half read where poll cannot see it
IDLE_SECONDS = 15  # an older connection is not used again, because a firewall may have forgotten it
TICK_SECONDS = 0.25  # a wait looks at its deadline this often
CANCEL_SECONDS = 1  # a call that is cancelled waits this long for its response, which may hold a lease
REOPEN_SECONDS = 1  # the least time between two attempts to open a connection
REFUSED_SECONDS = 60  # the same, after a proxy has shown that it allows none

_WOULD_BLOCK = (BlockingIOError, ssl.SSLWantReadError, ssl.SSLWantWriteError)


class Exchange:
    """One call and its outcome. wake is called when that is set, and when the caller should take over the reading."""

    wake: Callable[[], object]
    id = 0
    outcome: Response | Error | None = None
    parts: tuple[bytes, ...] = ()  # of a long response

    def __init__(self, method: str, path: str, body: bytes, deadline: float) -> None:
        self.frame = f" {len(body)} {method} /api/v1{path}\n".encode() + body  # without its id
        self.deadline = deadline


class Mux:
    """Takes over a socket on which the request for the upgrade was sent. token is that of the request.

    The socket never blocks. It is closed only with this object, so that no thread can use a descriptor that has been
    given to another file.
    """

    def __init__(self, link: socket.socket, peer: str, token: str) -> None:
        self._link = link
        self.token = token
        self.retired = False  # it takes no more calls, and ends after the last
        self.reopen_at = time.monotonic() + REOPEN_SECONDS
        self._peer = peer
        self._pid = os.getpid()
        self._ids = itertools.count(1)
        self._used_at = time.monotonic()
        self._upgraded = False
        self._ended = False
        self._lock = threading.RLock()  # for retired and the changes of _open; a signal handler may close the client
        self._open: dict[int, Exchange] = {}
        self._reading = threading.Lock()  # is held by the thread that reads, and guards _input
        self._input = b""  # an incomplete frame
        self._writing = threading.Lock()  # is held by the thread that writes
        self._output: deque[bytes] = deque()
        # OpenSSL lets only one thread at a time use a connection.
        self._tls_lock = threading.RLock() if hasattr(link, "cipher") else contextlib.nullcontext()
        self._readable = _watch(link, writing=False)
        link.settimeout(0)

    def __del__(self) -> None:
        self._link.close()

    def has_room(self) -> bool:
        """Reports whether it takes a call. Nobody reads an idle connection, so this looks whether it has ended."""
        if not self._open and not self.retired:
            if time.monotonic() - self._used_at > IDLE_SECONDS:
                self.retire()
            elif self._reading.acquire(blocking=False):
                try:
                    while not self._open and self._read(0):
                        pass
                finally:
                    self._reading.release()
                    self._pass_on()
        return self._upgraded and not self.retired and len(self._open) < MAX_CALLS

    def retire(self) -> None:
        if self._pid != os.getpid():  # the connection and its locks are the parent's
            return
        with self._lock:
            self.retired = True
            is_idle = not self._open
        if is_idle:
            self.end("it is closed")

    def end(self, why: str) -> None:
        """Fails the open calls."""
        with self._lock:
            self.retired = self._ended = True
            lost = list(self._open.values())
            self._open.clear()
        with self._tls_lock, contextlib.suppress(OSError):  # it has ended already
            self._link.shutdown(socket.SHUT_RDWR)
        for exchange in lost:
            exchange.outcome = self._lost(why)
            exchange.wake()

    def _lost(self, why: str) -> Error:
        return OutcomeUnknown(f"no response from {self._peer}: {why}")

    def begin(self, exchange: Exchange, wake: Callable[[], object]) -> None:
        """Sends a call without waiting."""
        exchange.wake = wake
        with self._lock:
            if is_taken := not self.retired:
                exchange.id = next(self._ids)
                self._open[exchange.id] = exchange
                self._output.append(b"%d%b" % (exchange.id, exchange.frame))
        if is_taken:
            self._flush()
        else:
            exchange.outcome = Unavailable(f"the connection to {self._peer} has just ended")
            wake()

    def cancel(self, exchange: Exchange) -> None:
        """Ends the wait of a long poll. The call still gets its response."""
        exchange.deadline = min(exchange.deadline, time.monotonic() + CANCEL_SECONDS)
        if self._pid == os.getpid() and exchange.id in self._open:
            self._output.append(b"%d\n" % exchange.id)
            self._flush()

    def _settle(self, id: int, outcome: Response | Error) -> None:
        with self._lock:
            exchange = self._open.pop(id, None)
        if self.retired:
            self.retire()
        if exchange:
            exchange.outcome = outcome
            exchange.wake()

    def _give_up(self, exchange: Exchange, why: str) -> None:
        self.cancel(exchange)
        self._settle(exchange.id, self._lost(why))

    def _expire(self, exchange: Exchange) -> None:
        self.retire()  # the connection may be dead
        self._give_up(exchange, "timed out")

    def call(self, exchange: Exchange, on_sent: Callable[[], object]) -> None:
        """Sends a call, and waits for its outcome."""
        news: queue.SimpleQueue[None] = queue.SimpleQueue()
        try:
            self.begin(exchange, lambda: news.put(None))
            on_sent()
            while exchange.outcome is None:
                if self._reading.acquire(blocking=False):
                    try:
                        self._read(_slice(exchange))
                        while exchange.outcome is None and (seconds := _slice(exchange)):
                            self._read(seconds)
                    finally:
                        self._reading.release()
                else:
                    with contextlib.suppress(queue.Empty):
                        news.get(timeout=_slice(exchange))
                    _runtime.halt_if_inherited(self._pid)
                if exchange.outcome is None and not _slice(exchange):
                    self._expire(exchange)
        finally:
            if exchange.outcome is None:  # as when a greenlet is killed
                self._give_up(exchange, "the call was interrupted")
            self._pass_on()

    def _pass_on(self) -> None:
        """Wakes a waiting caller if nobody reads. Each caller does so when it leaves, as it may have been chosen."""
        if self._open and not self._reading.locked():
            with self._lock:
                oldest = next(iter(self._open.values()), None)
            if oldest:
                oldest.wake()

    def serve(self) -> None:
        """Starts a thread that reads until the connection ends, for calls that are only begun."""
        self._reading.acquire()  # for good, so that a wake always means an outcome
        try:
            _runtime.spawn(self._read_all)
        except RuntimeError as error:  # the process has too many threads
            self.end(str(error))

    def _read_all(self) -> None:
        next_tick = 0.0
        try:
            while not self._ended:
                self._read(TICK_SECONDS)
                if (now := time.monotonic()) >= next_tick:
                    next_tick = now + TICK_SECONDS / 2
                    self._tick(now)
        finally:
            self.end("its reader has failed")

    def _tick(self, now: float) -> None:
        with self._lock:
            exchanges = list(self._open.values())
        for exchange in exchanges:
            if now >= exchange.deadline:
                self._expire(exchange)
        if not exchanges and now - self._used_at > IDLE_SECONDS:
            self.retire()

    def _read(self, seconds: float) -> bool:
        """Handles what arrives within seconds, and reports whether more may follow at once."""
        is_readable = self._readable(seconds)
        _runtime.halt_if_inherited(self._pid)
        if not is_readable:
            return False
        try:
            with self._tls_lock:
                data = self._link.recv(READ_BYTES)
            if not data:
                raise ConnectionError("the connection has closed")
            self._used_at = time.monotonic()
            data = self._input + data
            self._input = self._take_frames(data) if self._upgraded else self._take_head(data)
            if len(self._input) > MAX_LINE_BYTES:
                raise ValueError("a frame is too long")
        except _WOULD_BLOCK:
            return False
        except OSError as error:
            self.end(str(error) or type(error).__name__)
        except (ValueError, TypeError) as error:
            self.end(f"a frame is not the broker's: {error}")
        return not self._ended

    def _take_head(self, data: bytes) -> bytes:
        """Reads the response to the upgrade. A refusal needs no report, because plain requests do the work."""
        head, is_complete, rest = data.partition(b"\r\n\r\n")
        if not is_complete:
            return data
        if not re.match(rb"HTTP/1\.1 101\b", head):
            if not re.match(rb"HTTP/1\.. (401|5)", head):
                self.reopen_at = time.monotonic() + REFUSED_SECONDS
            raise ConnectionError("the upgrade is refused")
        self._upgraded = True
        return self._take_frames(rest)

    def _take_frames(self, data: bytes) -> bytes:
        """Handles the complete frames, and returns the rest."""
        at = 0
        while (line_end := data.find(b"\n", at)) >= 0:
            number, length, status, *headers = data[at:line_end].split(b" ", 3)
            if not length.isdigit():
                raise ValueError("it has no length")
            if (end := line_end + 1 + int(length)) > len(data):
                break
            id, body, at = int(number), data[line_end + 1 : end], end
            exchange = self._open.get(id)
            if id == 0:  # the broker is stopping
                self.retire()
            elif exchange and status == b"+":
                exchange.parts += (body,)
            elif exchange:
                pairs = [(name, value) for name, value in json.loads(headers[0])] if headers else ()
                self._settle(id, Response(int(status), pairs, b"".join((*exchange.parts, body))))
        return data[at:]

    def _flush(self) -> None:
        """Sends the output, unless another thread is at it and will find it. A full socket is left to a new thread."""
        while self._output and self._writing.acquire(blocking=False):
            rest = self._write(b"".join([self._output.popleft() for _ in range(len(self._output))]))
            if rest:
                self._write_later(rest)
                return
            self._writing.release()

    def _write_later(self, data: bytes) -> None:
        def write_all(rest: bytes = data) -> None:
            writable = _watch(self._link, writing=True)
            while rest and not self._ended:
                writable(TICK_SECONDS)
                _runtime.halt_if_inherited(self._pid)
                rest = self._write(rest)
            self._writing.release()
            self._flush()

        try:
            _runtime.spawn(write_all)
        except RuntimeError as error:  # the process has too many threads
            self.end(str(error))

    def _write(self, data: bytes) -> bytes:
        """Returns what the socket has no room for."""
        try:
            with self._tls_lock:
                while data and (sent := self._link.send(data)):
                    data = data[sent:]
        except _WOULD_BLOCK:
            pass
        except OSError:  # the reader reports it, after the responses that have arrived
            self.retire()
            return b""
        return data


def _slice(exchange: Exchange) -> float:
    """Returns the seconds of the next wait, or 0 after the deadline. A cancel may bring that forward meanwhile."""
    return max(min(exchange.deadline - time.monotonic(), TICK_SECONDS), 0)


def _watch(link: socket.socket, writing: bool) -> Callable[[float], object]:
    """Returns a function that waits some seconds for the socket, and returns something true if it is ready."""
    if not hasattr(select, "poll"):  # on Windows, whose select takes any descriptor
        readers, writers = ([], [link]) if writing else ([link], [])
        return lambda seconds: any(select.select(readers, writers, [], seconds))
    poll = select.poll()
    poll.register(link, select.POLLOUT if writing else select.POLLIN)
    return lambda seconds: poll.poll(math.ceil(seconds * 1000))
