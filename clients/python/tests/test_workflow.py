import asyncio
import contextlib
import itertools
import subprocess
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from datetime import date

import pytest
from conftest import failure_of, refusal, until

import queend

HOUR = 3600


class Blocking:
    """Gives a Job the methods of an AsyncJob, so that one handler serves as the test of both."""

    def __init__(self, job):
        self._job = job

    def __getattr__(self, name):
        async def call(*args, **kwargs):
            return member(*args, **kwargs)

        member = getattr(self._job, name)
        return call if name in ("step", "sleep", "event", "children", "restart") else member


@pytest.fixture(params=["threads", "asyncio"])
def kind(request):
    """Returns an async handler as it is, or as a plain function."""

    def in_thread(handler):
        def handle(job):
            try:
                handler(Blocking(job)).send(None)
            except StopIteration as end:
                return end.value

        return handle

    return in_thread if request.param == "threads" else lambda handler: handler


def reaches(handle, state):
    until(lambda: handle.status().state == state)


def waits_at(handle, name):
    until(lambda: any(entry.name == name for entry in handle.journal()))
    reaches(handle, "suspended")


def entries(handle):
    return [f"{entry.kind} {entry.name}" for entry in handle.journal()]


def dead_letter(handle):
    failure = failure_of(handle)
    assert (failure.state, handle.status().attempts) == ("failed", 1)
    return str(failure)


def test_a_step_gives_the_same_value_in_a_replay_and_keeps_its_key(jobs, work, kind):
    seen, keys = [], []

    def flaky(key):
        keys.append(key)
        assert len(keys) == 2

    async def handle(job):
        for i, value in enumerate([{"on": date(2030, 1, 31), "pair": (1, 2**70)}, None, 0, ""]):
            seen.append(await job.step(f"value {i}", lambda _, value=value: value if job.attempt == 1 else "again"))
        await job.step("flaky", flaky)

    work(jobs.worker(kind(handle)))
    jobs.push(1).result(20)
    assert seen == 2 * [{"on": "2030-01-31", "pair": [1, 2**70]}, None, 0, ""]
    assert keys[0] == keys[1] and keys[0][36:] == ":flaky"


def test_the_finished_steps_of_a_killed_worker_do_not_run_again(jobs, work, kind):
    program = """if True:
        import os, queend
        def handle(job):
            job.step("a", lambda _: "first")
            job.step("b", lambda _: os.kill(os.getpid(), 9))
        queend.Client().jobs("jobs").worker(handle, lease_seconds=1).run()"""

    async def handle(job):
        return [await job.step(name, lambda _: "second") for name in "ab"]

    job = jobs.push(1)
    assert subprocess.run([sys.executable, "-c", program], timeout=60).returncode == -9
    work(jobs.worker(kind(handle)))
    assert job.result(20) == ["first", "second"]


def test_a_worker_without_its_lease_records_nothing_and_sends_no_ack(queend_broker, jobs, proxy, work, kind):
    stale, acks = [], []

    def serve(path, body, forward):
        if path.endswith("/steps") and b'"value":1' in body:
            queend_broker.advance(HOUR)
            reaches(job, "completed")
        acks.extend([path] * ("/ack" in path))
        return forward()

    async def handle(job):
        try:
            return await job.step("a", lambda _: job.attempt)
        except (queend.Stopped, asyncio.CancelledError):
            stale.append(job.stop_reason)

    proxy.serve = serve
    job = jobs.push(1)
    worker = queend.Client(proxy.url).jobs("jobs").worker(kind(handle))
    running = work(worker)
    assert until(lambda: stale) == ["lost"]
    worker.stop()
    running.result(20)
    assert ([entry.value for entry in job.journal()], job.result(0), len(acks)) == ([2], 2, 1)


def test_every_request_may_lose_its_response(jobs, proxy, work, kind, caplog):
    effects, seen = [], set()

    def serve(path, body, forward):
        answer = forward()
        if not path.partition("?")[0].endswith(("/steps", "/suspend", "/events")) or body in seen:
            return answer
        seen.add(body)
        if "/events" in path:
            reaches(job, "completed")

    async def handle(job):
        if job.data == "child":
            return "small"
        await job.step("a", effects.append)
        return [await job.children("c", [jobs.message("child")]), (await job.event("go")).value]

    proxy.serve = serve
    lossy = queend.Client(proxy.url).jobs("jobs")
    work(lossy.worker(kind(handle)))
    job = jobs.push("parent")
    waits_at(job, "go")
    lossy.job(job.id).send("go", 7)
    assert (job.result(20), len(effects), len(job.journal())) == ([["small"], 7], 1, 6)
    assert (len(list(jobs.list_jobs("completed"))), caplog.messages) == (2, [])


