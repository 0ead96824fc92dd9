package regent;

import java.time.Duration;

/** The call was not made. */
public abstract class RejectedException extends RuntimeException {
  private static final long serialVersionUID = 1;

  private final String circuit;
  private final String reason;
  private final Duration retryAfter;

  RejectedException(String circuit, String reason, Duration retryAfter) {
    super("circuit " + circuit + " rejected the call: " + reason);
    this.circuit = circuit;
    this.reason = reason;
    this.retryAfter = retryAfter;
  }

  /** Returns the name of the circuit. */
  public String circuit() {
    return circuit;
  }

  /** Returns an explanation for people. */
  public String reason() {
    return reason;
  }

  /** Returns how long to wait before calling again, or zero if that is unknown. */
  public Duration retryAfter() {
    return retryAfter;
  }
}
