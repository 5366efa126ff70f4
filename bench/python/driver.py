"""Runs a worker of queend or Celery for the benchmark program: python driver.py SYSTEM HOST:PORT QUEUE GROUP

The protocol is that of ../node/driver.mjs. Each round runs in a new process, because Celery's worker starts only once.
"""

import json
import multiprocessing
import os
import platform
import signal
import sys
import threading
import time
from collections.abc import Callable
from concurrent.futures import ProcessPoolExecutor
from typing import Any

import celery
import redis

import queend

SYSTEM, ADDRESS, QUEUE, GROUP = sys.argv[1:]


class Round:
    """Measures from the first call of the handler to the last, and keeps the payloads for the benchmark's check."""

    def __init__(self, jobs: int, stop: Callable[[], None]) -> None:
        self._jobs, self._stop = jobs, stop
        self._lock = threading.Lock()
        self._payloads: list[object] = []
        self._times: list[tuple[float, float]] = []

    def handle(self, payload: object) -> None:
        with self._lock:
            self._payloads.append(payload)
            count = len(self._payloads)
            if count in (1, self._jobs):
                self._times.append((time.perf_counter(), time.process_time()))
        if count == self._jobs:
            self._stop()

    def report(self) -> dict[str, object]:
        (began, cpu_before), (ended, cpu_after) = self._times
        return {"seconds": ended - began, "cpuMicros": (cpu_after - cpu_before) * 1e6, "payloads": self._payloads}


def drain_queend(jobs: int, concurrency: int) -> dict[str, object]:
    queue: queend.Queue[object, None] = queend.Client(f"http://{ADDRESS}").queue(QUEUE, group=GROUP)
    measured = Round(jobs, lambda: worker.stop())
    worker = queue.worker(lambda job: measured.handle(job.data), concurrency=concurrency)
    worker.run()
    return measured.report()


def celery_app() -> Any:
    app = celery.Celery(broker=f"redis://{ADDRESS}")
    app.conf.update(task_default_queue=QUEUE, task_acks_late=True, task_ignore_result=True)
    return app


def drain_celery(jobs: int, concurrency: int) -> dict[str, object]:
    measured = Round(jobs, lambda: os.kill(os.getpid(), signal.SIGTERM))
    app = celery_app()

    def job(payload: object) -> None:
        measured.handle(payload)

    app.task(name="job", shared=False)(job)
    os.dup2(sys.stderr.fileno(), sys.stdout.fileno())  # the worker prints its shutdown
    alone = {"without_gossip": True, "without_mingle": True, "without_heartbeat": True}
    app.Worker(pool="solo", concurrency=1, prefetch_multiplier=concurrency, quiet=True, **alone).start()
    if left := redis.Redis.from_url(f"redis://{ADDRESS}").llen(QUEUE):
        raise RuntimeError(f"{left} jobs are not completed")
    return measured.report()


def add_to_celery(payloads: list[object]) -> dict[str, object]:
    with celery_app() as app, app.producer_or_acquire() as producer:
        for payload in payloads:
            app.send_task("job", [payload], producer=producer)
    return {}


def end_with_parent() -> None:
    """The benchmark program kills only the driver, and then waits until nothing has its output open."""

    def watch() -> None:
        if parent := multiprocessing.parent_process():
            parent.join()
            os._exit(1)

    threading.Thread(target=watch, daemon=True).start()


def main() -> None:
    versions = f"Python {platform.python_version()}"
    print(json.dumps(f"{versions}, Celery {celery.__version__}" if SYSTEM == "celery" else versions), flush=True)
    for line in sys.stdin:
        request = json.loads(line)
        if "add" in request:
            response = add_to_celery(request["add"])
        else:
            with ProcessPoolExecutor(1, multiprocessing.get_context("fork"), end_with_parent) as child:
                drain = drain_celery if SYSTEM == "celery" else drain_queend
                response = child.submit(drain, request["jobs"], request["concurrency"]).result()
        print(json.dumps(response, separators=(",", ":")), flush=True)


if __name__ == "__main__":
    main()
