"""The client for threads and greenlets. Each method blocks, and any number of threads may call it."""

import itertools
import os
import threading
from collections.abc import Awaitable, Callable, Iterable, Iterator, Mapping, Sequence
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
from ._runtime import block, run
from ._session import Session
from ._store import Entry, Namespace
from ._transaction import Transaction
from ._transport import Transport
from ._wire import KvOperation
from .job import AsyncJob, Job
from .task import Task
from .worker import Handlers, Worker

if TYPE_CHECKING:
    from typing_extensions import Unpack

A = ParamSpec("A")
P = TypeVar("P")
R = TypeVar("R")
T = TypeVar("T")


class Client:
    """Connects at its first request, and again in a forked child.

    urls are the addresses of a broker or of the members of a cluster, as a list or with commas, and default to
    QUEEND_URL. token defaults to QUEEND_TOKEN. Each request reads these variables, or calls a token that is a function.
    ca_file has the certificates of a private authority. A call keeps trying for timeout seconds. on_warning gets the
    broker's warnings, which are otherwise logged.
    """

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

    def jobs(self, name: str, group: str | None = None) -> "Queue[Any, Any]":
        """Returns a queue whose first use creates it for jobs, which run in parallel and are retried with back-off."""
        return Queue(QueueRef(self._transport, name, group or None, for_jobs=True), self._session)

    def queue(self, name: str, group: str | None = None) -> "Queue[Any, Any]":
        """Returns a queue as group sees it, by default its own. Annotate it as Queue[Payload, Result]."""
        return Queue(QueueRef(self._transport, name, group or None, for_jobs=False), self._session)

    def transaction(
        self, *, push: Iterable[Message] = (), kv: Iterable[KvOperation] = (), timers: Iterable[Timer] = ()
    ) -> None:
        """Pushes messages, changes keys and sets timers, all or none. It is not repeated after a lost response."""
        run(Transaction(push, kv, timers).commit(self._transport))

    def find_jobs(self, id: str) -> FoundJobs:
        """Looks for the id of a job in all queues that the token may read."""
        return run(find_jobs(self._transport, id))

    def keys(self, namespace: str) -> "Keys":
        return Keys(Namespace(self._transport, namespace))

    def lock(self, name: str, *, ttl: float) -> "Lock":
        """Acquires a lock for ttl seconds, or raises LockHeld at once."""
        return Lock(Permit(self._transport, name, ttl).acquire())

    def close(self) -> None:
        """Closes the connections. Stop the workers first."""
        self._transport.close()

    def __enter__(self) -> "Client":
        return self

    def __exit__(self, *_: object) -> None:
        self.close()


