"""The Django service of record.py: django_app.py PORT."""
import sys
import time

import django
from django.conf import settings
from django.core.management import execute_from_command_line
from django.http import HttpResponse
from django.urls import include, path

settings.configure(
    ROOT_URLCONF=__name__,
    SECRET_KEY="unused",
    ALLOWED_HOSTS=["*"],
    INSTALLED_APPS=["django_prometheus"],
    MIDDLEWARE=[
        "django_prometheus.middleware.PrometheusBeforeMiddleware",
        "django_prometheus.middleware.PrometheusAfterMiddleware",
    ],
)
django.setup()


def order(request, status):
    time.sleep(0.2)
    return HttpResponse("order", status=status)


urlpatterns = [
    path("orders/<int:status>", order, name="order"),
    path("healthz", lambda request: HttpResponse("ok"), name="healthz"),
    path("", include("django_prometheus.urls")),
]
execute_from_command_line(["django", "runserver", "--noreload", sys.argv[1]])
