"""Turns the arguments of a task into its payload, an object with one member for each, and back."""

import dataclasses
import functools
import inspect
from collections.abc import Callable, Iterable, Iterator, Mapping
from datetime import datetime
from typing import Any, get_type_hints

from . import _json


class Signature:
    def __init__(self, function: Callable[..., object], name: str) -> None:
        self._function = function
        self._name = name
        self._signature = inspect.signature(function)
        self._rest = None  # the name of its **kwargs
        for parameter in self._signature.parameters.values():
            if parameter.kind in (parameter.POSITIONAL_ONLY, parameter.VAR_POSITIONAL):
                raise TypeError(f"the arguments of a task are stored by name, so {name} cannot have {parameter}")
            if parameter.kind == parameter.VAR_KEYWORD:
                self._rest = parameter.name

    @functools.cached_property
    def _hints(self) -> dict[str, Any]:
        """They are read at the first call, as they may name a class that is defined after the function."""
        return get_type_hints(self._function)

    @property
    def result_type(self) -> Any:
        return self._hints.get("return", Any)

    def payload(self, args: tuple[Any, ...], kwargs: Mapping[str, Any]) -> dict[str, Any]:
        """Refuses at once what the worker would refuse, or would get changed."""
        arguments = dict(self._signature.bind(*args, **kwargs).arguments)
        if self._rest:
            arguments.update(arguments.pop(self._rest, {}))
        payload: dict[str, Any] = _json.decode(_json.encode(arguments))
        for name, value in self.arguments(payload).items():
            for change in _changes(arguments[name], value):
                raise TypeError(f"the argument {name} of {self._name} needs an annotation that fits it: {change}")
        return payload

    def arguments(self, payload: object) -> dict[str, Any]:
        if payload is None:
            return {}
        if not isinstance(payload, dict):
            raise TypeError(f"the payload of {self._name} must be an object with its arguments")
        return {name: self._argument(name, value) for name, value in payload.items()}

    def _argument(self, name: str, value: object) -> Any:
        kind = self._type(name)
        label = f"the argument {name} of {self._name}"
        argument = _json.convert(value, kind, label)
        if argument is not value and isinstance(value, dict | list):
            for field in _unknown_fields(value, _type_info(kind)):
                raise TypeError(f"{label} has the unknown field {field!r}")
        return argument

    def _type(self, name: str) -> Any:
        return self._hints.get(name if name in self._signature.parameters else self._rest or "", Any)


def _changes(sent: Any, got: Any) -> Iterator[str]:
    """Describes how a value has changed on its way through JSON. A tuple and a list count as the same."""
    pairs: Iterable[tuple[object, object]] = ()
    if isinstance(sent, dict) and isinstance(got, dict):
        yield from (f"the key {key!r} would be lost or changed" for key in sent if key not in got)
        pairs = ((member, got[key]) for key, member in sent.items() if key in got)
    elif isinstance(sent, list | tuple) and isinstance(got, list | tuple) and len(sent) == len(got):
        pairs = zip(sent, got, strict=True)
    elif type(sent) is type(got) and dataclasses.is_dataclass(sent):
        names = (field.name for field in dataclasses.fields(sent))
        pairs = ((getattr(sent, name, None), getattr(got, name, None)) for name in names)
    elif not _equal(sent, got):
        yield f"a value of the type {type(sent).__name__} would arrive changed, as {type(got).__name__}"
    for pair in pairs:
        yield from _changes(*pair)


def _equal(sent: Any, got: Any) -> bool:
    if isinstance(sent, datetime) and isinstance(got, datetime):
        return sent.isoformat() == got.isoformat()  # in the hour that a zone repeats, == is false for any other zone
    comparison: object = type(sent).__eq__
    return bool(sent == got) or (type(sent) is type(got) and comparison is object.__eq__)


@functools.cache
def _type_info(kind: Any) -> object:
    import msgspec

    return msgspec.inspect.type_info(kind)


def _unknown_fields(value: object, kind: object) -> Iterator[str]:
    """Returns the members in decoded JSON that msgspec drops, as their dataclass or TypedDict lacks them."""
    from msgspec import inspect as info

    pairs: Iterable[tuple[object, object]] = ()
    match value, kind:
        case _, info.Metadata(type=inner):
            pairs = [(value, inner)]
        case _, info.UnionType(types=types):
            pairs = ((value, each) for each in types)
        case dict(members), info.DataclassType(fields=fields) | info.TypedDictType(fields=fields):
            known = {field.name: field.type for field in fields}
            yield from (name for name in members if name not in known)
            pairs = ((member, known.get(name)) for name, member in members.items())
        case dict(members), info.DictType(value_type=inner):
            pairs = ((member, inner) for member in members.values())
        case list(items), info.CollectionType(item_type=inner):
            pairs = ((item, inner) for item in items)
        case list(items), info.TupleType(item_types=types):
            pairs = zip(items, types, strict=False)
        case list(items), info.NamedTupleType(fields=fields):
            pairs = zip(items, (field.type for field in fields), strict=False)
    for member, member_kind in pairs:
        if isinstance(member, dict | list):
            yield from _unknown_fields(member, member_kind)
