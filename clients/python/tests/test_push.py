import asyncio
import json
import os
import signal
import subprocess
import sys
import threading
import time
import urllib.request
from datetime import timedelta
from queue import SimpleQueue

import pytest

import queend


def test_concurrent_pushes_share_requests_in_order_and_fail_alone(proxy, client, work):
    requests = []

    def count(path, body, forward):
        requests.append(path)
        return forward()

    async def push():
        async with queend.AsyncClient(proxy.url) as producer:
            queue = producer.queue("q")
            await asyncio.gather(*(queue.push(n) for n in range(100)))
            assert len(requests) < 20
            pushes = [queue.push(n, id="x" * 70_000 if n == 105 else None) for n in range(100, 110)]
            return await asyncio.gather(*pushes, return_exceptions=True)

    proxy.serve = count
    outcomes = asyncio.run(push())
    assert [isinstance(outcome, queend.Refused) for outcome in outcomes] == [n == 5 for n in range(10)]
    seen = SimpleQueue()
    work(client.queue("q", "new").worker(lambda job: seen.put(job.data)))
    assert [seen.get(timeout=20) for _ in range(109)] == [n for n in range(110) if n != 105]


def test_push_many_names_the_items_that_failed(jobs):
    with pytest.raises(queend.PartlyPushed) as failure:
        jobs.push_many([jobs.message(0, id="a"), jobs.message(1, id="x" * 70_000), 2])
    assert list(failure.value.errors) == [1]
    assert jobs.job("a").status().state == "waiting"
    assert jobs.push_many([]) == []


def test_a_full_queue_takes_the_items_that_fit(queend_broker):
    queue = queend.Client(timeout=0.5).queue("small")
    queue.declare(options={"maxMessages": 3})
    with pytest.raises(queend.PartlyPushed) as failure:
        queue.push_many(range(5))
    assert {index: type(error) for index, error in failure.value.errors.items()} == dict.fromkeys(
        [3, 4], queend.Overloaded
    )


def test_a_payload_that_is_not_json_is_refused_at_once(jobs):
    with pytest.raises(ValueError):
        jobs.push(float("nan"))
    with pytest.raises(TypeError):
        jobs.push(object())


@pytest.mark.parametrize("items", [{"to": "ann"}, "ann", b"ann"])
def test_push_many_refuses_a_single_payload(jobs, items):
    with pytest.raises(TypeError, match="push_many"):
        jobs.push_many(items)


def test_a_timedelta_is_refused_as_a_time(client, jobs):
    minute = timedelta(minutes=1)
    for call in [
        lambda: jobs.push(1, delay=minute),
        lambda: jobs.push(1, ttl=minute),
        lambda: jobs.push(1).result(minute),
        lambda: jobs.schedule("k", 1, delay=minute),
        lambda: jobs.worker(print, lease_seconds=minute),
        lambda: jobs.worker(print).stop(minute),
        lambda: client.keys("ns").put("k", 1, ttl=minute),
        lambda: client.lock("l", ttl=minute),
        lambda: queend.Client(timeout=minute),
        lambda: queend.RetryLater(minute),
    ]:
        with pytest.raises(TypeError, match="total_seconds"):
            call()


def test_declaring_jobs_again_keeps_the_options_that_were_tuned(queend_broker, client):
    queue = client.queue("q")
    queue.declare()
    queue.declare(jobs=True, options={"retryLimit": 2})
    queue.declare(jobs=True, options={"maxDeliveries": 7})
    with urllib.request.urlopen(f"{queend_broker.url}/api/v1/resources/queues/q") as response:
        options = json.load(response)["options"]
    assert (options["delivery"], options["retryLimit"], options["maxDeliveries"]) == ("parallel", 2, 7)


def test_a_push_whose_response_is_lost_is_repeated_with_its_id(proxy):
    statuses = []

    def lose_first(path, body, forward):
        answer = forward()
        statuses.append(json.loads(answer[1])[0]["status"])
        return answer if len(statuses) > 1 else None

    proxy.serve = lose_first
    queend.Client(proxy.url).queue("q").push(1)
    assert statuses == ["queued", "duplicate"]


@pytest.mark.parametrize("id", ["a/b?c#d é%", "..", "cancel"])
def test_a_handle_follows_and_cancels_its_job(jobs, id):
    handle = jobs.push(1, id=id, partition="p/1", delay=60, ttl=600, headers={"a": "b"})
    assert handle.status().state == "scheduled"
    with pytest.raises(TimeoutError):
        handle.result(timeout=0.05)
    assert handle.cancel().state == "cancelled"
    with pytest.raises(queend.NotCompleted) as failure:
        handle.result()
    assert failure.value.state == "cancelled"
    with pytest.raises(queend.NotFound):
        jobs.job("unknown").result()


def test_timers_fire_recur_and_are_cancelled(jobs, work):
    seen = SimpleQueue()
    jobs.schedule("never", "never", delay=0.5)
    jobs.unschedule("never")
    work(jobs.worker(lambda job: seen.put(job.data)))
    for _ in range(2):
        jobs.schedule("once", "once", delay=0.01)
        assert seen.get(timeout=20) == "once"
    jobs.schedule("tick", "tick", cron="* * * * * *", time_zone="Europe/Rome")
    assert [seen.get(timeout=20), seen.get(timeout=20)] == ["tick", "tick"]
    with pytest.raises(queend.Refused) as failure:
        jobs.schedule("bad", 1, cron="often")
    assert failure.value.code == "timers_bad_request"


@pytest.mark.filterwarnings("ignore:.*fork:DeprecationWarning")
def test_a_client_works_on_both_sides_of_a_fork(client, jobs, work):
    work(jobs.worker(lambda job: job.data))
    assert jobs.push("before").result(20) == "before"
    pushing = threading.Thread(target=jobs.push_many, args=[range(500)])
    pushing.start()
    if (child := os.fork()) == 0:
        code = 1
        try:
            signal.alarm(30)
            code = int(jobs.push("child").result(20) != "child")
            client.close()
        finally:
            os._exit(code)
    assert os.waitpid(child, 0)[1] == 0
    pushing.join()
    began = time.monotonic()
    assert jobs.push("after").result(20) == "after"
    assert time.monotonic() - began < 10  # no connection has gone deaf


FORK_AND_EXIT = """
import os, sys, queend
queue = queend.Client().queue("q")
queue.push("before")
if os.fork() == 0:
    queue.push("child")
    sys.exit()
os.wait()
queue.push("after")
"""


def test_a_forked_child_exits_silently_and_spares_the_connections_of_its_parent(queend_broker):
    command = [sys.executable, "-W", "ignore::DeprecationWarning", "-c", FORK_AND_EXIT]
    done = subprocess.run(command, capture_output=True, text=True, timeout=12)
    assert (done.returncode, done.stderr) == (0, "")
