import json
import socket
import time

import pytest
from conftest import SECRET, token

import queend
from queend.testing import Broker


@pytest.fixture
def dead_url():
    with socket.socket() as reserved:  # bound but not listening, so it refuses connections
        reserved.bind(("127.0.0.1", 0))
        yield f"http://127.0.0.1:{reserved.getsockname()[1]}"


def test_a_write_moves_on_from_an_address_that_refuses_connections(queend_broker, dead_url):
    assert queend.Client(f"{dead_url}, {queend_broker.url}").keys("ns").increment("n") == 1
    with pytest.raises(queend.Unavailable):
        queend.Client(dead_url, timeout=0.2).queue("q").push(1)


def test_retry_after_is_obeyed(proxy):
    answers = [(429, b'{"error":"busy","code":"overloaded"}', {"Retry-After": 1, "X-Queen-Code": "overloaded"})]
    proxy.serve = lambda path, body, forward: answers.pop() if answers else forward()
    began = time.monotonic()
    assert queend.Client(proxy.url).keys("ns").increment("n") == 1
    assert time.monotonic() - began >= 1


@pytest.mark.parametrize(
    ("status", "body", "error"),
    [
        (503, {"error": "kv_unavailable", "reason": "kv_no_leader"}, queend.Unavailable),
        (503, {"error": "kv_disabled"}, queend.Unavailable),
        (503, {"error": "kv_unavailable", "reason": "kv_timeout"}, queend.OutcomeUnknown),
        (503, {"error": "text", "code": "outcome_unknown"}, queend.OutcomeUnknown),
        (507, {"error": "text", "code": "storage_full"}, queend.StorageFull),
        (403, {"error": "kv_quota_exceeded", "reason": "kv_store_full"}, queend.Refused),
        (400, "", queend.Refused),
    ],
)
def test_errors_have_types(proxy, status, body, error):
    proxy.serve = lambda *_: (status, json.dumps(body).encode(), {"X-Queen-Code": "any"})
    with pytest.raises(queend.Error) as failure:
        queend.Client(proxy.url, timeout=0.2).keys("ns").increment("n")
    assert (type(failure.value), failure.value.status) == (error, status)


@pytest.mark.parametrize(
    ("status", "body"),
    [
        (502, "Bad Gateway"),
        (302, ""),
        (404, {"error": "Not Found", "code": "route_not_found"}),
        (403, {"error": "Forbidden", "reason": "waf"}),
        (401, {"error": "invalid_token", "success": False}),
        (413, "Request Entity Too Large"),
        (200, {"status": "ok"}),
        (204, ""),
    ],
)
def test_a_proxys_response_leaves_the_outcome_unknown(proxy, status, body):
    proxy.serve = lambda *_: (status, json.dumps(body).encode(), {})
    with pytest.raises(queend.OutcomeUnknown) as failure:
        queend.Client(proxy.url, timeout=0.2).keys("ns").increment("n")
    assert failure.value.status == status


def test_a_token_function_is_asked_for_each_request():
    tokens = [token("read-write"), token("read-only"), "invalid", token("read-write")]
    with Broker({"JWT_ENABLED": "true", "JWT_SECRET": SECRET}) as broker:
        queue = queend.Client(broker.url, token=tokens.pop).queue("q")
        queue.push(1)
        for status in (401, 403):
            with pytest.raises(queend.Unauthorized) as failure:
                queue.push(1)
            assert failure.value.status == status
        assert failure.match("POST /api/v1/push needs one of the roles .*read-write")
        queue.push(1)
        with pytest.raises(queend.Unauthorized):
            queend.Client(broker.url, token="").queue("q").worker(print).run()


def test_invalid_settings_are_refused_without_showing_the_token():
    with pytest.raises(ValueError, match="must look like"):
        queend.Client("localhost:6632")
    with pytest.raises(ValueError) as failure:
        queend.Client(token="hid\nden")
    assert "hid" not in str(failure.value)


def test_tls_with_a_private_authority(tls_broker, tmp_path):
    assert queend.Client(tls_broker.url, ca_file=tmp_path / "ca.pem").queue("q").push(1).status().state == "waiting"
    with pytest.raises(queend.Unavailable, match="CERTIFICATE_VERIFY_FAILED"):
        queend.Client(tls_broker.url).queue("q").push(1)


def test_warnings_go_to_the_callback_or_the_log(queend_broker, caplog):
    warnings = []
    queend.Client(on_warning=warnings.append).queue("q").declare(options={"colour": 1})
    assert "colour is ignored" in warnings[0]
    queend.Client().queue("q").declare(options={"colour": 1})
    assert "colour" in caplog.text
    with pytest.raises(queend.Refused, match='did you mean "retryLimit"'):
        queend.Client().queue("q").declare(options={"retryLimt": 1})


def test_a_client_without_urls_follows_the_environment(queend_broker, monkeypatch):
    monkeypatch.setenv("QUEEND_URL", f"{queend_broker.url},{queend_broker.url}")
    keys = queend.Client().keys("ns")
    assert keys.increment("n") == 1
    with Broker({"JWT_ENABLED": "true", "JWT_SECRET": SECRET}) as other:
        monkeypatch.setenv("QUEEND_URL", other.url)
        monkeypatch.setenv("QUEEND_TOKEN", token("read-write"))
        assert keys.increment("n") == 1
