"""The threads that work in the background, and the ways to run the protocol.

The protocol is written once, as coroutines that need no event loop. They await only each other and this module.

- run runs one in the caller's thread, where each wait blocks. Client does that.
- start runs one without a thread of its own: it begins in the caller's, and whoever reads a response takes it
  further. Before it may block, it awaits own_thread, which moves it to a pool. AsyncClient awaits its future.

So it also works where threads are greenlets. All threads are daemons, and the modules threading and queue are looked up
late, because gevent may patch them after this import.
"""

import asyncio
import contextlib
import contextvars
import os
import queue
import threading
import time
import types
import weakref
from collections import deque
from collections.abc import Callable, Coroutine, Generator
from concurrent.futures import CancelledError, Future, InvalidStateError
from typing import Any, Generic, TypeVar

T = TypeVar("T")
Work = Coroutine[Any, Any, T]
Wake = Callable[[], object]

MAX_CALLS = 64  # the calls of an application that have a thread or a connection at once; others wait their turn
IDLE_SECONDS = 10  # a thread of a pool ends after this long without work


class PerProcess(Generic[T]):
    """A value that each process makes for itself, as a forked child has its parent's locks without their threads."""

    def __init__(self, make: Callable[[], T]) -> None:
        self._make = make
        self._values: dict[int, T] = {}

    def get(self) -> T:
        pid = os.getpid()
        if pid not in self._values:
            self._values.setdefault(pid, self._make())
        return self._values[pid]


class Call:
    """Work that runs in the background. Cancelling its future ends its pauses and its request."""

    cancelled = False
    has_thread = True  # so it may block
    loop: asyncio.AbstractEventLoop | None = None  # that has started it and is running it now
    hang_up: Wake | None = None  # ends the pause or the request that is under way
    waited = 0.0  # the seconds that it has waited for a thread

    def __init__(self) -> None:
        self._pid = os.getpid()

    def on_done(self, future: Future[Any]) -> None:
        """Is called when its future is done."""
        if future.cancelled():
            self.cancelled = True
            if hang_up := self.hang_up:
                hang_up()

    def on_cancel(self, hang_up: Wake) -> None:
        """Sets hang_up, and calls it if the cancel has come already."""
        self.hang_up = hang_up
        if self.cancelled:
            hang_up()

    def check(self) -> None:
        """Raises CancelledError after a cancel."""
        halt_if_inherited(self._pid)
        if self.cancelled:
            raise CancelledError


current: contextvars.ContextVar[Call | None] = contextvars.ContextVar("queend_call", default=None)
_forked_into: contextvars.ContextVar[int] = contextvars.ContextVar("queend_fork", default=0)  # in the forking thread

if hasattr(os, "register_at_fork"):
    os.register_at_fork(after_in_child=lambda: _forked_into.set(os.getpid()))


def halt_if_inherited(pid: int) -> None:
    """Never returns in a child of the process pid, except to the thread that has forked it.

    A fork ends all other threads, but greenlets go on, and would do their parent's work a second time.
    """
    if pid != os.getpid() != _forked_into.get():
        threading.Event().wait()


def check() -> None:
    """Raises CancelledError if this is a Call that should end."""
    if call := current.get():
        call.check()


def sleep(seconds: float) -> None:
    if call := current.get():
        cancelled = threading.Event()
        call.on_cancel(cancelled.set)
        cancelled.wait(seconds)
        call.check()
    else:
        time.sleep(max(seconds, 0))


def settle(future: Future[T], function: Callable[[], T]) -> None:
    """Gives future the outcome of function, unless it is cancelled."""
    with contextlib.suppress(InvalidStateError):
        try:
            value = function()
        except BaseException as error:
            future.set_exception(error)
        else:
            future.set_result(value)


class Pool:
    """Up to limit threads. Those of ThreadPoolExecutor would keep the process alive, and refuse work at its end."""

    def __init__(self, limit: float) -> None:
        self._limit = limit
        self._inbox: queue.SimpleQueue[Callable[[], None]] = queue.SimpleQueue()
        self._lock = threading.Lock()
        self._threads = 0
        self._unfinished = 0

    def submit(self, function: Callable[[], T]) -> Future[T]:
        """Runs function as a Call. Its future stays pending meanwhile, so that it can be cancelled."""
        future: Future[T] = Future()
        call = Call()
        submitted = time.monotonic()

        def run() -> T:
            call.check()
            call.waited = time.monotonic() - submitted
            current.set(call)
            return function()

        future.add_done_callback(call.on_done)
        try:
            self.execute(lambda: contextvars.Context().run(settle, future, run))
        except RuntimeError:
            future.cancel()
            raise
        return future

    def execute(self, function: Callable[[], None]) -> None:
        """Raises RuntimeError if the process has too many threads. function may then still run later."""
        with self._lock:
            self._unfinished += 1
            grows = self._threads < min(self._unfinished, self._limit)
            self._threads += grows
        self._inbox.put(function)
        if grows:
            try:
                threading.Thread(target=self._serve, name="queend", daemon=True).start()
            except RuntimeError:
                with self._lock:
                    self._threads -= 1
                raise

    def _serve(self) -> None:
        while True:
            try:
                self._inbox.get(timeout=IDLE_SECONDS)()
            except queue.Empty:
                with self._lock:
                    if self._threads > self._unfinished:
                        self._threads -= 1
                        return
            else:
                with self._lock:
                    self._unfinished -= 1


background = PerProcess(lambda: Pool(float("inf")))
_calls = PerProcess(lambda: Pool(MAX_CALLS))


