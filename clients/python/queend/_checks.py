"""Refuses impossible arguments before anything is sent. None stands for the default, unless a value is required."""

import math
from datetime import timedelta

MAX_SECONDS = 100 * 365 * 86_400


def seconds(
    name: str, value: object, *, required: bool = False, positive: bool = False, most: float = MAX_SECONDS
) -> None:
    if value is None and not required:
        return
    if isinstance(value, timedelta):
        raise TypeError(f"{name} must be a number of seconds, so pass total_seconds() of the timedelta")
    if isinstance(value, bool) or not isinstance(value, int | float):
        raise TypeError(f"{name} must be a number of seconds, not {type(value).__name__}")
    if not 0 <= value <= most or (positive and value == 0):
        raise ValueError(f"{name} must be {'above' if positive else 'at least'} 0 and at most {most}, not {value}")


def wait(name: str, value: object) -> None:
    """Checks the seconds of a wait, which may be endless."""
    seconds(name, value, most=math.inf)


def whole(name: str, value: object, least: int, most: int = 2**63 - 1) -> None:
    if value is None:
        return
    if isinstance(value, bool) or not isinstance(value, int) or not least <= value <= most:
        limits = f"of at least {least}" if most == 2**63 - 1 else f"from {least} to {most}"
        raise ValueError(f"{name} must be a whole number {limits}, not {value!r}")


def text(name: str, value: object, *, required: bool = False, empty: bool = False) -> None:
    if value is None and not required:
        return
    if not isinstance(value, str):
        raise TypeError(f"{name} must be a string, not {type(value).__name__}")
    if not value and not empty:
        raise ValueError(f"{name} must not be empty")
    if not value.isascii():
        value.encode()  # refuses half of a surrogate pair, which the broker would store as another name


def function(name: str, value: object) -> None:
    if value is not None and not callable(value):
        raise TypeError(f"{name} must be a function, not {type(value).__name__}")
