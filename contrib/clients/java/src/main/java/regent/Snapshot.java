package regent;

import java.time.Duration;
import java.util.Locale;
import java.util.Map;
import java.util.Objects;

/** One circuit in a line of the watch, or in the response to a check. It is immutable. */
final class Snapshot {
  static final long UNLIMITED = Long.MAX_VALUE;

  final Circuit.State state;
  final long generation;
  final double admit;
  final boolean probe;
  final boolean allow;
  final String reason;
  final Duration retryAfter;
  final Map<String, Object> settings;
  final Map<String, Object> retries;
  final int maxRetries;
  final int maxConcurrency;
  final long timeoutNanos;
  final long tryTimeoutNanos;

  Snapshot(Map<String, Object> fields) {
    String name = Objects.toString(fields.get("state"), "unknown");
    state = Circuit.State.valueOf(name.toUpperCase(Locale.ROOT));
    generation = (long) Json.number(fields, "generation", Counters.NO_GENERATION);
    admit = Json.number(fields, "admit", 100);
    probe = Boolean.TRUE.equals(fields.get("probe"));
    allow = Boolean.TRUE.equals(fields.get("allow"));
    reason = Objects.toString(fields.get("reason"), name);
    retryAfter = Duration.ofMillis((long) Json.number(fields, "retry_after_ms", 0));
    settings = Json.object(fields, "settings");
    retries = Json.object(settings, "retries");
    maxRetries = (int) Json.number(retries, "max", 0);
    maxConcurrency = (int) Json.number(settings, "max_concurrency", 0);
    timeoutNanos = limit(settings, "timeout_ms");
    tryTimeoutNanos = Math.min(timeoutNanos, limit(retries, "per_try_timeout_ms"));
  }

  boolean admitsAll() {
    return admit >= 100;
  }

  private static long limit(Map<String, Object> parent, String name) {
    double millis = Json.number(parent, name, 0);
    return millis > 0 ? (long) (millis * 1e6) : UNLIMITED;
  }
}
