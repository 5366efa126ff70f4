"""Reads responses, and tells those of the broker from those of a proxy, which say nothing about the request."""

import re
from collections.abc import Sequence
from typing import Any, NamedTuple

from . import _json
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
SMALL_BYTES = 16 << 10  # a proxy's 413 for a request up to this size is a passing fault, and not its limit

# What marks a success as the broker's: a member of its object, or the length of its array of results.
Shape = str | int


class Response(NamedTuple):
    status: int
    headers: Sequence[tuple[str, str]]  # with the names in lower case
    content: bytes

    def header(self, name: str) -> str | None:
        return next((value for key, value in self.headers if key == name), None)


def read(response: Response, shape: Shape, method: str, path: str, sent_bytes: int) -> Any:
    """Returns the JSON of a success, and raises the error of anything else."""
    if response.status == 204 and shape == "messages":
        return {"messages": []}
    if response.status == 200 and shape == "leased" and method == "GET" and response.content.strip() == b"{}":
        return {}  # the group has no flow policy
    try:
        body = _json.decode(response.content)
    except (ValueError, RecursionError):
        body = None
    if response.status < 300 and _has_shape(body, shape):
        return body
    retry_after = response.header("retry-after") or ""
    seconds = int(retry_after) if re.fullmatch("[0-9]{1,9}", retry_after) else 0
    if response.status >= 400 and (code := response.header("x-queen-code")) is not None:
        said = body if isinstance(body, dict) else {"error": code}
        raise _failure(response.status, said, f"{method} /api/v1{path.partition('?')[0]}", seconds)
    kind: type[Error] = Overloaded if response.status == 429 else OutcomeUnknown
    if response.status == 413 and sent_bytes > SMALL_BYTES:  # only a smaller request can pass
        kind = Refused
    text = response.content[:200].decode(errors="replace")
    raise kind(f"a response with {response.status} is not the broker's: {text!r}", response.status, "", seconds)


def _has_shape(body: object, shape: Shape) -> bool:
    if isinstance(shape, str):
        return isinstance(body, dict) and shape in body
    return isinstance(body, list) and len(body) == shape and all(isinstance(item, dict) for item in body)


def _failure(status: int, body: dict[str, Any], call: str, retry_after: float) -> Error:
    # The routes of keys, locks and timers have their code in "error", and a finer one in "reason".
    # A transaction has its code in "reason".
    names = (str(body.get(member, "")) for member in ("code", "error", "reason"))
    code = next((name for name in names if re.fullmatch("[a-z_]+", name)), "")
    kind: type[Error] = Refused if code in LIMITS else REFUSALS.get(status, Refused)
    if status == 429:
        kind = Overloaded
    elif status == 503 and (code in NO_EFFECT or str(body.get("reason")).endswith("no_leader")):
        kind = Unavailable
    elif status == 408 or (status >= 500 and status != 507):
        kind = OutcomeUnknown
    text = f"the broker responded with {status}: {body.get('detail') or body.get('error')}"
    if roles := body.get("requiredRoles"):
        text += f": {call} needs one of the roles {', '.join(roles)}"
    elif status == 403:
        text += f" ({call})"
    return kind(text, status, code, retry_after)
