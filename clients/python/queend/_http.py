"""One HTTP exchange at a time on connections that are kept open. Nothing else in the package touches a socket."""

import contextlib
import functools
import http.client
import os
import socket
import ssl
import time
import weakref
from collections import defaultdict, deque
from collections.abc import Mapping
from dataclasses import dataclass
from urllib.parse import quote, urlsplit

from . import _runtime
from .errors import OutcomeUnknown, Unavailable

CONNECT_SECONDS = 5
IDLE_SECONDS = 15  # an older connection is not used again, because a firewall may have forgotten it


@dataclass(frozen=True)
class Address:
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


@dataclass(frozen=True)
class Response:
    status: int
    headers: http.client.HTTPMessage
    content: bytes


class Connections:
    """The idle connections of one client in one process."""

    def __init__(self, tls: ssl.SSLContext | None) -> None:
        self._tls = tls
        self._idle: _Idle = defaultdict(deque)
        weakref.finalize(self, _close, self._idle)

    def close(self) -> None:
        _close(self._idle)

    def exchange(
        self, address: Address, method: str, path: str, body: bytes | None, headers: Mapping[str, str], seconds: float
    ) -> Response:
        """Raises Unavailable if nothing was sent, and OutcomeUnknown if there is no whole response in time."""
        _runtime.check()
        deadline = time.monotonic() + seconds
        connection = self._reuse(address) or self._connect(address, min(seconds / 2, CONNECT_SECONDS))
        link = connection.sock
        call = _runtime.current.get() or _runtime.Call()
        call.hang_up = functools.partial(_hang_up, link)
        try:
            call.check()
            _limit(link, deadline)
            # A server that refuses a large body may respond and hang up before it has read all of it.
            with contextlib.suppress(BrokenPipeError, ConnectionResetError):
                connection.request(method, address.prefix + path, body, headers)
            response = _read(connection, link, deadline)
        except BaseException as error:
            connection.close()
            call.check()
            if isinstance(error, OSError | http.client.HTTPException):
                raise OutcomeUnknown(f"no response from {address}: {str(error) or type(error).__name__}") from error
            raise
        finally:
            call.hang_up = None
        if call.cancelled.is_set():  # the response still counts, because it may hold a lease
            connection.close()
        elif connection.sock:
            self._idle[address].append((connection, time.monotonic()))
        return response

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


def _close(idle: _Idle) -> None:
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
        return Response(response.status, response.headers, b"".join(parts))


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
