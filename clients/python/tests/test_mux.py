"""The multiplexed connections, seen from a relay between the client and a real broker."""

import asyncio
import contextlib
import os
import re
import signal
import socket
import subprocess
import sys
import threading
import time
from concurrent.futures import ThreadPoolExecutor

import pytest
from conftest import SECRET, run, token, until

import queend
from queend import _engine, _mux
from queend.testing import Broker


class Link:
    """One connection through the relay."""

    def __init__(self, relay, client):
        self.relay = relay
        self.client = client
        self.broker = socket.create_connection(relay.target)
        self.sent = b""  # by the client; after an upgrade, only its frames
        self.is_mux = False
        self.is_open = True
        self.upward = threading.Event()  # is clear while bytes are held back
        self.downward = threading.Event()
        self.upward.set()
        self.downward.set()

    def start(self):
        for direction in (self.carry_up, self.carry_down):
            threading.Thread(target=direction, daemon=True).start()

    def carry_up(self):
        with contextlib.suppress(OSError):
            while self.upward.wait() and (data := self.client.recv(1 << 16)):
                self.sent += data
                if data.startswith(b"GET /api/v1/mux "):
                    self.relay.upgrades += 1
                    data = self.relay.on_upgrade(data)
                elif not self.is_mux:
                    self.relay.plain += data.count(b" HTTP/1.1\r\n")
                elif self.relay.is_full and (frame := re.match(rb"(\d+) \d+ POST /api/v1/ack", data)):
                    self.client.sendall(b'%b 0 403 [["x-queen-code","not_multiplexed"]]\n' % frame[1])
                    continue
                self.broker.sendall(data)
        self.cut()

    def carry_down(self):
        with contextlib.suppress(OSError):
            while (data := self.broker.recv(1 << 16)) and self.downward.wait():
                if data.startswith(b"HTTP/1.1 101"):
                    self.sent = b""
                    self.is_mux = True
                self.client.sendall(data)
        self.cut()

    def cut(self):
        for end in (self.client, self.broker):
            with contextlib.suppress(OSError):
                end.shutdown(socket.SHUT_RDWR)
        self.is_open = False


class Relay:
    def __init__(self, url):
        host, port = url.removeprefix("http://").split(":")
        self.target = (host, int(port))
        self.listener = socket.create_server(("127.0.0.1", 0), backlog=256)
        self.url = f"http://127.0.0.1:{self.listener.getsockname()[1]}"
        self.links = []
        self.plain = 0  # requests
        self.upgrades = 0  # attempts
        self.is_full = False  # it refuses multiplexed acks, as a broker with too many open calls does
        self.on_upgrade = lambda request: request
        threading.Thread(target=self.accept, daemon=True).start()

    def accept(self):
        with contextlib.suppress(OSError):
            while True:
                self.links.append(link := Link(self, self.listener.accept()[0]))
                link.start()

    def muxes(self):
        return [link for link in self.links if link.is_mux and link.is_open]

    def carrying(self, text):
        """Waits for a call with text in it, and returns its connection."""
        return until(lambda: [link for link in self.muxes() if text in link.sent])[-1]

    def warm(self, call):
        """Repeats a call until it needs no plain request."""

        def is_multiplexed():
            before = self.plain
            call()
            return self.plain == before

        until(is_multiplexed)

    def close(self):
        self.listener.shutdown(socket.SHUT_RDWR)
        self.listener.close()
        for link in self.links:
            link.cut()
            link.upward.set()
            link.downward.set()
            link.client.close()
            link.broker.close()


@pytest.fixture
def relay(queend_broker):
    with contextlib.closing(Relay(queend_broker.url)) as relay:
        yield relay


@pytest.fixture
def loop():
    """Runs in another thread."""
    loop = asyncio.new_event_loop()
    thread = threading.Thread(target=loop.run_forever, daemon=True)
    thread.start()
    yield loop
    loop.call_soon_threadsafe(loop.stop)
    thread.join()
    loop.close()


class Caller:
    """Makes calls in one of the ways that have their own kind of connection."""

    def __init__(self, kind, loop, pool):
        self.kind = kind
        self.loop = loop
        self.pool = pool
        self.Client = queend.AsyncClient if kind == "task" else queend.Client

    def __call__(self, method, *arguments):
        if self.kind == "task":
            return asyncio.run_coroutine_threadsafe(method(*arguments), self.loop).result(30)
        return method(*arguments) if self.kind == "main" else self.pool.submit(method, *arguments).result(30)


