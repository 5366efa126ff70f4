import asyncio
import contextlib
import json
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from dataclasses import make_dataclass
from queue import SimpleQueue

import aiohttp
import pytest
from conftest import failure_of, refusal, until
from opentelemetry import baggage, context, trace
from opentelemetry.sdk.trace import TracerProvider

import queend
from queend import _engine


def test_the_end_of_a_handler_decides_the_outcome(jobs, work, caplog):
    def handle(job):
        if job.data == "later" and job.attempt < 4:
            raise queend.RetryLater(0.01)
        if job.data == "dead":
            raise queend.DeadLetter("hopeless")
        if job.data == "exit":
            raise SystemExit("declined")
        return {"attempt": job.attempt}

    later, dead, exits = jobs.push_many(["later", "dead", "exit"])
    work(jobs.worker(handle))
    assert later.result(20) == {"attempt": 4}
    assert "hopeless" in str(failure_of(dead))
    assert "SystemExit: declined" in str(failure_of(exits))
    assert [bool(record.exc_info) for record in caplog.records if dead.id in record.message] == [False]
    assert (dead.status().attempts, exits.status().attempts) == (1, 2)


def test_returned_work_runs_and_gives_the_result(jobs, work):
    work(jobs.worker(lambda job: {"all": [asyncio.sleep(0, result=1), (n for n in (2, 3))]}))
    assert jobs.push(0).result(20) == {"all": [1, [2, 3]]}


def test_work_in_a_dataclass_runs_and_only_a_function_counts_as_work_left_undone(jobs, work):
    class Model:
        def __call__(self): ...

    values = [lambda: make_dataclass("Box", ["value"])(asyncio.sleep(0, result=1)), Model, lambda: print]
    work(jobs.worker(lambda job: values[job.data]()))
    box, model, function = jobs.push_many(range(3))
    assert (box.result(20), model.result(20)) == ({"value": 1}, None)
    assert "instead of calling it" in str(failure_of(function))


@pytest.mark.parametrize("step", [False, True])
def test_a_result_that_cannot_be_stored_is_left_out(client, jobs, work, caplog, step):
    deep = []
    for _ in range(600):  # only the broker refuses this
        deep = [deep]
    results = [object(), "x" * 300_000, float("inf"), deep, "fine"]
    together = threading.Barrier(len(results))

    def handle(job):
        together.wait(20)
        return job.complete(result=results[job.data], kv=[COUNT]) if step else results[job.data]

    *bad, good = jobs.push_many(range(len(results)))
    work(jobs.worker(handle))
    assert good.result(20) == "fine"
    for handle in bad:
        assert handle.result(20) is None
        until(lambda id=handle.id: f"{id}' is completed without its result" in caplog.text)
    assert not step or client.keys("steps").get("count").value == len(results)


@pytest.mark.parametrize("step", [False, True])
def test_a_result_waits_for_a_full_disk_under_its_lease(proxy, jobs, work, step):
    full = refusal(507, "storage_full")
    proxy.serve = lambda path, body, forward: full if b"large" in body else forward()

    def handle(job):
        result = [job.data, job.attempt]
        return job.complete(result=result) if step else result

    large, small = jobs.push_many(["large", "small"])
    work(queend.Client(proxy.url).queue("jobs").worker(handle, lease_seconds=2))
    assert small.result(20) == ["small", 1]
    time.sleep(2.5)
    proxy.serve = lambda path, body, forward: forward()
    assert large.result(20) == ["large", 1]


@pytest.mark.parametrize("step", [False, True])
def test_a_shutdown_ends_the_wait_for_a_full_disk(proxy, jobs, work, step):
    def serve(path, body, forward):
        if "/pop/" in path and job.status().state != "waiting":
            return None  # the proxy would keep this pop open after the worker has hung up
        return (worker.stop() or refusal(507)) if b"large" in body else forward()

    proxy.serve = serve
    jobs.declare(options={"retryLimit": 0})
    job = jobs.push(1)
    queue = queend.Client(proxy.url).queue("jobs")
    worker = queue.worker(lambda job: job.complete(result="large") if step else "large")
    work(worker).result(10)
    assert job.status().state == ("retrying" if step else "completed")


