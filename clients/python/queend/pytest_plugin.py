"""The fixture that pytest finds when this package is installed."""

from collections.abc import Iterator

import pytest

from .testing import Broker


@pytest.fixture
def queend_broker(monkeypatch: pytest.MonkeyPatch) -> Iterator[Broker]:
    """A real broker without data. QUEEND_URL names it, so a client that the test creates needs no arguments."""
    with Broker() as broker:
        monkeypatch.setenv("QUEEND_URL", broker.url)
        monkeypatch.delenv("QUEEND_TOKEN", raising=False)
        yield broker
