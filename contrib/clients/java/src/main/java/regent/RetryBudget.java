package regent;

import static java.util.concurrent.TimeUnit.MILLISECONDS;
import static java.util.concurrent.TimeUnit.SECONDS;

import java.util.ArrayDeque;
import java.util.Map;

/** Counts requests and retries over a sliding window. It is not thread-safe. */
final class RetryBudget {
  private static final int WINDOW_S = 10;
  private static final double RATIO_DEFAULT = 0.2;
  private static final double MIN_PER_SECOND_DEFAULT = 0.5;
  private static final long SLOT_NS = MILLISECONDS.toNanos(100);

  private final ArrayDeque<Slot> slots = new ArrayDeque<>();

  private static final class Slot {
    long end;
    long requests;
    long retries;
  }

  /** Counts a request. */
  void deposit(long now) {
    slot(now).requests++;
  }

  /** Counts a retry and returns true if the budget allows one. */
  boolean withdraw(long now, Map<String, Object> settings) {
    double ratio = Json.number(settings, "ratio", RATIO_DEFAULT);
    double minPerSecond = Json.number(settings, "min_per_second", MIN_PER_SECOND_DEFAULT);
    Slot current = slot(now);
    long requests = 0;
    long retries = 0;
    for (Slot slot : slots) {
      requests += slot.requests;
      retries += slot.retries;
    }
    if (retries + 1 > Math.max(ratio * requests, minPerSecond * WINDOW_S)) {
      return false;
    }
    current.retries++;
    return true;
  }

  private Slot slot(long now) {
    if (slots.isEmpty() || now - slots.getFirst().end >= 0) {
      slots.removeIf(slot -> now - slot.end >= SECONDS.toNanos(WINDOW_S));
      slots.addFirst(new Slot());
      slots.getFirst().end = now + SLOT_NS;
    }
    return slots.getFirst();
  }
}
