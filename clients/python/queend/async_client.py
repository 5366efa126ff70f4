"""The client for asyncio. A client is bound to no event loop, and may be used from any number of them."""

import asyncio
import contextlib
import os
import threading
from collections.abc import AsyncIterator, Awaitable, Callable, Iterable, Iterator, Mapping, Sequence
from decimal import Decimal
from typing import TYPE_CHECKING, Any, Generic, ParamSpec, TypeVar, overload

from ._dead_letters import FailedJob, Selection
from ._flow import Flow, FlowPolicy, KeyLimits
from ._handlers import Handler
from ._journal import JournalEntry
from ._messages import Builder, Message, PushOptions, Timer
from ._permit import Permit
from ._queue import FoundJobs, JobRef, JobStatus, QueueRef, find_jobs
from ._results import result_of
from ._runtime import background, follow, spawn, wait, wait_in_thread, watch
from ._session import Session
from ._store import Entry, Namespace
from ._transaction import Transaction
from ._transport import Transport
from ._wire import KvOperation
from .job import AsyncJob
from .task import AsyncTask
from .worker import AsyncWorker

if TYPE_CHECKING:
    from typing_extensions import Unpack

A = ParamSpec("A")
P = TypeVar("P")
R = TypeVar("R")
T = TypeVar("T")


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
        self._session = Session(self._transport)

    def jobs(self, name: str, group: str | None = None) -> "AsyncQueue[Any, Any]":
        return AsyncQueue(QueueRef(self._transport, name, group or None, for_jobs=True), self._session)

    def queue(self, name: str, group: str | None = None) -> "AsyncQueue[Any, Any]":
        return AsyncQueue(QueueRef(self._transport, name, group or None, for_jobs=False), self._session)

    async def transaction(
        self, *, push: Iterable[Message] = (), kv: Iterable[KvOperation] = (), timers: Iterable[Timer] = ()
    ) -> None:
        await wait(Transaction(push, kv, timers).commit(self._transport))

    async def find_jobs(self, id: str) -> FoundJobs:
        return await wait(find_jobs(self._transport, id))

    def keys(self, namespace: str) -> "AsyncKeys":
        return AsyncKeys(Namespace(self._transport, namespace))

    async def lock(self, name: str, *, ttl: float) -> "AsyncLock":
        return AsyncLock(await wait_in_thread(Permit(self._transport, name, ttl).acquire))

    async def close(self) -> None:
        self._transport.close()

    async def __aenter__(self) -> "AsyncClient":
        return self

    async def __aexit__(self, *_: object) -> None:
        await self.close()


class AsyncQueue(Builder[P], Generic[P, R]):
    """Works like queend.Queue, which describes the methods."""

    def __init__(self, queue: QueueRef, session: Session) -> None:
        self.name = queue.name
        self._for_jobs = queue.for_jobs
        self._queue = queue
        self._session = session

    async def declare(self, *, jobs: bool = False, options: Mapping[str, Any] | None = None) -> None:
        await wait(self._queue.declare(jobs, options))

    async def set_flow(
        self,
        *,
        rate: int | None = None,
        per: int | None = None,
        burst: int | None = None,
        concurrency: int | None = None,
        key_separator: str | None = None,
        per_key: KeyLimits | None = None,
    ) -> None:
        policy = FlowPolicy(
            rate=rate, per=per, burst=burst, concurrency=concurrency, key_separator=key_separator, per_key=per_key
        )
        await wait(Flow(self._queue).set(policy))

    async def flow(self) -> FlowPolicy | None:
        return await wait(Flow(self._queue).get())

    async def override_key(
        self,
        key: str,
        *,
        rate: float | None = None,
        per: int | None = None,
        burst: int | None = None,
        concurrency: float | None = None,
        weight: int | None = None,
    ) -> None:
        await wait(Flow(self._queue).override_key(key, rate, per, burst, concurrency, weight))

    async def pause_key(self, key: str, seconds: float | None = None) -> None:
        await wait(Flow(self._queue).pause_key(key, seconds))

    async def resume_key(self, key: str) -> None:
        await wait(Flow(self._queue).resume_key(key))

    async def pause(self, seconds: float | None = None) -> None:
        await wait(Flow(self._queue).pause(seconds))

    async def resume(self) -> None:
        await wait(Flow(self._queue).resume())

    async def push(self, data: P, **options: "Unpack[PushOptions]") -> "AsyncJobHandle[R]":
        return (await self._push([self.message(data, **options)], Any))[0]

    async def push_many(self, items: Iterable[P | Message]) -> "list[AsyncJobHandle[R]]":
        return await self._push(self._messages(items), Any)

    async def _push(self, messages: list[Message], result_type: Any) -> "list[AsyncJobHandle[R]]":
        pushed = await follow(self._session.pusher.get().push(messages, blocking=False))
        return [
            AsyncJobHandle(JobRef(self._queue, message.id, partition, result_type), self._session, duplicate)
            for message, (partition, duplicate) in zip(messages, pushed, strict=True)
        ]

    def job(self, id: str, *, partition: str | None = None) -> "AsyncJobHandle[R]":
        return AsyncJobHandle(JobRef(self._queue, id, partition), self._session)

    def list_jobs(self, state: str) -> AsyncIterator[JobStatus[R]]:
        return _flatten(self._queue.pages(state))

    def dead_letters(
        self, *, partition: str | None = None, error_contains: str | None = None
    ) -> AsyncIterator[FailedJob]:
        return _flatten(Selection(self._queue, partition, error_contains).pages())

    async def retry_dead_letter(self, id: str) -> None:
        await wait(self._queue.retry_dead_letter(id))

    async def delete_dead_letter(self, id: str) -> None:
        await wait(self._queue.delete_dead_letter(id))

    async def retry_dead_letters(self, *, partition: str | None = None, error_contains: str | None = None) -> int:
        return await wait_in_thread(Selection(self._queue, partition, error_contains).retry)

    async def delete_dead_letters(self, *, partition: str | None = None, error_contains: str | None = None) -> int:
        return await wait_in_thread(Selection(self._queue, partition, error_contains).delete)

    async def schedule(
        self,
        key: str,
        data: P | Message,
        *,
        cron: str | None = None,
        time_zone: str | None = None,
        **options: "Unpack[PushOptions]",
    ) -> None:
        timer = self.timer(key, data, cron=cron, time_zone=time_zone, **options)
        await wait(self._queue.apply_timer(timer))

    async def unschedule(self, key: str) -> None:
        timer = self.timer_cancellation(key)
        await wait(self._queue.apply_timer(timer))

    @overload
    def task(self, function: Callable[A, T]) -> AsyncTask[A, T]: ...

    @overload
    def task(
        self, *, name: str | None = None, retries: int | None = None, timeout: float | None = None
    ) -> Callable[[Callable[A, T]], AsyncTask[A, T]]: ...

    def task(
        self,
        function: Any = None,
        *,
        name: str | None = None,
        retries: int | None = None,
        timeout: float | None = None,
    ) -> Any:
        def decorate(function: Callable[A, T]) -> AsyncTask[A, T]:
            return AsyncTask(self, function, name, retries, timeout)

        return decorate if function is None else decorate(function)

    def worker(
        self,
        handler: (
            Callable[[AsyncJob[P, R]], Awaitable[R | None]] | Mapping[Any, Callable[[Any], object] | Handler] | None
        ) = None,
        *,
        concurrency: int = 16,
        lease_seconds: int = 30,
        name: str | None = None,
        replay_steps: bool = False,
    ) -> AsyncWorker:
        tasks = self._session.tasks_of(self._queue)
        return AsyncWorker(self._queue, handler, tasks, concurrency, lease_seconds, name, replay_steps)


