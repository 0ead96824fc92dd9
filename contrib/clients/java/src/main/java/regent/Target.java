package regent;

/** The requests that a server handles, and the time average of those in flight. */
final class Target extends Counters {
  private int inFlight;
  private double integral;
  private long since = System.nanoTime();
  private long changed = since;

  Target(String name) {
    super("target", name);
  }

  /** Counts a request as in flight, and returns the start time for {@link #end}. */
  synchronized long begin() {
    return advance(1);
  }

  synchronized void end(long start, boolean ok) {
    record(ok ? Kind.OK : Kind.FAILED, NO_GENERATION, false, advance(-1) - start);
  }

  /** Returns the mean number of requests in flight since the previous call. */
  synchronized double average() {
    long now = advance(0);
    double mean = now != since ? integral / (now - since) : inFlight;
    since = now;
    integral = 0;
    return mean;
  }

  private long advance(int change) {
    long now = System.nanoTime();
    integral += (double) inFlight * (now - changed);
    changed = now;
    inFlight += change;
    return now;
  }
}