def test_a_step_outlasts_a_full_disk_and_is_handed_back_at_a_stop(jobs, proxy, work, kind):
    effects, refusals = [], [1]

    def serve(path, body, forward):
        return refusal(507) if path.endswith("/steps") and refusals and refusals.pop() else forward()

    async def handle(job):
        await job.step("a", effects.append)

    proxy.serve = serve
    worker = queend.Client(proxy.url).jobs("jobs").worker(kind(handle))
    running = work(worker)
    jobs.push(1).result(20)
    assert len(effects) == 1
    refusals += [1] * 100
    job = jobs.push(2)
    until(lambda: len(effects) == 2)
    worker.stop()
    running.result(20)
    assert job.status(history=True).history[0].outcome == "postponed"


@pytest.mark.parametrize(("route", "status"), [("/steps", 403), ("/steps", 404), ("/journal", 403), ("/suspend", 403)])
def test_a_refusal_that_would_not_pass_fails_the_attempt_even_if_caught(jobs, proxy, work, kind, route, status):
    async def handle(job):
        with contextlib.suppress(Exception):
            await job.step("a", str)
            await job.sleep("b", HOUR)

    proxy.serve = lambda path, body, forward: refusal(status) if route in path else forward()
    work(queend.Client(proxy.url).jobs("jobs").worker(kind(handle)))
    job = jobs.push(1)
    reaches(job, "failed")
    assert job.status().attempts == 2
    assert f"responded with {status}" in job.status().error.partition("cannot")[2]


def test_a_step_outlasts_the_403_and_404_of_a_proxy(jobs, proxy, work):
    statuses = [403, 404]

    def serve(path, body, forward):
        return (statuses.pop(), b"", {}) if path.endswith("/steps") and statuses else forward()

    proxy.serve = serve
    work(queend.Client(proxy.url).jobs("jobs").worker(lambda job: job.step("a", lambda _: job.attempt)))
    assert (jobs.push(1).result(20), statuses) == (1, [])


def test_a_sleep_or_a_timeout_until_a_date_works_also_when_that_has_passed(jobs, work, kind):
    async def handle(job):
        await job.sleep("until", job.data - time.time())
        return await job.event("late", timeout=job.data - time.time() - 1) or "over"

    work(jobs.worker(kind(handle)))
    assert [jobs.push(due).result(20) for due in (time.time() + 0.3, 0)] == ["over", "over"]


def test_a_sleep_takes_no_place_meets_no_timeout_and_holds_up_no_stop(queend_broker, jobs, work, kind, caplog):
    async def handle(job):
        with contextlib.suppress(queend.Suspended if job.data == "catches" else Exception):
            await job.sleep("rest", HOUR)
        return job.attempt

    handlers = {None: queend.Handler(kind(handle), timeout=1, retries=0)}
    worker = jobs.worker(handlers, concurrency=1)
    running = work(worker)
    first, second = jobs.push_many(["plain", "catches"])
    until(lambda: len(list(jobs.list_jobs("suspended"))) == 2)
    time.sleep(1.1)
    worker.stop()
    running.result(20)
    work(jobs.worker(handlers))
    first.retry()
    assert (first.result(20), second.status().state) == (1, "suspended")
    queend_broker.advance(HOUR)
    assert (second.result(20), caplog.messages) == (1, [])


def test_early_events_are_kept_a_repeated_id_is_dropped_and_no_value_is_no_timeout(queend_broker, jobs, work, kind):
    async def handle(job):
        votes = [await job.event("vote", step=step, timeout=HOUR) for step in "123"]
        return [vote.value if vote else "timeout" for vote in votes]

    job = jobs.push(1)
    job.send("vote", "ann", id="a")
    job.send("other", "bo")
    job.send("vote", "ann again", id="a")
    job.send("vote")
    work(jobs.worker(kind(handle)))
    waits_at(job, "3")
    queend_broker.advance(HOUR)
    assert job.result(20) == ["ann", None, "timeout"]
    with pytest.raises(queend.Conflict):
        job.send("vote")
    with pytest.raises(queend.NotFound):
        jobs.job("ghost").send("vote")


