"""The exceptions that a circuit raises."""


class RejectedError(Exception):
    """The call was not made. `retry_after` is in seconds, and 0 if unknown."""

    def __init__(
        self, message: str, *, circuit: str = "", reason: str = "", retry_after: float = 0
    ) -> None:
        super().__init__(message)
        self.circuit = circuit
        self.reason = reason
        self.retry_after = retry_after


class CircuitOpenError(RejectedError):
    """The circuit is open or sheds load."""


class ConcurrencyLimitError(RejectedError):
    """This process already has as many calls in flight as the circuit allows."""


class CallTimeoutError(TimeoutError):
    """The call exceeded `timeout_ms`, or its last attempt exceeded `per_try_timeout_ms`."""