def spawn(function: Callable[[], T]) -> Future[T]:
    """Runs function at once, in another thread."""
    return background.get().submit(function)


def run(work: Work[T]) -> T:
    """Runs work in this thread, where it blocks and never suspends."""
    if (call := current.get()) and not call.has_thread:  # a signal handler has interrupted that call
        return contextvars.Context().run(lambda: run(work))
    try:
        work.send(None)
    except StopIteration as end:
        value: T = end.value
        return value
    raise AssertionError("the work has awaited something that needs an event loop")


class _Started(Call, Generic[T]):
    has_thread = False

    def __init__(self, work: Work[T], pool: PerProcess[Pool], future: Future[T], on_loop: bool) -> None:
        super().__init__()
        self._work = work
        self._pool = pool
        self._future = future
        self._loop_thread = threading.get_ident() if on_loop else None

    def resume(self) -> None:
        """Runs the work up to its next wait."""
        try:
            begin = contextvars.Context().run(self._step)
        except StopIteration as end:
            self._end(self._future.set_result, end.value)
        except BaseException as error:
            self._end(self._future.set_exception, error)
            if isinstance(error, KeyboardInterrupt | SystemExit) and not self.has_thread:  # it is for this thread
                raise
        else:
            begin(self.resume)

    def _end(self, set_outcome: Callable[[Any], None], outcome: object) -> None:
        del self._future  # which refers to this
        with contextlib.suppress(InvalidStateError):  # it is cancelled
            set_outcome(outcome)

    def _step(self) -> Any:
        current.set(self)
        self.hang_up = None
        # Under gevent, a loop seems to run in all greenlets.
        self.loop = asyncio._get_running_loop() if threading.get_ident() == self._loop_thread else None
        return self._work.send(None)

    def move(self, wake: Wake) -> None:
        """Resumes the work in a thread of the pool, or here if no thread can be started."""
        claim = threading.Lock()  # another thread of the pool may take the work even then

        def resume() -> None:
            if claim.acquire(blocking=False):
                self.has_thread = True
                wake()

        try:
            self._pool.get().execute(resume)
        except RuntimeError:
            if claim.acquire(blocking=False):
                wake()


def start(
    work: Work[T], pool: PerProcess[Pool] = _calls, future: Future[T] | None = None, *, on_loop: bool = False
) -> Future[T]:
    """Runs work as a Call that takes a thread of pool only if it must block. This call does not wait.

    on_loop says that the caller will not block its event loop to wait for the work.
    """
    future = future or Future()
    call = _Started(work, pool, future, on_loop)
    future.add_done_callback(call.on_done)
    call.resume()
    return future


@types.coroutine
def suspend(begin: Callable[[Wake], object]) -> Generator[Any, None, None]:
    """Suspends a Call that has no thread. begin gets a function that resumes it, in the thread that calls that."""
    yield begin


async def own_thread() -> None:
    """Lets the work block from here on, and run code of the application, such as the handlers of a logger."""
    if isinstance(call := current.get(), _Started) and not call.has_thread:
        await suspend(call.move)
        if not call.has_thread:
            raise RuntimeError("no new thread can be started")


async def pause(seconds: float) -> None:
    await own_thread()
    sleep(seconds)


def block(future: Future[T]) -> T:
    try:
        return future.result()
    finally:
        future.cancel()  # after a KeyboardInterrupt


async def join(future: Future[T]) -> T:
    """Waits for a future within work, and cancels it with the work."""
    if call := current.get():
        call.on_cancel(future.cancel)
        if not call.has_thread:
            await suspend(lambda wake: future.add_done_callback(lambda _: wake()))
    return block(future)


class _Mailbox:
    """Wakes the tasks of one event loop from other threads, with one system call for as many as are due."""

    def __init__(self) -> None:
        self._due: deque[asyncio.Future[None]] = deque()
        self._is_scheduled = False

    def post(self, waiter: asyncio.Future[None], thread: int) -> None:
        """thread is the one that runs the loop."""
        if waiter.done():
            return
        if threading.get_ident() == thread and waiter.get_loop().is_running():
            waiter.set_result(None)
            return
        self._due.append(waiter)
        if not self._is_scheduled:
            self._is_scheduled = True
            with contextlib.suppress(RuntimeError):  # the application has closed its loop
                waiter.get_loop().call_soon_threadsafe(self._deliver)

    def _deliver(self) -> None:
        self._is_scheduled = False
        while self._due:
            if not (waiter := self._due.popleft()).done():
                waiter.set_result(None)


_mailboxes: weakref.WeakKeyDictionary[asyncio.AbstractEventLoop, _Mailbox] = weakref.WeakKeyDictionary()


async def watch(future: Future[T]) -> T:
    """Waits for a future in a task. The future goes on if the task is cancelled."""
    loop = asyncio.get_running_loop()
    mailbox = _mailboxes.get(loop) or _mailboxes.setdefault(loop, _Mailbox())
    waiter: asyncio.Future[None] = loop.create_future()
    thread = threading.get_ident()
    future.add_done_callback(lambda _: mailbox.post(waiter, thread))
    await waiter
    return future.result()


async def follow(future: Future[T]) -> T:
    """Waits for a future in a task, and cancels it with the task."""
    try:
        return await watch(future)
    except BaseException:
        future.cancel()
        raise


def wait(work: Work[T], pool: PerProcess[Pool] = _calls) -> Work[T]:
    """Runs work for a task."""
    return follow(start(work, pool, on_loop=True))


def wait_in_thread(function: Callable[[], T]) -> Work[T]:
    """Runs a blocking function for a task."""
    return follow(_calls.get().submit(function))