@pytest.mark.parametrize("kind", ["thread", "async"])
def test_a_handler_that_blocks_keeps_its_lease(jobs, work, kind):
    def block(job):
        time.sleep(3)
        return [job.attempt, job.stop_reason]

    async def block_loop(job):
        return block(job)

    work(jobs.worker(block if kind == "thread" else block_loop, lease_seconds=2))
    assert jobs.push(1).result(20) == [1, None]


def test_progress_is_visible_and_reports_a_cancel(jobs, work):
    reported = threading.Event()

    def handle(job):
        while True:
            job.progress({"percent": 40})
            reported.set()

    job = jobs.push(1, partition="p")
    work(jobs.worker(handle, name="w1"))
    assert reported.wait(20)
    status = job.status()
    assert (status.state, status.progress, status.worker) == ("running", {"percent": 40}, "w1")
    job.cancel()
    assert failure_of(job).state == "cancelled"


@pytest.mark.parametrize("reason", ["cancelled", "timeout", "lost", "shutdown"])
@pytest.mark.parametrize("kind", ["thread", "async"])
def test_a_handler_learns_why_it_should_stop(proxy, jobs, work, kind, reason):
    events = SimpleQueue()

    def wait(job):
        job.raise_if_stopping()
        events.put("started")
        job.stopping.wait(20)
        events.put(job.stop_reason)
        job.raise_if_stopping()

    async def sleep(job):
        events.put("started")
        try:
            await asyncio.sleep(20)
        finally:
            events.put(job.stop_reason)

    jobs.declare(options={"retryLimit": 0, "maxRunSeconds": int(reason == "timeout")})
    job = jobs.push(1)
    queue = queend.Client(proxy.url).queue("jobs")
    worker = queue.worker(wait if kind == "thread" else sleep, concurrency=1, lease_seconds=2)
    run = work(worker)
    assert events.get(timeout=20) == "started"
    if reason == "cancelled":
        job.cancel()
    if reason == "lost":
        proxy.serve = lambda path, body, forward: None if "/lease/" in path else forward()
    if reason == "shutdown":
        worker.stop(0.1)
    assert events.get(timeout=10) == reason
    if reason == "shutdown":
        run.result(20)
        assert job.status().state == "retrying"
    elif reason != "lost":
        assert failure_of(job).state == {"cancelled": "cancelled", "timeout": "failed"}[reason]


def test_a_shutdown_hands_back_the_job_of_a_handler_that_does_not_stop(jobs, work):
    release = threading.Event()
    job = jobs.push(1)
    worker = jobs.worker(lambda job: worker.stop(0) or release.wait(20))
    work(worker).result(10)
    assert job.status().state == "retrying"
    release.set()


def test_a_worker_that_is_stopped_before_it_runs_returns(jobs):
    worker = jobs.worker(print)
    worker.stop()
    worker.run()
    with pytest.raises(RuntimeError, match="only once"):
        worker.run()


def test_cancelling_an_async_worker_finishes_its_jobs(jobs):
    async def main():
        async def handle(job):
            running.cancel()
            await asyncio.sleep(0.5)
            return "finished"

        running = asyncio.create_task(queend.AsyncClient().queue("jobs").worker(handle).run())
        await running

    job = jobs.push(1)
    with pytest.raises(asyncio.CancelledError):
        asyncio.run(main())
    assert job.status().result == "finished"


COUNT = {"op": "incr", "ns": "steps", "key": "count", "delta": 1, "forever": True}
UNMET = {"op": "check", "ns": "ns", "key": "k", "expect": 1, "required": True}


@pytest.mark.parametrize("lost", ["request", "response"])
@pytest.mark.parametrize("partitions", [[None] * 3, ["a", "b", "a"]])
def test_a_step_is_taken_once_after_a_loss(proxy, client, jobs, work, lost, partitions):
    seen = set()

    def lose_first(path, body, forward):
        if not path.endswith("/transaction"):
            return forward()
        job = json.loads(body)["operations"][0]["transactionId"]
        if job in seen:
            return forward()
        seen.add(job)
        if lost == "response":
            forward()
        return None

    outcomes = SimpleQueue()

    def handle(job):
        time.sleep(job.data / 5)  # so the lease that they share outlives the first step
        job.complete(result=job.attempt, kv=[COUNT])
        outcomes.put("ok")
        raise RuntimeError("too late to matter")

    proxy.serve = lose_first
    handles = [jobs.push(n, partition=partition) for n, partition in enumerate(partitions)]
    work(queend.Client(proxy.url).queue("jobs").worker(handle))
    assert [outcomes.get(timeout=20) for _ in handles] == ["ok"] * 3
    assert [handle.result(20) for handle in handles] == [1] * 3
    assert client.keys("steps").get("count").value == 3


