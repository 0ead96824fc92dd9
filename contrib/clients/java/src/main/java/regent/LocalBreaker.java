package regent;

import regent.Circuit.State;

/** The local breaker of the client protocol. Times are milliseconds. It is not thread-safe. */
final class LocalBreaker {
  private static final int NOISE_MAX = 14_500; // In hundredths of a call, so a run is at most 150.
  private static final long RETRY_AFTER_MAX_MS = 10_000;

  State state = State.CLOSED;
  boolean forced;
  long until;
  /** The last call to a host. */
  long called;
  int run;
  private int noise;
  private long wait;
  private Snapshot tuning = Snapshot.NONE;

  /** Adopts the field {@code breaker} of a snapshot. Returns true if its values have changed. */
  boolean tune(Snapshot next) {
    boolean changed = next.tripFailures != tuning.tripFailures
        || next.waitMillis != tuning.waitMillis || next.maxWaitMillis != tuning.maxWaitMillis;
    tuning = next;
    return changed;
  }

  /** Fixes the state, or releases and resets the breaker if that is null. */
  void force(State fixed) {
    forced = fixed != null;
    state = forced ? fixed : State.CLOSED;
    run = noise = 0;
    wait = until = 0;
  }

  boolean isClosed() {
    return state == State.CLOSED;
  }

  boolean isTripped() {
    return !isClosed() && !forced;
  }

  /** Tells whether {@link #admit} would fail. It does not use up the probe. */
  boolean rejects(long now) {
    return !isClosed() && (forced || now < until);
  }

  boolean admit(long now) {
    if (isClosed() || rejects(now)) {
      return isClosed();
    }
    state = State.HALF_OPEN;
    wait = Math.min(2 * wait, tuning.maxWaitMillis);
    until = now + wait;
    return true;
  }

  void success() {
    if (!forced) {
      noise = Math.min(noise * 31 / 32 + 100 * run, NOISE_MAX);
      state = State.CLOSED;
      run = 0;
    }
  }

  void failure(long now, long retryAfter) {
    if (forced || tuning.tripFailures <= 0
        || (isClosed() && ++run < tuning.tripFailures + (noise + 99) / 100)) {
      return;
    } else if (isClosed()) {
      wait = tuning.waitMillis;
      until = now + wait;
    }
    state = State.OPEN;
    until = Math.max(until, now + Math.min(retryAfter, RETRY_AFTER_MAX_MS));
  }
}
