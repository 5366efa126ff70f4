"""Flow policies, overrides and pauses."""

import asyncio
import json
import math
import time
import urllib.request

import pytest
from conftest import SECRET, token, until

import queend
from queend import FlowPolicy, KeyLimits
from queend.testing import Broker


@pytest.fixture
def get(queend_broker):
    def get(path):
        with urllib.request.urlopen(f"{queend_broker.url}/api/v1{path}") as response:
            return json.loads(response.read() or "{}")

    return get


@pytest.fixture
def groups(get):
    return lambda: {group["consumerGroup"]: group for group in get("/backlog?queue=q")["queues"][0]["groups"]}


def test_a_policy_creates_a_job_queue_but_no_group_and_is_replaced_whole(client, get, groups, caplog):
    queue = client.jobs("q")
    assert queue.flow() is None
    per_key = KeyLimits(rate=5, per=2, burst=3, concurrency=2, weight=4)
    policy = FlowPolicy(rate=100, per=60, burst=7, concurrency=20, key_separator="/", per_key=per_key)
    queue.set_flow(**vars(policy))
    assert queue.flow() == policy
    assert get("/resources/queues/q")["options"]["delivery"] == "parallel"
    assert groups() == {}
    queue.set_flow(rate=10)
    assert queue.flow() == FlowPolicy(rate=10, per=1, burst=10)
    queue.set_flow()
    assert queue.flow() == FlowPolicy()
    client.jobs("other").declare()
    assert client.jobs("other").flow() is None
    assert caplog.messages == []


def test_the_concurrency_holds_for_all_workers_together(queend_broker, client):
    queue = client.jobs("q")
    queue.set_flow(concurrency=2)
    queue.push_many(range(8))
    running, counts = set(), []

    def handler(job):
        running.add(job.id)
        counts.append(len(running))
        time.sleep(0.1)
        running.remove(job.id)

    queend_broker.drain(queue.worker(handler), queue.worker(handler))
    assert (len(counts), max(counts)) == (8, 2)


def test_setting_a_policy_again_keeps_tokens_overrides_pauses_and_options(client, work, get):
    queue = client.jobs("q")
    queue.declare(options={"retryLimit": 3})
    queue.push_many(range(3))
    runs = []
    policy = {"rate": 2, "per": 3600, "burst": 2, "key_separator": "/", "per_key": KeyLimits(rate=9, concurrency=1)}
    queue.set_flow(**policy)
    queue.override_key("a b?", weight=3, rate=math.inf, concurrency=math.inf)
    queue.pause_key("a b?")
    work(queue.worker(runs.append))
    until(lambda: len(runs) == 2)
    queue.set_flow(**policy)
    assert (get("/consumer-groups/__QUEUE_MODE__/queues/q/flow")["tokens"], len(runs)) == (0, 2)
    path = "/consumer-groups/__QUEUE_MODE__/queues/q/flow/keys/a%20b%3F"
    assert get(path)["override"] == {"weight": 3, "lifted": ["concurrency", "rate"]}
    assert get(path)["heldBy"] == "key_paused"
    assert get("/resources/queues/q")["options"]["retryLimit"] == 3
    queue.override_key("a b?")
    assert "override" not in get(path)


def test_the_calls_follow_the_workers_to_the_group_that_has_taken_over(client, get, groups):
    plain, named = client.jobs("q"), client.jobs("q", "w")
    plain.set_flow(concurrency=1)
    get("/pop/queue/q?asWorker=true")
    get("/pop/queue/q?asWorker=true&consumerGroup=w")
    assert named.flow() == FlowPolicy(concurrency=1)
    plain.set_flow(concurrency=2)
    assert plain.flow() == named.flow() == FlowPolicy(concurrency=2)
    plain.pause_key("a")
    assert get("/consumer-groups/w/queues/q/flow/keys/a")["heldBy"] == "key_paused"
    plain.pause()
    assert {name: group["paused"] for name, group in groups().items()} == {"w": True}


def test_no_call_adds_a_second_group_or_guesses_among_several(client, get, groups, caplog):
    plain, mistyped = client.jobs("q"), client.jobs("q", "typo")
    plain.declare()
    get("/pop/queue/q?consumerGroup=a&where=data.n%20%3D%201")
    with pytest.raises(queend.Conflict, match='only group .* is "a", but it does not get every job'):
        plain.set_flow()
    get("/pop/queue/q?consumerGroup=b")
    with pytest.raises(queend.Conflict, match='the groups "a", "b"'):
        plain.pause()
    with pytest.raises(queend.NotFound, match='no group "typo"'):
        mistyped.pause()
    mistyped.set_flow(rate=1)
    assert '"typo" does not exist' in caplog.text
    assert sorted(groups()) == ["a", "b"]


def test_the_named_group_of_an_ordered_queue_is_not_taken_for_the_default_one(client, get):
    client.queue("q").set_flow(concurrency=1)
    get("/pop/queue/q?consumerGroup=audit")
    client.jobs("q").set_flow(concurrency=2)
    assert client.queue("q", "audit").flow() is None
    assert client.queue("q").flow() == FlowPolicy(concurrency=2)


