"""A Celery task that calls a service. Run it with: celery -A celery_tasks --config CONFIG worker"""
import celery
import regent
import requests

app = celery.Celery()
payments = regent.circuit("payments", defaults={"timeout_ms": 30000})  # It survives the fork.


@payments
def post(url):
    return requests.post(url, timeout=regent.remaining())


@app.task(bind=True, max_retries=None)
def charge(task, url):
    try:
        return post(url).status_code
    except regent.RejectedError as error:  # Nothing was sent, so it is safe to try again later.
        raise task.retry(exc=error, countdown=min(max(error.retry_after, 1), 60))


@celery.signals.worker_process_shutdown.connect
def flush(**_):
    regent.default_client().flush()  # Celery's children skip the exit handlers.
