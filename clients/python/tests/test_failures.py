"""What the client does when responses are lost, refused or late."""

import asyncio
import json
import subprocess
import sys
import threading
import time

import pytest
from conftest import refusal

import queend
from queend import _pusher

FULL = refusal(429, "queue_full")
NO_LEADER = refusal(503, "no_leader")


def script(proxy, route, *answers):
    """Gives these answers to the first requests for route, where None loses the response."""
    left = list(answers)

    def serve(path, body, forward):
        if route not in path or not left:
            return forward()
        return left.pop(0) or (forward() and None)

    proxy.serve = serve


def payloads(body):
    return [item["payload"] for item in json.loads(body)["items"]]


@pytest.fixture
def ended():
    event = threading.Event()
    yield event
    event.set()


@pytest.mark.parametrize("status", [401, 403, 507])
def test_a_refusal_after_a_lost_response_leaves_the_outcome_unknown(proxy, jobs, status):
    script(proxy, "/push", None, refusal(status))
    with pytest.raises(queend.OutcomeUnknown) as failure:
        queend.Client(proxy.url).queue("jobs").push(1)
    assert failure.value.status == status
    assert [jobs.job(id).status().state for id in failure.value.ids] == ["waiting"]


def test_the_halves_of_a_push_remember_its_lost_response(proxy):
    script(proxy, "/push", None, refusal(413), refusal(507))
    with pytest.raises(queend.OutcomeUnknown) as failure:
        queend.Client(proxy.url).queue("q").push_many([1, 2])
    assert len(failure.value.ids) == 2


def test_a_full_queue_after_a_lost_response_is_waited_for(proxy):
    script(proxy, "/push", None, FULL, FULL)
    assert len(queend.Client(proxy.url).queue("q").push_many([1, 2])) == 2


def test_a_failed_item_holds_back_the_rest_of_its_partition(proxy, monkeypatch):
    monkeypatch.setattr(_pusher, "MAX_ITEMS", 1)
    script(proxy, "/push", refusal(507))
    queue = queend.Client(proxy.url).queue("q")
    with pytest.raises(queend.PartlyPushed) as failure:
        queue.push_many([queue.message(1, partition=name) for name in "aba"])
    assert list(failure.value.errors) == [0, 2]
    with pytest.raises(queend.NotFound):
        queue.job(failure.value.ids[2], partition="a").status()


@pytest.mark.parametrize("halved", [False, True])
def test_a_failed_push_fails_those_that_wait_behind_it_in_its_partition(proxy, monkeypatch, halved):
    monkeypatch.setattr(_pusher, "MAX_ITEMS", 2 if halved else 1)
    answers = [refusal(507)]

    def serve(path, body, forward):
        if len(payloads(body)) > 1:
            return refusal(413)
        time.sleep(0.2)  # so that the others are waiting
        return answers.pop() if answers else forward()

    proxy.serve = serve

    async def main():
        queue = queend.AsyncClient(proxy.url).queue("q")
        outcomes = await asyncio.gather(*(queue.push(1, partition=name) for name in "ppqp"), return_exceptions=True)
        assert [isinstance(outcome, queend.StorageFull) for outcome in outcomes] == [True, True, False, True]
        await queue.push(1, partition="p")

    asyncio.run(main())


@pytest.fixture
def skip(monkeypatch):
    """Moves the clock of pushes and requests forward."""
    skipped = []

    class Clock:
        monotonic = staticmethod(lambda: time.monotonic() + sum(skipped))

    monkeypatch.setattr("queend._pusher.time", Clock)
    monkeypatch.setattr("queend._transport.time", Clock)
    return skipped.append


def test_a_large_push_gets_new_time_as_it_advances(proxy, monkeypatch, skip):
    monkeypatch.setattr(_pusher, "MAX_ITEMS", 1)
    failing = [False, True, False]

    def serve(path, body, forward):
        skip(600)
        return NO_LEADER if failing.pop() else forward()

    proxy.serve = serve
    assert len(queend.Client(proxy.url, timeout=1000).queue("q").push_many([1, 2])) == 2


def test_merged_pushes_keep_their_own_deadlines_and_a_cancelled_one_is_not_sent(proxy, skip):
    arrived = threading.Event()
    merged = threading.Event()
    sent = []

    def serve(path, body, forward):
        sent.extend(payloads(body))
        if payloads(body) == ["first"]:
            arrived.set()
            merged.wait(20)
        if "early" in payloads(body):
            skip(600)
            return NO_LEADER
        return forward()

    async def main():
        queue = queend.AsyncClient(proxy.url, timeout=1000).queue("q")
        pushes = [asyncio.create_task(queue.push("first"))]
        await asyncio.to_thread(arrived.wait, 20)
        pushes += [asyncio.create_task(queue.push(data)) for data in ("cancelled", "early")]
        await asyncio.sleep(0)
        skip(600)
        pushes.append(asyncio.create_task(queue.push("late")))
        pushes[1].cancel()
        await asyncio.wait([pushes[1]])
        merged.set()
        return await asyncio.gather(*pushes, return_exceptions=True)

    proxy.serve = serve
    assert isinstance(asyncio.run(main())[2], queend.Unavailable)
    assert sent == ["first", "early", "late", "late"]


