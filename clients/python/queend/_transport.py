"""Requests with tokens, retries and a choice of addresses."""

import concurrent.futures
import contextlib
import functools
import itertools
import logging
import os
import random
import re
import ssl
import threading
import time
from collections.abc import Callable, Iterable, Iterator, Sequence
from concurrent.futures import Future
from typing import Any, NamedTuple
from urllib.parse import quote

from . import _checks, _responses, _runtime
from ._http import Address, Connections, Lane
from ._responses import Response
from .errors import Conflict, Error, NotFound, OutcomeUnknown, Overloaded, Refused, Unavailable

DEFAULT_URL = "http://127.0.0.1:6632"
MIN_ATTEMPT_SECONDS = 1  # an attempt that begins at its deadline still gets this long
MAX_RETRY_AFTER_SECONDS = 30  # a proxy's page for maintenance may ask for hours
MAX_WARNINGS = 100  # that are remembered, so that they are shown once

log = logging.getLogger("queend")
_is_safe = re.compile(r"[\w.~-]*", re.ASCII).fullmatch


class Request(NamedTuple):
    path: str
    shape: _responses.Shape
    body: str | None = None
    method: str | None = None  # by default GET, or POST if there is a body


class Transport:
    """The way of one client to its broker."""

    def __init__(
        self,
        urls: str | Sequence[str] | None,
        token: str | Callable[[], str] | None,
        ca_file: str | os.PathLike[str] | None,
        timeout: float,
        on_warning: Callable[[str], object] | None,
    ) -> None:
        _checks.seconds("timeout", timeout, required=True, positive=True)
        _checks.function("on_warning", on_warning)
        self.timeout = timeout
        self._urls = urls if isinstance(urls, str) else ",".join(urls or ())
        self._addresses()  # refuses a wrong URL at once
        self._current = 0  # the index of the address that is used until it fails
        self._token = token if token is None or callable(token) else _checked(token)
        self._on_warning = on_warning
        self._warned: set[str] = set()
        tls = ssl.create_default_context(cafile=ca_file) if ca_file else None
        self._connections = _runtime.PerProcess(lambda: Connections(tls))
        self._turns = _runtime.PerProcess(lambda: threading.Semaphore(_runtime.MAX_CALLS))

    def _addresses(self) -> list[Address]:
        """Reads the variable each time, so that a client that is made at import reaches the broker of each test."""
        return _parse(self._urls or os.environ.get("QUEEND_URL") or DEFAULT_URL)

    def close(self) -> None:
        self._connections.get().close()

    async def request(
        self,
        request: Request,
        *,
        repeatable: bool,
        deadline: float | None = None,
        patience: float | None = None,
        lane: Lane = "call",
        final_code: str | None = None,
        uncertain: bool = False,
        withdrawn: Callable[[], bool] = lambda: False,
    ) -> Any:
        """Returns the JSON of the response.

        It tries until time.monotonic reaches deadline. After an attempt that may have had an effect, it goes on only
        if the request is repeatable. patience limits the seconds of one attempt, so that a silent address leaves time
        for another. A failure with final_code is not retried, and neither is a request that is withdrawn. uncertain
        says that an earlier request may have had the effect of this one.
        """
        if deadline is None:
            deadline = self._deadline()
        if patience is None:
            patience = self.timeout / 2 if repeatable else self.timeout
        writes = request.body is not None or request.method is not None
        untrusted = 0
        for failures in itertools.count():
            try:
                seconds = min(patience, max(deadline - time.monotonic(), MIN_ATTEMPT_SECONDS))
                return await self.attempt(request, seconds, lane)
            except (Unavailable, OutcomeUnknown) as error:
                failure = error
            except Refused as error:
                if uncertain and not isinstance(error, Conflict | NotFound):  # these two tell the state of a job
                    raise OutcomeUnknown(f"a response was lost, and then {error}", error.status, error.code) from error
                raise
            uncertain |= writes and isinstance(failure, OutcomeUnknown)
            untrusted += isinstance(failure.__cause__, ssl.SSLCertVerificationError)
            left = deadline - time.monotonic()
            if left <= 0 or failure.code == final_code or untrusted >= len(self._addresses()):
                break
            if uncertain and not repeatable:
                break
            await _runtime.pause(min(self.pause(failures, failure), left))
            if withdrawn():
                break
        if uncertain == isinstance(failure, OutcomeUnknown):
            raise failure
        raise (OutcomeUnknown if uncertain else Unavailable)(str(failure), failure.status, failure.code) from failure

    def _deadline(self) -> float:
        """The time that a call has waited for a thread counts toward its first request."""
        deadline = time.monotonic() + self.timeout
        if call := _runtime.current.get():
            deadline -= call.waited
            call.waited = 0
        return deadline

    def pause(self, failures: int, error: Error) -> float:
        """Returns seconds that double up to 2 with each round of addresses, and are random to spread the clients."""
        rounds = min(failures // len(self._addresses()), 6)
        backoff = min(0.05 * 2.0**rounds, 2) * random.uniform(0.5, 1)
        return min(error.retry_after, MAX_RETRY_AFTER_SECONDS) + backoff

    async def attempt(self, request: Request, seconds: float, lane: Lane, *, plain: bool = True) -> Any:
        """Makes one attempt. If the address fails, the next attempt goes to the next one.

        Without plain, it returns None rather than take a thread or a connection for itself.
        """
        began = time.monotonic()
        token = _checked(os.environ.get("QUEEND_TOKEN", "")) if self._token is None else self._token
        if callable(token):
            if not plain:
                return None
            token = await _ask(token, seconds)
        body = None if request.body is None else request.body.encode()
        method = request.method or ("GET" if body is None else "POST")
        addresses = self._addresses()
        index = self._current
        connections = self._connections.get()
        way = connections.way(addresses[index % len(addresses)], lane, token)
        had_turn = True
        try:
            response = await connections.multiplex(way, method, request.path, body, _rest(seconds, began))
            if response is None:
                if not plain:
                    return None
                await _runtime.own_thread()
                had_turn = False
                with self._turn(lane, _rest(seconds, began)):
                    had_turn = True
                    index = self._current  # the address may have failed during these waits
                    way = way._replace(address=addresses[index % len(addresses)])
                    response = connections.exchange(way, method, request.path, body, _rest(seconds, began))
            if response.headers:
                await self._warn_once(response)
            return _responses.read(response, request.shape, method, request.path, len(body or b""))
        except (Unavailable, OutcomeUnknown) as error:
            if had_turn and self._current == index and not isinstance(error, Overloaded):
                self._current = (index + 1) % len(addresses)
            raise

    @contextlib.contextmanager
    def _turn(self, lane: Lane, seconds: float) -> Iterator[None]:
        """Bounds the plain connections, however many threads call. The users of the other lanes have their limits."""
        if lane != "call":
            yield
            return
        turns = self._turns.get()
        if not turns.acquire(timeout=seconds):
            raise Unavailable(f"all {_runtime.MAX_CALLS} connections are busy")
        try:
            yield
        finally:
            turns.release()

    async def _warn_once(self, response: Response) -> None:
        for name, warning in response.headers:
            if name == "x-queen-warning" and warning not in self._warned:
                if len(self._warned) >= MAX_WARNINGS:
                    self._warned.clear()
                self._warned.add(warning)
                await _runtime.own_thread()
                self._warn(warning)

    def warn_and_wait(self, warnings: Iterable[str]) -> None:
        """Shows warnings before it returns, because a script may end right after its call."""
        for warning in warnings:
            if shown := self._warn(warning):
                with contextlib.suppress(concurrent.futures.TimeoutError):
                    shown.result(self.timeout)

    def _warn(self, warning: str) -> Future[None] | None:
        if self._on_warning:
            return _runtime.spawn(functools.partial(_report, self._on_warning, warning))
        log.warning("the broker warns: %s", warning)
        return None


async def _ask(token: Callable[[], str], seconds: float) -> str:
    await _runtime.own_thread()
    try:
        return _checked(_runtime.spawn(token).result(seconds))
    except Exception as error:
        raise Unavailable(f"the token function has failed: {error!r}") from error


def _report(on_warning: Callable[[str], object], warning: str) -> None:
    try:
        on_warning(warning)
    except Exception:
        log.exception("on_warning has failed")


def _rest(seconds: float, began: float) -> float:
    return max(began + seconds - time.monotonic(), min(seconds, MIN_ATTEMPT_SECONDS))


def last_failure(error: BaseException) -> BaseException:
    """Returns how the last attempt of a request has failed, even if an earlier one has made its outcome unknown."""
    return error.__cause__ if isinstance(error, OutcomeUnknown) and isinstance(error.__cause__, Error) else error


def route(*segments: str, **query: object) -> str:
    """Returns a path below /api/v1, with those parameters that are not None."""
    path = "/" + "/".join(map(_escape, segments))
    parameters = [f"{name}={_escape(str(value))}" for name, value in query.items() if value is not None]
    return f"{path}?{'&'.join(parameters)}" if parameters else path


def _escape(text: str) -> str:
    return text if _is_safe(text) else quote(text, safe="")


@functools.lru_cache
def _parse(urls: str) -> list[Address]:
    return [Address.parse(url) for url in urls.split(",")]


def _checked(token: object) -> str:
    if not isinstance(token, str):
        raise TypeError(f"a token must be a string, not {type(token).__name__}")
    token = token.strip()
    if not (token.isascii() and token.isprintable()):  # the error of the HTTP library would show the token
        raise ValueError("the token contains a line break or another invalid character")
    return token
