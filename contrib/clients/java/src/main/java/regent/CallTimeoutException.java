package regent;

/** The call exceeded {@code timeout_ms}, or its last attempt {@code per_try_timeout_ms}. */
public final class CallTimeoutException extends RuntimeException {
  private static final long serialVersionUID = 1;

  public CallTimeoutException(String circuit) {
    super("call through circuit " + circuit + " timed out");
  }
}
