"""Runs the examples of the client's page. A comment after print is the output that is expected."""

import re
import subprocess
import sys
from pathlib import Path

PAGE = Path(__file__).resolve().parents[3] / "docs/start/python-client.md"


def test_the_examples_run(queend_broker, tmp_path):
    app, *programs, test = re.findall(r"```python\n(.*?)```", PAGE.read_text(), re.DOTALL)
    (tmp_path / "app.py").write_text(app)
    (tmp_path / "test_app.py").write_text(test)

    def run(*arguments):
        done = subprocess.run([sys.executable, *arguments], cwd=tmp_path, text=True, capture_output=True, timeout=60)
        assert (done.returncode, done.stderr) == (0, ""), done.stdout
        return done.stdout.splitlines()

    with subprocess.Popen([sys.executable, "-m", "queend", "worker", "app:worker"], cwd=tmp_path) as worker:
        try:
            for program in programs:
                assert run("-c", program) == re.findall(r"print\(.*\)  # (.*)", program)
        finally:
            worker.terminate()
    assert worker.returncode == 0
    run("-m", "pytest", "--disable-plugin-autoload", "-p", "queend.pytest_plugin")