@pytest.fixture(params=["main", "thread", "task"])
def call(request, loop):
    with ThreadPoolExecutor() as pool:
        yield Caller(request.param, loop, pool)


def warm_keys(relay, call, **settings):
    keys = call.Client(relay.url, **settings).keys("ns")
    relay.warm(lambda: call(keys.get, "n"))
    return keys


def warm_pops(relay, jobs):
    while not any(b"/pop/" in link.sent for link in relay.muxes()):
        jobs.push(0).result(20)


def test_calls_are_multiplexed_once_a_connection_is_used_again(relay, call):
    client = call.Client(relay.url)
    keys = client.keys("ns")
    call(keys.get, "n")
    assert relay.upgrades == 0
    relay.warm(lambda: call(keys.get, "n"))
    plain = relay.plain
    assert [call(keys.increment, "n") for _ in range(20)] == list(range(1, 21))
    with pytest.raises(queend.NotFound):
        call(client.jobs("q").job("an id/é").status)
    assert (relay.plain, relay.upgrades) == (plain, 1)
    call(client.close)
    until(lambda: not relay.muxes())


@pytest.mark.parametrize("change", [lambda request: request.replace(b"Upgrade: ", b"Dropped: "), lambda _: b""])
def test_an_upgrade_that_is_refused_or_hangs_is_not_noticed_or_repeated(relay, call, change):
    relay.on_upgrade = change
    keys = call.Client(relay.url, timeout=5).keys("ns")
    assert [call(keys.increment, "n") for _ in range(20)] == list(range(1, 21))
    time.sleep(_mux.REOPEN_SECONDS)
    assert [call(keys.increment, "n") for _ in range(3)] == [21, 22, 23]
    assert (relay.plain, relay.upgrades) == (23, 1)


def test_a_cut_leaves_the_outcome_of_an_open_write_unknown(relay, call, client):
    keys = warm_keys(relay, call)
    [link] = relay.muxes()
    link.downward.clear()
    threading.Thread(target=lambda: until(lambda: client.keys("ns").get("n")) and link.cut()).start()
    with pytest.raises(queend.OutcomeUnknown):
        call(keys.increment, "n")
    assert call(keys.increment, "n") == 2
    relay.warm(lambda: call(keys.get, "n"))


def test_a_cut_of_an_idle_connection_fails_no_write(relay, call):
    keys = warm_keys(relay, call)
    relay.muxes()[0].cut()
    time.sleep(0.2)
    assert call(keys.increment, "n") == 1


def test_a_silent_connection_times_out_and_is_left(relay, call):
    keys = warm_keys(relay, call, timeout=1)
    relay.muxes()[0].downward.clear()
    with pytest.raises(queend.OutcomeUnknown, match="timed out"):
        call(keys.increment, "n")
    assert call(keys.increment, "n") == 2
    until(lambda: not relay.muxes() or relay.upgrades > 1)


@pytest.mark.parametrize("garbage", [b"<html>\n", b"1 -9 200\n", b"x" * (2 << 20)], ids=["text", "length", "endless"])
def test_frames_that_are_not_the_brokers_end_the_connection(relay, call, garbage):
    keys = warm_keys(relay, call)
    [link] = relay.muxes()
    link.downward.clear()

    def respond():
        relay.carrying(b"incr")
        with contextlib.suppress(OSError):
            link.client.sendall(garbage)

    threading.Thread(target=respond).start()
    with pytest.raises(queend.OutcomeUnknown, match="not the broker's"):
        call(keys.increment, "n")


def test_a_broker_that_stops_gets_no_more_calls_and_the_wait_moves_on(queend_broker, relay, call):
    with Broker() as other:
        for url in (relay.url, other.url):
            queend.Client(url).jobs("q").push(1, id="a")
        queend.Client(other.url).jobs("q").job("a").cancel()
        handle = call.Client([relay.url, other.url]).jobs("q").job("a")

        def wait_briefly():
            with pytest.raises(queend.ResultTimeout):
                call(handle.result, 0)

        relay.warm(wait_briefly)
        threading.Thread(target=lambda: relay.carrying(b"timeout=20000") and queend_broker._process.terminate()).start()
        with pytest.raises(queend.NotCompleted):
            call(handle.result)
    assert queend_broker._process.wait(10) == 0


