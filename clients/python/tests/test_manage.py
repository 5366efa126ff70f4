"""Listing, retrying and deleting jobs and dead letters, and transactions."""

import asyncio

import pytest

import queend
from queend import _dead_letters, _queue


def bury(job):
    raise queend.DeadLetter(f"number {job.data}")


@pytest.fixture
def dead(queend_broker, jobs, monkeypatch):
    monkeypatch.setattr(_queue, "PAGE_SIZE", 3)
    monkeypatch.setattr(_dead_letters, "PAGE_SIZE", 3)
    monkeypatch.setattr(_dead_letters, "MAX_REPLAYS", 4)
    handles = jobs.push_many([jobs.message(n, name="n") for n in range(11)])
    queend_broker.drain(jobs.worker(bury))
    return handles


def test_jobs_and_dead_letters_are_listed_in_pages(jobs, dead):
    async def main():
        queue = queend.AsyncClient().queue("jobs")
        return [job.id async for job in queue.list_jobs("failed")], [each.job_id async for each in queue.dead_letters()]

    assert list(map(sorted, asyncio.run(main()))) == [sorted(handle.id for handle in dead)] * 2
    (letter,) = jobs.dead_letters(error_contains="number 7")
    assert (letter.data, letter.name, letter.job_id, letter.group) == (7, "n", dead[7].id, None)


@pytest.mark.parametrize("again", [False, True])
def test_a_loop_that_removes_dead_letters_meets_each_once(queend_broker, jobs, dead, again):
    met = []
    for letter in jobs.dead_letters():
        met.append(letter.data)
        if again:
            jobs.retry_dead_letter(letter.id)
            queend_broker.drain(jobs.worker(bury))
        else:
            jobs.delete_dead_letter(letter.id)
    assert sorted(met) == list(range(11))
    assert len(list(jobs.dead_letters())) == 11 * again


def test_all_dead_letters_that_match_are_retried_or_deleted(jobs, dead):
    assert jobs.delete_dead_letters(error_contains="number 1") == 2
    assert jobs.retry_dead_letters() == 9
    assert len(list(jobs.list_jobs("waiting"))) == 9
    for call in (jobs.retry_dead_letter, jobs.delete_dead_letter):
        with pytest.raises(queend.NotFound):
            call("00000000-0000-0000-0000-000000000000")


def test_a_status_has_its_times(queend_broker, jobs):
    handle = jobs.push(1)
    queend_broker.drain(jobs.worker(lambda job: job.data))
    done = handle.status()
    assert done.created_at <= done.started_at <= done.ended_at
    assert (done.next_attempt_at, done.timer_key) == (None, None)

    jobs.schedule("nightly", 1, cron="0 3 * * *")
    (run,) = jobs.list_jobs("scheduled")
    assert (run.timer_key, run.started_at, run.ended_at) == ("nightly", None, None)
    assert run.next_attempt_at.endswith("T03:00:00.000Z")
    with pytest.raises(queend.Conflict):
        jobs.job(run.id).retry()


def test_a_job_is_retried_or_deleted(jobs, dead):
    assert dead[0].retry().state == "waiting"
    for call in (dead[0].retry, dead[0].delete):
        with pytest.raises(queend.Conflict):
            call()
    dead[1].delete()
    assert sorted(letter.data for letter in jobs.dead_letters()) == list(range(2, 11))


def test_a_job_keeps_its_id_over_a_retry(queend_broker, jobs):
    ids = []

    def handle(job):
        ids.append(job.id)
        job.progress(1)
        return job.complete(result="done") if len(ids) == 3 else bury(job)

    job = jobs.push(1, id="a")
    for _ in range(2):
        queend_broker.drain(jobs.worker(handle))
        assert [(letter.job_id, letter.error.splitlines()[0]) for letter in jobs.dead_letters()] == [("a", "number 1")]
        job.retry()
    queend_broker.drain(jobs.worker(handle))
    assert (ids, job.result(0)) == (["a"] * 3, "done")


def test_only_a_queue_that_exists_has_no_dead_letters(client, jobs):
    assert (list(jobs.dead_letters()), jobs.retry_dead_letters(), jobs.delete_dead_letters()) == ([], 0, 0)
    mistyped = client.jobs("jbos")
    for call in (lambda: list(mistyped.dead_letters()), mistyped.retry_dead_letters, mistyped.delete_dead_letters):
        with pytest.raises(queend.NotFound):
            call()


def test_a_transaction_commits_all_or_nothing(client, jobs):
    once = {"op": "putIfAbsent", "ns": "ns", "key": "k", "value": 1, "forever": True, "required": True}
    client.transaction(push=[jobs.message(1, id="a")], kv=[once], timers=[jobs.timer("t", 1, delay=60, id="b")])
    with pytest.raises(queend.Conflict, match="key 'k' of 'ns' already exists"):
        client.transaction(push=[jobs.message(1, id="c")], kv=[once])
    with pytest.raises(queend.Duplicate):
        client.transaction(push=[jobs.message(1, id="c"), jobs.message(1, id="a")])
    assert [[job.id for job in jobs.list_jobs(state)] for state in ("waiting", "scheduled")] == [["a"], ["b"]]
    client.transaction(timers=[jobs.timer_cancellation("t")])
    assert not list(jobs.list_jobs("scheduled"))
