"""Named jobs, tasks, and the types that their arguments and results may have."""

import asyncio
import multiprocessing
import subprocess
import sys
import threading
from concurrent.futures import ProcessPoolExecutor
from dataclasses import dataclass
from datetime import datetime, timezone
from decimal import Decimal
from pathlib import Path
from typing import Any, TypedDict
from uuid import UUID
from zoneinfo import ZoneInfo

import pytest
from conftest import failure_of

import queend
from queend import _json


@dataclass
class Order:
    id: UUID
    eur: Decimal
    at: datetime
    items: tuple[int, ...] = ()


ORDER = Order(UUID(int=7), Decimal("12.50"), datetime(2030, 1, 2, 3, 4, 5, 6, timezone.utc), (2**70,))
ORDER_JSON = {"id": str(ORDER.id), "eur": "12.50", "at": "2030-01-02T03:04:05.000006Z", "items": [2**70]}


@queend.Client().jobs("pooled").task
def later(seconds: int):
    raise queend.RetryLater(seconds, "busy")


def test_arguments_and_results_arrive_as_their_annotations_say(client, work):
    @client.jobs("shop").task
    def bill(order: Order, note: str = "none", **extra: Decimal) -> list[Order]:
        assert (order, note, extra) == (ORDER, "none", {"tip": Decimal(1)})
        return [order]

    work(client.jobs("shop").worker())
    handle = bill.delay(ORDER, tip=Decimal(1))
    assert handle.result(20) == bill(ORDER, tip=1) == [ORDER]
    assert client.jobs("shop").job(handle.id).result() == handle.status().result == [ORDER_JSON]
    from_elsewhere = client.jobs("shop").push({"order": ORDER_JSON | {"eur": 12.5}, "tip": 1}, name="bill")
    assert from_elsewhere.result(20) == [ORDER_JSON | {"eur": "12.5"}]


def test_keys_and_precise_numbers_follow_their_annotations(jobs, work):
    @jobs.task
    def look(prices: dict[int, Decimal], ratio: float) -> dict[UUID, str]:
        return {ORDER.id: repr((str(prices[1]), ratio))}

    work(jobs.worker())
    assert look.delay({1: Decimal("2.50")}, 1).result(20) == {ORDER.id: "('2.50', 1.0)"}
    precise = _json.decode('{"prices":{"1":0.1234567890123456789012},"ratio":0.5000000000000000000001}')
    assert jobs.push(precise, name="look").result(20) == {str(ORDER.id): "('0.1234567890123456789012', 0.5)"}


def test_a_call_that_does_not_fit_is_refused_at_once_or_fails_its_job(jobs, work):
    @jobs.task(retries=0)
    def add(a: int, b=None):
        return a

    for arguments in [(), (1, 2, 3), ("1",), (1, Decimal(1))]:
        with pytest.raises(TypeError):
            add.delay(*arguments)
    assert not list(jobs.list_jobs("waiting"))
    work(jobs.worker())
    for payload, text in [({"a": 1.5}, "the argument a of add"), ([1], "must be an object"), ({"a": 1, "c": 2}, "'c'")]:
        handle = jobs.push(payload, name="add")
        assert text in str(failure_of(handle))
        assert handle.status().attempts == 1


@dataclass(eq=False)
class Line:
    qty: int = 1
    parts: "list[Line] | None" = None


@dataclass(eq=False)
class Gift(Line):
    note: str = ""


class Address(TypedDict):
    city: str


def task_of(queue, kind):
    def take(value: kind): ...

    return queue.task(retries=0)(take)


@pytest.mark.parametrize(
    ("kind", "value"),
    [
        (dict, {"eur": Decimal("1.5")}),
        (dict[str, Any], {"at": [ORDER.at]}),
        (float, 2**60 + 1),
        (Address, {"city": "Rome", "zip": 1}),
        (list[Line], [Gift(note="for you")]),
        (Any, {1: (2, 3)}),
    ],
)
def test_an_argument_that_would_change_is_refused(kind, value):
    with pytest.raises(TypeError, match="the argument value of take"):
        task_of(queend.Client().jobs("q"), kind).message(value)


@pytest.mark.parametrize(
    ("kind", "value"),
    [
        (Any, {"a": (1, 2.5, None)}),
        (tuple[float, ...], [1, 2.5]),
        (Line, Line(2, [Line()])),
        (frozenset[UUID], {ORDER.id}),
        (datetime, datetime(2030, 10, 27, 2, 30, tzinfo=ZoneInfo("Europe/Rome"))),  # this hour occurs twice
    ],
)
def test_an_argument_that_keeps_its_value_is_accepted(kind, value):
    assert task_of(queend.Client().jobs("q"), kind).message(value).queue == "q"


@pytest.mark.parametrize(
    ("kind", "value"),
    [
        (list[Line], [{"qty": 2}, {"qyt": 2}]),
        (Line | None, {"parts": [{"qyt": 2}]}),
        (dict[int, tuple[int, Address]], {"1": [1, {"city": "Rome", "qyt": 2}]}),
    ],
)
def test_an_unknown_field_fails_its_job(jobs, work, kind, value):
    task_of(jobs, kind)
    work(jobs.worker())
    assert "unknown field 'qyt'" in str(failure_of(jobs.push({"value": value}, name="take")))


