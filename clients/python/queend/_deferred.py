"""Runs the work that a handler returns instead of doing it, so that no job is completed before it has run."""

import asyncio
import dataclasses
import functools
import inspect
import threading
from collections import deque
from collections.abc import AsyncGenerator, Awaitable, Callable, Iterable, Iterator, MappingView, Set
from concurrent.futures import Future

Wait = Callable[[Awaitable[object]], Awaitable[object]]


async def resolve(value: object, wait: Wait) -> object:
    """Returns value with its awaitables, futures and generators replaced by what they give.

    It runs all of them, also after an error, and then raises the first. It awaits nothing but wait.
    """
    resolver = _Resolver(wait)
    result = await resolver.visit(value)
    if resolver.errors:
        raise resolver.errors[0]
    return result


class _Resolver:
    def __init__(self, wait: Wait) -> None:
        self.errors: list[BaseException] = []
        self._wait = wait
        self._seen: dict[int, tuple[object, object]] = {}  # each value and its result; one may contain itself

    async def visit(self, value: object) -> object:
        if id(value) not in self._seen:
            self._seen[id(value)] = (value, value)
            try:
                self._seen[id(value)] = (value, await self._expand(value))
            except asyncio.CancelledError:
                raise
            except BaseException as error:
                self.errors.append(error)
        return self._seen[id(value)][1]

    async def _expand(self, value: object) -> object:
        if inspect.isawaitable(value):
            return await self.visit(await self._wait(value))
        if isinstance(value, AsyncGenerator | Future | threading.Thread):
            return await self.visit(await self._wait(_finish(value)))
        if dataclasses.is_dataclass(value) and not isinstance(value, type):
            value = {field.name: getattr(value, field.name, None) for field in dataclasses.fields(value)}
        if isinstance(value, dict):  # a record may have callbacks
            return {key: member if callable(member) else await self.visit(member) for key, member in value.items()}
        lazy = isinstance(value, Iterator) and type(value).__module__ in ("builtins", "itertools")  # no file or cursor
        if isinstance(value, Iterable) and (lazy or isinstance(value, list | tuple | Set | deque | MappingView)):
            members: list[object] = []
            try:
                members.extend(value)
            except BaseException as error:
                self.errors.append(error)
            return [await self.visit(member) for member in members]
        if callable(value) and _is_function(value):
            raise TypeError(f"the handler returned a {type(value).__name__} instead of calling it")
        return value


def _is_function(value: object) -> bool:
    """An object that merely can be called, such as a trained model, is the result of work that was done."""
    return inspect.isroutine(value) or isinstance(value, functools.partial) or hasattr(value, "__wrapped__")


async def _finish(work: AsyncGenerator[object, None] | Future[object] | threading.Thread) -> object:
    if isinstance(work, AsyncGenerator):
        return [item async for item in work]
    if isinstance(work, Future):
        return await asyncio.wrap_future(work)
    await asyncio.to_thread(work.join)  # raises if it was not started
    return None
