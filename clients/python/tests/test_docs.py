"""Runs the examples of the client's page. A comment after print is the output that is expected."""

import json
import re
import subprocess
import sys
import urllib.request
from pathlib import Path

import pytest
from conftest import run, until

import queend

ROOT = Path(__file__).resolve().parents[3]
PAGE = ROOT / "docs/start/python-client.md"


@pytest.fixture(params=["wheel", "git"])
def installed(request, tmp_path_factory, monkeypatch):
    """Installs the package outside the checkout, where subprocesses find it. The git URL gives the last commit."""
    target = tmp_path_factory.mktemp("installed")
    source = f"git+{ROOT.as_uri()}#subdirectory=clients/python"
    if request.param == "wheel":
        subprocess.run([ROOT / "packaging/client-packages", target], check=True)
        (source,) = target.glob("*.whl")
    offline = ["--no-index", "--no-deps", "--no-build-isolation"]
    subprocess.run([sys.executable, "-m", "pip", "install", *offline, "--target", target, source], check=True)
    assert (target / "queend/py.typed").exists()
    monkeypatch.setenv("PYTHONPATH", str(target))


def test_the_examples_run(installed, queend_broker, tmp_path):
    app, *programs, test = re.findall(r"```python\n(.*?)```", PAGE.read_text(), re.DOTALL)
    (tmp_path / "app.py").write_text(app)
    (tmp_path / "test_app.py").write_text(test)

    def python(*arguments):
        done = subprocess.run([sys.executable, *arguments], cwd=tmp_path, text=True, capture_output=True, timeout=60)
        assert (done.returncode, done.stderr) == (0, ""), done.stdout
        return done.stdout.splitlines()

    command = [sys.executable, "-m", "queend", "worker", "app:emails", "app:busy"]
    with subprocess.Popen(command, cwd=tmp_path) as worker:
        try:
            for program in programs:
                assert python("-c", program) == re.findall(r"print\(.*\)  # (.*)", program)
            (item,) = re.findall(r"```json\n(.*?)```", PAGE.read_text(), re.DOTALL)
            with urllib.request.urlopen(f"{queend_broker.url}/api/v1/push", f'{{"items":[{item}]}}'.encode()) as pushed:
                id = json.load(pushed)[0]["transaction_id"]
            emails = queend.Client().jobs("emails")
            assert emails.job(id).result(30) == "welcomed ann in 2030"
            emails.push({"to": "bob"}, name="sign_up").result(30)
            until(lambda: len(list(emails.list_jobs("completed"))) == 4)
        finally:
            worker.terminate()
    assert worker.returncode == 0
    python("-m", "pytest")


def test_the_example_of_the_guide_to_workflows_runs():
    (program,) = re.findall(r"```python\n(.*?)```", (ROOT / "docs/guide/workflows.md").read_text(), re.DOTALL)
    assert run(program) == " ".join(re.findall(r"print\(.*\)  # (.*)", program)).split()
