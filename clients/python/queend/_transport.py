"""Requests with tokens, retries and a choice of addresses."""

import concurrent.futures
import contextlib
import functools
import itertools
import logging
import os
import random
import ssl
import threading
import time
from collections.abc import Callable, Iterable, Sequence
from concurrent.futures import Future
from dataclasses import dataclass
from typing import Any
from urllib.parse import quote, urlencode

from . import _checks, _responses, _runtime
from ._http import Address, Connections
from .errors import Conflict, Error, NotFound, OutcomeUnknown, Overloaded, Refused, Unavailable

DEFAULT_URL = "http://127.0.0.1:6632"
MIN_ATTEMPT_SECONDS = 1  # an attempt that begins at its deadline still gets this long
MAX_RETRY_AFTER_SECONDS = 30  # a proxy's page for maintenance may ask for hours
MAX_WARNINGS = 100  # that are remembered, so that they are shown once

log = logging.getLogger("queend")


@dataclass(frozen=True)
class Request:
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

    def request(
        self,
        request: Request,
        *,
        repeatable: bool,
        deadline: float | None = None,
        patience: float | None = None,
        urgent: bool = False,
        final_code: str | None = None,
        uncertain: bool = False,
        withdrawn: Callable[[], bool] = lambda: False,
    ) -> Any:
        """Returns the JSON of the response.

        It tries until time.monotonic reaches deadline. After an attempt that may have had an effect, it goes on only
        if the request is repeatable. patience limits the seconds of one attempt, so that a silent address leaves time
        for another. An urgent request keeps a lease or a lock, so it does not wait for its turn. A failure with
        final_code is not retried, and neither is a request that is withdrawn. uncertain says that an earlier request
        may have had the effect of this one.
        """
        if deadline is None:
            deadline = self._deadline()
        if patience is None:
            patience = self.timeout / 2 if repeatable else self.timeout
        writes = request.body is not None or request.method is not None
        attempt = self.attempt if urgent else self._attempt_in_turn
        untrusted = 0
        for failures in itertools.count():
            try:
                return attempt(request, min(patience, max(deadline - time.monotonic(), MIN_ATTEMPT_SECONDS)))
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
            _runtime.sleep(min(self.pause(failures, failure), left))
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

    def _attempt_in_turn(self, request: Request, seconds: float) -> Any:
        """Bounds the connections, however many threads call."""
        began = time.monotonic()
        turns = self._turns.get()
        if not turns.acquire(timeout=seconds):
            raise Unavailable(f"all {_runtime.MAX_CALLS} connections are busy")
        try:
            return self.attempt(request, _rest(seconds, began))
        finally:
            turns.release()

    def attempt(self, request: Request, seconds: float) -> Any:
        """Makes one attempt. If the address fails, the next attempt goes to the next one."""
        began = time.monotonic()
        headers = self._headers(seconds)
        body = None if request.body is None else request.body.encode()
        method = request.method or ("GET" if body is None else "POST")
        addresses = self._addresses()
        index = self._current
        try:
            response = self._connections.get().exchange(
                addresses[index % len(addresses)], method, request.path, body, headers, _rest(seconds, began)
            )
            self._warn_once(response.headers.get_all("X-Queen-Warning", ()))
            return _responses.read(response, request.shape, method, request.path, len(body or b""))
        except (Unavailable, OutcomeUnknown) as error:
            if self._current == index and not isinstance(error, Overloaded):
                self._current = (index + 1) % len(addresses)
            raise

    def _headers(self, seconds: float) -> dict[str, str]:
        token = _checked(os.environ.get("QUEEND_TOKEN", "")) if self._token is None else self._token
        try:
            if callable(token):
                token = _checked(_runtime.spawn(token).result(seconds))
        except Exception as error:
            raise Unavailable(f"the token function has failed: {error!r}") from error
        headers = {"Content-Type": "application/json", "X-Queen-Audit": "false"}  # an application is no operator
        if token:
            headers["Authorization"] = f"Bearer {token}"
        return headers

    def _warn_once(self, warnings: Iterable[str]) -> None:
        for warning in warnings:
            if warning not in self._warned:
                if len(self._warned) >= MAX_WARNINGS:
                    self._warned.clear()
                self._warned.add(warning)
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
    path = "".join("/" + quote(segment, safe="") for segment in segments)
    parameters = urlencode({name: value for name, value in query.items() if value is not None})
    return f"{path}?{parameters}" if parameters else path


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
