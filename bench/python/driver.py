"""Makes the calls of a client library for the benchmark program: python driver.py queend|asyncio|celery HOST:PORT

The package comment of ../internal/driver describes the protocol, and the rows in queend_rows.py and celery_rows.py.
Each worker runs in a new process, because that of Celery starts only once and needs the main thread.
"""

import asyncio
import inspect
import itertools
import json
import multiprocessing
import os
import platform
import sys
import threading
import time
import traceback
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from multiprocessing.connection import Connection
from typing import Any

from rounds import Data, Library, Round, Row

NAME, ADDRESS = sys.argv[1:]
PREPARERS = 16
THREADS = ThreadPoolExecutor(1024)  # they last for all rounds, because Celery has connections for each
PROCESSES = multiprocessing.get_context("forkserver")  # a fork of this process could inherit a lock that is held

Timing = dict[str, float]


def connect() -> Library:
    if NAME == "celery":
        from celery_rows import Celery

        return Celery(ADDRESS)
    from queend_rows import Queend

    return Queend(ADDRESS, is_async=NAME == "asyncio")


def stopwatch() -> Callable[[], Timing]:
    began, cpu = time.perf_counter(), time.process_time()
    return lambda: {"seconds": time.perf_counter() - began, "cpuMicros": (time.process_time() - cpu) * 1e6}


def in_threads(count: int, callers: int, call: Callable[[int], object]) -> list[Any]:
    """Calls a function with each number below count, from a number of callers."""
    returned: list[Any] = [None] * count
    numbers = iter(range(count))

    def caller() -> None:
        for n in numbers:
            returned[n] = call(n)

    for running in [THREADS.submit(caller) for _ in range(callers)]:
        running.result()
    return returned


async def in_tasks(count: int, callers: int, call: Callable[[int], Any]) -> list[Any]:
    returned: list[Any] = [None] * count
    numbers = iter(range(count))

    async def caller() -> None:
        for n in numbers:
            returned[n] = await call(n)

    await asyncio.gather(*(caller() for _ in range(callers)))
    return returned


def run_worker(r: Round, parent: Connection) -> None:
    """Reports when it is ready. A measured worker then waits for a message, and sends its timing after the last job.

    One that runs beside the calls gets two messages, and sends its CPU time between them.
    """
    library = connect()
    row = library.rows(r)[r.call]
    handler = row.work or row.beside
    assert handler
    seen: list[int] = []
    watches: list[Callable[[], Timing]] = []  # several threads may begin at once, and the first counts
    ended = itertools.count(1)

    def begin(data: Data) -> None:
        if not seen:
            watches.append(stopwatch())
        seen.append(data["n"])

    def end() -> None:
        if next(ended) == r.count and row.work:
            parent.send(watches[0]())

    def handle(job: object, data: Data) -> object:
        begin(data)
        try:
            return handler(job, data)
        finally:
            end()

    async def handle_async(job: object, data: Data) -> object:
        begin(data)
        try:
            returned = handler(job, data)
            return await returned if inspect.isawaitable(returned) else returned
        finally:
            end()

    def ready() -> None:
        parent.send(None)
        if row.work:
            parent.recv()
        else:
            threading.Thread(target=report_cpu, daemon=True).start()

    def report_cpu() -> None:
        parent.recv()
        read = stopwatch()
        parent.recv()
        parent.send(read())

    library.work(r, handle_async if NAME == "asyncio" else handle, ready)
    assert not row.work or sorted(seen) == list(range(r.count)), "a job has not run exactly once"


class Worker:
    """The process of a worker, which run_worker describes."""

    def __init__(self, r: Round) -> None:
        self.pipe, theirs = PROCESSES.Pipe()
        self._process = PROCESSES.Process(target=run_worker, args=(r, theirs))
        self._process.start()
        theirs.close()
        self.pipe.recv()

    def ask(self) -> Any:
        self.pipe.send(None)
        return self.pipe.recv()

    def stop(self) -> None:
        self._process.terminate()
        self._process.join()
        assert self._process.exitcode == 0, f"the worker has ended with code {self._process.exitcode}"


def steps(r: Round, row: Row, loop: asyncio.AbstractEventLoop) -> Iterator[object]:
    """Yields the response to each step of a round."""
    stored = r.sample if row.reads else r.count
    values = in_threads(stored, PREPARERS, row.before) if row.before else [None] * stored
    worker = Worker(r) if row.work or row.beside else None
    yield {}

    def call(n: int) -> object:
        assert row.call
        return row.call(n % stored, values[n % stored])

    if worker and row.work:
        yield worker.ask()
    else:
        if worker:
            worker.pipe.send(None)
        read = stopwatch()
        if NAME == "asyncio":
            values = loop.run_until_complete(in_tasks(r.count, r.callers, call))
        else:
            values = in_threads(r.count, r.callers, call)
        timing = read()
        timing["cpuMicros"] += worker.ask()["cpuMicros"] if worker else 0
        yield timing

    if worker:
        worker.stop()
    checked = min(r.sample, r.count)
    for n in (i * (r.count - 1) // (checked - 1) for i in range(checked)):
        assert row.check(n % stored, values[n]), f"call {n} has not had its effect"
    yield {}


def main() -> None:
    responses = open(os.dup(sys.stdout.fileno()), "w", buffering=1)  # noqa: SIM115
    os.dup2(sys.stderr.fileno(), sys.stdout.fileno())  # so no worker prints into the responses, or keeps them open
    PROCESSES.set_forkserver_preload(["celery.apps.worker", "celery_rows"] if NAME == "celery" else ["queend_rows"])
    library, loop = connect(), asyncio.new_event_loop()
    setup = f"Python {platform.python_version()}, {library.setup}"
    print(json.dumps({"setup": setup, "calls": list(library.rows(Round()))}), file=responses)
    for line in sys.stdin:
        if request := json.loads(line):
            r = Round(**request)
            current = steps(r, library.rows(r)[r.call], loop)
        print(json.dumps(next(current)), file=responses)


if __name__ == "__main__":
    try:
        main()
    except Exception as error:
        print(repr(error), traceback.format_exc(), sep="\n", file=sys.stderr, flush=True)
        os._exit(1)  # without waiting for callers or a worker
