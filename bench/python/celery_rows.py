"""The calls of queend_rows.py in Celery, with Redis as its broker and its result backend."""

import contextlib
import functools
import json
import warnings
from collections.abc import Callable
from typing import Any

import celery
import redis

from rounds import HOUR, Data, Handler, Round, Row


class Celery:
    setup = (
        f"Celery {celery.__version__} with its result backend, late acks and a connection for each caller; one worker "
        "with the solo pool, which prefetches a job for each caller, without events or gossip"
    )

    def __init__(self, address: str) -> None:
        url = f"redis://{address}"
        self._redis = redis.Redis.from_url(url)
        self._app = celery.Celery(broker=url, backend=url)
        self._app.conf.update(task_acks_late=True, broker_pool_limit=128)
        self._handle: Handler = lambda *_: None

        def job(task: Any, data: Data) -> object:
            return self._handle(task, data)

        self._task = self._app.task(name="job", bind=True, shared=False, throws=(ValueError,))(job)

    def work(self, r: Round, handle: Handler, ready: Callable[[], None]) -> None:
        self._handle = handle
        warnings.simplefilter("ignore", celery.exceptions.SecurityWarning)  # about running as root
        celery.signals.worker_ready.connect(lambda **_: ready(), weak=False)
        alone = {"without_gossip": True, "without_mingle": True, "without_heartbeat": True}
        solo = {"pool": "solo", "concurrency": 1, "prefetch_multiplier": r.callers}
        self._app.Worker(queues=[r.queue], quiet=True, **solo, **alone).start()

    def rows(self, r: Round) -> dict[str, Row]:
        def push(n: int, **options: object) -> str:
            """Unless its result is ignored, each push would also subscribe to that."""
            sent = self._task.apply_async([r.data(n)], queue=r.queue, ignore_result=True, **options)
            return str(sent.id)

        @functools.cache
        def waiting(queue: str) -> dict[str, Any]:
            headers = (json.loads(message)["headers"] for message in self._redis.lrange(queue, 0, -1))
            return {found["id"]: found for found in headers}

        def for_worker(n: int) -> str:
            return str(self._task.apply_async([r.data(n)], queue=r.queue).id)

        def push_many(n: int, _: None) -> list[str]:
            signatures = (self._task.s(data).set(queue=r.queue, ignore_result=True) for data in r.many(n))
            return [sent.id for sent in celery.group(signatures).apply_async().results]

        def follow_up(task: Any, data: Data) -> None:
            task.apply_async([data], queue=r.next, task_id=r.key(data["n"]), ignore_result=True)

        def progress(task: Any, _: Data) -> None:
            for step in (1, 2, 3):
                task.update_state(state="PROGRESS", meta=step)

        def give_up(*_: object) -> None:
            raise ValueError("it cannot be done")

        def cancel(_: int, id: str) -> str:
            """A revoke is only a broadcast, which a worker stores. One that has just started may miss it."""
            sent = self._app.AsyncResult(id)
            while True:
                sent.revoke()
                with contextlib.suppress(celery.exceptions.TimeoutError):
                    sent.get(timeout=2, propagate=False)
                    return id

        def state(id: str) -> str:
            return str(self._app.AsyncResult(id).state)

        def started(n: int) -> str:
            """Celery reports every unknown ID as pending, which would prove nothing."""
            self._app.backend.mark_as_started(r.key(n))
            return r.key(n)

        return {
            "push": Row(call=lambda n, _: push(n), check=lambda _, id: id in waiting(r.queue)),
            "push-delayed": Row(
                call=lambda n, _: push(n, countdown=HOUR), check=lambda _, id: bool(waiting(r.queue)[id]["eta"])
            ),
            "push-many": Row(call=push_many, check=lambda n, ids: ids[n % r.batch] in waiting(r.queue)),
            "work": Row(before=for_worker, work=lambda *_: None, check=lambda _, id: state(id) == "SUCCESS"),
            "work-result": Row(
                before=for_worker,
                work=lambda _, data: {"n": data["n"]},
                check=lambda n, id: bool(self._app.AsyncResult(id).result == {"n": n}),
            ),
            "work-follow-up": Row(
                before=for_worker,
                work=follow_up,
                check=lambda n, id: state(id) == "SUCCESS" and r.key(n) in waiting(r.next),
            ),
            # The result would overwrite the progress, so these tasks store none.
            "work-progress": Row(
                before=push, work=progress, check=lambda _, id: bool(self._app.AsyncResult(id).info == 3)
            ),
            "work-fail": Row(before=for_worker, work=give_up, check=lambda _, id: state(id) == "FAILURE"),
            "result": Row(
                beside=lambda _, data: {"n": data["n"]},
                call=lambda n, _: self._task.apply_async([r.data(n)], queue=r.queue).get(),
                check=lambda n, result: bool(result == {"n": n}),
            ),
            "status": Row(
                reads=True,
                before=started,
                call=lambda _, id: state(id),
                check=lambda _, found: bool(found == "STARTED"),
            ),
            "cancel": Row(
                before=lambda n: self._task.apply_async([r.data(n)], queue=r.next, ignore_result=True).id,
                beside=lambda *_: None,  # it does not read that queue
                call=cancel,
                check=lambda _, id: state(id) == "REVOKED",
            ),
        }
