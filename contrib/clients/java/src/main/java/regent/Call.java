package regent;

import static java.util.concurrent.TimeUnit.SECONDS;

import java.util.List;
import java.util.Map;
import java.util.concurrent.CancellationException;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ThreadLocalRandom;

/** The bookkeeping of one call: admission, attempts, deadline and retries. It never blocks. */
final class Call {
  static final long GIVE_UP = -1;

  private static final long RETRY_AFTER_MAX_NS = SECONDS.toNanos(10);

  private final Circuit options;
  private final Admission admission;
  private final Counters counters;
  private final Snapshot snapshot;
  private Admission.Check check;
  private long generation;
  private long firstStart;
  private long start;
  private int retries;
  private boolean running;
  private boolean ended;

  /** Takes a concurrency slot or throws. Starts the first attempt, unless it needs a check. */
  Call(Circuit options) {
    this.options = options;
    admission = options.admission;
    counters = admission.counters;
    snapshot = admission.snapshot;
    long now = System.nanoTime();
    synchronized (counters) {
      check = admission.acquire(snapshot, options);
      if (!needsCheck()) {
        begin(snapshot, now);
      }
    }
  }

  boolean needsCheck() {
    return check != Admission.Check.NONE;
  }

  CompletableFuture<Snapshot> ask() {
    return admission.ask(check, snapshot, options);
  }

  /** Starts the first attempt or throws, according to the result of {@link #ask}. */
  void apply(Snapshot decision) {
    synchronized (counters) {
      if (decision == null) {
        check = Admission.Check.NONE;
        admission.decideLocally(admission.snapshot);
      } else if (!decision.allow) {
        throw new CircuitOpenException(admission.name, decision.reason, decision.retryAfter);
      }
      begin(decision != null ? decision : admission.snapshot, System.nanoTime());
    }
  }

  private void begin(Snapshot admittedBy, long now) {
    generation = admittedBy.generation;
    start = now;
    running = true;
    if (!needsCheck()) { // The agent counts the attempts that it admits.
      counters.count(Counters.Kind.STARTED, generation);
    }
    if (retries == 0) {
      firstStart = now;
      if (snapshot.maxRetries > 0) {
        admission.budget.deposit(now);
      }
    }
  }

  boolean hasDeadline() {
    return snapshot.tryTimeoutNanos != Snapshot.UNLIMITED;
  }

  /** Returns the time limit for an attempt that starts now. It is always positive. */
  long tryTimeoutNanos() {
    return Math.max(1, Math.min(snapshot.tryTimeoutNanos, remainingNanos()));
  }

  private long remainingNanos() {
    return snapshot.timeoutNanos - (System.nanoTime() - firstStart);
  }

  /** Releases the slot once, and records the outcome if an attempt is still running. */
  void end(Counters.Kind outcome) {
    if (ended) {
      return;
    }
    ended = true;
    long nanos = System.nanoTime() - start;
    synchronized (counters) {
      admission.release();
      if (running) {
        counters.record(outcome, generation, retries > 0 && outcome == Counters.Kind.OK, nanos);
      }
    }
    if (needsCheck()) {
      admission.reporter.expedite();
    }
  }

  /** Like {@link #fail}, for an exception that is {@code failure} unless it is a special one. */
  long failWith(Throwable error, Failure failure, boolean idempotent) {
    if (error instanceof CallTimeoutException) {
      return fail(Failure.TIMEOUT, idempotent);
    } else if (error instanceof InterruptedException || error instanceof CancellationException
        || error instanceof ConcurrencyLimitException || error instanceof Error) {
      end(Counters.Kind.NEUTRAL);
    } else if (options.isFailure.test(error)) {
      return fail(failure, idempotent);
    } else {
      end(Counters.Kind.OK);
    }
    return GIVE_UP;
  }

  /** Records a failed attempt. Returns the nanoseconds before a retry, or GIVE_UP. */
  long fail(Failure failure, boolean idempotent) {
    long now = System.nanoTime();
    long delay = backoff(failure, idempotent);
    Map<String, Object> budget = Json.object(snapshot.settings, "retry_budget");
    running = false;
    synchronized (counters) {
      counters.record(failure.kind(), generation, retries > 0, now - start);
      if (delay != GIVE_UP && !admission.budget.withdraw(
          now, Json.number(budget, "ratio", 0), Json.number(budget, "min_per_second", 0))) {
        delay = GIVE_UP;
      }
    }
    admission.reporter.expedite();
    return delay;
  }

  private long backoff(Failure failure, boolean idempotent) {
    if (!options.retry || retries >= snapshot.maxRetries || !admission.snapshot.admitsAll()) {
      return GIVE_UP;
    }
    Map<String, Object> policy = snapshot.retries;
    List<?> on = (List<?>) policy.get("on");
    boolean listed =
        on.contains(failure.condition) || (failure == Failure.GATEWAY && on.contains("5xx"));
    boolean safe = idempotent || failure == Failure.CONNECT
        || Boolean.TRUE.equals(policy.get("non_idempotent"));
    if (!listed || !safe || failure.retryAfterNanos > RETRY_AFTER_MAX_NS) {
      return GIVE_UP;
    }
    double ceilingMillis = Math.min(
        Math.scalb(Json.number(policy, "backoff_ms", 0), retries),
        Json.number(policy, "max_backoff_ms", 0));
    long jittered = (long) (ThreadLocalRandom.current().nextDouble() * ceilingMillis * 1e6);
    long delay = Math.max(failure.retryAfterNanos, jittered);
    return delay < remainingNanos() ? delay : GIVE_UP;
  }

  /** Starts the next attempt, unless the circuit opened or time ran out during backoff. */
  boolean retry() {
    Snapshot current = admission.snapshot;
    if (!current.admitsAll() || remainingNanos() <= 0) {
      return false;
    }
    retries++;
    check = Admission.Check.NONE;
    synchronized (counters) {
      begin(current, System.nanoTime());
    }
    return true;
  }
}
