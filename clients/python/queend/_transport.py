"""HTTP requests with tokens, retries and a choice of addresses. This runs on the private loop."""

import asyncio
import contextlib
import functools
import itertools
import logging
import os
import random
import re
import ssl
import time
import weakref
from collections.abc import Callable, Mapping, Sequence
from typing import Any
from urllib.parse import quote, urlencode

import aiohttp
from yarl import URL

from . import _runtime, _wire
from .errors import (
    Conflict,
    Error,
    NotFound,
    OutcomeUnknown,
    Overloaded,
    Refused,
    StorageFull,
    Unauthorized,
    Unavailable,
)

DEFAULT_URL = "http://127.0.0.1:6632"
CONNECT_SECONDS = 5
MIN_ATTEMPT_SECONDS = 1  # an attempt that begins at its deadline still gets this long

# The codes of a 503 that promise that nothing was done.
NO_EFFECT = {
    "retry",
    "no_leader",
    "storage_unavailable",
    "maintenance",
    "memory_full",
    "undecryptable",
    "kv_disabled",
    "timers_disabled",
}
# The codes of a 403 that are about a limit instead of the token.
LIMITS = {"kv_quota_exceeded", "timer_horizon_exceeded"}
REFUSALS = {401: Unauthorized, 403: Unauthorized, 404: NotFound, 409: Conflict, 507: StorageFull}

log = logging.getLogger("queend")

Sessions = dict[asyncio.AbstractEventLoop, aiohttp.ClientSession]