class Queue(Builder[P], Generic[P, R]):
    """A queue whose jobs have the payload P and the result R."""

    def __init__(self, queue: QueueRef, session: Session) -> None:
        self.name = queue.name
        self._for_jobs = queue.for_jobs
        self._queue = queue
        self._session = session

    def declare(self, *, jobs: bool = False, options: Mapping[str, Any] | None = None) -> None:
        """Creates the queue or changes the options that are given. jobs adds the preset, unless it is parallel."""
        run(self._queue.declare(jobs, options))

    def set_flow(
        self,
        *,
        rate: int | None = None,
        per: int | None = None,
        burst: int | None = None,
        concurrency: int | None = None,
        key_separator: str | None = None,
        per_key: KeyLimits | None = None,
    ) -> None:
        """Replaces the flow policy of the group that this queue's workers join, and keeps its overrides and pauses.

        Of all workers together, rate jobs start in per seconds, 1 by default, and concurrency jobs run at once. After a
        quiet time burst jobs may start at once, by default one second's worth. The key of a job is its partition up to
        the first key_separator, and the keys take turns. It creates a missing queue but no group, and repeating it
        changes nothing. Without arguments, it removes all limits.
        """
        policy = FlowPolicy(
            rate=rate, per=per, burst=burst, concurrency=concurrency, key_separator=key_separator, per_key=per_key
        )
        run(Flow(self._queue).set(policy))

    def flow(self) -> FlowPolicy | None:
        """Returns the flow policy with the defaults of its rates filled in, or None if there is none."""
        return run(Flow(self._queue).get())

    def override_key(
        self,
        key: str,
        *,
        rate: float | None = None,
        per: int | None = None,
        burst: int | None = None,
        concurrency: float | None = None,
        weight: int | None = None,
    ) -> None:
        """Replaces the override of a key, which needs a policy. What it leaves out comes from per_key.

        rate and concurrency are whole numbers, or math.inf, which frees the key from that limit of per_key.
        """
        run(Flow(self._queue).override_key(key, rate, per, burst, concurrency, weight))

    def pause_key(self, key: str, seconds: float | None = None) -> None:
        """Starts no job of a key for some seconds, which are rounded up, or else until resume_key.

        It needs a policy, and never shortens an earlier pause.
        """
        run(Flow(self._queue).pause_key(key, seconds))

    def resume_key(self, key: str) -> None:
        run(Flow(self._queue).resume_key(key))

    def pause(self, seconds: float | None = None) -> None:
        """Works like pause_key for all workers of the group, but needs no policy. Running jobs go on.

        If the queue has no group yet, it registers this one as a worker would.
        """
        run(Flow(self._queue).pause(seconds))

    def resume(self) -> None:
        """Ends the pause of the group, but not those of its keys."""
        run(Flow(self._queue).resume())

    def push(self, data: P, **options: "Unpack[PushOptions]") -> "JobHandle[R]":
        """Stores a message durably. PushOptions describes the options."""
        return self._push([self.message(data, **options)], Any)[0]

    def push_many(self, items: Iterable[P | Message]) -> "list[JobHandle[R]]":
        """Stores payloads or messages in order. Raises PartlyPushed if only some of them fail."""
        return self._push(self._messages(items), Any)

    def _push(self, messages: list[Message], result_type: Any) -> "list[JobHandle[R]]":
        pushed = block(self._session.pusher.get().push(messages, blocking=True))
        return [
            JobHandle(JobRef(self._queue, message.id, partition, result_type), self._session, duplicate)
            for message, (partition, duplicate) in zip(messages, pushed, strict=True)
        ]

    def job(self, id: str, *, partition: str | None = None) -> "JobHandle[R]":
        """Returns the handle of a job. It needs the partition only if several have the id."""
        return JobHandle(JobRef(self._queue, id, partition), self._session)

    def list_jobs(self, state: str) -> Iterator[JobStatus[R]]:
        """Iterates over the jobs in a state, without their results."""
        return itertools.chain.from_iterable(self._queue.pages(state))

    def dead_letters(self, *, partition: str | None = None, error_contains: str | None = None) -> Iterator[FailedJob]:
        """Iterates over the dead letters that match, the newest first. The loop may retry or delete them."""
        return itertools.chain.from_iterable(Selection(self._queue, partition, error_contains).pages())

    def retry_dead_letter(self, id: str) -> None:
        """Delivers a dead letter again, to its own group and with new retries."""
        run(self._queue.retry_dead_letter(id))

    def delete_dead_letter(self, id: str) -> None:
        run(self._queue.delete_dead_letter(id))

    def retry_dead_letters(self, *, partition: str | None = None, error_contains: str | None = None) -> int:
        """Retries all that match, and returns their number."""
        return Selection(self._queue, partition, error_contains).retry()

    def delete_dead_letters(self, *, partition: str | None = None, error_contains: str | None = None) -> int:
        """Deletes all that match, and returns their number."""
        return Selection(self._queue, partition, error_contains).delete()

    def schedule(
        self,
        key: str,
        data: P | Message,
        *,
        cron: str | None = None,
        time_zone: str | None = None,
        **options: "Unpack[PushOptions]",
    ) -> None:
        """Sets a timer. The method timer describes the parameters."""
        run(self._queue.apply_timer(self.timer(key, data, cron=cron, time_zone=time_zone, **options)))

    def unschedule(self, key: str) -> None:
        """Cancels a timer, if it exists."""
        run(self._queue.apply_timer(self.timer_cancellation(key)))

    @overload
    def task(self, function: Callable[A, T]) -> Task[A, T]: ...

    @overload
    def task(
        self, *, name: str | None = None, retries: int | None = None, timeout: float | None = None
    ) -> Callable[[Callable[A, T]], Task[A, T]]: ...

    def task(
        self,
        function: Any = None,
        *,
        name: str | None = None,
        retries: int | None = None,
        timeout: float | None = None,
    ) -> Any:
        """A decorator that makes a function the handler of the jobs with its name, in this queue's workers.

        retries replaces the queue's limit, and a job fails when it has run for timeout seconds.
        """

        def decorate(function: Callable[A, T]) -> Task[A, T]:
            return Task(self, function, name, retries, timeout)

        return decorate if function is None else decorate(function)

    @overload
    def worker(
        self,
        handler: Callable[[Job[P, R]], R | None] | Mapping[Any, Callable[[Any], object] | Handler] | None = None,
        *,
        concurrency: int = 16,
        lease_seconds: int = 30,
        name: str | None = None,
        replay_steps: bool = False,
    ) -> Worker: ...

    @overload
    def worker(
        self,
        handler: Callable[[AsyncJob[P, R]], Awaitable[R | None]],
        *,
        concurrency: int = 16,
        lease_seconds: int = 30,
        name: str | None = None,
        replay_steps: bool = False,
    ) -> Worker: ...

    def worker(
        self,
        handler: Handlers | None = None,
        *,
        concurrency: int = 16,
        lease_seconds: int = 30,
        name: str | None = None,
        replay_steps: bool = False,
    ) -> Worker:
        """Returns a worker that runs handler in threads, or if it is async, on one event loop that the worker starts.

        handler is one function, or a dict of them by the names of their jobs. The queue's tasks are added to it.
        Returning completes the job with that result, and raising fails it. lease_seconds is how long the jobs of a
        dead worker wait. name defaults to the host and the process id. A new group starts at the oldest message.
        replay_steps is for tests: it starts a handler again after each of its steps, which shows effects outside them.
        """
        tasks = self._session.tasks_of(self._queue)
        return Worker(self._queue, handler, tasks, concurrency, lease_seconds, name, replay_steps)


