"""Turns the arguments of a task into its payload, an object with one member for each, and back."""

import functools
import inspect
from collections.abc import Callable, Mapping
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
        """Refuses at once what the worker would refuse, or would get as another type."""
        arguments = dict(self._signature.bind(*args, **kwargs).arguments)
        if self._rest:
            arguments.update(arguments.pop(self._rest, {}))
        for name, value in arguments.items():
            if self._type(name) is Any and not _json.is_plain(value):
                raise TypeError(f"the argument {name} of {self._name} is not plain JSON, so it needs an annotation")
        payload: dict[str, Any] = _json.decode(_json.encode(arguments))
        self.arguments(payload)
        return payload

    def arguments(self, payload: object) -> dict[str, Any]:
        if payload is None:
            return {}
        if not isinstance(payload, dict):
            raise TypeError(f"the payload of {self._name} must be an object with its arguments")
        return {
            name: _json.convert(value, self._type(name), f"the argument {name} of {self._name}")
            for name, value in payload.items()
        }

    def _type(self, name: str) -> Any:
        return self._hints.get(name if name in self._signature.parameters else self._rest or "", Any)
