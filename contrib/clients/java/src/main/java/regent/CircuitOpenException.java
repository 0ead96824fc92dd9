package regent;

import java.time.Duration;

/** The circuit is open or sheds load. */
public final class CircuitOpenException extends RejectedException {
  private static final long serialVersionUID = 1;

  public CircuitOpenException(String circuit, String reason, Duration retryAfter) {
    super(circuit, reason, retryAfter);
  }
}
