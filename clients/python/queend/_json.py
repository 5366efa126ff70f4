"""Turns values into JSON and back, without changing a number.

msgspec converts the types that JSON lacks. It is imported when the first of them is met, as plain JSON needs none.
"""

import json
import os
import re
from decimal import Decimal
from typing import Any

MAX_INTEGER_DIGITS = 4000  # int refuses some more, and one such payload must not fail the whole pop

# json cannot write a number that is given as text. It writes a string with this mark, whose quotes are then removed.
_MARK = os.urandom(16).hex()


class Number(Decimal):
    """A JSON number that no float holds. Unlike a Decimal, which becomes a string, it is written as a number again."""


def _decimal(value: object) -> str:
    if not isinstance(value, Decimal):
        raise TypeError(f"a {type(value).__name__} cannot be written as JSON")
    if not value.is_finite():
        raise ValueError(f"{value} cannot be written as JSON")
    return f"{_MARK}{value}" if isinstance(value, Number) else str(value)


# NaN is not JSON, and would make the broker refuse a request that other calls share.
_encode_plain = json.JSONEncoder(separators=(",", ":"), allow_nan=False).encode
_encode_decimals = json.JSONEncoder(separators=(",", ":"), allow_nan=False, default=_decimal).encode


def encode(value: object) -> str:
    """Writes times as in ISO 8601, a Decimal or UUID as a string, and a dataclass as an object."""
    try:
        return _encode_plain(value)
    except TypeError:
        import msgspec

        kept = (Decimal, Number, bytes, bytearray, memoryview)  # bytes are refused, as they would arrive as a string
        value = msgspec.to_builtins(value, builtin_types=kept, enc_hook=_base_value)
    return re.sub(f'"{_MARK}([^"]*)"', r"\1", _encode_decimals(value))


def _base_value(value: object) -> object:
    """msgspec knows no subclasses of these types, such as numpy's float64, whereas json does."""
    if isinstance(value, str):
        return str.__str__(value)
    if isinstance(value, int | float):
        return json.loads(_encode_plain(value))
    raise TypeError(f"a {type(value).__name__} cannot be written as JSON")


def with_member(encoded_object: str, name: str, encoded_value: str) -> str:
    """Adds a member to an object that is not empty. Values are encoded early, so that later changes miss them."""
    return f'{encoded_object[:-1]},"{name}":{encoded_value}}}'


def _fraction(digits: str) -> float | Number:
    """Returns a float if digits are one as programs print it: in its shortest form, or with 17 digits."""
    value = float(digits)
    if repr(value) == digits:
        return value
    try:
        exact = Number(digits)
    except ArithmeticError:  # even a Decimal has no such exponent
        return Number("NaN")
    is_float = exact == Decimal(repr(value)) or exact == Decimal(f"{value:.17g}")
    return value if is_float else exact


def _integer(digits: str) -> int | Number:
    return int(digits) if len(digits) <= MAX_INTEGER_DIGITS else Number(digits)


_decode = json.JSONDecoder(parse_float=_fraction).decode


def decode(content: bytes | str) -> Any:
    text = content if isinstance(content, str) else content.decode(errors="replace")
    try:
        return _decode(text)
    except ValueError:
        return json.loads(text, parse_float=_fraction, parse_int=_integer)


def convert(value: object, kind: Any, name: str) -> Any:
    """Returns decoded JSON as the type kind, or raises a TypeError that begins with name."""
    if kind is Any or type(value) is kind:
        return value
    import msgspec

    try:
        return msgspec.json.Decoder(kind, float_hook=_fraction).decode(encode(value))
    except (msgspec.DecodeError, TypeError) as error:
        raise TypeError(f"{name} does not fit its annotation: {error}") from None
