"""The calls of the Python client that Celery has too, with threads or with asyncio."""

import asyncio
import signal
from collections.abc import Callable
from typing import Any

import queend
from rounds import HOUR, Data, Handler, Round, Row


class Queend:
    def __init__(self, address: str, is_async: bool) -> None:
        self.setup = f"clients/python with its defaults and {'asyncio' if is_async else 'threads'}"
        self._is_async = is_async
        self._blocking = queend.Client(f"http://{address}")
        self._measured: Any = queend.AsyncClient(f"http://{address}") if is_async else self._blocking

    def work(self, r: Round, handle: Handler, ready: Callable[[], None]) -> None:
        async def on_loop(job: queend.AsyncJob[Data, Any]) -> Any:
            pending: Any = handle(job, job.data)
            return await pending

        handler = on_loop if self._is_async else lambda job: handle(job, job.data)
        worker = self._measured.jobs(r.queue).worker(handler, concurrency=r.callers)
        signal.signal(signal.SIGTERM, lambda *_: worker.stop())
        ready()
        if self._is_async:
            asyncio.run(worker.run())
        else:
            worker.run()

    def rows(self, r: Round) -> dict[str, Row]:
        jobs = self._measured.jobs(r.queue)
        stored, following = self._blocking.jobs(r.queue), self._blocking.jobs(r.next)

        def push(n: int) -> str:
            return stored.push(r.data(n)).id

        def status(id: str) -> queend.JobStatus[Any]:
            return stored.job(id).status()

        def has_follow_up(n: int, id: str) -> bool:
            return status(id).state == "completed" and following.job(r.key(n)).status().state == "waiting"

        def give_up(*_: object) -> None:
            raise queend.DeadLetter("it cannot be done")

        def progress(job: Any, _: Data) -> None:
            for step in (1, 2, 3):
                job.progress(step)

        async def progress_async(job: Any, _: Data) -> None:
            for step in (1, 2, 3):
                await job.progress(step)

        def result(n: int, _: None) -> object:
            return jobs.push(r.data(n)).result()

        async def result_async(n: int, _: None) -> object:
            return await (await jobs.push(r.data(n))).result()

        return {
            "push": Row(call=lambda n, _: jobs.push(r.data(n)), check=lambda _, job: status(job.id).state == "waiting"),
            "push-delayed": Row(
                call=lambda n, _: jobs.push(r.data(n), delay=HOUR),
                check=lambda _, job: status(job.id).state == "scheduled",
            ),
            "push-many": Row(
                call=lambda n, _: jobs.push_many(r.many(n)),
                check=lambda n, pushed: status(pushed[n % r.batch].id).state == "waiting",
            ),
            "work": Row(before=push, work=lambda *_: None, check=lambda _, id: status(id).state == "completed"),
            "work-result": Row(
                before=push, work=lambda _, data: {"n": data["n"]}, check=lambda n, id: status(id).result == {"n": n}
            ),
            "work-follow-up": Row(
                before=push,
                work=lambda job, data: job.complete(push=[following.message(data, id=r.key(data["n"]))]),
                check=has_follow_up,
            ),
            "work-progress": Row(
                before=push,
                work=progress_async if self._is_async else progress,
                check=lambda _, id: bool(status(id).progress == 3),
            ),
            "work-fail": Row(before=push, work=give_up, check=lambda _, id: status(id).state == "failed"),
            "result": Row(
                beside=lambda _, data: {"n": data["n"]},
                call=result_async if self._is_async else result,
                check=lambda n, result: bool(result == {"n": n}),
            ),
            "status": Row(
                reads=True,
                before=push,
                call=lambda _, id: jobs.job(id).status(),
                check=lambda _, found: bool(found.state == "waiting"),
            ),
            "cancel": Row(
                before=push,
                call=lambda _, id: jobs.job(id).cancel(),
                check=lambda _, job: status(job.id).state == "cancelled",
            ),
        }
