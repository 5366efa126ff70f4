"""Runs the worker for workers_test.go. The handler posts each job to the test, whose response is the outcome."""

import asyncio
import signal
import sys
import urllib.request
from collections.abc import AsyncIterator, Callable
from concurrent.futures import ThreadPoolExecutor

from worker import DeadLetter, Job, RetryLater, Worker

TEST, CONCURRENCY, LEASE_SECONDS = sys.argv[1:]


def ask(text: str) -> str:
    with urllib.request.urlopen(TEST, text.encode()) as response:
        return str(response.read().decode())


def rest() -> None:
    """The work that the handler returns instead of doing it. SystemExit would also end an event loop."""
    if ask("rest") == "fail":
        sys.exit("the rest has failed")


async def async_generator() -> AsyncIterator[None]:
    yield None
    await asyncio.to_thread(rest)


def data() -> object:
    result: list[object] = [1, None, "text", {"callback": print}, sys.stdout]
    result.append(result)
    return result


DEFERRED: dict[str, Callable[[], object]] = {
    "awaitable": lambda: asyncio.to_thread(rest),
    "future": lambda: ThreadPoolExecutor().submit(rest),
    "nested": lambda: {"all": [asyncio.sleep(0, result=asyncio.to_thread(rest))]},
    "generator": lambda: enumerate(step() for step in [rest]),
    "asyncGenerator": async_generator,
    "function": lambda: rest,
    "data": data,
}


def handle(job: Job) -> object:
    match ask(job.transaction_id):
        case "fail":
            raise RuntimeError("declined \ud800")
        case "dead":
            raise DeadLetter("hopeless")
        case "later":
            raise RetryLater(0.3)
        case "await loss":
            job.lease_lost.wait()
            ask(f"lost {job.partition}")
        case kind if kind in DEFERRED:
            return DEFERRED[kind]()
    return None


worker = Worker("q/é", handle, group="g", concurrency=int(CONCURRENCY), lease_seconds=int(LEASE_SECONDS))
signal.signal(signal.SIGTERM, lambda *_: worker.stop())
worker.run()