def test_the_arrival_of_an_event_decides_whether_it_is_in_time(queend_broker, jobs, kind):
    async def handle(job):
        return bool(await job.event("go", timeout=HOUR))

    early, late = jobs.push_many([1, 2])
    queend_broker.drain(jobs.worker(kind(handle)))
    early.send("go")
    queend_broker.advance(2 * HOUR)
    late.send("go")
    queend_broker.drain(jobs.worker(kind(handle)))
    assert (early.result(0), late.result(0)) == (True, False)


def test_a_deploy_may_add_remove_and_reorder_steps(queend_broker, jobs, work, kind):
    async def old(job):
        for name in ("a", "b", "gone"):
            await job.step(name, lambda _: "old")
        await job.sleep("gone too", HOUR)

    async def new(job):
        before = [job.has("gone"), job.has("new")]
        return [*before, *[await job.step(name, lambda _: "new") for name in ("new", "b", "a")], job.has("new")]

    job = jobs.push(1)
    queend_broker.drain(jobs.worker(kind(old)))
    job.retry()
    work(jobs.worker(kind(new)))
    assert job.result(20) == [True, False, "new", "old", "old", True]


def test_a_misused_name_and_a_broken_limit_make_a_dead_letter_even_if_caught(jobs, work, kind):
    async def handle(job):
        with contextlib.suppress(Exception):
            match job.data:
                case "twice":
                    await job.step("a", str)
                    await job.sleep("a", 1)
                case "again":
                    await job.event("a", timeout=0)
                    await job.event("a")
                case "kind":
                    await (job.step("a", str) if job.has("a") else job.sleep("a", 0.2))
                case "long" | "line":
                    await job.step("é" * 129 if job.data == "long" else "a\nb", lambda _: 1 / 0)
                case "large":
                    await job.step("a", lambda _: "x" * 300_000)
                case "bytes":
                    await job.step("a", lambda _: b"x")
                case "many":
                    await job.children("a", [jobs.message("none")] * 10_001)
                case "full":
                    for i in itertools.count():
                        await job.step(str(i), lambda _: "x" * 250_000)
                case _:
                    await job.sleep("a", HOUR)

    work(jobs.worker(kind(handle)))
    assert "the name 'a' is used for two steps" in dead_letter(jobs.push("twice"))
    assert "give each wait its own step=" in dead_letter(jobs.push("again"))
    assert "the journal has 'a' as 'sleep'" in dead_letter(jobs.push("kind"))
    assert all("256 bytes or a control character" in dead_letter(jobs.push(data)) for data in ("long", "line"))
    assert "'a' cannot be recorded: the broker responded with 413" in dead_letter(jobs.push("large"))
    assert "the value of 'a' is not JSON" in dead_letter(jobs.push("bytes"))
    assert "'a' cannot be recorded: the broker responded with 400" in dead_letter(jobs.push("many"))
    assert "journal" in dead_letter(jobs.push("full")).partition("413")[2].splitlines()[0]
    assert "the job cannot suspend: the broker responded with 413" in dead_letter(jobs.push("x" * 1_100_000))


def test_with_catch_the_error_of_a_step_is_recorded_but_retry_later_is_not(jobs, work, kind):
    errors, caught = [LookupError("no stock"), queend.RetryLater(0)], []

    def reserve(_):
        raise errors.pop()

    async def handle(job):
        try:
            await job.step("reserve", reserve, catch=True)
        except queend.StepFailed as error:
            caught.append((error.step, error.error))
            await job.sleep("pause", 0.3)
            raise

    work(jobs.worker(kind(handle)))
    assert "the step 'reserve' has failed: LookupError: no stock" in dead_letter(jobs.push(1))
    assert set(caught) == {("reserve", "LookupError: no stock")}


def test_a_retry_resumes_a_failed_job_and_from_a_step_runs_that_again(jobs, work, kind):
    keys, failures = [], [queend.DeadLetter(), queend.DeadLetter()]

    async def handle(job):
        for name in "abc":
            await job.step(name, keys.append)
        if failures:
            raise failures.pop()

    work(jobs.worker(kind(handle)))
    job = jobs.push(1)
    for step in (None, "b"):
        failure_of(job)
        job.retry(from_step=step)
    job.result(20)
    assert [key.removeprefix(keys[0][:36]) for key in keys] == [":a", ":b", ":c", ".1:b", ".1:c"]