def test_a_job_whose_step_has_an_unknown_outcome_is_not_completed_without_it(proxy, client, jobs, work):
    def handle(job):
        proxy.serve = lambda path, body, forward: None if job.attempt == 1 and "/transaction" in path else forward()
        with contextlib.suppress(queend.OutcomeUnknown):
            job.complete(kv=[COUNT])

    work(queend.Client(proxy.url).queue("jobs").worker(handle, lease_seconds=2))
    jobs.push(1).result(20)
    assert client.keys("steps").get("count").value == 1


@pytest.mark.filterwarnings("ignore:.*never awaited")
def test_a_step_that_is_not_awaited_still_decides_the_outcome(client, jobs):
    def handle(job):
        job.complete(kv=job.data)

    async def main():
        worker = queend.AsyncClient().queue("jobs").worker(handle)
        running = asyncio.create_task(worker.run())
        await asyncio.gather(*(asyncio.to_thread(job.result, 20) for job in handles), return_exceptions=True)
        worker.stop()
        await running

    handles = jobs.push_many([[COUNT], [COUNT, UNMET]])
    asyncio.run(main())
    assert [job.status().state for job in handles] == ["completed", "failed"]
    assert client.keys("steps").get("count").value == 1


@pytest.mark.parametrize("call", [lambda job: job.progress(1), lambda job: job.complete()])
def test_an_async_handler_behind_a_plain_function_is_explained(jobs, work, call):
    async def handle(job):
        await call(job)

    work(jobs.worker(lambda job: handle(job)))
    assert "async def" in str(failure_of(jobs.push(1)))


def test_an_error_after_a_step_is_not_logged_as_a_failure(jobs, work, caplog):
    jobs.push(1)
    worker = jobs.worker(lambda job: worker.stop() or job.complete() or 1 / 0)
    work(worker).result(20)
    assert "ZeroDivisionError" in caplog.text
    assert "failed" not in caplog.records[0].message


def test_a_job_is_not_completed_without_a_step_that_has_failed(jobs, work):
    async def handle(job):
        step = asyncio.create_task(job.complete(kv=[UNMET]))
        await asyncio.wait([step])
        assert step.exception()

    work(jobs.worker(handle))
    assert "does not exist" in str(failure_of(jobs.push(1)))


def test_a_step_that_is_refused_changes_nothing(client, jobs, work):
    out = client.queue("out")
    out.push(1, id="taken")
    with client.lock("l", ttl=60) as released:
        pass

    def handle(job):
        with pytest.raises(queend.Duplicate):
            job.complete(push=[out.message(1, id="taken")], kv=[COUNT])
        with pytest.raises(queend.Conflict, match="lock 'l' has expired"):
            job.complete(kv=[COUNT, released.guard()])
        with pytest.raises(queend.Conflict, match="key 'k' of 'ns' does not exist"):
            job.complete(push=[out.message(1), out.message(2)], kv=[COUNT, UNMET])
        job.complete(push=[out.message(1, id="new")], kv=[COUNT], timers=[out.timer("t", 1, delay=60)])

    work(jobs.worker(handle))
    assert jobs.push(1).result(20) is None
    assert client.keys("steps").get("count").value == 1
    assert out.job("new").status().state == "waiting"


@pytest.mark.parametrize("kind", ["thread", "async"])
def test_a_handler_continues_the_trace_of_its_push(jobs, work, kind):
    def trace_id(job):
        return hex(trace.get_current_span().get_span_context().trace_id)

    async def async_trace_id(job):
        await asyncio.sleep(0)
        return trace_id(job)

    with TracerProvider().get_tracer("test").start_as_current_span("request"):
        traced = jobs.push(1)
        expected = trace_id(None)
    work(jobs.worker(trace_id if kind == "thread" else async_trace_id, concurrency=1))
    assert traced.result(20) == expected != "0x0"
    assert jobs.push(2).result(20) == "0x0"


