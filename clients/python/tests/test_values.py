"""Values arrive as they were sent, or the call fails. Errors are stored so that somebody can act on them."""

import json
import math
import random
import urllib.request
from decimal import Decimal

import pytest

import queend
from queend import _json
from queend._describe import MAX_BYTES, describe


def test_numbers_of_another_language_arrive_and_are_passed_on_exactly(queend_broker, jobs, work):
    numbers = "[1234567890123456789012,0.1234567890123456789012,9007199254740993.5,1E+400,0.1]"
    body = f'{{"items":[{{"queue":"jobs","transactionId":"n","payload":{numbers}}}]}}'
    urllib.request.urlopen(f"{queend_broker.url}/api/v1/push", body.encode()).close()
    work(jobs.worker(lambda job: job.data))
    result = jobs.job("n").result(20)
    assert result == [*json.loads(numbers, parse_float=Decimal)[:-1], 0.1]
    assert _json.encode(result) == numbers


def test_random_numbers_keep_their_value():
    source = random.Random(1)
    for _ in range(5000):
        value = math.ldexp(source.random(), source.randint(-1000, 1000))
        assert [_json.decode(text) for text in (repr(value), f"{value:.16e}")] == [value, value]
        digits = f"{source.getrandbits(80)}.{source.getrandbits(20)}1e{source.randint(-500, 500)}"
        assert Decimal(_json.encode(_json.decode(digits))) == Decimal(digits)


def test_a_counter_takes_a_decimal(client):
    keys = client.keys("ns")
    keys.increment("n", 10**20)
    assert keys.increment("n", Decimal("0.01")) == Decimal("100000000000000000000.01")


IMPOSSIBLE = [
    "q.push(Decimal('NaN'))",
    "q.push([Decimal(1), math.nan])",
    "q.push(b'bytes')",
    "q.push(q.message(1))",
    "q.push('welcome', {'to': 'ann'})",
    "q.push(1, dealy=1)",
    "q.push(1, delay=-1)",
    "q.push(1, delay=math.nan)",
    "q.push(1, delay='5')",
    "q.push(1, ttl=0)",
    "q.push(1, priority=1.5)",
    "q.push(1, priority=True)",
    "q.push(1, id=7)",
    "q.push(1, id='\\ud800')",
    "q.push(1, headers={'a': 1})",
    "q.schedule('k', 1, delay=1, time_zone='UTC')",
    "q.schedule('k', 1, delay=1, colour=1)",
    "q.job('')",
    "q.job('a').result(math.nan)",
    "q.list_jobs('dead')",
    "q.delete_dead_letters(partition='')",
    "q.declare(jobs='no')",
    "q.worker('name')",
    "q.worker(print, concurrency=2.5)",
    "q.worker(print, concurrency=None)",
    "q.worker(print).stop(-1)",
    "client.keys('ns').put('k', 1, ttl=-1)",
    "client.keys('ns').put('k', 1, expect=1.5)",
    "client.keys('ns').increment('k', '1')",
    "client.lock('l', ttl=0)",
    "client.transaction(push=[{'to': 'ann'}])",
    "client.transaction(kv=[{'op': 'delete', 'ns': 'n', 'key': 'k', 'expected': 1}])",
    "queend.RetryLater(-1)",
    "queend.RetryLater(91 * 86400)",
    "queend.RetryLater(None)",
    "queend.Client(timeout=None)",
]


def test_an_impossible_call_is_refused_before_anything_is_sent(proxy):
    proxy.serve = lambda path, *_: sent.append(path)
    sent = []
    client = queend.Client(proxy.url, timeout=0.1)
    for call in IMPOSSIBLE:
        with pytest.raises((TypeError, ValueError)):
            eval(call, globals(), {"client": client, "q": client.jobs("q")})
            pytest.fail(call)
    assert not sent


def caught(function, *arguments):
    try:
        function(*arguments)
    except Exception as error:
        return error


def test_an_error_has_its_type_stack_and_causes():
    def address_of(data):
        return data["customer"]

    def send():
        try:
            address_of({"card": "secret"})
        except KeyError as error:
            raise RuntimeError("declined") from error

    lines = [line.split(" (")[0].strip() for line in describe(caught(send)).splitlines()]
    assert lines[:3] == ["RuntimeError: declined", "at send", "at caught"]
    assert lines[3:] == ["Caused by: KeyError: 'customer'", "at address_of", "at send"]
    assert describe(queend.DeadLetter("no address")) == "no address"


def test_a_huge_or_broken_error_keeps_what_matters():
    class Broken(Exception):
        def __str__(self):
            raise SystemExit

    def innermost():
        raise ValueError("é\ud800" * 9000)

    def recurse(depth):
        return recurse(depth - 1) if depth else innermost()

    error = caught(recurse, 500)
    error.__cause__ = Broken()
    error.__cause__.__cause__ = error
    text = describe(error)
    assert len(text.encode()) <= MAX_BYTES
    assert text.startswith("ValueError: é?")
    assert text.splitlines()[1].startswith("    at innermost")
    assert text.endswith("\nCaused by: Broken")