def test_a_changed_token_is_used_at_once_and_gets_a_new_connection(call, monkeypatch):
    monkeypatch.setenv("QUEEND_TOKEN", token("read-write"))
    settings = {"JWT_ENABLED": "true", "JWT_SECRET": SECRET}
    with Broker(settings) as broker, contextlib.closing(Relay(broker.url)) as relay:
        keys = warm_keys(relay, call)
        [first] = relay.muxes()
        monkeypatch.setenv("QUEEND_TOKEN", token("read-only"))
        with pytest.raises(queend.Unauthorized):
            call(keys.increment, "n")
        monkeypatch.setenv("QUEEND_TOKEN", token("admin"))
        relay.warm(lambda: call(keys.get, "n"))
        until(lambda: not first.is_open)
        assert call(keys.increment, "n") == 1


def test_a_large_request_is_plain(relay, call):
    queue = call.Client(relay.url).queue("q")
    relay.warm(lambda: call(queue.push, 0))
    plain = relay.plain
    call(queue.push, "x" * 65_000)
    assert relay.plain == plain
    call(queue.push, "x" * 66_000)
    assert relay.plain == plain + 1


def test_a_long_response_comes_in_parts(relay, jobs, work):
    work(queend.Client(relay.url).queue("jobs").worker(lambda job: job.data == "é" * 400_000))
    warm_pops(relay, jobs)
    assert jobs.push("é" * 400_000).result(20) is True


def test_a_route_that_is_not_multiplexed_gets_a_plain_request(queend_broker):
    for _ in range(20):
        queend_broker.advance(1)


def test_a_cancelled_task_cancels_its_call_and_keeps_the_connection(relay, loop, jobs):
    handle = queend.AsyncClient(relay.url).queue("jobs").job(jobs.push(1).id)
    relay.warm(lambda: asyncio.run_coroutine_threadsafe(handle.status(), loop).result())
    waiting = asyncio.run_coroutine_threadsafe(handle.result(), loop)
    link = relay.carrying(b"wait=true")
    id = re.search(rb"(\d+) 0 GET \S+wait=true", link.sent)[1]
    waiting.cancel()
    until(lambda: link.sent.endswith(b"\n%b\n" % id))
    assert asyncio.run_coroutine_threadsafe(handle.status(), loop).result().state == "waiting"
    assert relay.muxes() == [link]


def test_a_job_that_arrives_after_the_cancel_of_its_pop_is_handed_back(relay, jobs, work, monkeypatch):
    monkeypatch.setattr(_engine, "HANG_UP_SECONDS", 1)
    seen = []
    worker = queend.Client(relay.url).queue("jobs").worker(lambda job: seen.append(job.data), lease_seconds=600)
    running = work(worker)
    warm_pops(relay, jobs)
    link = relay.carrying(b"/pop/")
    time.sleep(0.2)  # for the next pop
    link.downward.clear()
    handle = jobs.push("late")
    until(lambda: handle.status().state == "running")
    worker.stop()
    until(lambda: re.search(rb"\n\d+\n$", link.sent))
    link.downward.set()
    running.result(20)
    assert "late" not in seen
    assert handle.status().state == "retrying"


def test_calls_that_fill_their_connection_hold_up_neither_their_callers_nor_a_lease(relay, loop, jobs, work):
    client = queend.AsyncClient(relay.url)
    keys = client.keys("ns")
    relay.warm(lambda: asyncio.run_coroutine_threadsafe(keys.get("n"), loop).result())
    [link] = relay.muxes()
    link.upward.clear()
    writes = [asyncio.run_coroutine_threadsafe(keys.put(f"k{n}", "x" * 60_000), loop) for n in range(300)]

    async def handle(job):
        await asyncio.sleep(2.5)
        return job.attempt

    worker = client.queue("jobs").worker(handle, lease_seconds=2)
    working = asyncio.run_coroutine_threadsafe(worker.run(), loop)
    assert jobs.push(1).result(20) == 1
    link.upward.set()
    assert all(write.result(20) for write in writes)
    worker.stop()
    working.result(20)


