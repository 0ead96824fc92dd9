package regent;

import java.time.Duration;

/** This process already has {@code max_concurrency} calls in flight, or has no free worker. */
public final class ConcurrencyLimitException extends RejectedException {
  private static final long serialVersionUID = 1;

  public ConcurrencyLimitException(String circuit, String reason) {
    super(circuit, reason, Duration.ZERO);
  }
}