def test_a_handler_pauses_its_key_and_the_other_keys_go_on(queend_broker, client):
    queue = client.jobs("q")
    queue.declare()
    with pytest.raises(queend.Conflict, match="no flow policy"):
        queue.pause_key("a")
    queue.set_flow(key_separator="/")
    queue.pause_key("c")
    queue.push_many([queue.message(key, partition=f"{key}/~") for key in "abc"])
    done = []

    def handler(job):
        if (job.data, job.attempt) == ("a", 1):
            queue.pause_key("a", 60)
            raise queend.RetryLater(0)
        done.append(job.data)

    def drained():
        queend_broker.drain(queue.worker(handler))
        return "".join(done)

    assert drained() == "b"
    queend_broker.advance(60)
    assert drained() == "ba"
    queue.resume_key("c")
    assert drained() == "bac"


@pytest.mark.parametrize("group", [None, "w"])
def test_a_pause_before_the_first_worker_holds_the_jobs_which_then_run_once(queend_broker, client, work, groups, group):
    queue = client.jobs("q", group)
    queue.resume()
    handle = queue.push(1)
    queue.pause()
    work(client.jobs("q", "w").worker(lambda job: job.attempt))
    until(lambda: groups().get("w", {}).get("waiting"))
    assert handle.status().state == "waiting"
    queue.resume()
    assert (handle.result(20), list(groups())) == (1, ["w"])


def test_a_pause_of_the_group_keeps_a_longer_one(client, groups):
    def end_after(seconds):
        client.jobs("q").pause(seconds)
        return groups()["__QUEUE_MODE__"]["pausedUntil"]

    short, long = end_after(0), end_after(60)
    assert short < long == end_after(1)
    assert end_after(None) is None
    assert end_after(60) is None


def test_each_call_is_one_request_even_if_it_creates_the_queue_or_means_a_named_group(client, proxy):
    paths = []
    proxy.serve = lambda path, body, forward: paths.append(path) or forward()
    with queend.Client(proxy.url) as proxied:
        queue = proxied.jobs("q")
        proxied.jobs("q", "w").pause()
        queue.set_flow(concurrency=1)
        queue.override_key("a", weight=2)
        queue.pause_key("a")
        queue.resume_key("a")
        queue.resume()
        assert queue.flow() == client.jobs("q", "w").flow() == FlowPolicy(concurrency=1)
    assert len(paths) == 7


def test_asyncio_has_the_same_calls(get, groups):
    async def main():
        async with queend.AsyncClient() as client:
            queue = client.jobs("q")
            await queue.set_flow(rate=6, per=60, burst=2, concurrency=3, key_separator="/")
            assert await queue.flow() == FlowPolicy(rate=6, per=60, burst=2, concurrency=3, key_separator="/")
            await queue.override_key("a", rate=1, per=2, burst=3, concurrency=4, weight=5)
            await queue.pause_key("a", 60)
            await queue.pause(60)
            assert (get(path)["heldBy"], groups()["__QUEUE_MODE__"]["paused"]) == ("key_paused", True)
            await queue.resume_key("a")
            await queue.resume()
            assert (get(path)["heldBy"], groups()["__QUEUE_MODE__"]["paused"]) == (None, False)

    path = "/consumer-groups/__QUEUE_MODE__/queues/q/flow/keys/a"
    asyncio.run(main())
    rate = {"messages": 1, "perSeconds": 2, "burst": 3}
    assert get(path)["override"] == {"rate": rate, "concurrency": 4, "weight": 5}


def test_the_role_read_write_is_enough_and_read_only_reads():
    with Broker({"JWT_ENABLED": "true", "JWT_SECRET": SECRET}) as broker:
        writer, reader = (queend.Client(broker.url, token=token(r)).jobs("q") for r in ("read-write", "read-only"))
        writer.set_flow(concurrency=1)
        writer.pause_key("a")
        writer.pause()
        assert reader.flow() == FlowPolicy(concurrency=1)
        with pytest.raises(queend.Unauthorized, match="needs one of the roles read-write"):
            reader.set_flow()


def test_bad_input_is_refused_before_anything_is_sent(proxy):
    paths = []
    proxy.serve = lambda path, body, forward: paths.append(path) or forward()
    queue = queend.Client(proxy.url).jobs("q")
    for call, message in [
        (lambda: queue.set_flow(rate="10/m"), "^rate must be a whole number from 1 to 1000000, not '10/m'"),
        (lambda: queue.set_flow(rate=1, per=86_400), "^per must be a whole number from 1 to 3600"),
        (lambda: queue.set_flow(concurrency=0), "^concurrency must be"),
        (lambda: queue.set_flow(burst=5), "^burst needs a finite rate"),
        (lambda: queue.set_flow(key_separator=""), "must not be empty"),
        (lambda: queue.set_flow(key_separator="ééééé"), "1 to 8 bytes"),
        (lambda: queue.set_flow(per_key={"rate": 1}), "must be a queend.KeyLimits, not dict"),
        (lambda: queue.set_flow(per_key=KeyLimits(rate=math.inf)), "^per_key.rate must be"),
        (lambda: queue.set_flow(per_key=KeyLimits(per=5)), "^per_key.per needs a finite per_key.rate"),
        (lambda: queue.override_key("a", rate=math.inf, burst=1), "^burst needs a finite rate"),
        (lambda: queue.override_key("a", weight=1001), "^weight must be"),
        (lambda: queue.pause_key(None, 1), "^key must be a string"),
        (lambda: queue.pause_key("a", math.nan), "^seconds must be"),
        (lambda: queue.pause("a"), "^seconds must be"),
    ]:
        with pytest.raises((TypeError, ValueError), match=message):
            call()
    assert paths == []
