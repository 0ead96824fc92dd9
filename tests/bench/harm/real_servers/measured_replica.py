"""The replica of replica.py, with a histogram of its calls at /metrics."""
import prometheus_client
import replica

DURATIONS = prometheus_client.Histogram("http_request_duration_seconds", "Calls", ["code"])
metrics = prometheus_client.make_wsgi_app()


def wsgi(environ, start_response):
    if environ["PATH_INFO"] == "/metrics":
        return metrics(environ, start_response)
    with DURATIONS.labels(code="200").time():
        return replica.wsgi(environ, start_response)