class AsyncJobHandle(Generic[R]):
    """Works like queend.JobHandle, which describes the methods."""

    def __init__(self, job: JobRef, session: Session, duplicate: bool = False) -> None:
        self.id = job.id
        self.partition = job.partition
        self.duplicate = duplicate
        self._job = job
        self._session = session

    async def status(self, *, history: bool = False) -> JobStatus[Any]:
        return await wait(self._job.status(history))

    async def result(self, timeout: float | None = None) -> R:
        found = await wait(self._session.results.get().wait(self._job, timeout), background)
        result: R = result_of(self._job, found)
        return result

    async def cancel(self) -> JobStatus[Any]:
        return await wait(self._job.cancel())

    async def retry(self, *, from_step: str | None = None) -> JobStatus[Any]:
        return await wait(self._job.retry(from_step))

    async def send(self, name: str, value: object = None, *, id: str | None = None) -> None:
        await wait(self._job.send(name, value, id))

    async def journal(self) -> list[JournalEntry]:
        return await wait(self._job.journal())

    async def delete(self) -> None:
        await wait(self._job.delete())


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

    async def increment(self, key: str, delta: float | Decimal = 1, *, ttl: float | None = None) -> Any:
        return await wait(self._namespace.increment(key, delta, ttl))


class AsyncLock:
    """Works like queend.Lock, which describes the methods. The loss of the lock also cancels its block."""

    def __init__(self, permit: Permit) -> None:
        self._permit = permit
        self._task: asyncio.Task[Any] | None = None  # the one that is in the block
        self._interrupted = False

    @property
    def token(self) -> int:
        return self._permit.token

    @property
    def lost(self) -> threading.Event:
        return self._permit.lost

    def guard(self) -> KvOperation:
        return self._permit.guard()

    async def renew(self) -> None:
        await wait_in_thread(self._permit.renew)

    async def release(self) -> None:
        await wait_in_thread(self._permit.release)

    async def __aenter__(self) -> "AsyncLock":
        loop = asyncio.get_running_loop()

        def on_loss() -> None:
            with contextlib.suppress(RuntimeError):  # the application has closed its loop
                loop.call_soon_threadsafe(self._interrupt)

        try:
            await wait_in_thread(lambda: self._permit.enter(on_loss))
        except asyncio.CancelledError:  # no block follows, so nothing else would end the renewals
            spawn(self._permit.release)
            raise
        self._task = asyncio.current_task()
        return self

    def _interrupt(self) -> None:
        if self._task:
            self._interrupted = self._task.cancel()

    async def __aexit__(self, kind: object, *_: object) -> None:
        task = self._task
        self._task = None
        failed = kind is not None
        if self._interrupted:
            also_from_outside = getattr(task, "uncancel", int)() > 0  # Python 3.10 does not count cancellations
            failed &= also_from_outside or kind is not asyncio.CancelledError
        await watch(spawn(lambda: self._permit.exit(failed)))


async def _flatten(pages: Iterator[list[T]]) -> AsyncIterator[T]:
    while (page := await wait_in_thread(lambda: next(pages, None))) is not None:
        for item in page:
            yield item
