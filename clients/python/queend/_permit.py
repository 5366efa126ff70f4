"""The requests for a lock, and its renewal while it guards a block."""

import concurrent.futures
import contextlib
import math
import os
import threading
import time
from collections.abc import Callable
from concurrent.futures import Future
from typing import Any, cast

from . import _checks, _json, _runtime, _wire
from ._messages import new_id
from ._transport import MIN_ATTEMPT_SECONDS, Request, Transport, log
from .errors import Error, LockHeld, LockLost, OutcomeUnknown, Unavailable


class Guard(dict[str, Any]):
    """A key operation that knows its permit, so that a transaction can send it with the current token."""

    permit: "Permit"


class Permit:
    """One hold of a lock. It has an owner of its own, which makes its requests safe to repeat."""

    token: int
    _guard: _wire.KvOperation

    def __init__(self, transport: Transport, name: str, ttl: float) -> None:
        _checks.text("the name of a lock", name, required=True)
        _checks.seconds("ttl", ttl, required=True, positive=True)
        self.name = name
        self.lost = threading.Event()
        self.steady = threading.Lock()  # held by whoever replaces the token, or has sent it in a transaction
        self._transport = transport
        self._ttl = math.ceil(ttl)
        self._owner = new_id()
        self._pid = os.getpid()
        self._expiry = 0.0  # until then it is certainly held
        self._given_up = False
        self._entered = threading.Lock()  # is taken by the first block, and never released
        self._keeper: Future[None] | None = None

    def guard(self) -> _wire.KvOperation:
        guard = Guard(self._guard)
        guard.permit = self
        return cast(_wire.KvOperation, guard)

    def acquire(self) -> "Permit":
        sent = time.monotonic()
        result = self._apply({"op": "acquire", "owner": self._owner, "ttlSeconds": self._ttl})
        if not result["acquired"]:
            raise LockHeld(f"lock {self.name!r} is held")
        self._hold(result, sent)
        return self

    def renew(self) -> None:
        with self.steady:
            if self._given_up:
                raise self._loss()
            if not self._renew():
                self.lost.set()
                raise self._loss()

    def release(self) -> None:
        """Frees the lock, and sets lost if it had ended before."""
        if self._keeper:
            self._keeper.cancel()
        with self.steady:
            again = self._given_up
            self._given_up = True
            held = time.monotonic() < self._expiry
            try:
                release = self._transport.attempt(self._request(self._release()), self._patience(), "lease")
                done = _runtime.run(release)["results"][0]["released"]
            except (Unavailable, OutcomeUnknown):
                again |= held  # this attempt may have freed it
                done = self._apply(self._release())["released"]
            # A renewal whose response has not arrived may have replaced the token. Another one tells the current token.
            while not done and self._renew():
                done = self._apply(self._release())["released"]
            if not done and not again:
                self.lost.set()

    def enter(self, on_loss: Callable[[], object]) -> None:
        """Begins a block, during which the lock renews itself."""
        if not self._entered.acquire(blocking=False) and not self._given_up:
            raise LockHeld(f"lock {self.name!r} is held by another block")
        if self._given_up or time.monotonic() > self._expiry - self._ttl / 2:
            self.renew()
        self._keeper = _runtime.spawn(lambda: self._keep(on_loss))

    def exit(self, failed: bool) -> None:
        """Ends a block. Raises LockLost if the lock has not lasted, unless the block has failed by itself."""
        if self._pid != os.getpid():  # a forked child leaves the block, whereas its parent is still in it
            return
        lasted = time.monotonic() < self._expiry
        try:
            if self.lost.is_set():
                _runtime.spawn(self.release)  # the broker may be unreachable, and the news must not wait for it
            else:
                self.release()
        except Error as error:
            log.warning("lock %r could not be released, and is left to expire: %s", self.name, error)
            if not lasted:
                self.lost.set()
        if self.lost.is_set() and not failed:
            raise self._loss()

    def _keep(self, on_loss: Callable[[], object]) -> None:
        """Renews in another thread, because a request that hangs must not delay the news of the loss."""
        _runtime.sleep(self._expiry - self._ttl * 2 / 3 - time.monotonic())
        while not self.lost.is_set() and time.monotonic() < self._expiry:
            with contextlib.suppress(Error, concurrent.futures.TimeoutError):
                _runtime.spawn(self.renew).result(self._expiry - time.monotonic())
            pause = max(self._expiry - self._ttl * 2 / 3 - time.monotonic(), self._ttl / 10)
            _runtime.sleep(0 if self.lost.is_set() else min(pause, self._expiry - time.monotonic()))
        self.lost.set()
        on_loss()

    def _renew(self) -> bool:
        sent = time.monotonic()
        result = self._apply({"op": "renew", "owner": self._owner, "token": self.token, "ttlSeconds": self._ttl})
        if result["renewed"]:
            self._hold(result, sent)
        return result["renewed"]

    def _hold(self, result: _wire.LockResult, sent: float) -> None:
        self.token = result["token"]
        self._guard = result["guard"]
        self._expiry = sent + self._ttl

    def _loss(self) -> LockLost:
        return LockLost(f"lock {self.name!r} is lost")

    def _release(self) -> _wire.LockOperation:
        return {"op": "release", "token": self.token}

    def _patience(self) -> float:
        """Returns the seconds for one attempt, so that another still fits into the lifetime."""
        return min(max(self._ttl / 3, MIN_ATTEMPT_SECONDS), self._transport.timeout / 2)

    def _request(self, operation: _wire.LockOperation) -> Request:
        return Request("/locks", "results", _json.encode({"operations": [{**operation, "name": self.name}]}))

    def _apply(self, operation: _wire.LockOperation) -> _wire.LockResult:
        request = self._request(operation)
        if operation["op"] == "renew":
            work = self._transport.request(request, repeatable=True, patience=self._patience(), lane="lease")
        else:
            work = self._transport.request(request, repeatable=True)
        result: _wire.LockResult = _runtime.run(work)["results"][0]
        return result