def test_a_result_that_does_not_fit_fails_only_the_call_for_it(jobs, work):
    @jobs.task
    def wrong() -> str:
        return 5

    work(jobs.worker())
    handle = wrong.delay()
    with pytest.raises(TypeError, match="the result of job"):
        handle.result(20)
    assert handle.status().result == 5


def test_a_task_that_cannot_work_is_refused_where_it_is_defined(jobs):
    def first(): ...

    def second(): ...

    jobs.task(first)
    with pytest.raises(ValueError, match="another task"):
        jobs.task(name="first")(second)
    with pytest.raises(TypeError, match="by name"):
        jobs.task(lambda *numbers: None)
    with pytest.raises(TypeError, match="name="):
        jobs.task("welcome")
    with pytest.raises(ValueError, match="retries"):
        jobs.task(retries=-1)(second)


def test_a_job_that_no_handler_knows_fails(client, jobs, work):
    work(client.jobs("jobs").worker(lambda job: "plain"))
    named = jobs.push(1, name="new")
    assert "UnknownJob: this worker has no handler for 'new'" in str(failure_of(named))
    assert named.status().attempts == 2
    assert jobs.push(1, headers={"Queen:Job": "copied"}).result(20) == "plain"
    work(client.queue("all").worker(lambda job: job.name))
    assert client.queue("all").push(1, name="new").result(20) == "new"
    with pytest.raises(ValueError, match="no handler"):
        client.jobs("none").worker().run()


def test_plain_and_async_tasks_share_an_async_worker(queend_broker):
    queue = queend.AsyncClient().jobs("mixed")

    @queue.task
    def plain() -> bool:
        queend.Job.current().progress(1)
        return threading.current_thread() is threading.main_thread()

    @queue.task
    async def awaited() -> bool:
        await queend.AsyncJob.current().complete(result=threading.current_thread() is threading.main_thread())

    async def main():
        handles = [await plain.delay(), await awaited.delay()]
        await queend_broker.drain_async(queue.worker())
        return [await handle.result(0) for handle in handles]

    assert asyncio.run(main()) == [False, True]
    with pytest.raises(RuntimeError, match="no Job"):
        queend.Job.current()


def test_a_task_can_be_delayed_scheduled_and_follow_a_step(queend_broker, client):
    queue = client.jobs("q")
    seen = []

    @queue.task
    def note(text: str):
        job = queend.Job.current()
        seen.append((text, job.headers.get("h")))
        if text == "now":
            job.complete(push=[note.message("next")], timers=[queue.timer_cancellation("cancelled")])

    worker = queue.worker()
    note.options(delay=3600).delay("delayed")
    queue.schedule("timer", note.options(headers={"h": "kept"}).message("timer"), delay=7200, id="fired")
    queue.schedule("cancelled", note.message("cancelled"), delay=60)
    note.delay("now")
    for seconds, expected in [(0, ["now", "next"]), (3600, ["delayed"]), (3600, ["timer"])]:
        seen.clear()
        queend_broker.advance(seconds)
        queend_broker.drain(worker)
        assert [text for text, _ in seen] == expected
    assert (seen[0][1], queue.job("fired").status().state) == ("kept", "completed")


def test_drain_names_the_queue_that_stays_busy(queend_broker, jobs):
    jobs.push(1)
    with pytest.raises(TimeoutError, match="still jobs in jobs"):
        queend_broker.drain(jobs.worker(lambda job: job.stopping.wait() and job.raise_if_stopping()), timeout=0.2)


def test_a_task_and_its_retry_pass_through_a_process_pool():
    with ProcessPoolExecutor(1, multiprocessing.get_context("fork")) as pool:
        error = pool.submit(later, 5).exception(20)
    assert (type(error), error.delay_ms, str(error)) == (queend.RetryLater, 5000, "busy")


TYPED = """
import queend
queue = queend.Client().jobs("q")

@queue.task(retries=1)
def plain(n: int) -> str: return ""

@queue.task
async def awaited(n: int) -> bytes: return b""

reveal_type(plain.options(priority=1).delay(1).result())
reveal_type(awaited.delay(n=1).result())
plain.delay("1")
queue.push(1, dealy=1)
"""


def test_mypy_checks_the_arguments_and_knows_the_result(tmp_path):
    command = [sys.executable, "-m", "mypy", "--cache-dir", tmp_path, "-c", TYPED]
    (tmp_path / "queend").symlink_to(Path(queend.__file__).parent)
    lines = subprocess.run(command, cwd=tmp_path, text=True, capture_output=True, timeout=120).stdout.splitlines()
    assert lines[0].endswith('str"')
    assert lines[1].endswith('bytes"')
    assert [line.split(":")[1] for line in lines if ": error:" in line] == ["13", "14"]
