"""The client for asyncio. Each method awaits the private loop, so a client may be used from any event loop."""

import asyncio
import os
from collections.abc import Awaitable, Callable, Iterable, Mapping, Sequence
from typing import Any, Generic, TypeVar

from ._messages import Builder, Message
from ._pusher import Pusher
from ._queue import JobRef, JobStatus, QueueRef
from ._runtime import wait
from ._store import Entry, Namespace, Permit
from ._transport import Transport
from ._wire import KvOperation
from .job import AsyncJob
from .worker import AsyncWorker

P = TypeVar("P")
R = TypeVar("R")


class AsyncClient:
    """Works like queend.Client, which describes the methods."""

    def __init__(
        self,
        urls: str | Sequence[str] | None = None,
        *,
        token: str | Callable[[], str] | None = None,
        ca_file: str | os.PathLike[str] | None = None,
        timeout: float = 30,
        on_warning: Callable[[str], object] | None = None,
    ) -> None:
        self._transport = Transport(urls, token, ca_file, timeout, on_warning)
        self._pusher = Pusher(self._transport)

    def queue(self, name: str, group: str | None = None) -> "AsyncQueue[Any, Any]":
        return AsyncQueue(QueueRef(self._transport, name, group or None), self._pusher)

    def keys(self, namespace: str) -> "AsyncKeys":
        return AsyncKeys(Namespace(self._transport, namespace))

    async def lock(self, name: str, *, ttl: float) -> "AsyncLock":
        return AsyncLock(await wait(Permit(self._transport, name, ttl).acquire()))

    async def close(self) -> None:
        await wait(self._transport.close())

    async def __aenter__(self) -> "AsyncClient":
        return self

    async def __aexit__(self, *_: object) -> None:
        await self.close()


class AsyncQueue(Builder[P], Generic[P, R]):
    """Works like queend.Queue, which describes the methods."""

    def __init__(self, queue: QueueRef, pusher: Pusher) -> None:
        self.name = queue.name
        self._queue = queue
        self._pusher = pusher

    async def declare(self, *, jobs: bool = False, options: Mapping[str, Any] | None = None) -> None:
        await wait(self._queue.declare(jobs, options))

    async def push(
        self,
        data: P,
        *,
        id: str | None = None,
        partition: str | None = None,
        delay: float | None = None,
        priority: int | None = None,
        ttl: float | None = None,
        headers: Mapping[str, str] | None = None,
    ) -> "AsyncJobHandle[R]":
        item = self.message(data, id=id, partition=partition, delay=delay, priority=priority, ttl=ttl, headers=headers)
        return (await self.push_many([item]))[0]

    async def push_many(self, items: Iterable[P | Message]) -> "list[AsyncJobHandle[R]]":
        messages = self._messages(items)
        partitions = await asyncio.wrap_future(self._pusher.push(messages))
        return [self.job(item.id, partition=partition) for item, partition in zip(messages, partitions, strict=True)]

    def job(self, id: str, *, partition: str | None = None) -> "AsyncJobHandle[R]":
        return AsyncJobHandle(JobRef(self._queue, id, partition))

    async def schedule(
        self, key: str, data: P, *, cron: str | None = None, delay: float | None = None, time_zone: str | None = None
    ) -> None:
        await wait(self._queue.schedule(self.timer(key, data, cron=cron, delay=delay, time_zone=time_zone)))

    async def unschedule(self, key: str) -> None:
        await wait(self._queue.unschedule(key))

    def worker(
        self,
        handler: Callable[[AsyncJob[P, R]], Awaitable[R | None]],
        *,
        concurrency: int = 16,
        lease_seconds: int = 30,
        name: str | None = None,
    ) -> AsyncWorker:
        return AsyncWorker(self._queue, handler, concurrency, lease_seconds, name)


class AsyncJobHandle(Generic[R]):
    """Works like queend.JobHandle, which describes the methods."""

    def __init__(self, job: JobRef) -> None:
        self.id = job.id
        self.partition = job.partition
        self._job = job

    async def status(self) -> JobStatus[R]:
        return await wait(self._job.status())

    async def result(self, timeout: float | None = None) -> R:
        result: R = await wait(self._job.result(timeout))
        return result

    async def cancel(self) -> JobStatus[R]:
        return await wait(self._job.cancel())


class AsyncKeys:
    """Works like queend.Keys, which describes the methods."""

    def __init__(self, namespace: Namespace) -> None:
        self._namespace = namespace

    async def get(self, key: str) -> Entry | None:
        return await wait(self._namespace.get(key))

    async def put(self, key: str, value: object, *, ttl: float | None = None, expect: int | None = None) -> int:
        return await wait(self._namespace.put(key, value, ttl, expect))

    async def delete(self, key: str, *, expect: int | None = None) -> bool:
        return await wait(self._namespace.delete(key, expect))

    async def increment(self, key: str, delta: float = 1, *, ttl: float | None = None) -> Any:
        return await wait(self._namespace.increment(key, delta, ttl))


class AsyncLock:
    """Works like queend.Lock, which describes the methods."""

    def __init__(self, permit: Permit) -> None:
        self._permit = permit

    @property
    def token(self) -> int:
        return self._permit.token

    def guard(self) -> KvOperation:
        return self._permit.guard

    async def renew(self) -> None:
        await wait(self._permit.renew())

    async def release(self) -> None:
        await wait(self._permit.release())

    async def __aenter__(self) -> "AsyncLock":
        return self

    async def __aexit__(self, *_: object) -> None:
        await self.release()
