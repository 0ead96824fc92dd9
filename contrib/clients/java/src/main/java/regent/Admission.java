package regent;

import static java.util.concurrent.TimeUnit.NANOSECONDS;
import static java.util.concurrent.TimeUnit.SECONDS;

import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.CountDownLatch;
import java.util.function.BiConsumer;
import java.util.stream.Stream;
import regent.Circuit.State;

/** What all calls through one circuit share. The monitor of {@code counters} guards it. */
final class Admission {
  private static final Duration CHECK_TIMEOUT = Duration.ofSeconds(1);
  private static final long FIRST_LINE_NS = SECONDS.toNanos(1);
  private static final int INSTANCES_MAX = 256;
  // Two dead instances then add four failures to a run, which opens nothing.
  private static final int ISOLATED_RUN = 3;

  /** Why the agent decides on a call. TRIPPED asks for an exception from the local breaker. */
  enum Check { NONE, REQUEST, PROBE, TRIPPED }

  final String name;
  final RegentClient client;
  final Counters counters;
  final RetryBudget budget = new RetryBudget();
  final LocalBreaker breaker = new LocalBreaker();
  final Map<String, LocalBreaker> instances = new Lru<>(INSTANCES_MAX);
  final List<BiConsumer<State, State>> listeners = new CopyOnWriteArrayList<>();
  volatile Snapshot snapshot = Snapshot.NONE;
  volatile State state = State.CLOSED;
  volatile CountDownLatch ready = new CountDownLatch(1);
  /** The last use of a host or an instance. The client's monitor guards it. */
  long usedNanos;
  long rotation;
  int inFlight;
  long successes, failures, neutral, retries, rejected;
  private final CompletableFuture<Void> firstLine = new CompletableFuture<>();
  private CompletableFuture<?> events = CompletableFuture.completedFuture(null);
  private boolean awaited;
  private double credit;
  private boolean probing;
  private Snapshot probeDeniedAt;
  private boolean warned;
  private boolean warnedUnusable;

  Admission(String name, RegentClient client) {
    this.name = name;
    this.client = client;
    counters = new Counters("circuit", name);
  }

  /** Applies a line of the watch. The fields of an unknown circuit are empty. */
  void update(Map<String, Object> fields) {
    if (fields.isEmpty() && !warned) {
      warned = true;
      Agent.warn("unknown Regent circuit, using the local breaker: circuit=" + name);
    }
    Snapshot next = new Snapshot(fields, !fields.isEmpty());
    if (next.state == null && !warnedUnusable) {
      warnedUnusable = true;
      Agent.warn("cannot use the Regent agent's entry, using the local breaker; upgrade this library: "
          + "circuit=" + name + " error=unknown state " + fields.get("state"));
    }
    replace(next.state == null ? snapshot.lapse() : next);
    ready.countDown();
  }

  void disconnect() {
    replace(snapshot.lapse());
    if (ready.getCount() == 0) {
      ready = new CountDownLatch(1);
    }
  }

  private void replace(Snapshot next) {
    synchronized (counters) {
      if ((breaker.tune(next) || next.passive) && !breaker.forced) {
        breaker.force(null);
      }
      snapshot = next;
      publish();
    }
    firstLine.complete(null);
  }

  /** Returns the end of the wait for the first state, or null if there is no wait. */
  CompletableFuture<?> awaitFirstLine(long limitNanos) {
    if (firstLine.isDone() || !counters.reported || !client.watch.responsive) {
      return null;
    }
    synchronized (counters) {
      if (breaker.forced) {
        return null;
      } else if (!awaited) {
        awaited = true;
        Threads.schedule(FIRST_LINE_NS, () -> {
          if (!firstLine.isDone()) {
            client.watch.responsive = false;
            firstLine.complete(null);
          }
        });
      }
    }
    return Threads.endAfter(firstLine.copy(), limitNanos);
  }

  /** Derives the state, and queues a change for the listeners. */
  void publish() {
    counters.tripped = breaker.isTripped();
    State old = state;
    State next = breaker.forced || !breaker.isClosed() ? breaker.state : snapshot.state;
    if (next != old) {
      state = next;
      for (var listener : listeners) {
        events = events.thenRunAsync(() -> listener.accept(old, next), Threads.CALLBACKS)
            .exceptionally(error -> {
              Agent.warn("a state listener failed: circuit=" + name + " error=" + error.getCause());
              return null;
            });
      }
    }
  }

