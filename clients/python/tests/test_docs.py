"""Runs the examples of the client's page and of the guides. A comment after print is the output that is expected."""

import json
import re
import subprocess
import sys
import urllib.request
from pathlib import Path

import pytest
from conftest import until

import queend

ROOT = Path(__file__).resolve().parents[3]
PAGE = ROOT / "docs/start/python-client.md"
GUIDES = ROOT / "docs/guide"


def blocks_of(page, language="python"):
    return re.findall(f"```{language}\n(.*?)```", page.read_text(), re.DOTALL)


def program_of(page):
    """Joins the blocks that do not begin with the name of a file. The package docs runs those that do."""
    return "".join(block for block in blocks_of(page) if not re.match(r"# \S+\.py\n", block))


def promised(program):
    return re.findall(r"print\(.*\)  # (.*)", program)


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
    app, *programs = blocks_of(PAGE)
    (test,) = blocks_of(GUIDES / "testing.md")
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
                assert python("-c", program) == promised(program)
            (item,) = blocks_of(PAGE, "json")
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


@pytest.mark.parametrize("name", sorted(page.name for page in GUIDES.iterdir() if program_of(page)))
def test_the_example_of_a_guide_runs(name, queend_broker):
    program = program_of(GUIDES / name)
    if name == "retries.md":  # its jobs fail on purpose, which the worker would report
        program = f"import logging; logging.getLogger('queend').addHandler(logging.NullHandler())\n{program}"
    done = subprocess.run([sys.executable, "-c", program], text=True, capture_output=True, timeout=60)
    assert (done.returncode, done.stderr) == (0, "")
    assert done.stdout.splitlines() == promised(program) != []
