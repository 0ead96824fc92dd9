package regent;

/** One attempt of a call. It is also the context of the code that runs within it. */
final class Attempt {
  // An array, so that a thread which outlives a web application does not retain its classes.
  private static final ThreadLocal<Object[]> CURRENT = ThreadLocal.withInitial(() -> new Object[1]);

  final Call call;
  /** The chosen HOST:PORT, or null. */
  final String instance;
  final long start;
  /** The nanoseconds from {@code start} to the deadline, or {@link Call#UNLIMITED}. */
  final long limit;
  /** How the last nested call ended, or null. */
  volatile Verdict nested;
  /** It is set under the circuit's monitor. A stale value only delays {@link #running}. */
  boolean ended;

  Attempt(Call call, String instance, long start, long limit) {
    this.call = call;
    this.instance = instance;
    this.start = start;
    this.limit = limit;
  }

  static Attempt current() {
    return (Attempt) CURRENT.get()[0];
  }

  /** Runs a function within an attempt, or outside of all if that is null. */
  static <T, E extends Exception> T within(Attempt attempt, Circuit.CheckedSupplier<T, E> function)
      throws E {
    Object[] slot = CURRENT.get();
    Object previous = slot[0];
    slot[0] = attempt;
    try {
      return function.get();
    } finally {
      slot[0] = previous;
    }
  }

  /**
   * Returns the innermost of an attempt and its ancestors that still runs, or null. It unlinks the
   * others, so that a loop of callbacks does not retain all of its calls.
   */
  static Attempt running(Attempt attempt) {
    while (attempt != null && attempt.isOver()) {
      attempt = attempt.call.parent;
    }
    if (attempt != null) {
      attempt.call.parent = running(attempt.call.parent);
    }
    return attempt;
  }

  /** Tells whether it has ended, or the attempt whose permit it shares. */
  boolean isOver() {
    return ended || (call.outer != null && call.outer.isOver());
  }

  boolean hasDeadline() {
    return limit != Call.UNLIMITED;
  }

  /** Returns the nanoseconds until the deadline, which are negative after it. */
  long remaining() {
    return hasDeadline() ? limit - (System.nanoTime() - start) : Call.UNLIMITED;
  }
}
