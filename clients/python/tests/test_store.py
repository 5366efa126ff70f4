import asyncio
import time

import pytest

import queend


def test_keys(client):
    keys = client.keys("ns")
    assert keys.get("a/b") is None
    version = keys.put("a/b", None, ttl=60, expect=0)
    assert keys.get("a/b") == queend.Entry(None, version)
    with pytest.raises(queend.Conflict):
        keys.put("a/b", 2, expect=0)
    with pytest.raises(queend.Conflict):
        keys.delete("a/b", expect=version + 1)
    assert keys.delete("a/b")
    assert not keys.delete("a/b")
    assert [keys.increment("n"), keys.increment("n", 2**60)] == [1, 2**60 + 1]
    with pytest.raises(queend.Refused) as failure:
        client.keys("Not Valid").get("a")
    assert (failure.value.status, failure.value.code) == (400, "kv_bad_request")


def test_a_write_whose_response_is_lost_is_not_repeated(proxy, client):
    proxy.serve = lambda path, body, forward: forward() and None
    with pytest.raises(queend.OutcomeUnknown):
        queend.Client(proxy.url).keys("ns").increment("n")
    assert client.keys("ns").get("n").value == 1


def test_locks(client):
    with client.lock("l", ttl=60) as lock:
        with pytest.raises(queend.LockHeld):
            client.lock("l", ttl=60)
        token = lock.token
        lock.renew()
        assert lock.guard()["expect"] == lock.token > token
    with pytest.raises(queend.LockLost):
        lock.renew()
    assert client.lock("l", ttl=60).token > lock.token


def test_keys_and_locks_with_asyncio(queend_broker):
    async def main():
        async with queend.AsyncClient() as client, await client.lock("l", ttl=60) as lock:
            await lock.renew()
            keys = client.keys("ns")
            await keys.put("n", 1)
            assert await keys.increment("n") == (await keys.get("n")).value == 2
            assert await keys.delete("n")

    asyncio.run(main())


def test_a_block_keeps_its_lock_and_its_first_guard_works(client, jobs):
    with client.lock("l", ttl=1) as lock:
        guard = lock.guard()
        end = time.monotonic() + 2
        while time.monotonic() < end:
            client.transaction(push=[jobs.message(1)], kv=[guard])
        assert lock.token > guard["expect"]
        with pytest.raises(queend.LockHeld):
            client.lock("l", ttl=1)
    assert not lock.lost.is_set()


@pytest.mark.parametrize("how", ["taken", "unreachable", "at the end"])
def test_a_block_whose_lock_is_lost_ends_with_an_error(proxy, client, how):
    holder = queend.Client(proxy.url, timeout=0.5)
    with pytest.raises(queend.LockLost), holder.lock("l", ttl=600 if how == "at the end" else 1) as lock:
        if how == "unreachable":
            proxy.serve = lambda *_: None
        else:
            client.keys("queen-locks").delete("l#0")
        assert how == "at the end" or lock.lost.wait(5)


def test_a_release_whose_response_is_lost_is_no_loss(proxy):
    with queend.Client(proxy.url).lock("l", ttl=600) as lock:
        losses = [None]
        proxy.serve = lambda path, body, forward: (forward() and losses.pop()) if losses else forward()
    assert not lock.lost.is_set()


def test_a_release_that_fails_does_not_fail_work_that_ended_in_time(proxy, caplog):
    with queend.Client(proxy.url, timeout=0.2).lock("l", ttl=600) as lock:
        proxy.serve = lambda *_: (404, b"<html>", {})
    assert not lock.lost.is_set()
    assert "lock 'l' could not be released" in caplog.text


def test_a_lock_admits_one_block(client):
    with client.lock("l", ttl=60) as lock:
        with pytest.raises(queend.LockHeld), lock:
            pytest.fail("a second block runs")
        lock.renew()
    with pytest.raises(queend.LockLost), lock:
        pytest.fail("a block runs after the release")


def test_the_loss_of_a_lock_cancels_an_async_block(queend_broker):
    async def main():
        client = queend.AsyncClient()
        with pytest.raises(queend.LockLost):
            async with await client.lock("l", ttl=1):
                await client.keys("queen-locks").delete("l#0")
                await asyncio.sleep(20)
                pytest.fail("the block has gone on")

    asyncio.run(main())
