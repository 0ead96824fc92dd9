"""Reads the published metrics through the OpenTelemetry SDK."""
import contextvars
import os
import pathlib

import regent
from opentelemetry.sdk.metrics import MeterProvider
from opentelemetry.sdk.metrics.export import InMemoryMetricReader


def publishing():
    client, reader = regent.Client.local(), InMemoryMetricReader()
    provider = MeterProvider([reader])
    for _ in range(2):  # Nothing is counted twice.
        regent.publish_metrics(provider, client=client)
    return client, reader


def lines(reader):
    for metric in reader.get_metrics_data().resource_metrics[0].scope_metrics[0].metrics:
        for point in metric.data.data_points:
            attributes = ",".join(map("=".join, sorted(point.attributes.items())))
            yield f"{metric.name} {attributes} {point.count if metric.unit == 's' else point.value}"


def test_metrics_are_those_of_every_client():
    client, reader = publishing()
    circuit = regent.circuit(
        "payments", defaults={"max_concurrency": 1}, fallback=repr, client=client
    )
    circuit.call(contextvars.Context().run, circuit.call, int)
    circuit.call(int, "not a number")
    circuit.force("open")
    circuit.call(int)
    expected = pathlib.Path(os.environ["REGENT_VECTORS"]).with_name("metrics.txt").read_text()
    assert sorted(lines(reader)) == [line for line in expected.splitlines() if line[0] != "#"]


def test_names_are_bounded():
    client, reader = publishing()
    for i in range(502):
        regent.circuit(str(i), client=client).call(int)
    assert any(line.endswith("regent.circuit.name=_OTHER 2") for line in lines(reader))