class Transport:
    """The connections of one client."""

    def __init__(
        self,
        urls: str | Sequence[str] | None,
        token: str | Callable[[], str] | None,
        ca_file: str | os.PathLike[str] | None,
        timeout: float,
        on_warning: Callable[[str], object] | None,
    ) -> None:
        _wire.check_seconds(timeout)
        if not timeout > 0:
            raise ValueError("timeout must be above 0")
        self.timeout = timeout
        self._urls = urls if isinstance(urls, str) else ",".join(urls or ())
        self._apis()  # refuses a wrong URL at once
        self._current = 0  # the index of the address that is used until it fails
        self._token = _checked(token) if isinstance(token, str) else token
        self._tls: ssl.SSLContext | bool = ssl.create_default_context(cafile=ca_file) if ca_file else True
        self._on_warning = on_warning
        self._last_warnings: list[str] = []
        self._reporting: set[tuple[_runtime.Loop, str]] = set()  # the warnings that are on their way to on_warning
        self._sessions: Sessions = {}  # by loop, so that a forked child gets its own
        weakref.finalize(self, _abandon, self._sessions)

    def _apis(self) -> list[str]:
        """Reads the variable each time, so that a client that is made at import reaches the broker of each test."""
        return _parse(self._urls or os.environ.get("QUEEND_URL") or DEFAULT_URL)

    async def close(self) -> None:
        if session := self._sessions.pop(asyncio.get_running_loop(), None):
            await session.close()

    async def request(
        self,
        path: str,
        body: str | None = None,
        *,
        repeatable: bool,
        deadline: float | None = None,
        patience: float | None = None,
        final_code: str | None = None,
        uncertain: bool = False,
        withdrawn: Callable[[], bool] = lambda: False,
    ) -> Any:
        """Makes a GET request, or a POST if there is a body, and returns the JSON of the response or None.

        It tries until time.monotonic reaches deadline, but at least once. After an attempt that may have had an
        effect, it goes on only if the request is repeatable. patience limits the seconds of one attempt, so that a
        silent address leaves time for another. A failure with final_code is not retried, and neither is a request that
        is withdrawn. uncertain says that an earlier request may have had the effect of this one.
        """
        if deadline is None:
            deadline = time.monotonic() + self.timeout
        if patience is None:
            patience = self.timeout / 2 if repeatable else self.timeout
        untrusted = 0
        for failures in itertools.count():
            try:
                seconds = min(patience, max(deadline - time.monotonic(), MIN_ATTEMPT_SECONDS))
                return await self.attempt(path, body, seconds)
            except (Unavailable, OutcomeUnknown) as error:
                failure = error
            except Refused as error:
                if uncertain and not isinstance(error, Conflict | NotFound):  # these two tell the state of a job
                    raise OutcomeUnknown(f"a response was lost, and then {error}", error.status, error.code) from error
                raise
            uncertain |= body is not None and isinstance(failure, OutcomeUnknown)
            untrusted += isinstance(failure.__cause__, aiohttp.ClientConnectorCertificateError)
            left = deadline - time.monotonic()
            if left <= 0 or failure.code == final_code or untrusted >= len(self._apis()):
                break
            if uncertain and not repeatable:
                break
            await asyncio.sleep(min(self.pause(failures, failure), left))
            if withdrawn():
                break
        if uncertain == isinstance(failure, OutcomeUnknown):
            raise failure
        raise (OutcomeUnknown if uncertain else Unavailable)(str(failure), failure.status, failure.code) from failure

    def pause(self, failures: int, error: Error) -> float:
        """Returns seconds that double up to 2 with each round of addresses, and are random to spread the clients."""
        rounds = min(failures // len(self._apis()), 6)
        backoff = min(0.05 * 2.0**rounds, 2) * random.uniform(0.5, 1)
        return error.retry_after + backoff

    async def attempt(self, path: str, body: str | None, seconds: float) -> Any:
        """Makes one attempt. If the address fails, the next attempt goes to the next one."""
        began = time.monotonic()
        headers = await self._headers(seconds)
        seconds = max(began + seconds - time.monotonic(), min(seconds, MIN_ATTEMPT_SECONDS))
        apis = self._apis()
        index = self._current
        try:
            return await self._exchange(apis[index % len(apis)], path, body, headers, seconds)
        except (Unavailable, OutcomeUnknown) as error:
            if self._current == index and not isinstance(error, Overloaded):
                self._current = (index + 1) % len(apis)
            raise

    async def _exchange(self, api: str, path: str, body: str | None, headers: dict[str, str], seconds: float) -> Any:
        try:
            async with self._session().request(
                "GET" if body is None else "POST",
                URL(api + path, encoded=True),
                data=None if body is None else body.encode(),
                headers=headers,
                allow_redirects=False,
                timeout=aiohttp.ClientTimeout(total=seconds, connect=min(seconds / 2, CONNECT_SECONDS)),
            ) as response:
                content = await response.read()
        except (aiohttp.ClientConnectorError, aiohttp.ConnectionTimeoutError) as error:
            raise Unavailable(str(error)) from error
        except (aiohttp.ClientError, asyncio.TimeoutError, OSError) as error:
            raise OutcomeUnknown(f"no response from {api}: {str(error) or type(error).__name__}") from error
        if warnings := response.headers.getall("X-Queen-Warning", None):
            self.warn(warnings)
        if response.status >= 300:
            raise _failure(response.status, response.headers, content)
        try:
            return None if response.status == 204 else _wire.decode(content)
        except (ValueError, RecursionError) as error:
            raise OutcomeUnknown(f"the response from {api} is not JSON") from error

    def _session(self) -> aiohttp.ClientSession:
        loop = asyncio.get_running_loop()
        if loop not in self._sessions:
            # With a limit of connections, long polls could keep a renewal waiting.
            connector = aiohttp.TCPConnector(limit=0, ssl=self._tls)
            self._sessions[loop] = aiohttp.ClientSession(connector=connector, cookie_jar=aiohttp.DummyCookieJar())
        return self._sessions[loop]

    async def _headers(self, seconds: float) -> dict[str, str]:
        token = _checked(os.environ.get("QUEEND_TOKEN", "")) if self._token is None else self._token
        try:
            if callable(token):
                token = _checked(await asyncio.wait_for(asyncio.to_thread(token), seconds))
        except Exception as error:
            raise Unavailable(f"the token function has failed: {error!r}") from error
        headers = {"Content-Type": "application/json"}
        if token:
            headers["Authorization"] = f"Bearer {token}"
        return headers

    def warn(self, warnings: list[str]) -> list[asyncio.Task[None]]:
        """Starts to pass warnings to on_warning, unless it is still busy with them, or else logs those that are new."""
        previous = self._last_warnings
        self._last_warnings = warnings
        loop = _runtime.loop()
        reports = []
        for warning in warnings:
            if self._on_warning and (loop, warning) not in self._reporting:
                self._reporting.add((loop, warning))
                reports.append(loop.spawn(self._report(self._on_warning, warning)))
            elif not self._on_warning and warning not in previous:
                log.warning("the broker warns: %s", warning)
        return reports

    async def _report(self, on_warning: Callable[[str], object], warning: str) -> None:
        try:
            await asyncio.to_thread(on_warning, warning)
        except Exception:
            log.exception("on_warning has failed")
        finally:
            self._reporting.remove((_runtime.loop(), warning))


def last_failure(error: BaseException) -> BaseException:
    """Returns how the last attempt of a request has failed, even if an earlier one has made its outcome unknown."""
    return error.__cause__ if isinstance(error, OutcomeUnknown) and isinstance(error.__cause__, Error) else error


def route(*segments: str, **query: object) -> str:
    """Returns a path below /api/v1, with those parameters that are not None."""
    path = "".join("/" + quote(segment, safe="") for segment in segments)
    parameters = urlencode({name: value for name, value in query.items() if value is not None})
    return f"{path}?{parameters}" if parameters else path


@functools.lru_cache
def _parse(urls: str) -> list[str]:
    return [_api(url) for url in urls.split(",")]


def _api(url: str) -> str:
    parsed = URL(url.strip())
    if parsed.scheme not in ("http", "https") or not parsed.host or parsed.user or parsed.query_string:
        raise ValueError("a URL must look like http://host:6632")
    return str(parsed).rstrip("/") + "/api/v1"


def _checked(token: str) -> str:
    token = token.strip()
    if not (token.isascii() and token.isprintable()):  # the error of the HTTP library might show the token
        raise ValueError("the token contains a line break or another invalid character")
    return token


def _failure(status: int, headers: Mapping[str, str], content: bytes) -> Error:
    try:
        body = dict(_wire.decode(content))
    except (ValueError, TypeError, RecursionError):
        body = {}
    # The routes of keys, locks and timers have their code in "error", and a finer one in "reason".
    # A transaction has its code in "reason".
    names = (str(body.get(member, "")) for member in ("code", "error", "reason"))
    code = next((name for name in names if re.fullmatch("[a-z_]+", name)), "")
    detail = body.get("detail") or body.get("error") or content[:500].decode(errors="replace")
    kind: type[Error] = Refused if code in LIMITS else REFUSALS.get(status, Refused)
    if status == 429:
        kind = Overloaded
    elif status == 503 and (code in NO_EFFECT or str(body.get("reason")).endswith("no_leader")):
        kind = Unavailable
    elif status == 408 or (status >= 500 and status != 507):
        kind = OutcomeUnknown
    retry_after = headers.get("Retry-After", "")
    seconds = int(retry_after) if retry_after.isdecimal() else 0
    return kind(f"the broker responded with {status}: {detail}", status, code, seconds)


def _abandon(sessions: Sessions) -> None:
    """Closes the connections of a client that the application has not closed."""
    for loop, session in sessions.items():
        if loop.is_closed():
            # In a forked child this only marks the session as closed, so that aiohttp does not report it at the exit.
            with contextlib.suppress(StopIteration):
                session.close().send(None)
        else:
            asyncio.run_coroutine_threadsafe(session.close(), loop)