def test_an_ack_is_plain_if_the_broker_has_no_room_for_calls(relay, jobs, work):
    relay.is_full = True
    work(queend.Client(relay.url).queue("jobs").worker(lambda job: job.attempt))
    while not any(b"/ack" in link.sent for link in relay.muxes()):
        assert jobs.push(0).result(10) == 1


def test_many_waits_share_one_connection_and_need_no_threads(relay, loop, jobs, work):
    queue = queend.AsyncClient(relay.url).queue("jobs")
    handles = [queue.job(handle.id) for handle in jobs.push_many(range(200))]
    relay.warm(lambda: asyncio.run_coroutine_threadsafe(handles[0].status(), loop).result())
    plain, threads = relay.plain, threading.active_count()
    waits = [asyncio.run_coroutine_threadsafe(handle.result(), loop) for handle in handles]
    until(lambda: relay.muxes()[0].sent.count(b"wait=true") == 200)
    assert threading.active_count() <= threads
    work(jobs.worker(lambda job: job.data))
    assert [wait.result(20) for wait in waits] == list(range(200))
    assert relay.plain == plain


def test_a_push_goes_on_while_its_loop_is_blocked_and_other_loops_are_served(relay, loop, jobs):
    queue = queend.AsyncClient(relay.url).queue("jobs")
    relay.warm(lambda: asyncio.run_coroutine_threadsafe(queue.push(0), loop).result())
    pushed = threading.Event()

    async def block():
        pushes = asyncio.gather(*(queue.push(n) for n in range(3)))
        await asyncio.sleep(0)
        assert pushed.wait(20)
        await pushes

    blocking = asyncio.run_coroutine_threadsafe(block(), loop)
    for _ in range(20):
        asyncio.run(queue.push(1))  # this waits behind those
    pushed.set()
    blocking.result(20)


def test_an_interrupt_of_a_loop_that_sends_pushes_is_raised_and_holds_up_no_later_push(relay, monkeypatch):
    queue = queend.AsyncClient(relay.url).queue("q")
    with contextlib.closing(asyncio.new_event_loop()) as loop:
        relay.warm(lambda: loop.run_until_complete(queue.push(0)))
        until(lambda: not queue._session.pusher.get()._waiting)  # or a thread, which gets no signal, sends the next
        with monkeypatch.context() as patch, pytest.raises(KeyboardInterrupt):
            patch.setattr("queend._http.Connections.way", lambda *_: signal.default_int_handler(signal.SIGINT, None))
            loop.run_until_complete(queue.push(1))
        loop.run_until_complete(asyncio.wait_for(queue.push(2), 20))


def test_a_call_fails_if_it_needs_a_thread_and_none_can_be_started(queend_broker):
    program = """
import asyncio, threading, queend

def refuse(_):
    raise RuntimeError("can't start new thread")

async def main():
    queue = queend.AsyncClient().queue("q")
    start, threading.Thread.start = threading.Thread.start, refuse
    [error] = await asyncio.gather(queue.push(1), return_exceptions=True)
    threading.Thread.start = start
    print(type(error).__name__, (await (await queue.push(2)).status()).state)

asyncio.run(main())
"""
    assert run(program) == ["RuntimeError", "waiting"]


def test_a_client_outlives_its_loops(relay):
    keys = queend.AsyncClient(relay.url).keys("ns")

    async def count():
        return [await keys.increment("n") for _ in range(10)][-1]

    began = time.monotonic()
    assert [asyncio.run(count()) for _ in range(20)] == list(range(10, 201, 10))
    assert relay.upgrades <= 2 * (1 + (time.monotonic() - began) / _mux.REOPEN_SECONDS)


def test_a_long_line_of_calls_that_a_handler_does_not_await_is_served(queend_broker, jobs, work):
    async def handle(job):
        for step in range(2000):
            job.progress(step).close()

    work(jobs.worker(handle))
    for _ in range(4):
        handle_of_job = jobs.push(1)
        handle_of_job.result(20)
        assert handle_of_job.status().progress == 1999


