"""The connections of a client: plain ones with one HTTP exchange at a time, and the choice of a multiplexed one."""

import asyncio
import contextlib
import functools
import http.client
import os
import socket
import ssl
import threading
import time
import weakref
from collections import defaultdict, deque
from typing import Literal, NamedTuple
from urllib.parse import quote, urlsplit

from . import _mux, _runtime
from ._mux import IDLE_SECONDS, BackgroundMux, Exchange, LoopMux, MainThreadMux, Mux, ThreadsMux
from ._responses import Response
from .errors import Error, OutcomeUnknown, Unavailable

CONNECT_SECONDS = 5

# Each lane has a multiplexed connection of its own, so that nothing holds up the requests that keep a lease or a lock.
# A request asks for "lease" if it is one of those, for "wait" if it is a long poll, and otherwise for "call". It gets
# one of the others if its caller needs another kind of Mux.
Lane = Literal["call", "wait", "lease", "main", "background", "loop"]


class Address(NamedTuple):
    secure: bool
    host: str
    port: int
    prefix: str  # of all paths

    @staticmethod
    def parse(url: str) -> "Address":
        parts = urlsplit(url.strip())
        if parts.scheme not in ("http", "https") or not parts.hostname or "@" in parts.netloc or parts.query:
            raise ValueError("a URL must look like http://host:6632")
        secure = parts.scheme == "https"
        prefix = quote(parts.path.rstrip("/"), safe="/%") + "/api/v1"
        return Address(secure, parts.hostname, parts.port or (443 if secure else 80), prefix)

    def __str__(self) -> str:
        return f"{self.host}:{self.port}"


class Way(NamedTuple):
    """Where a request goes, and with which token."""

    address: Address
    lane: Lane
    token: str
    loop: asyncio.AbstractEventLoop | None = None  # of the lane "loop"


class Connections:
    """The connections of one client in one process.

    Its requests raise Unavailable if nothing was sent, and OutcomeUnknown if there is no whole response in time.
    """

    def __init__(self, tls: ssl.SSLContext | None) -> None:
        self._tls = tls
        self._idle: _Idle = defaultdict(deque)
        self._muxes: _Muxes = {}
        self._upgrading = threading.Lock()
        weakref.finalize(self, _close, self._idle, self._muxes)

    def close(self) -> None:
        _close(self._idle, self._muxes)

    def way(self, address: Address, lane: Lane, token: str) -> Way:
        """Chooses the lane of the caller. One event loop at a time has a connection that it reads itself."""
        call = _runtime.current.get()
        if not call or call.has_thread:
            return Way(address, "main" if threading.get_ident() == threading.main_thread().ident else lane, token)
        mux = self._muxes.get((address, "loop"))
        is_taken = isinstance(mux, LoopMux) and mux.loop is not call.loop and not mux.retired
        if call.loop and not is_taken:
            return Way(address, "loop", token, call.loop)
        return Way(address, "background", token)

    async def multiplex(self, way: Way, method: str, path: str, body: bytes | None, seconds: float) -> Response | None:
        """Returns None if the request must be a plain one."""
        mux = self._muxes.get(way[:2])
        body = body or b""
        if not mux or mux.token != way.token or len(body) > _mux.MAX_BODY_BYTES or len(path) > _mux.MAX_PATH:
            return None
        exchange = Exchange(method, path, body, time.monotonic() + seconds)
        await mux.call(exchange)
        response = exchange.outcome
        if isinstance(response, Error):
            _runtime.check()
            raise response
        if response and response.status == 403 and response.header("x-queen-code") == "not_multiplexed":
            return None
        return response

    def exchange(self, way: Way, method: str, path: str, body: bytes | None, seconds: float) -> Response:
        """Makes a plain request."""
        _runtime.check()
        address = way.address
        deadline = time.monotonic() + seconds
        reused = self._reuse(address)
        connection = reused or self._connect(address, min(seconds / 2, CONNECT_SECONDS))
        link = connection.sock
        call = _runtime.current.get() or _runtime.Call()
        call.hang_up = functools.partial(_hang_up, link)
        try:
            call.check()
            _limit(link, deadline)
            # A server that refuses a large body may respond and hang up before it has read all of it.
            with contextlib.suppress(BrokenPipeError, ConnectionResetError):
                connection.request(method, address.prefix + path, body, _headers(way.token))
            response = _read(connection, link, deadline)
        except BaseException as error:
            connection.close()
            call.check()
            if isinstance(error, OSError | http.client.HTTPException):
                raise OutcomeUnknown(f"no response from {address}: {str(error) or type(error).__name__}") from error
            raise
        finally:
            call.hang_up = None
        if call.cancelled:  # the response still counts, because it may hold a lease
            connection.close()
        elif reused and connection.sock:  # a program that seldom makes a request needs no multiplexed connection
            self._upgrade(connection, way)
        if connection.sock:
            self._idle[address].append((connection, time.monotonic()))
        return response

    def _upgrade(self, connection: http.client.HTTPConnection, way: Way) -> None:
        """Turns a connection into the multiplexed one of a lane that needs one. It does not wait for the response."""
        if not self._upgrading.acquire(blocking=False):
            return
        try:
            if old := self._muxes.get(way[:2]):
                is_useful = old.token == way.token and not old.retired
                if is_useful or time.monotonic() < old.reopen_at:
                    return
                old.retire()
            headers = _headers(way.token) | {"Connection": "Upgrade", "Upgrade": "queend-mux"}
            connection.request("GET", way.address.prefix + "/mux", None, headers)
            self._muxes[way[:2]] = _new_mux(connection.sock, way)
            connection.sock = None
        except OSError:  # the next plain request meets the same cause, or does the work
            connection.close()
        finally:
            self._upgrading.release()

    def _reuse(self, address: Address) -> http.client.HTTPConnection | None:
        with contextlib.suppress(IndexError):  # none is left
            while True:
                connection, since = self._idle[address].pop()
                if time.monotonic() - since < IDLE_SECONDS and _is_open(connection.sock):
                    return connection
                connection.close()
        return None

    def _connect(self, address: Address, seconds: float) -> http.client.HTTPConnection:
        connection: http.client.HTTPConnection
        if address.secure:
            self._tls = self._tls or ssl.create_default_context()
            connection = http.client.HTTPSConnection(address.host, address.port, timeout=seconds, context=self._tls)
        else:
            connection = http.client.HTTPConnection(address.host, address.port, timeout=seconds)
        try:
            connection.connect()
        except OSError as error:
            connection.close()
            raise Unavailable(f"cannot connect to {address}: {error}") from error
        _sockets.add(connection.sock)
        return connection


