"""Writes an error as the text that is stored with its job: type and message, the stack, and then its causes."""

import os
import sys
import traceback
from types import CoroutineType, FrameType, TracebackType

from .errors import DeadLetter, RetryLater

MAX_BYTES = 8 << 10
MAX_HEADING_BYTES = 2 << 10
MAX_ERRORS = 8
PACKAGE = os.path.dirname(__file__) + os.sep


def describe(error: BaseException) -> str:
    """Never raises. Each error may take half of the room that is left, or all if it is the last."""
    errors = _chain(error)
    text = b""
    for index, each in enumerate(errors):
        room = (MAX_BYTES - len(text)) // (1 if each is errors[-1] else 2)
        heading = ("\nCaused by: " if index else "") + _heading(each, bare=index == 0)
        part = heading.encode(errors="replace")[: min(MAX_HEADING_BYTES, room)]
        for frame in _frames(each):
            if len(part) + len(frame) > room:
                break
            part += frame
        text += part
    return text.decode(errors="ignore")  # a cut may have split a character


def summary_of(error: BaseException) -> str:
    """Returns the type and the message of an error."""
    return _heading(error, bare=False).encode(errors="replace")[:MAX_HEADING_BYTES].decode(errors="ignore")


def stack_of(thread: int, work: object) -> TracebackType | None:
    """Returns where a running handler is: in work, if that is a suspended coroutine, or else in its thread."""
    frames: list[FrameType] = []  # the innermost first
    while isinstance(work, CoroutineType) and work.cr_await and (suspended := work.cr_frame):
        frames.insert(0, suspended)
        work = work.cr_await
    if not frames:
        frame = sys._current_frames().get(thread)
        while frame and frame.f_code.co_filename != PACKAGE + "_handlers.py":  # which has called the handler
            frames.append(frame)
            frame = frame.f_back
    stack = None
    for each in frames:
        stack = TracebackType(stack, each, each.f_lasti, each.f_lineno or 0)
    return stack


def _chain(error: BaseException) -> list[BaseException]:
    """Returns error with its causes, and with its members if it is a group."""
    errors = [error]
    for each in errors:
        try:
            cause = each.__cause__ if each.__suppress_context__ else each.__context__
            related = [*getattr(each, "exceptions", ()), cause]
        except Exception:  # an error class of the application is broken, and its job must still end
            continue
        for other in related:
            known = any(other is listed for listed in errors)
            if isinstance(other, BaseException) and not known and len(errors) < MAX_ERRORS:
                errors.append(other)
    return errors


def _heading(error: BaseException, bare: bool) -> str:
    try:
        message = str(error)
    except BaseException:
        message = ""
    if message and bare and isinstance(error, DeadLetter | RetryLater):
        return message
    return f"{type(error).__name__}: {message}" if message else type(error).__name__


def _frames(error: BaseException) -> list[bytes]:
    """Returns the application's frames, the innermost first. They have no source text, which may hold a secret."""
    if isinstance(error, RetryLater):
        return []
    return [
        f"\n    at {frame.f_code.co_name} ({frame.f_code.co_filename}:{line})".encode(errors="replace")
        for frame, line in traceback.walk_tb(error.__traceback__)
        if not frame.f_code.co_filename.startswith(PACKAGE)
    ][::-1]