class JobHandle(Generic[R]):
    """Follows one job. Its methods raise NotFound if the broker does not know that.

    duplicate says that its push has stored nothing, because the queue had a job with this id, which it follows. After
    a lost response, that job may be the one of the push's own first attempt.
    """

    def __init__(self, job: JobRef, session: Session, duplicate: bool = False) -> None:
        self.id = job.id
        self.partition = job.partition
        self.duplicate = duplicate
        self._job = job
        self._session = session

    def status(self, *, history: bool = False) -> JobStatus[Any]:
        """history adds the last attempts, with their errors and logs."""
        return run(self._job.status(history))

    def result(self, timeout: float | None = None) -> R:
        """Waits for the result, also across a restart of the broker. Raises NotCompleted or ResultTimeout."""
        result: R = result_of(self._job, run(self._session.results.get().wait(self._job, timeout)))
        return result

    def cancel(self) -> JobStatus[Any]:
        """Ends a waiting job, or tells the handler of a running one to stop. Without a group, it does so for all."""
        return run(self._job.cancel())

    def retry(self, *, from_step: str | None = None) -> JobStatus[Any]:
        """Makes a scheduled or retrying job due now, or gives a failed one new retries. Otherwise raises Conflict.

        It also ends the sleeps and timeouts of a suspended job. from_step forgets that step and all later ones.
        """
        return run(self._job.retry(from_step))

    def send(self, name: str, value: object = None, *, id: str | None = None) -> None:
        """Stores an event for job.event, also before the job waits for it. Raises Conflict if the job has ended.

        The job takes only the first event with an id, which is random by default.
        """
        run(self._job.send(name, value, id))

    def journal(self) -> list[JournalEntry]:
        """Returns all entries of the job's journal, the oldest first."""
        return run(self._job.journal())

    def delete(self) -> None:
        """Removes the dead letter of a failed job. Raises Conflict if it has none."""
        run(self._job.delete())


class Keys:
    """The keys of one namespace. A key lasts ttl seconds, or else forever.

    A write with expect raises Conflict unless the key has that version, where 0 means that it does not exist.
    """

    def __init__(self, namespace: Namespace) -> None:
        self._namespace = namespace

    def get(self, key: str) -> Entry | None:
        return run(self._namespace.get(key))

    def put(self, key: str, value: object, *, ttl: float | None = None, expect: int | None = None) -> int:
        """Returns the new version."""
        return run(self._namespace.put(key, value, ttl, expect))

    def delete(self, key: str, *, expect: int | None = None) -> bool:
        """Returns whether the key existed."""
        return run(self._namespace.delete(key, expect))

    def increment(self, key: str, delta: float | Decimal = 1, *, ttl: float | None = None) -> Any:
        """Returns the sum. A counter keeps the lifetime that it was created with."""
        return run(self._namespace.increment(key, delta, ttl))


class Lock:
    """A lock that is held until its lifetime ends or it is released.

    In a with block it renews itself. The end of the block releases it, and raises LockLost if it has not lasted.
    """

    def __init__(self, permit: Permit) -> None:
        self._permit = permit

    @property
    def token(self) -> int:
        """The fencing token, which is higher than that of every earlier holder. A renewal raises it."""
        return self._permit.token

    @property
    def lost(self) -> threading.Event:
        """Is set when the lock is lost, so that the work should stop."""
        return self._permit.lost

    def guard(self) -> KvOperation:
        """Returns an operation for kv that lets a step or a transaction commit only while the lock is held."""
        return self._permit.guard()

    def renew(self) -> None:
        """Begins a new lifetime, or raises LockLost."""
        self._permit.renew()

    def release(self) -> None:
        self._permit.release()

    def __enter__(self) -> "Lock":
        self._permit.enter(lambda: None)
        return self

    def __exit__(self, kind: object, *_: object) -> None:
        self._permit.exit(failed=kind is not None)
