"""Tasks: functions that can be called later, as named jobs."""


import functools
import inspect
from collections.abc import Callable, Coroutine
from typing import TYPE_CHECKING, Any, Generic, ParamSpec, TypeVar, overload

from ._handlers import Handler, is_async
from ._messages import Message, PushOptions, check_options
from ._signature import Signature

if TYPE_CHECKING:
    from typing_extensions import Self, Unpack

    from .async_client import AsyncJobHandle, AsyncQueue
    from .client import JobHandle, Queue

A = ParamSpec("A")
T = TypeVar("T", covariant=True)
R = TypeVar("R")


class _Task(Generic[A, T]):
    __qualname__: str

    def __init__(
        self,
        queue: "Queue[Any, Any] | AsyncQueue[Any, Any]",
        function: Callable[A, T],
        name: str | None,
        retries: int | None,
        timeout: float | None,
    ) -> None:
        if not callable(function):
            raise TypeError(f"task takes a function, so write task(name={function!r}) to give it a name")
        functools.update_wrapper(self, function)
        self.name = function.__name__ if name is None else name
        self._options: PushOptions = {"name": self.name}
        check_options(self._options)
        self._queue: Any = queue
        self._function = function
        self._signature = Signature(function, self.name)
        handler = Handler(self._handle_async if is_async(function) else self._handle, retries=retries, timeout=timeout)
        self._register(queue._session.tasks_of(queue._queue), handler)

    def _register(self, tasks: dict[str, Handler], handler: Handler) -> None:
        """The same function may come twice, as a module that is run and also imported defines it twice."""
        other: Any = tasks.get(self.name)
        if other and _origin(other.function.__self__._function) != _origin(self._function):
            raise ValueError(f"the queue has another task with the name {self.name!r}; give one a name of its own")
        tasks[self.name] = handler

    def _handle(self, job: Any) -> Any:
        function: Callable[..., T] = self._function
        return function(**self._signature.arguments(job.data))

    async def _handle_async(self, job: Any) -> Any:
        return await self._handle(job)

    def __call__(self, /, *args: A.args, **kwargs: A.kwargs) -> T:
        """Calls the function here and now."""
        return self._function(*args, **kwargs)

    def __reduce__(self) -> str:
        """Lets pickle find it by its name, as it would the function, so that a process pool can call it."""
        return self.__qualname__

    def options(self, **options: "Unpack[PushOptions]") -> "Self":
        """Returns the task with options for its pushes, as in task.options(priority=9).delay(...)."""
        check_options(options)
        if "name" in options:
            raise TypeError("the name of a task is given where it is defined")
        other = object.__new__(type(self))
        other.__dict__ = dict(self.__dict__)
        other._options = self._options | options
        return other

    def message(self, /, *args: A.args, **kwargs: A.kwargs) -> Message:
        """Builds the job of a call, for push_many, a timer, a transaction or an atomic step."""
        message: Message = self._queue.message(self._signature.payload(args, kwargs), **self._options)
        return message


class Task(_Task[A, T]):
    """A function of Queue.task. Its arguments and its result arrive as the types of their annotations."""

    @overload
    def delay(self: "Task[A, Coroutine[Any, Any, R]]", /, *args: A.args, **kwargs: A.kwargs) -> "JobHandle[R]": ...

    @overload
    def delay(self, /, *args: A.args, **kwargs: A.kwargs) -> "JobHandle[T]": ...

    def delay(self, /, *args: Any, **kwargs: Any) -> Any:
        """Pushes a job that calls the function with these arguments."""
        return self._queue._push([self.message(*args, **kwargs)], self._signature.result_type)[0]


class AsyncTask(_Task[A, T]):
    """Works like queend.Task, which describes the methods."""

    @overload
    async def delay(
        self: "AsyncTask[A, Coroutine[Any, Any, R]]", /, *args: A.args, **kwargs: A.kwargs
    ) -> "AsyncJobHandle[R]": ...

    @overload
    async def delay(self, /, *args: A.args, **kwargs: A.kwargs) -> "AsyncJobHandle[T]": ...

    async def delay(self, /, *args: Any, **kwargs: Any) -> Any:
        return (await self._queue._push([self.message(*args, **kwargs)], self._signature.result_type))[0]


def _origin(function: Callable[..., object]) -> tuple[str, str]:
    return inspect.getfile(inspect.unwrap(function)), function.__qualname__
