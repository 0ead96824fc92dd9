package regent;

import static java.util.concurrent.TimeUnit.NANOSECONDS;

import java.net.ConnectException;
import java.net.http.HttpConnectTimeoutException;
import java.net.http.HttpResponse.ResponseInfo;
import java.net.http.HttpTimeoutException;
import java.time.Duration;
import java.time.ZonedDateTime;
import java.time.format.DateTimeFormatter;
import java.time.format.DateTimeParseException;
import java.util.Optional;

/** A failed attempt: its condition in {@code retries.on}, and its Retry-After. */
final class Failure {
  static final Failure CONNECT = new Failure("connect_failure", 0);
  static final Failure ERROR = new Failure("error", 0);
  static final Failure TIMEOUT = new Failure("timeout", 0);
  static final Failure GATEWAY = new Failure("gateway_error", 0);
  static final Failure SERVER = new Failure("5xx", 0);

  final String condition;
  final long retryAfterNanos;

  private Failure(String condition, long retryAfterNanos) {
    this.condition = condition;
    this.retryAfterNanos = retryAfterNanos;
  }

  /** Classifies an HTTP response. Returns null for a success. */
  static Failure of(ResponseInfo response) {
    int status = response.statusCode();
    if (status < 500 && status != 429) {
      return null;
    }
    Optional<String> retryAfter = response.headers().firstValue("Retry-After");
    if (status == 429 || retryAfter.isPresent()) {
      return new Failure("overload", parseRetryAfter(retryAfter.orElse("0")));
    }
    return status >= 502 && status <= 504 ? GATEWAY : SERVER;
  }

  /** Classifies an exception of the HTTP client. */
  static Failure of(Throwable error) {
    if (error instanceof ConnectException || error instanceof HttpConnectTimeoutException) {
      return CONNECT;
    }
    return error instanceof HttpTimeoutException ? TIMEOUT : ERROR;
  }

  Counters.Kind kind() {
    return condition.equals("overload") ? Counters.Kind.OVERLOAD : Counters.Kind.FAILED;
  }

  /** Returns the nanoseconds of a Retry-After header (RFC 9110, 10.2.3), or 0 if it is invalid. */
  private static long parseRetryAfter(String text) {
    if (text.matches("\\d+")) {
      return (long) (Double.parseDouble(text) * 1e9);
    }
    try {
      var date = ZonedDateTime.parse(text, DateTimeFormatter.RFC_1123_DATE_TIME);
      return Math.max(0, NANOSECONDS.convert(Duration.between(ZonedDateTime.now(), date)));
    } catch (DateTimeParseException invalid) {
      return 0;
    }
  }
}