def test_children_give_their_results_in_order(client, jobs, work, kind):
    naps = client.jobs("naps")

    @naps.task
    def nap(seconds: float) -> float:
        time.sleep(seconds)
        return seconds

    async def handle(job):
        return [await job.children("none", []), await job.children("naps", map(nap.message, [0.3, 0.0, 0.1]))]

    work(naps.worker())
    work(jobs.worker(kind(handle)))
    assert jobs.push(1).result(20) == [[], [0.3, 0, 0.1]]


def test_a_child_that_fails_or_is_cancelled_fails_its_parent_for_good(client, jobs, work, kind):
    parts, outcomes = client.jobs("parts"), []

    def make(job):
        if job.data == "bad":
            raise queend.DeadLetter("broken")
        return job.data

    async def handle(job):
        try:
            await job.children("parts", [parts.message("good"), parts.message("bad"), parts.message(1, delay=HOUR)])
        except queend.ChildFailed as error:
            outcomes.extend((child.state, child.result) for child in error.outcomes)
            raise

    work(parts.worker(make))
    work(jobs.worker(kind(handle)))
    job = jobs.push(1)
    until(lambda: len(job.journal()) == 3)
    parts.job(next(parts.list_jobs("scheduled")).id).cancel()
    assert "2 of 3 children of 'parts' have no result" in dead_letter(job)
    assert outcomes == [("completed", "good"), ("failed", None), ("cancelled", None)]


def test_a_result_that_the_journal_has_no_room_for_is_an_error(jobs, work):
    work(jobs.worker(lambda job: "x" * 260_000 if job.data else job.children("large", [jobs.message(1)] * 270)))
    assert "was omitted" in dead_letter(jobs.push(0))


def test_a_cancel_ends_a_run_between_two_steps(jobs, work, kind):
    async def handle(job):
        await job.step("a", lambda _: jobs.job(job.id).cancel().state)
        await job.step("b", str)

    work(jobs.worker(kind(handle)))
    job = jobs.push(1)
    assert (failure_of(job).state, entries(job)) == ("cancelled", ["step a"])


def test_a_restart_empties_the_journal_but_for_unused_events(jobs, work, kind):
    keys = []

    async def handle(job):
        await job.step("a", keys.append)
        item = (await job.event("item")).value
        return job.data if item == "end" else await job.restart([*job.data, item])

    work(jobs.worker(kind(handle)))
    job = jobs.push([])
    for item in (1, 2, "end"):
        job.send("item", item)
    assert (job.result(20), [key[36:] for key in keys]) == ([1, 2], [":a", ".1:a", ".2:a"])
    assert sorted(entries(job)) == ["event item", "received item", "step a", "wait item"]


def test_replay_steps_starts_the_handler_again_after_each_step(jobs, work, kind):
    trace = []

    async def handle(job):
        trace.append("top")
        for name in "ab":
            await job.step(name, lambda key: trace.append(key[-1]))

    work(jobs.worker(kind(handle), replay_steps=True))
    jobs.push(1).result(20)
    assert trace == ["top", "a", "top", "b", "top"]


def test_a_journal_of_many_pages_is_replayed_whole(jobs, proxy, work, kind):
    calls, pages = itertools.count(), []

    async def handle(job):
        if job.data:
            return job.data
        numbers = [(await job.step(str(i), lambda _: [next(calls), "x" * 8000]))[0] for i in range(1000)]
        return numbers + await job.children("all", map(jobs.message, range(1000, 2500)))

    work(jobs.worker(kind(handle), concurrency=64))
    job = jobs.push(0)
    assert (job.result(60), next(calls)) == (list(range(2500)), 1000)
    proxy.serve = lambda path, body, forward: pages.append(path) or forward()
    journal = queend.Client(proxy.url).jobs("jobs").job(job.id).journal()
    assert [entry.index for entry in journal] == list(range(2501))
    assert any("earlier=" in path for path in pages)


def test_a_read_begins_again_if_the_journal_is_moved_between_two_pages(jobs, proxy, work, kind, caplog):
    async def handle(job):
        for i in range(20):
            await job.step(str(i), lambda _: "x" * 250_000)
        await job.sleep("rest", HOUR)
        return job.attempt

    refusals = []
    proxy.serve = lambda path, body, forward: refusals.pop() if "earlier=" in path and refusals else forward()
    moving = queend.Client(proxy.url).jobs("jobs")
    work(moving.worker(kind(handle)))
    job = jobs.push(1)
    reaches(job, "suspended")
    refusals.append(refusal(409))
    job.retry()
    assert (job.result(20), refusals, caplog.messages) == (1, [], [])
    refusals.append(refusal(409))
    assert (len(moving.job(job.id).journal()), refusals) == (21, [])


