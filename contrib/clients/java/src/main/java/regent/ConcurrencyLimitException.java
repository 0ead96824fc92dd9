package regent;

import java.time.Duration;

/** This process has as many calls in flight as it may, or the executor refused the call. */
public final class ConcurrencyLimitException extends RejectedException {
  private static final long serialVersionUID = 1;

  public ConcurrencyLimitException(String circuit, String reason) {
    super(circuit, reason, Duration.ZERO);
  }
}
