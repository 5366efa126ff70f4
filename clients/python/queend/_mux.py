"""A multiplexed connection, on which many calls are open at once (docs/reference/multiplexing.md).

A switch between threads costs more than the rest of a call, so whoever makes a call also writes it. Each subclass of
Mux is a way to read the responses with few switches.
"""

import asyncio
import contextlib
import contextvars
import functools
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
STAND_IN_SECONDS = 0.05  # a thread does the work of an event loop this often, in case that is blocked
FLUSH_CALLS = 16  # the broker serves these while an event loop makes the next
CANCEL_SECONDS = 1  # a call that is cancelled waits this long for its response, which may hold a lease
REOPEN_SECONDS = 1  # the least time between two attempts to open a connection
REFUSED_SECONDS = 60  # the same, after a proxy has shown that it allows none

_WOULD_BLOCK = (BlockingIOError, ssl.SSLWantReadError, ssl.SSLWantWriteError)


class Exchange:
    """One call and its outcome. wake is called when that is set."""

    wake: _runtime.Wake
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
        return self._upgraded and not self.retired and len(self._open) < MAX_CALLS

    async def call(self, exchange: Exchange) -> None:
        """Sends a call and waits for its outcome, which stays None if there is no room for the call."""
        raise NotImplementedError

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

    def _enter(self, exchange: Exchange) -> _runtime.Call | None:
        """Returns the current Call, whose cancel now concerns this exchange."""
        if call := _runtime.current.get():
            call.check()
            call.hang_up = functools.partial(self._cancel, exchange)
        return call

    def _begin(self, exchange: Exchange, call: _runtime.Call | None, wake: _runtime.Wake) -> None:
        """Sends a call without waiting."""
        exchange.wake = wake
        with self._lock:
            if is_taken := not self.retired:
                exchange.id = next(self._ids)
                self._open[exchange.id] = exchange
                self._output.append(b"%d%b" % (exchange.id, exchange.frame))
        if is_taken:
            self._send_call()
            if call and call.cancelled:  # perhaps before the call had its id
                self._cancel(exchange)
        else:
            exchange.outcome = Unavailable(f"the connection to {self._peer} has just ended")
            wake()

    def _send_call(self) -> None:
        self._flush()

    def _cancel(self, exchange: Exchange) -> None:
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
        self._cancel(exchange)
        self._settle(exchange.id, self._lost(why))

    def _expire(self, exchange: Exchange) -> None:
        self.retire()  # the connection may be dead
        self._give_up(exchange, "timed out")

    def _read_arrived(self) -> None:
        """Handles what has arrived, unless another thread is at it."""
        if self._reading.acquire(blocking=False):
            try:
                while self._read(0) and not self._ended:
                    pass
            finally:
                self._reading.release()

    def _retire_if_idle(self) -> None:
        if not self._open and time.monotonic() - self._used_at > IDLE_SECONDS:
            self.retire()

    def _read(self, seconds: float) -> bool:
        """Handles what arrives within seconds, and reports whether anything has."""
        is_readable = self._readable(seconds)
        _runtime.halt_if_inherited(self._pid)
        if is_readable:
            self._receive()
        return bool(is_readable)

    def _receive(self) -> None:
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
            pass
        except OSError as error:
            self.end(str(error) or type(error).__name__)
        except (ValueError, TypeError) as error:
            self.end(f"a frame is not the broker's: {error}")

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


class ThreadsMux(Mux):
    """Serves callers that block. One of them reads for all, and passes that on when it has its own response."""

    async def call(self, exchange: Exchange) -> None:
        if not self._open:  # nobody reads an idle connection, so it may have ended unnoticed
            self._retire_if_idle()
            self._read_arrived()
            self._pass_on()
        if not self.has_room():
            return
        call = self._enter(exchange)
        news: queue.SimpleQueue[None] = queue.SimpleQueue()
        try:
            self._begin(exchange, call, lambda: news.put(None))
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