_Idle = defaultdict[Address, deque[tuple[http.client.HTTPConnection, float]]]  # each with the time of its last use
_Muxes = dict[tuple[Address, Lane], Mux]


def _new_mux(link: socket.socket, way: Way) -> Mux:
    peer = str(way.address)
    if way.lane not in ("background", "loop"):
        return (MainThreadMux if way.lane == "main" else ThreadsMux)(link, peer, way.token)
    mux = LoopMux(link, peer, way.token, way.loop) if way.loop else BackgroundMux(link, peer, way.token)
    mux.start()
    return mux


def _headers(token: str) -> dict[str, str]:
    headers = {"Content-Type": "application/json", "X-Queen-Audit": "false"}  # an application is no operator
    if token:
        headers["Authorization"] = f"Bearer {token}"
    return headers


def _close(idle: _Idle, muxes: _Muxes) -> None:
    with contextlib.suppress(KeyError):  # none is left
        while True:
            muxes.popitem()[1].retire()
    for connections in list(idle.values()):
        with contextlib.suppress(IndexError):  # none is left
            while True:
                connections.pop()[0].close()


def _read(connection: http.client.HTTPConnection, link: socket.socket, deadline: float) -> Response:
    _limit(link, deadline)
    with connection.getresponse() as response:
        parts = []
        while response.length != 0 and not response.isclosed():
            _limit(link, deadline)
            parts.append(response.read1(1 << 18))
        if response.length:
            raise http.client.IncompleteRead(b"".join(parts), response.length)
        headers = [(name.lower(), value) for name, value in response.getheaders()]
        return Response(response.status, headers, b"".join(parts))


def _limit(link: socket.socket, deadline: float) -> None:
    if (left := deadline - time.monotonic()) <= 0:
        raise TimeoutError("timed out")
    link.settimeout(left)


def _is_open(link: socket.socket) -> bool:
    """An idle connection has nothing to read, unless the other side has ended it."""
    try:
        link.settimeout(0)
        link.recv(1)
    except OSError as error:
        return isinstance(error, BlockingIOError | ssl.SSLWantReadError)
    return False


def _hang_up(link: socket.socket) -> None:
    """Unlike close, this wakes the thread that reads, and tells the broker even if a child has a copy."""
    with contextlib.suppress(OSError):  # it is closed already
        link.shutdown(socket.SHUT_RDWR)


def _close_inherited() -> None:
    """A child's copy of a connection would keep a long poll alive after its worker has died."""
    for link in list(_sockets):
        if (descriptor := link.detach()) >= 0:
            os.close(descriptor)


_sockets: weakref.WeakSet[socket.socket] = weakref.WeakSet()
if hasattr(os, "register_at_fork"):
    os.register_at_fork(after_in_child=_close_inherited)
