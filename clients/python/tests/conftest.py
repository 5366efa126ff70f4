import base64
import hmac
import http.client
import json
import shutil
import subprocess
import sys
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

import pytest

import queend
from queend.pytest_plugin import queend_broker
from queend.testing import Broker

__all__ = ["queend_broker"]

KEPT_HEADERS = ("x-queen-warning", "x-queen-code")
SECRET = "s" * 32


@pytest.fixture(autouse=True)
def _package_for_subprocesses(monkeypatch):
    monkeypatch.setenv("PYTHONPATH", str(Path(__file__).resolve().parents[1]))


@pytest.fixture
def client(queend_broker):
    with queend.Client() as client:
        yield client


@pytest.fixture
def jobs(client):
    queue = client.queue("jobs")
    queue.declare(jobs=True, options={"retryLimit": 1, "redeliveryDelayMs": 0})
    return queue


@pytest.fixture
def work(client):
    """Runs workers until the test ends, and returns the future of each run."""
    started = []
    with ThreadPoolExecutor() as pool:

        def start(worker):
            started.append((worker, pool.submit(worker.run)))
            return started[-1][1]

        yield start
        for worker, _ in started:
            worker.stop(0)
        for _, run in started:
            run.result(20)


@pytest.fixture
def tls_broker(tmp_path):
    """Its authority is in ca.pem of tmp_path."""
    if not shutil.which("openssl"):
        pytest.skip("openssl is missing")

    def certificate(name, *arguments):
        key = ["-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-keyout", f"{name}.key"]
        command = ["openssl", "req", "-x509", *key, "-subj", f"/CN={name}", "-out", f"{name}.pem", *arguments]
        subprocess.run(command, cwd=tmp_path, check=True, capture_output=True)

    certificate("ca", "-addext", "keyUsage=keyCertSign")
    extensions = ["-addext", "subjectAltName=IP:127.0.0.1", "-addext", "basicConstraints=CA:FALSE"]
    certificate("broker", "-CA", "ca.pem", "-CAkey", "ca.key", *extensions)
    with Broker({"QUEEN_TLS_CERT": f"{tmp_path}/broker.pem", "QUEEN_TLS_KEY": f"{tmp_path}/broker.key"}) as broker:
        yield broker


def token(role):
    def part(data):
        return base64.urlsafe_b64encode(data).rstrip(b"=")

    claims = {"sub": "test", "role": role, "exp": int(time.time()) + 600}
    signed = part(b'{"alg":"HS256","typ":"JWT"}') + b"." + part(json.dumps(claims).encode())
    return (signed + b"." + part(hmac.digest(SECRET.encode(), signed, "sha256"))).decode()


def run(program):
    command = [sys.executable, "-W", "ignore::DeprecationWarning", "-c", program]
    done = subprocess.run(command, capture_output=True, text=True, timeout=60)
    assert (done.returncode, done.stderr) == (0, "")
    return done.stdout.split()


def refusal(status, code="refused"):
    """Returns a response of the proxy that looks like the broker's."""
    return (status, json.dumps({"error": "refused", "code": code}).encode(), {"X-Queen-Code": code})


def until(test, seconds=20):
    deadline = time.monotonic() + seconds
    while not (value := test()):
        assert time.monotonic() < deadline
        time.sleep(0.02)
    return value


def failure_of(handle):
    with pytest.raises(queend.NotCompleted) as failure:
        handle.result(20)
    return failure.value


class Proxy(ThreadingHTTPServer):
    """Passes each request to serve(path, body, forward), which returns (status, body, headers) or None to drop it."""

    request_queue_size = 128

    def __init__(self, target):
        super().__init__(("127.0.0.1", 0), ProxyHandler)
        self.target = target
        self.url = f"http://127.0.0.1:{self.server_port}"
        self.serve = lambda path, body, forward: forward()

    def handle_error(self, request, client_address):
        """A worker that stops hangs up, and the broker ends before its long polls."""


class ProxyHandler(BaseHTTPRequestHandler):
    def respond(self):
        body = self.rfile.read(int(self.headers.get("Content-Length", 0)))

        def forward():
            connection = http.client.HTTPConnection(self.server.target)
            connection.request(self.command, self.path, body)
            with connection.getresponse() as response:
                kept = {name: value for name, value in response.getheaders() if name.lower() in KEPT_HEADERS}
                answer = (response.status, response.read(), kept)
            connection.close()
            return answer

        if answer := self.server.serve(self.path, body, forward):
            status, content, headers = answer
            self.send_response(status)
            for name, value in {"Content-Length": len(content), **headers}.items():
                self.send_header(name, value)
            self.end_headers()
            self.wfile.write(content)

    do_GET = do_POST = do_PUT = do_DELETE = respond

    def log_message(self, *_):
        pass


@pytest.fixture
def proxy(queend_broker):
    with Proxy(queend_broker.url.removeprefix("http://")) as server:
        threading.Thread(target=server.serve_forever, args=[0.01], daemon=True).start()
        yield server
        server.shutdown()
