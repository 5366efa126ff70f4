"""The requests for keys."""

import math
from dataclasses import dataclass
from decimal import Decimal
from typing import Any

from . import _checks, _json, _wire
from ._transport import Request, Transport
from .errors import Conflict


@dataclass(frozen=True)
class Entry:
    """The value of a key. Every write raises its version."""

    value: Any
    version: int


@dataclass(frozen=True)
class Namespace:
    transport: Transport
    name: str

    def __post_init__(self) -> None:
        _checks.text("namespace", self.name, required=True)

    async def get(self, key: str) -> Entry | None:
        result = await self._apply({"op": "get", "key": key})
        return Entry(result["value"], result["version"]) if result["found"] else None

    async def put(self, key: str, value: Any, ttl: float | None, expect: int | None) -> int:
        result = await self._apply(_expiring({"op": "put", "key": key, "value": value}, ttl), expect)
        return _applied(key, result)["version"]

    async def delete(self, key: str, expect: int | None) -> bool:
        result = await self._apply({"op": "delete", "key": key}, expect)
        return (result if expect is None else _applied(key, result))["applied"]

    async def increment(self, key: str, delta: Any, ttl: float | None) -> Any:
        result = await self._apply(_expiring({"op": "incr", "key": key, "delta": delta}, ttl))
        return _applied(key, result)["value"]

    async def _apply(self, operation: _wire.KvOperation, expect: int | None = None) -> _wire.KvResult:
        operation["ns"] = self.name
        if expect is not None:
            operation["expect"] = expect
        request = Request("/kv", "results", f'{{"operations":[{encode(operation)}]}}')
        answer = await self.transport.request(request, repeatable=operation["op"] == "get")
        result: _wire.KvResult = answer["results"][0]
        return result


def encode(operation: _wire.KvOperation) -> str:
    """Checks an operation, because the broker ignores a member that it does not know, such as a misspelled expect."""
    if not isinstance(operation, dict):
        raise TypeError(f"a key operation must be a dict, not {type(operation).__name__}")
    if unknown := operation.keys() - _wire.KvOperation.__annotations__.keys():
        raise TypeError(f"{min(unknown)!r} is no member of a key operation")
    _checks.text("key", operation.get("key"))
    _checks.whole("expect", operation.get("expect"), 0)
    members: dict[str, object] = dict(operation)
    for name in members.keys() & {"delta", "min", "max"}:
        number = members[name]
        if isinstance(number, Decimal):
            members[name] = _json.Number(number)
        elif isinstance(number, bool) or not isinstance(number, int | float):
            raise TypeError(f"{name} must be a number, not {type(number).__name__}")
    return _json.encode(members)


def _expiring(operation: _wire.KvOperation, ttl: float | None) -> _wire.KvOperation:
    _checks.seconds("ttl", ttl, positive=True)
    if ttl is None:
        operation["forever"] = True
    else:
        operation["ttlSeconds"] = math.ceil(ttl)
    return operation


def _applied(key: str, result: _wire.KvResult) -> _wire.KvResult:
    if not result["applied"]:
        reason = result.get("reason", "")
        raise Conflict(f"key {key!r} was not changed: {reason}", code=reason)
    return result
