"""Calls to AWS, with timeouts, exponential backoff, and a deadline for writes."""
import random
import threading
import time

from botocore import exceptions, xform_name
from botocore.config import Config

from ..protocol import Busy, Failure, check_deadline

# The agent repeats requests. A retry by boto3 could write after the deadline.
CONFIG = Config(
    connect_timeout=3,
    read_timeout=10,
    user_agent_extra="regent-plugin-aws",
    retries={"mode": "standard", "total_max_attempts": 1},
)
THROTTLED = {
    "Throttling",
    "ThrottlingException",
    "RequestLimitExceeded",
    "RequestThrottled",
    "TooManyRequestsException",
    "ResourceContention",
    "ScalingActivityInProgress",
}
BACKOFF_MIN_S = 5  # This is below the polling interval, so one failure skips no poll.
BACKOFF_MAX_S = 60
PAGES_MAX = 100


class Api:
    """Thread-safe. An action has its name in IAM, as SERVICE:OPERATION.

    Every method raises Busy if AWS throttles, and Failure for any other error.
    """

    def __init__(self, session):
        self.session, self.clients, self.lock = session, {}, threading.Lock()
        self.backoffs = {}  # By action: (end, duration, text of the error).
        self.thread = threading.local()

    def client(self, service):
        with self.lock:
            if service not in self.clients:
                client = self.session.client(service, config=CONFIG)
                client.meta.events.register("before-send", self.before_send)
                self.clients[service] = client
            return self.clients[service]

    def before_send(self, **_):
        """Checks the deadline after signing, which can wait for new credentials."""
        if request := getattr(self.thread, "request", None):
            check_deadline(request)

    def on_behalf_of(self, request):
        """Subjects this thread's calls to the deadline of a scale request, or of None.

        Such calls ignore the backoff, because a scale-out cannot wait for it.
        """
        self.thread.request = request

    def call(self, action, **parameters):
        end, duration, text = self.backoffs.get(action, (0, 0, None))
        if time.monotonic() < end and not getattr(self.thread, "request", None):
            raise Busy(text)
        service, operation = action.split(":")
        try:
            response = getattr(self.client(service), xform_name(operation))(**parameters)
            self.backoffs.pop(action, None)
            return response
        except exceptions.ClientError as error:
            code, message = (error.response["Error"].get(key) for key in ("Code", "Message"))
            text = f"{action}: {code}: {message}"
            if code not in THROTTLED:
                raise Failure(text) from None  # It may concern only this resource.
        except exceptions.BotoCoreError as error:
            raise Failure(f"{action}: {error}") from None
        duration = min(max(2 * duration, BACKOFF_MIN_S), BACKOFF_MAX_S)
        end = time.monotonic() + duration * random.uniform(0.75, 1)
        self.backoffs[action] = end, duration, text
        raise Busy(text)

    def items(self, action, member, **parameters):
        """Returns the list `member` of all pages."""
        items = []
        for _ in range(PAGES_MAX):
            page = self.call(action, **parameters)
            items += page.get(member, [])
            token = {key: page[key] for key in ("NextToken", "nextToken") if page.get(key)}
            if not token:
                return items
            parameters.update(token)
        raise Failure(f"{action}: the response has more than {PAGES_MAX} pages")