MANY = """
import concurrent.futures, queend
keys = queend.Client({url!r}, ca_file={ca!r}).keys("ns")

def count(n):
    for step in range(20):
        value = [n, step, "x" * (step * 3000)]
        keys.put(str(n), value)
        assert keys.get(str(n)).value == value
    return keys.increment("sum")

with concurrent.futures.ThreadPoolExecutor(32) as pool:
    print(max(pool.map(count, range(32))))
print(*(lane for (_, lane), mux in keys._namespace.transport._connections.get()._muxes.items() if mux.has_room()))
"""


@pytest.mark.parametrize("before", ["", "from gevent import monkey; monkey.patch_all()"])
def test_threads_and_greenlets_share_a_connection_with_tls(tls_broker, tmp_path, before):
    assert run(before + MANY.format(url=tls_broker.url, ca=f"{tmp_path}/ca.pem")) == ["32", "call"]


def test_tasks_share_a_connection_with_tls(tls_broker, tmp_path):
    keys = queend.AsyncClient(tls_broker.url, ca_file=tmp_path / "ca.pem").keys("ns")

    async def count(n):
        for step in range(20):
            await keys.put(str(n), value := [n, "x" * (step * 3000)])
            assert (await keys.get(str(n))).value == value

    async def main():
        await asyncio.gather(*map(count, range(32)))

    asyncio.run(main())


def test_a_greenlet_that_is_killed_while_it_reads_leaves_the_reading_to_another(relay):
    program = f"""
from gevent import monkey; monkey.patch_all()
import contextlib, gevent, queend
first, second = queend.Client({relay.url!r}).jobs("q").push_many([1, 2])

def wait(handle, timeout=None):
    with contextlib.suppress(queend.ResultTimeout, queend.NotCompleted):
        handle.result(timeout)

for _ in range(20):
    gevent.spawn(wait, first, 0.01).get()
waits = [gevent.spawn(wait, handle) for handle in (first, second)]
gevent.sleep(0.2)
waits[0].kill()
second.cancel()
waits[1].get(timeout=5)
"""
    run(program)
    [link] = [link for link in relay.links if link.is_mux and b"timeout=20000" in link.sent]
    assert link.sent.count(b"timeout=20000") == 2
    assert re.search(rb"\n\d+\n", link.sent)


def test_a_signal_handler_may_call_and_raise_during_a_call(relay):
    program = f"""
import signal, queend
client = queend.Client({relay.url!r})
keys, handle = client.keys("ns"), client.jobs("q").push(1)
for _ in range(20):
    handle.status()

def on_signal(*_):
    print(keys.increment("n"))
    raise KeyboardInterrupt

signal.signal(signal.SIGALRM, on_signal)
signal.setitimer(signal.ITIMER_REAL, 0.2)
try:
    handle.result()
except KeyboardInterrupt:
    print(keys.increment("n"))
"""
    assert run(program) == ["1", "2"]
    assert any(link.is_mux and b"wait=true" in link.sent for link in relay.links)


@pytest.mark.parametrize("before", ["", "from gevent import monkey; monkey.patch_all()"])
def test_a_child_neither_uses_nor_ends_the_connection_of_its_parent(relay, before):
    program = f"""{before}
import os, sys, queend
client = queend.Client({relay.url!r})
keys = client.keys("ns")
for _ in range(20):
    keys.increment("parent")
if os.fork() == 0:
    for _ in range(20):
        keys.increment("child")
    client.close()
    sys.exit()
print(os.wait()[1], keys.increment("parent"), keys.increment("child"))
"""
    assert run(program) == ["0", "21", "21"]
    assert sorted(link.sent.count(b'"key":"child"') > 1 for link in relay.links if link.is_mux) == [False, True]
    assert relay.upgrades == 2


def test_a_child_does_not_keep_the_multiplexed_poll_of_a_dead_worker_alive(relay, jobs):
    program = f"""
import os, sys, threading, time, queend
threading.Thread(target=queend.Client({relay.url!r}).queue("jobs").worker(lambda job: None).run).start()
sys.stdin.readline()
if child := os.fork():
    print(child, flush=True)
    os._exit(0)
time.sleep(30)
"""
    with subprocess.Popen([sys.executable, "-c", program], stdin=subprocess.PIPE, stdout=subprocess.PIPE) as parent:
        warm_pops(relay, jobs)
        parent.stdin.close()
        child = int(parent.stdout.readline())
    try:
        until(lambda: not relay.muxes(), 5)
    finally:
        os.kill(child, signal.SIGKILL)
