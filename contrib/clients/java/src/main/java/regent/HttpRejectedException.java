package regent;

import java.io.IOException;

/** A rejection in the form that the callers of an HTTP client already handle. */
public final class HttpRejectedException extends IOException {
  private static final long serialVersionUID = 1;

  public HttpRejectedException(RejectedException cause) {
    super(cause.getMessage(), cause);
  }

  @Override
  public synchronized RejectedException getCause() {
    return (RejectedException) super.getCause();
  }
}
