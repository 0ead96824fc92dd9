"""The Python services of record.py: app.py MODE PORT. The mode `plain` has no metrics."""
import asyncio
import sys
import time
import urllib.request

import prometheus_client
import uvicorn
from fastapi import FastAPI, Request, Response, WebSocket
from fastapi.responses import StreamingResponse

CALL_S, STREAM_S = 0.2, 20
mode, port = sys.argv[1], int(sys.argv[2])
app = FastAPI()


@app.get("/orders/{status}")
async def order(status: int, call: str = "", seconds: float = CALL_S):
    outgoing = [asyncio.to_thread(lambda: urllib.request.urlopen(call).read())] if call else []
    await asyncio.gather(asyncio.sleep(seconds), *outgoing)
    if status == 500 and mode != "plain":
        raise RuntimeError("the order failed")
    return Response("order", status)


@app.websocket("/ws")
async def websocket(socket: WebSocket):
    await socket.accept()
    await socket.receive()  # Returns when the client hangs up.


@app.get("/events")
async def events():
    async def generate():
        for _ in range(STREAM_S):
            yield "data: event\n\n"
            await asyncio.sleep(1)

    return StreamingResponse(generate(), media_type="text/event-stream")


@app.get("/healthz")
async def health():
    return "ok"


@app.get("/metrics")
async def metrics():
    return Response(prometheus_client.generate_latest())


def use_prometheus_client():
    durations = prometheus_client.Histogram(
        "http_request_duration_seconds", "", ["method", "path", "status"]
    )

    @app.middleware("http")
    async def measure(request, call_next):
        start, status = time.monotonic(), 500
        try:
            response = await call_next(request)
            status = response.status_code
            return response
        finally:
            series = durations.labels(request.method, request.scope["route"].path, status)
            series.observe(time.monotonic() - start)


def use_instrumentator():
    from prometheus_fastapi_instrumentator import Instrumentator

    Instrumentator().instrument(app)


def instrument_with_opentelemetry(reader):
    from opentelemetry.instrumentation.fastapi import FastAPIInstrumentor
    from opentelemetry.instrumentation.urllib import URLLibInstrumentor
    from opentelemetry.sdk.metrics import MeterProvider

    provider = MeterProvider([reader])
    FastAPIInstrumentor.instrument_app(app, meter_provider=provider)
    URLLibInstrumentor().instrument(meter_provider=provider)


def use_otel():
    from opentelemetry.exporter.prometheus import PrometheusMetricReader

    instrument_with_opentelemetry(PrometheusMetricReader())


def use_otlp():
    """Answers /export with the body that the exporter posts."""
    from opentelemetry.exporter.otlp.json.http.metric_exporter import OTLPMetricExporter
    from opentelemetry.sdk.metrics.export import PeriodicExportingMetricReader

    exporter = OTLPMetricExporter(endpoint=f"http://127.0.0.1:{port}/v1/metrics")
    reader, bodies = PeriodicExportingMetricReader(exporter, float("inf")), []

    @app.post("/v1/metrics")
    async def receive(request: Request):
        bodies.append(await request.body())

    @app.get("/export")
    def export():
        reader.collect()
        return Response(bodies.pop())

    instrument_with_opentelemetry(reader)


if mode != "plain":
    globals()["use_" + mode]()
uvicorn.run(app, port=port, log_level="critical", ws_ping_interval=None, timeout_keep_alive=600)
