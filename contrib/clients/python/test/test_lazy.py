"""A result whose errors the circuit would not see is refused."""
import asyncio
import concurrent.futures
import contextlib
import io
import sqlite3
from unittest import mock

import httpx
import pytest
import regent


def generate():
    yield 1


async def generate_async():
    yield 1


class Pool:
    def __await__(self):
        yield
        return self


@pytest.fixture
def circuit():
    return regent.circuit("payments", fallback=repr, client=regent.Client.local())


def call_async(circuit, result):
    return asyncio.run(circuit.call_async(asyncio.sleep, 0, result))


@pytest.mark.parametrize(
    "function",
    [
        generate,
        generate_async,
        concurrent.futures.Future,
        contextlib.contextmanager(generate),
        lambda: asyncio.sleep(0),
        lambda: map(int, "x"),
    ],
)
def test_lazy_result_is_refused(circuit, function):
    with pytest.raises(TypeError, match="inside"):
        circuit.call(function)
    with pytest.raises(TypeError, match="inside"):
        call_async(circuit, function())
    assert circuit.metrics()[2:6] == (0, 0, 0, 2)


def test_generator_in_place_of_a_coroutine_is_not_the_failure_of_the_dependency(circuit):
    with pytest.raises(TypeError, match="inside"):
        asyncio.run(circuit.call_async(generate_async))
    assert circuit.metrics().neutral == 1


def test_awaitable_is_ordinary_once_it_has_been_awaited(circuit):
    with pytest.raises(TypeError, match="call_async"):
        circuit.call(Pool)
    assert isinstance(asyncio.run(circuit.call_async(Pool)), Pool)


def test_iterable_results_are_ordinary(circuit):
    cursor = sqlite3.connect(":memory:").execute("select 1")
    for result in ([1], iter([1]), cursor, io.BytesIO(), httpx.Response(200), mock.MagicMock()):
        assert circuit.call(lambda: result) is call_async(circuit, result) is result
