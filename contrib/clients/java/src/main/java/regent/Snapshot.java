package regent;

import java.time.Duration;
import java.util.Map;
import java.util.Objects;
import regent.Circuit.State;

/**
 * One circuit in a line of the watch, in the response to a check, or in the code's defaults. It is
 * immutable.
 */
final class Snapshot {
  static final long ABSENT = -1;
  static final Snapshot NONE = new Snapshot(Map.of(), false);

  /** False if the local breaker decides alone. */
  final boolean present;
  /** Null if only a later version knows it. */
  final State state;
  final long generation;
  final double admit;
  final boolean probe;
  final boolean allow;
  final boolean passive;
  /** The circuit is open only because other processes have tripped. */
  final boolean outage;
  final boolean instances;
  final String reason;
  final Duration retryAfter;
  final Map<String, Object> settings;
  final Map<String, Object> retries;
  private final Map<String, Object> breaker;
  /** The shortest run that opens the local breaker. 0 turns it off. */
  final long tripFailures;
  final long waitMillis;
  final long maxWaitMillis;
  // Each of these can be ABSENT.
  final long limit;
  final long maxRetries;
  final long maxConcurrency;
  final long timeoutNanos;
  final long tryTimeoutNanos;
  final long slowNanos;

  Snapshot(Map<String, Object> fields, boolean present) {
    this.present = present;
    String name = Objects.toString(fields.get("state"), "closed");
    state = name.equals("open") ? State.OPEN
        : name.equals("half_open") ? State.HALF_OPEN
        : name.equals("closed") ? State.CLOSED : null;
    generation = (long) Json.number(fields, "generation", Counters.NO_GENERATION);
    admit = Json.number(fields, "admit", 100);
    probe = Boolean.TRUE.equals(fields.get("probe"));
    allow = Boolean.TRUE.equals(fields.get("allow"));
    passive = Boolean.TRUE.equals(fields.get("passive"));
    outage = Boolean.TRUE.equals(fields.get("outage"));
    instances = Boolean.TRUE.equals(fields.get("instances"));
    reason = Objects.toString(fields.get("reason"), name);
    retryAfter = Duration.ofMillis((long) Json.number(fields, "retry_after_ms", 0));
    settings = Json.object(fields, "settings");
    retries = Json.object(settings, "retries");
    breaker = Json.object(fields, "breaker");
    tripFailures = (long) Json.number(breaker, "failures", 5);
    waitMillis = (long) Json.number(breaker, "wait_ms", 250);
    maxWaitMillis = (long) Json.number(breaker, "max_wait_ms", 5000);
    limit = (long) Json.number(fields, "limit", ABSENT);
    maxRetries = (long) Json.number(retries, "max", ABSENT);
    maxConcurrency = (long) Json.number(settings, "max_concurrency", ABSENT);
    timeoutNanos = nanos(settings, "timeout_ms");
    tryTimeoutNanos = nanos(retries, "per_try_timeout_ms");
    slowNanos = nanos(fields, "slow_ms");
  }

  boolean admitsAll() {
    return admit >= 100;
  }

  /** Returns what stays in force when the agent is lost. */
  Snapshot lapse() {
    return !present ? this : new Snapshot(Map.of(
        "settings", settings, "breaker", breaker, "passive", passive, "slow_ms", slowNanos / 1e6), false);
  }

  private static long nanos(Map<String, Object> parent, String name) {
    double millis = Json.number(parent, name, ABSENT);
    return millis >= 0 ? (long) (millis * 1e6) : ABSENT;
  }
}