class MainThreadMux(ThreadsMux):
    """Serves only the main thread, which a signal handler may stop at any point, so it must not read for others."""

    _is_calling = False

    async def call(self, exchange: Exchange) -> None:
        if self._is_calling:  # this is a signal handler
            return
        try:
            self._is_calling = True
            await super().call(exchange)
        except BaseException:  # such as KeyboardInterrupt, which may have come in the middle of a frame
            self.end("the call was interrupted")
            raise
        finally:
            self._is_calling = False


class BackgroundMux(Mux):
    """Serves work that has no thread. A thread of the connection reads, and resumes the work."""

    def start(self) -> None:
        try:
            _runtime.spawn(self._serve)
        except RuntimeError as error:  # the process has too many threads
            self.end(str(error))

    async def call(self, exchange: Exchange) -> None:
        if self.has_room():
            await _runtime.suspend(functools.partial(self._begin, exchange, self._enter(exchange)))

    def _serve(self) -> None:
        next_tick = 0.0
        try:
            while not self._ended:
                self._take_turn()
                if (now := time.monotonic()) >= next_tick:
                    next_tick = now + TICK_SECONDS / 2
                    with self._lock:
                        late = [exchange for exchange in self._open.values() if now >= exchange.deadline]
                    for exchange in late:
                        self._expire(exchange)
                    self._retire_if_idle()
        except Exception as error:
            self.end(repr(error))

    def _take_turn(self) -> None:
        with self._reading:
            self._read(TICK_SECONDS)


class LoopMux(BackgroundMux):
    """Serves the work that one event loop starts. The loop writes and reads, and the thread only stands in for it.

    So a call goes on while the loop is blocked, and after it has stopped.
    """

    _is_watched = False  # by the loop

    def __init__(self, link: socket.socket, peer: str, token: str, loop: asyncio.AbstractEventLoop) -> None:
        super().__init__(link, peer, token)
        self.loop = loop
        self._descriptor = link.fileno()

    def _serve(self) -> None:
        self._on_loop(self._watch)
        super()._serve()

    def end(self, why: str) -> None:
        super().end(why)
        self._on_loop(self._unwatch)

    def _on_loop(self, function: Callable[[], None]) -> None:
        with contextlib.suppress(RuntimeError):  # the application has closed its loop
            self.loop.call_soon_threadsafe(function, context=contextvars.Context())

    def _watch(self) -> None:
        if not self._ended:
            with contextlib.suppress(NotImplementedError):  # on Windows, where the thread then reads everything
                self.loop.add_reader(self._descriptor, self._on_readable)
                self._is_watched = True

    def _unwatch(self) -> None:
        if self._is_watched:
            self._is_watched = False
            self.loop.remove_reader(self._descriptor)

    def _on_readable(self) -> None:
        if self._reading.acquire(blocking=False):
            try:
                self._receive()
            except BaseException:  # such as KeyboardInterrupt, which may have come in the middle of a frame
                self.end("its event loop was interrupted")
                raise
            finally:
                self._reading.release()

    def has_room(self) -> bool:
        """Another loop may have opened this connection since the caller has chosen its lane."""
        return super().has_room() and asyncio._get_running_loop() is self.loop

    def _send_call(self) -> None:
        """Lets the calls of one round of the loop share a system call."""
        if len(self._open) == 1 or len(self._output) >= FLUSH_CALLS:
            self._flush()
        elif len(self._output) == 1:
            self.loop.call_soon(self._flush)

    def _take_turn(self) -> None:
        used_at = self._used_at
        if self._is_watched:
            time.sleep(STAND_IN_SECONDS)
            _runtime.halt_if_inherited(self._pid)
        if self.loop.is_closed():
            self.retire()
        self._flush()
        if not self._is_watched:
            super()._take_turn()
        elif used_at == self._used_at:  # the loop has read nothing meanwhile
            self._read_arrived()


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