  /** Counts the outcome of an attempt, and passes it to the local breaker unless it is isolated. */
  void count(Verdict verdict, Call call, boolean isolated) {
    if (verdict.kind == Counters.Kind.OK) {
      successes++;
    } else if (verdict.isFailure()) {
      failures++;
    } else {
      neutral++;
    }
    if (!isolated && !snapshot.passive) {
      feed(breaker, verdict.isAnswered() ? Verdict.SUCCESS : verdict, call);
      publish();
    }
  }

  /** Returns true if that was a failure for the breaker. */
  boolean feed(LocalBreaker target, Verdict verdict, Call call) {
    if (verdict.kind == Counters.Kind.NEUTRAL) {
      return false;
    } else if (verdict.isFailure()) {
      target.failure(client.clock.getAsLong(), NANOSECONDS.toMillis(verdict.retryAfterNanos),
          call.flowing);
      return true;
    }
    target.success();
    return false;
  }

  LocalBreaker instance(String address) {
    return instances.computeIfAbsent(address, key -> new LocalBreaker());
  }

  /** Tells whether ejections apply among a list, or among all instances if that is empty. */
  boolean ejects(List<String> list) {
    long usable = among(list).filter(LocalBreaker::isClosed).count();
    return !snapshot.passive && !breaker.forced && usable > 0 && 2 * usable >= list.size();
  }

  /** Tells whether an instance keeps failing, but another that was called since a time does not. */
  boolean isIsolated(LocalBreaker instance, List<String> list, long since) {
    return instance.run >= ISOLATED_RUN
        && among(list).anyMatch(other -> other.run == 0 && other.called >= since);
  }

  private Stream<LocalBreaker> among(List<String> list) {
    return list.isEmpty() ? instances.values().stream() : list.stream().map(this::instance);
  }

  boolean allowsRetries() {
    return snapshot.admitsAll() && snapshot.limit == Snapshot.ABSENT && breaker.isClosed();
  }

  /** Tells whether the agent decides on a call. If so, {@link #ask} must follow. */
  Check check(Snapshot seen, Options options) {
    if (!options.metadata.isEmpty() || (!options.key.isEmpty() && seen.admit > 0)) {
      return Check.REQUEST;
    }
    synchronized (counters) {
      boolean probe = seen.probe && !probing && seen != probeDeniedAt;
      probing |= probe;
      return probe ? Check.PROBE : Check.NONE;
    }
  }

  /** Admits {@code admit} percent of the calls, evenly spaced. */
  boolean takeShare(Snapshot seen) {
    synchronized (counters) {
      credit += seen.admit;
      boolean admitted = credit >= 100;
      credit -= admitted ? 100 : 0;
      return admitted;
    }
  }

  /** Yields the agent's decision, or null if there is none. Call it without the monitor. */
  CompletableFuture<Snapshot> ask(Check check, Snapshot seen, Options options) {
    return CompletableFuture.completedFuture(options)
        .thenCompose(asked -> request(asked, check == Check.TRIPPED))
        .thenApply(fields -> fields.get("allow") instanceof Boolean ? new Snapshot(fields, true) : null)
        .handle((decision, error) -> {
          if (check == Check.PROBE) {
            synchronized (counters) {
              probing = false;
              probeDeniedAt = decision != null && decision.allow ? null : seen;
            }
          }
          return decision;
        });
  }

  /** Frees the agent's permit for an attempt that was not made. */
  void returnPermit(Snapshot decision) {
    if (decision != null && decision.allow) {
      synchronized (counters) {
        counters.record(Counters.Kind.NEUTRAL, decision.generation, false, 0);
      }
    }
  }

  private CompletableFuture<Map<String, Object>> request(Options options, boolean tripped) {
    String path = "/v1/circuits/" + Agent.encode(name);
    if (options.metadata.isEmpty()) {
      String query = options.key.isEmpty() ? "" : "?key=" + Agent.encode(options.key);
      return client.agent.request(path + query, null, CHECK_TIMEOUT);
    }
    var body = Map.of(
        "request", Map.of("metadata", options.metadata), "key", options.key, "tripped", tripped);
    return client.agent.request(path + "/check", Json.write(body), CHECK_TIMEOUT);
  }
}