def test_a_job_without_a_trace_joins_no_other_and_baggage_stays_behind(queend_broker, jobs):
    def handle(job):
        return [trace.get_current_span().get_span_context().trace_id, sorted(job.headers)]

    async def main():
        queue = queend.AsyncClient().queue("jobs")
        with TracerProvider().get_tracer("test").start_as_current_span("start-up"):
            context.attach(baggage.set_baggage("user", "ann"))
            traced = await queue.push(1, headers={"tracestate": "of=another"})
            await queend_broker.drain_async(queue.worker(handle))
        return await traced.result(0)

    untraced = jobs.push(1, headers={"a": "b"})
    assert asyncio.run(main())[1] == ["traceparent"]
    assert untraced.result(0) == [0, ["a"]]


@pytest.mark.parametrize("kind", ["thread", "async"])
def test_a_rollback_that_the_handler_has_caught_completes_the_job(jobs, work, kind):
    def handle(job):
        with contextlib.suppress(queend.Conflict):
            job.complete(kv=[UNMET])
        return job.attempt

    async def handle_async(job):
        with contextlib.suppress(queend.Conflict):
            await job.complete(kv=[UNMET])
        return job.attempt

    work(jobs.worker(handle if kind == "thread" else handle_async))
    assert jobs.push(1).result(20) == 1


@pytest.mark.filterwarnings("ignore:.*never awaited")
def test_calls_that_are_not_awaited_keep_their_order(proxy, jobs, work):
    routes = []

    def serve(path, body, forward):
        if path.endswith("/progress"):
            time.sleep(0.1)
        answer = forward()
        routes.append(path.rpartition("/")[2])
        return answer

    async def handle(job):
        for percent in range(101):
            job.progress(percent)
        job.complete()

    proxy.serve = serve
    work(queend.Client(proxy.url).queue("jobs").worker(handle))
    handle = jobs.push(1)
    handle.result(20)
    assert handle.status().progress == 100
    assert routes.count("progress") < 10


def test_handlers_that_hang_give_up_their_places_until_the_worker_stops(jobs):
    release = threading.Event()
    handlers = {"hang": queend.Handler(lambda job: release.wait(), retries=0, timeout=0.1), None: lambda job: job.data}
    with ThreadPoolExecutor() as pool:
        try:
            run = pool.submit(jobs.worker(handlers, concurrency=2).run)
            error = str(failure_of(jobs.push(1, name="hang")))
            assert "TimeoutError: the job has timed out" in error
            assert error.splitlines()[-1].startswith(f"    at <lambda> ({__file__}:")
            assert [handle.result(20) for handle in jobs.push_many(range(5))] == list(range(5))
            last = jobs.push(1, name="hang")
            assert isinstance(run.exception(20), queend.WorkerStuck)
            assert last.status().state == "failed"
        finally:
            release.set()


def test_a_job_behind_a_handler_that_blocks_the_loop_is_not_charged_for_its_time(jobs, work):
    runs = []

    async def block(job):
        runs.append(job.data)
        time.sleep(0.9)

    jobs.declare(options={"retryLimit": 0, "maxRunSeconds": 2})
    handles = jobs.push_many(range(4))
    work(jobs.worker(block))
    assert [handle.result(20) for handle in handles] == [None] * 4
    assert sorted(runs) == list(range(4))


@pytest.mark.parametrize("when", ["at once", "after its cancel"])
def test_a_handler_that_blocks_the_loop_for_ever_ends_its_worker(jobs, when):
    started = threading.Event()
    release = threading.Event()

    async def hang(job):
        started.set()
        with contextlib.suppress(asyncio.CancelledError):
            await asyncio.sleep(0 if when == "at once" else 60)
        release.wait()

    async def wait(job):
        await asyncio.sleep(60)

    worker = jobs.worker({"hang": queend.Handler(hang, retries=0, timeout=0.1), None: wait}, lease_seconds=2)
    jobs.declare(options={"retryLimit": 0})
    others = [jobs.push(1)]
    hung = jobs.push(1, name="hang")
    with ThreadPoolExecutor() as pool:
        try:
            run = pool.submit(worker.run)
            assert started.wait(20)
            time.sleep(0.5)
            others.append(jobs.push(2))
            assert isinstance(run.exception(10), queend.WorkerStuck)
        finally:
            release.set()
            worker.stop(0)
    assert "at hang (" in str(failure_of(hung))
    assert [other.status().state for other in others] == ["retrying"] * 2


