package regent;

import java.time.Duration;
import java.util.HashMap;
import java.util.List;
import java.util.Map;

/** Immutable call settings that apply unless the circuit has its own. Zero turns one off. */
public final class Defaults {
  /** No settings: {@code Defaults.NONE.timeout(Duration.ofSeconds(2)).retries(1)}. */
  public static final Defaults NONE = new Defaults(Map.of());

  final Snapshot values;

  private Defaults(Map<String, Object> settings) {
    values = new Snapshot(
        Map.of("settings", settings, "slow_ms", Json.number(settings, "slow_ms", -1)), false);
  }

  /** Sets {@code timeout_ms}, the limit of a whole call. */
  public Defaults timeout(Duration timeout) {
    return with("timeout_ms", timeout.toNanos() / 1e6);
  }

  /** Sets {@code slow_ms}, after which a canceled attempt is a failure. */
  public Defaults slow(Duration threshold) {
    return with("slow_ms", threshold.toNanos() / 1e6);
  }

  /** Sets {@code max_concurrency}. */
  public Defaults maxConcurrency(int calls) {
    return with("max_concurrency", calls);
  }

  /** Sets {@code retries}, with the default backoff, conditions and budget. */
  public Defaults retries(int max) {
    var on = List.of("connect_failure", "error", "timeout", "gateway_error");
    return with("retries", Map.of("max", max, "backoff_ms", 25, "max_backoff_ms", 250, "on", on));
  }

  private Defaults with(String name, Object value) {
    var settings = new HashMap<>(values.settings);
    settings.put(name, value);
    return new Defaults(settings);
  }
}
