"""A real broker for tests."""

import os
import re
import shutil
import subprocess
import tempfile
import time
from collections.abc import Mapping
from pathlib import Path

START_SECONDS = 30


class Broker:
    """Starts the program in QUEEND_BINARY, or else queend from PATH, on a free loopback port and without data.

    settings are its environment variables. close, or the end of a with block, kills it and removes its data.
    """

    def __init__(self, settings: Mapping[str, str] | None = None) -> None:
        name = os.environ.get("QUEEND_BINARY") or "queend"
        program = shutil.which(name)
        if not program:
            raise FileNotFoundError(f"{name} was not found: put queend on PATH, or set QUEEND_BINARY to its path")
        self._directory = tempfile.TemporaryDirectory(prefix="queend-")
        home = Path(self._directory.name)
        environment = {"HOME": str(home), "PORT": "0", "QUEEN_BIND_ADDR": "127.0.0.1", "QUEEN_FSYNC": "never"}
        environment |= {"QUEEN_DISK_HIGH_PCT": "99", "QUEEN_DISK_LOW_PCT": "98"}  # a test machine may be nearly full
        environment |= settings or {}
        self._log = home / "log"
        with self._log.open("wb") as log:
            command = [os.path.abspath(program), "-data", str(home / "data")]
            self._process = subprocess.Popen(command, cwd=home, env=environment, stdout=log, stderr=log)
        try:
            scheme = "https" if environment.get("QUEEN_TLS_CERT") else "http"
            self.url = f"{scheme}://{self._address()}"
        except BaseException:
            self.close()
            raise

    def _address(self) -> str:
        deadline = time.monotonic() + START_SECONDS
        while self._process.poll() is None and time.monotonic() < deadline:
            if ready := re.search(r" address=(\S+).* msg=ready", self._log.read_text(errors="replace"), re.DOTALL):
                return ready[1]
            time.sleep(0.01)
        raise RuntimeError(f"the broker has not started:\n{self._log.read_text(errors='replace')}")

    def close(self) -> None:
        self._process.kill()
        self._process.wait()
        self._directory.cleanup()

    def __enter__(self) -> "Broker":
        return self

    def __exit__(self, *_: object) -> None:
        self.close()