def test_impossible_arguments_are_refused_before_anything_is_recorded(jobs, work):
    def handle(job):
        for call in (
            lambda: job.step("", str),
            lambda: job.step("a", 1),
            lambda: job.sleep("b", "1s"),
            lambda: job.event("c", timeout=float("nan")),
            lambda: job.children("d", [jobs.message(1, id="mine")]),
            lambda: job.children("e", [{"page": 1}]),
        ):
            with pytest.raises((TypeError, ValueError)):
                call()

    work(jobs.worker(handle))
    job = jobs.push(1)
    assert (job.result(20), job.journal()) == (None, [])


def test_the_threads_of_a_handler_run_steps_beside_each_other(jobs, work):
    calls = []

    def handle(job):
        with ThreadPoolExecutor(8) as pool:
            values = list(pool.map(lambda i: job.step(str(i), lambda _: calls.append(i) or i), range(100)))
        job.sleep("pause", 0.3)
        return values

    work(jobs.worker(handle))
    assert jobs.push(1).result(20) == sorted(calls) == list(range(100))


def test_gathered_steps_run_beside_waits_and_a_failure_lets_the_others_finish(jobs, work, caplog):
    ran = []

    def flaky(_):
        ran.append("flaky")
        assert len(ran) != 2

    async def handle(job):
        async def chain():
            await job.step("slow", lambda _: asyncio.sleep(0.2, ran.append("slow")))
            return await job.step("next", lambda _: ran.append("next"))

        event, *_ = await asyncio.gather(job.event("go"), chain(), job.step("flaky", flaky))
        return event.value

    work(jobs.worker(handle))
    job = jobs.push(1)
    waits_at(job, "next")
    job.send("go", "now")
    assert (job.result(20), ran) == ("now", ["slow", "flaky", "flaky", "next"])
    assert len(caplog.messages) == 1


@pytest.mark.parametrize("cancels", [True, False])
def test_a_race_has_the_same_winner_in_every_replay(jobs, work, cancels):
    winners = {"steps": [], "sleep": [], "events": [], "children": []}

    async def handle(job):
        def slow(seconds):
            return job.step("slow", lambda _: asyncio.sleep(seconds))

        match job.data:
            case "steps":
                calls = [slow(0.5), job.step("quick", str)]
            case "sleep":
                calls = [slow(0.3), job.sleep("nap", 0.01)]
            case "events":
                calls = [job.event("no"), job.event("yes")]
            case "children":
                calls = [slow(2.5), job.children("c", [jobs.message("child")])]
            case _:
                return
        tasks = list(map(asyncio.create_task, calls))
        done, pending = await asyncio.wait(tasks, return_when=asyncio.FIRST_COMPLETED)
        winners[job.data].append([task in done for task in tasks])
        for task in pending if cancels else ():
            task.cancel()
        await job.sleep("end", HOUR)

    work(jobs.worker(handle))
    handles = jobs.push_many(list(winners))
    reaches(handles[2], "suspended")  # which has shown the handler no winner
    handles[2].send("yes")
    handles[2].send("no")
    for job in handles:
        waits_at(job, "end")
        job.retry()
        job.result(20)
    for seen in winners.values():
        assert len(seen) >= 2 and all(each == [False, True] for each in seen), winners
    assert ("received no" in entries(handles[2])) != cancels


def test_the_async_client_sends_reads_and_retries(queend_broker):
    async def handle(job):
        event = await job.event("go")
        await job.sleep("rest", HOUR)
        return event.value

    async def main():
        async with queend.AsyncClient() as client:
            jobs = client.jobs("jobs")
            job = await jobs.push(1)
            await job.send("go", 7, id="once")
            await queend_broker.drain_async(jobs.worker(handle))
            assert [entry.kind for entry in await job.journal()] == ["event", "wait", "received", "sleep"]
            await job.retry(from_step="go")
            await queend_broker.drain_async(jobs.worker(handle))
            await job.retry()
            await queend_broker.drain_async(jobs.worker(handle))
            assert await job.result(0) == 7

    asyncio.run(main())
