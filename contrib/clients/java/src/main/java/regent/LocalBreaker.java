package regent;

import regent.Circuit.State;

/** The local breaker of the clients' README. Times are milliseconds. It is not thread-safe. */
final class LocalBreaker {
  private static final int NOISE_MAX = 14_500; // In hundredths of a call, so a run is at most 150.
  private static final long RETRY_AFTER_MAX_MS = 10_000;

  State state = State.CLOSED;
  boolean forced;
  long until;
  /** The last call to a host. */
  long called;
  int run;
  /** How often it has opened. */
  long trips;
  /** The streams that are open. A reset keeps them. */
  int streams;
  private long breaks; // The streams that broke since the last success.
  private boolean broken; // The last failure was that of a stream, after its first byte.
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
    wait = until = breaks = 0;
    broken = false;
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
      wait = breaks = run = 0;
    }
  }

  /** Counts a stream that has begun well. So did those that broke, so their run remains. */
  void confirm() {
    if (broken) {
      state = State.CLOSED;
    } else {
      success();
    }
  }

  void failure(long now, long retryAfter, boolean brokenStream) {
    if (forced || tuning.tripFailures <= 0) {
      return;
    }
    broken = brokenStream;
    if (isClosed()) {
      if (wait != 0 && now >= until + tuning.maxWaitMillis) { // The confirmed stream has lasted.
        wait = breaks = run = 0;
      }
      if (broken && ++breaks <= streams) {
        return;
      }
      if (++run < tuning.tripFailures + (noise + 99) / 100) {
        return;
      }
      trips++;
      wait = wait != 0 ? wait : tuning.waitMillis;
      until = now + wait;
    }
    state = State.OPEN;
    until = Math.max(until, now + Math.min(retryAfter, RETRY_AFTER_MAX_MS));
  }
}
