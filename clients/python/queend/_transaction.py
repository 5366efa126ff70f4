"""The pushes, key operations and timers that commit together, with the ack of a job or without one."""

import contextlib
from collections.abc import Awaitable, Callable, Iterable
from typing import TypeVar

from . import _json, _runtime, _store, _wire
from ._messages import Message, Timer
from ._permit import Guard, Permit
from ._transport import Request, Transport
from .errors import Conflict, Duplicate, Refused

T = TypeVar("T")

KEY_PROBLEMS = {
    "exists": "already exists",
    "absent": "does not exist",
    "version": "has another version",
    "limit": "would pass its min or max",
    "type": "is not a number",
}


class Transaction:
    """It is checked and encoded in the caller's thread, except for the guards, whose tokens change."""

    def __init__(self, push: Iterable[Message], kv: Iterable[_wire.KvOperation], timers: Iterable[Timer]) -> None:
        self._items = [message.encoded for message in _all(push, Message, "push takes a list of queue.message(...)")]
        self._timers = [timer.encoded for timer in _all(timers, Timer, "timers takes a list of queue.timer(...)")]
        self._kv: list[Permit | str] = [each.permit if isinstance(each, Guard) else _store.encode(each) for each in kv]

    async def commit(self, transport: Transport) -> None:
        """Commits it without an ack. Nothing then keeps it from committing twice, so it is not repeated."""
        if self._items or self._kv or self._timers:
            answer = await self.send(None, lambda request: transport.request(request, repeatable=False))
            if not answer["success"]:
                raise self.refusal(answer, acks=0)

    async def send(self, ack: str | None, how: Callable[[Request], Awaitable[_wire.TxnAnswer]]) -> _wire.TxnAnswer:
        """Keeps the locks of its guards from being renewed while the request is under way."""
        with contextlib.ExitStack() as stack:
            for permit in sorted({each for each in self._kv if isinstance(each, Permit)}, key=id):
                await _runtime.own_thread()
                stack.enter_context(permit.steady)
            return await how(Request("/transaction", "transactionId", self._encode(ack)))

    def _encode(self, ack: str | None) -> str:
        operations = [ack] if ack else []
        if self._items:
            operations.append(f'{{"type":"push","items":[{",".join(self._items)}]}}')
        body = f'{{"operations":[{",".join(operations)}]}}'
        if self._kv:
            kv = (_json.encode(each.guard()) if isinstance(each, Permit) else each for each in self._kv)
            body = _json.with_member(body, "kv", f"[{','.join(kv)}]")
        if self._timers:
            body = _json.with_member(body, "timers", f"[{','.join(self._timers)}]")
        if ack and not self._kv and not self._timers:  # no other write can depend on a follow-up being new
            body = _json.with_member(body, "onDuplicate", '"drop"')
        return body

    def refusal(self, answer: _wire.TxnAnswer, acks: int) -> Refused:
        """Returns the error of a rollback."""
        reason = answer.get("reason", "")
        if reason != "kv_precondition":
            return (Duplicate if reason == "duplicate" else Refused)(answer.get("error", reason), code=reason)
        code = answer.get("kvReason", reason)
        failed = self._kv[answer["failedIndex"] - acks - len(self._items)]
        if isinstance(failed, Permit):
            problem = f"lock {failed.name!r} has expired or was released"
        else:
            operation = _json.decode(failed)
            problem = f"key {operation['key']!r} of {operation['ns']!r} {KEY_PROBLEMS.get(code, code)}"
        return Conflict(f"nothing was changed, because {problem}", code=code)


def _all(values: Iterable[T], kind: type[T], usage: str) -> list[T]:
    values = list(values)
    if not all(isinstance(value, kind) for value in values):
        raise TypeError(usage)
    return values
