"""A FastAPI application with a blocking handler, on a pool of WORKERS threads."""
import contextlib
import os
import time

import anyio.to_thread
from fastapi import FastAPI, Response
from prometheus_fastapi_instrumentator import Instrumentator


@contextlib.asynccontextmanager
async def lifespan(_):
    anyio.to_thread.current_default_thread_limiter().total_tokens = int(os.environ["WORKERS"])
    yield


app = FastAPI(lifespan=lifespan)
Instrumentator().instrument(app).expose(app)


@app.get("/")
def call(ms: int):
    time.sleep(ms / 1000 * int(os.environ["SLOWDOWN"]))
    return Response()