def test_a_push_that_is_cancelled_is_not_repeated(proxy, client):
    arrived = threading.Event()
    proxy.serve = lambda path, body, forward: (arrived.set() or NO_LEADER) if 1 in payloads(body) else forward()

    async def main():
        queue = queend.AsyncClient(proxy.url, timeout=1000).queue("q")
        push = asyncio.create_task(queue.push(1))
        await asyncio.to_thread(arrived.wait, 20)
        push.cancel()
        await asyncio.wait_for(queue.push(2), 20)

    asyncio.run(main())


TOKENS = """
import threading, queend
try:
    queend.Client(token=threading.Event().wait, timeout=0.1).queue("q").push(1)
except queend.Unavailable:
    print("unavailable")

def late():
    threading.main_thread().join()
    print(queend.Client(token=lambda: "").keys("ns").increment("n"))

threading.Thread(target=late).start()
"""


@pytest.mark.skipif((3, 12) <= sys.version_info < (3, 12, 3), reason="no thread starts after the main one has ended")
def test_a_token_function_may_hang_or_outlive_the_main_thread(queend_broker):
    done = subprocess.run([sys.executable, "-c", TOKENS], capture_output=True, text=True, timeout=60)
    assert (done.stdout, done.stderr) == ("unavailable\n1\n", "")


def test_a_slow_on_warning_holds_up_no_response(proxy, ended):
    called = threading.Event()
    returned = []

    def on_warning(warning):
        called.set()
        returned.append(ended.wait(20))

    proxy.serve = lambda path, body, forward: (*forward()[:2], {"X-Queen-Warning": "careful"})
    queend.Client(proxy.url, on_warning=on_warning).queue("q").push(1)
    assert called.wait(20)
    assert not returned


def test_a_lock_is_released_after_a_renewal_without_a_response(proxy, client):
    with queend.Client(proxy.url).lock("l", ttl=600) as lock:
        script(proxy, "/locks", None, refusal(401))
        with pytest.raises(queend.OutcomeUnknown):
            lock.renew()
    with client.lock("l", ttl=600) as successor:
        lock.release()
        successor.renew()


@pytest.mark.parametrize("answers", [[refusal(401)], [(502, b"", {}), refusal(507)]])
def test_an_ack_survives_a_passing_refusal(proxy, jobs, work, answers):
    script(proxy, "/ack", *answers)
    work(queend.Client(proxy.url).queue("jobs").worker(lambda job: job.attempt))
    assert jobs.push(1).result(20) == 1


def test_an_ack_is_repeated_while_its_lease_is_renewed(proxy, jobs, work, skip):
    failing = [NO_LEADER]

    def serve(path, body, forward):
        if "/ack" in path and failing:
            skip(60)  # past the expiry that the request began with
            return failing.pop()
        return forward()

    proxy.serve = serve
    work(queend.Client(proxy.url).queue("jobs").worker(lambda job: job.attempt))
    assert jobs.push(1).result(20) == 1


def test_a_silent_address_leaves_a_result_time_for_the_next(proxy, queend_broker, jobs, ended):
    handle = jobs.push(1)
    handle.cancel()
    proxy.serve = lambda *_: ended.wait(60) and None
    with pytest.raises(queend.NotCompleted):
        queend.Client([proxy.url, queend_broker.url]).queue("jobs").job(handle.id).result(10)


def test_a_429_or_a_failing_token_function_keeps_the_address(proxy):
    tokens = ["", "", "in\nvalid"]
    paths = []

    def serve(path, body, forward):
        paths.append(path)
        return forward() if len(paths) > 1 else (429, b"{}", {})

    proxy.serve = serve
    queend.Client([proxy.url, f"{proxy.url}/other"], token=tokens.pop).queue("q").push(1)
    assert paths == ["/api/v1/push"] * 2


def test_a_proxy_that_loses_its_route_makes_no_dead_letter(proxy, jobs, work):
    script(proxy, "/ack", (404, b"{}", {}))
    work(queend.Client(proxy.url).queue("jobs").worker(lambda job: "done", lease_seconds=2))
    assert jobs.push(1).result(30) == "done"


@pytest.mark.parametrize("body", [b'{"error":"Not Found","code":"route_not_found"}', b'{"success":false,"error":"no"}'])
def test_a_gateways_errors_end_no_worker_and_are_logged_once(proxy, jobs, work, caplog, body):
    script(proxy, "/pop/", *[(404, body, {})] * 3)
    work(queend.Client(proxy.url).queue("jobs").worker(lambda job: "done"))
    assert jobs.push(1).result(10) == "done"
    assert caplog.text.count("not the broker's") == 1


@pytest.mark.parametrize("answer", [(204, b"", {}), (200, b"{}", {}), (200, b'{"id":"a","state":"waiting"}', {})])
def test_long_polls_that_end_early_do_not_spin(proxy, work, answer):
    paths = []
    proxy.serve = lambda path, body, forward: paths.append(path) or answer
    queue = queend.Client(proxy.url).queue("q")
    work(queue.worker(print))
    with pytest.raises(queend.ResultTimeout):
        queue.job("a").result(0.5)
    assert len(paths) < 20


def test_a_handler_that_outlasts_an_outage_keeps_its_place_and_its_worker(proxy, jobs, work):
    events = []

    def handle(job):
        events.append("start")
        if job.attempt == 1:
            proxy.serve = lambda *_: None
            job.stopping.wait(20)
            proxy.serve = lambda path, body, forward: forward()
            time.sleep(2)
        events.append(job.stop_reason)

    work(queend.Client(proxy.url).queue("jobs").worker(handle, concurrency=1, lease_seconds=1))
    jobs.push(1).result(15)
    assert events == ["start", "lost", "start", None]
