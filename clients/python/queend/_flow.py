"""The flow policy and the pauses of the group that a queue's workers belong to.

The broker's routes take a group by its name, whereas a worker without one joins the only group of a job queue (J12).
So the calls look that name up, each time because a take-over changes it.
"""

import math
from dataclasses import dataclass
from datetime import datetime
from typing import Any

from . import _checks, _json, _runtime, _wire
from ._messages import new_id
from ._queue import OWN_GROUP, QueueRef
from ._transport import Request, route
from .errors import Conflict, NotFound, Unavailable

MAX_LIMIT = 1_000_000

# After its start, the broker lists the groups of a very large queue only once it has measured that.
MEASURE_POLLS = 60
MEASURE_POLL_SECONDS = 0.25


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
class _Listing:
    """The groups of a queue by name, and the broker's time when it listed them."""

    groups: dict[str, _wire.GroupBacklog]
    now: str

    def seconds_paused(self, name: str) -> float:
        group = self.groups.get(name)
        if not group or not group["paused"]:
            return 0
        until = group["pausedUntil"]
        return (_time(until) - _time(self.now)).total_seconds() if until else math.inf


@dataclass(frozen=True)
class Flow:
    """queend.Queue describes the methods."""

    queue: QueueRef

    async def set(self, policy: FlowPolicy) -> None:
        body = _encode_policy(policy)
        listing = await self._list()
        if not listing:
            await self.queue.declare(False, None)
        path = self._route(await self._choose(listing), "flow")
        status: _wire.FlowStatus = await self._send(Request(path, "leased", body, "PUT"))
        # The broker warns that the group does not exist yet. That is normal unless the queue has others.
        if listing and listing.groups and "warnings" in status:
            await _runtime.own_thread()
            self.queue.transport.warn_and_wait(status["warnings"])

    async def get(self) -> FlowPolicy | None:
        path = self._route(await self._group(), "flow")
        try:
            status: _wire.FlowStatus = await self._send(Request(path, "leased"))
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
        body = _pause_body(seconds)
        listing = await self._list()
        name = await self._choose(listing)
        if not listing or not listing.groups:
            await self._register_first_group()
        elif listing.seconds_paused(name) >= body.get("seconds", math.inf):
            return  # the broker would replace the longer pause, so a handler could end that of an operator
        await self._send(Request(self._route(name, "pause"), "paused", _json.encode(body)))

    async def resume(self) -> None:
        listing = await self._list()
        if listing and listing.groups:
            await self._send(Request(self._route(await self._choose(listing), "resume"), "paused", "{}"))

    async def _change_key(self, key: str, *action: str, body: object, method: str | None = None) -> None:
        _checks.text("key", key, required=True)
        path = self._route(await self._group(), "flow", "keys", key, *action)
        await self._send(Request(path, "key", _json.encode(body), method))

    async def _register_first_group(self) -> None:
        """Only a group that exists can be paused. A worker's pop registers it, and finds no job in this partition."""
        queue = self.queue
        query = {"asWorker": "true", "preset": "jobs" if queue.for_jobs else None}
        if queue.group:
            query |= {"consumerGroup": queue.group, "subscriptionMode": "all"}
        await self._send(Request(route("pop", "queue", queue.name, "partition", new_id(), **query), "messages"))

    async def _group(self) -> str:
        return self.queue.group or await self._choose(await self._list())

    async def _choose(self, listing: _Listing | None) -> str:
        """Returns the group that a worker of this queue would join."""
        if self.queue.group:
            return self.queue.group
        groups = listing.groups if listing else {}
        if not groups or OWN_GROUP in groups or not await self.queue.is_parallel():
            return OWN_GROUP
        first, *others = names = sorted(groups)
        if not others and "where" not in groups[first]:
            return first
        found = f"the groups {', '.join(map(repr, names))}" if others else f"only the filtered group {first!r}"
        raise Conflict(f"queue {self.queue.name!r} has {found}; name the group that is meant", 409, "conflict")

    async def _list(self) -> _Listing | None:
        """Returns None if the queue does not exist."""
        for _ in range(MEASURE_POLLS):
            try:
                page: _wire.BacklogPage = await self._send(Request(route("backlog", queue=self.queue.name), "queues"))
            except NotFound:
                return None
            if not page["queues"]:
                return None
            if page["queues"][0]["measuredAt"]:
                return _Listing({group["consumerGroup"]: group for group in page["queues"][0]["groups"]}, page["now"])
            await _runtime.pause(MEASURE_POLL_SECONDS)
        raise Unavailable(f"the broker has not listed the groups of queue {self.queue.name!r} in time")

    def _route(self, group: str, *rest: str) -> str:
        return route("consumer-groups", group, "queues", self.queue.name, *rest)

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


def _time(text: str) -> datetime:
    return datetime.fromisoformat(text.replace("Z", "+00:00"))
