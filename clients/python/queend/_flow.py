"""The flow policy and the pauses of the group that a queue's workers belong to."""

import math
from dataclasses import dataclass
from typing import Any

from . import _checks, _json, _runtime, _wire
from ._queue import OWN_GROUP, QueueRef
from ._transport import Request, route
from .errors import NotFound

MAX_LIMIT = 1_000_000


@dataclass(frozen=True, kw_only=True)
class KeyLimits:
    """The limits of each key, which Queue.set_flow describes."""

    rate: int | None = None
    per: int | None = None
    burst: int | None = None
    concurrency: int | None = None
    weight: int | None = None  # its share while other keys have jobs too, from 1, the default, to 1,000


@dataclass(frozen=True, kw_only=True)
class FlowPolicy:
    """The arguments of Queue.set_flow, as the broker has them."""

    rate: int | None = None
    per: int | None = None
    burst: int | None = None
    concurrency: int | None = None
    key_separator: str | None = None
    per_key: KeyLimits | None = None


@dataclass(frozen=True)
class Flow:
    """queend.Queue describes the methods."""

    queue: QueueRef

    async def set(self, policy: FlowPolicy) -> None:
        body = _encode_policy(policy)
        status: _wire.FlowStatus = await self._send(Request(self._route("flow", creates=True), "leased", body, "PUT"))
        if "warnings" in status:
            await _runtime.own_thread()
            self.queue.transport.warn_and_wait(status["warnings"])

    async def get(self) -> FlowPolicy | None:
        try:
            status: _wire.FlowStatus = await self._send(Request(self._route("flow"), "leased"))
        except NotFound:
            return None
        if not status:
            return None
        per_key = None
        if shown := status.get("perKey"):
            per_key = KeyLimits(**_limits_of(shown), weight=shown.get("weight"))
        return FlowPolicy(**_limits_of(status), key_separator=status.get("keySeparator"), per_key=per_key)

    async def override_key(
        self,
        key: str,
        rate: float | None,
        per: int | None,
        burst: int | None,
        concurrency: float | None,
        weight: int | None,
    ) -> None:
        limits: dict[str, Any] = {"rate": rate, "concurrency": concurrency}
        lifted = {name: None for name, limit in limits.items() if limit == math.inf}  # null lifts a limit
        body = _limits_body(KeyLimits(**limits | lifted, per=per, burst=burst, weight=weight)) | lifted
        await self._change_key(key, body=body, method="PUT")

    async def pause_key(self, key: str, seconds: float | None) -> None:
        await self._change_key(key, "pause", body=_pause_body(seconds))

    async def resume_key(self, key: str) -> None:
        await self._change_key(key, "resume", body={})

    async def pause(self, seconds: float | None) -> None:
        await self._send(Request(self._route("pause", creates=True), "paused", _json.encode(_pause_body(seconds))))

    async def resume(self) -> None:
        await self._send(Request(self._route("resume"), "paused", "{}"))

    async def _change_key(self, key: str, *action: str, body: object, method: str | None = None) -> None:
        _checks.text("key", key, required=True)
        path = self._route("flow", "keys", key, *action)
        await self._send(Request(path, "key", _json.encode(body), method))

    def _route(self, *rest: str, creates: bool = False) -> str:
        """With asWorker, the broker takes the default group for the one that a worker without a group joins (J12)."""
        group, name = self.queue.group or OWN_GROUP, self.queue.name
        preset = "jobs" if creates and self.queue.for_jobs else None
        return route("consumer-groups", group, "queues", name, *rest, asWorker="true", preset=preset)

    async def _send(self, request: Request) -> Any:
        return await self.queue.transport.request(request, repeatable=True)


def _encode_policy(policy: FlowPolicy) -> str:
    body = _limits_body(KeyLimits(rate=policy.rate, per=policy.per, burst=policy.burst, concurrency=policy.concurrency))
    if policy.key_separator is not None:
        _checks.text("key_separator", policy.key_separator)
        if len(policy.key_separator.encode()) > 8:
            raise ValueError("key_separator must have 1 to 8 bytes")
        body["keySeparator"] = policy.key_separator
    if policy.per_key is not None:
        if not isinstance(policy.per_key, KeyLimits):
            raise TypeError(f"per_key must be a queend.KeyLimits, not {type(policy.per_key).__name__}")
        body["perKey"] = _limits_body(policy.per_key, "per_key.")
    return _json.encode(body)


def _limits_body(limits: KeyLimits, prefix: str = "") -> dict[str, object]:
    """The broker checks the ranges too, but its errors would name the members of its own JSON."""
    ranges = {"rate": MAX_LIMIT, "per": 3600, "burst": MAX_LIMIT, "concurrency": MAX_LIMIT, "weight": 1000}
    for name, most in ranges.items():
        _checks.whole(prefix + name, getattr(limits, name), 1, most)
    if limits.rate is None and (limits.per or limits.burst):
        raise ValueError(f"{prefix}{'per' if limits.per else 'burst'} needs a finite {prefix}rate")
    rate = _present(messages=limits.rate, perSeconds=limits.per, burst=limits.burst)
    return _present(rate=rate or None, concurrency=limits.concurrency, weight=limits.weight)


def _present(**members: object) -> dict[str, object]:
    return {name: value for name, value in members.items() if value is not None}


def _limits_of(shown: _wire.FlowStatus | _wire.LimitsShown) -> dict[str, Any]:
    limits = {"concurrency": shown.get("concurrency")}
    if rate := shown.get("rate"):
        limits |= {"rate": rate["messages"], "per": rate["perSeconds"], "burst": rate["burst"]}
    return limits


def _pause_body(seconds: float | None) -> dict[str, int]:
    """A service may ask to wait for 0 seconds, which must neither fail its job nor pause for good."""
    _checks.seconds("seconds", seconds)
    return {} if seconds is None else {"seconds": max(math.ceil(seconds), 1)}
