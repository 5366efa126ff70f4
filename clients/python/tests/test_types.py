"""Compares the client's types with the broker's OpenAPI document, and the two clients with each other."""

import inspect
import json
from pathlib import Path
from typing import Any, Literal, get_args, get_origin, get_type_hints, is_typeddict

import pytest

import queend
from queend import _wire

SCHEMAS = json.loads((Path(__file__).resolve().parents[3] / "api/openapi.json").read_text())["components"]["schemas"]
KINDS = {str: {"string"}, bool: {"boolean"}, int: {"integer", "number"}, float: {"number"}, dict: {"object"}}


def check(hint, schema):
    if is_typeddict(hint):
        assert schema["$ref"].endswith("/" + hint.__name__)
    elif get_origin(hint) is Literal:
        assert set(get_args(hint)) <= set(schema["enum"])
    elif get_origin(hint) is list:
        check(get_args(hint)[0], schema["items"])
    elif hint is Any:
        assert "type" not in schema
    elif "type" in schema:
        assert schema["type"] in KINDS[get_origin(hint) or hint]


@pytest.mark.parametrize("wire_type", [kind for kind in vars(_wire).values() if is_typeddict(kind)])
def test_a_wire_type_matches_its_schema(wire_type):
    members = SCHEMAS[wire_type.__name__]["properties"]
    for name, hint in get_type_hints(wire_type).items():
        check(hint, members[name])


@pytest.mark.parametrize("name", ["Client", "Queue", "JobHandle", "Keys", "Lock", "Job", "Worker", "Task"])
def test_threads_and_asyncio_have_the_same_methods(name):
    def methods(kind):
        return {
            name: [(p.name, p.kind, p.default) for p in inspect.signature(method).parameters.values()]
            for name, method in inspect.getmembers(kind, inspect.isfunction)
            if name == "__init__" or not name.startswith("_")
        }

    assert methods(getattr(queend, name)) == methods(getattr(queend, "Async" + name))