@pytest.mark.parametrize("where", ["handler", "task"])
def test_a_loop_that_stays_blocked_ends_its_worker_without_any_timeout(jobs, monkeypatch, where):
    monkeypatch.setattr(_engine, "BLOCKED_LEASES", 1)
    waiting = asyncio.Event()
    release = threading.Event()

    async def block():
        release.wait()

    async def hang(job):
        await waiting.wait()
        await (block() if where == "handler" else asyncio.create_task(block()))

    async def wait(job):
        waiting.set()
        await asyncio.sleep(60)

    worker = jobs.worker({"hang": queend.Handler(hang, retries=0), None: wait}, lease_seconds=2)
    other = jobs.push(1)
    hung = jobs.push(1, name="hang")
    with ThreadPoolExecutor() as pool:
        try:
            assert isinstance(pool.submit(worker.run).exception(10), queend.WorkerStuck)
        finally:
            release.set()
            worker.stop(0)
    assert "at hang (" in str(failure_of(hung))
    assert other.status().state == "retrying"
    assert ("TimeoutError" in str(other.status().error)) == (where == "task")


def test_a_handler_may_block_the_loop_until_its_own_timeout(jobs, work, monkeypatch):
    monkeypatch.setattr(_engine, "BLOCKED_LEASES", 0.2)

    async def block(job):
        time.sleep(1.5)
        return "done"

    work(worker := jobs.worker({None: queend.Handler(block, retries=0, timeout=20)}, lease_seconds=2))
    assert [handle.result(20) for handle in jobs.push_many(range(2))] == ["done"] * 2
    assert not worker._done.done()


def test_async_work_that_ends_late_because_others_block_the_loop_is_completed(jobs, work):
    arrived = []
    together = asyncio.Event()

    async def block(job):
        arrived.append(job)
        if len(arrived) == len(handles):
            together.set()
        await together.wait()
        time.sleep(0.6)

    handles = jobs.push_many(range(7))
    work(jobs.worker({None: queend.Handler(block, retries=0, timeout=1)}, lease_seconds=2))
    assert [handle.result(20) for handle in handles] == [None] * 7


@pytest.mark.parametrize("ignores", [False, True])
def test_a_timeout_is_stored_and_logged_with_the_place_where_the_handler_waits(jobs, work, caplog, ignores):
    ended = threading.Event()

    async def fetch():
        with contextlib.suppress(asyncio.CancelledError if ignores else ()):
            await asyncio.sleep(20)
        await asyncio.sleep(2)
        raise RuntimeError("too late to matter")

    async def slow(job):
        asyncio.current_task().add_done_callback(lambda _: ended.set())
        await fetch()

    work(jobs.worker({"slow": queend.Handler(slow, retries=0, timeout=0.1)}))
    failure_of(handle := jobs.push(1, name="slow", id="a"))
    heading, *frames = handle.status().error.splitlines()
    assert heading == "TimeoutError: the job has timed out"
    assert [frame.split()[1] for frame in frames] == ["sleep", "fetch", "slow"]
    assert ended.wait(20)
    logged = [record.message for record in caplog.records if record.exc_info]
    assert logged == ["job 'a' failed (queue 'jobs', name 'slow', attempt 1)"]


def test_a_failure_just_before_a_shutdown_is_not_charged(jobs, work):
    def handle(job):
        threading.Timer(0.02, worker.stop).start()
        raise RuntimeError("the child was killed")

    jobs.declare(options={"retryLimit": 0})
    job = jobs.push(1)
    worker = jobs.worker(handle)
    work(worker).result(20)
    assert job.status().state == "retrying"


def test_async_handlers_can_share_a_session_of_an_http_library(queend_broker, jobs, work):
    sessions = []

    async def handle(job):
        if not sessions:
            sessions.append(aiohttp.ClientSession())
        if job.data == "close":
            return await sessions[0].close()
        async with sessions[0].get(f"{queend_broker.url}/health") as response:
            return response.status

    work(jobs.worker(handle))
    assert [jobs.push(data).result(20) for data in (1, 2, "close")] == [200, 200, None]
