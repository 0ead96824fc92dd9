package regent;

import java.time.Duration;
import java.util.Map;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CountDownLatch;

/** What all calls through one circuit share. The monitor of {@code counters} guards it. */
final class Admission {
  private static final Duration CHECK_TIMEOUT = Duration.ofSeconds(1);

  /** Why the agent decides on a call. */
  enum Check { NONE, REQUEST, PROBE }

  final String name;
  final Reporter reporter;
  final Counters counters;
  final RetryBudget budget = new RetryBudget();
  volatile Snapshot snapshot = new Snapshot(Map.of());
  volatile CountDownLatch ready = new CountDownLatch(1);
  private final Agent agent;
  private int inFlight;
  private double credit;
  private boolean probing;
  private Snapshot probeDeniedAt;
  private boolean warned;

  Admission(String name, Agent agent, Reporter reporter) {
    this.name = name;
    this.agent = agent;
    this.reporter = reporter;
    counters = new Counters("circuit", name);
  }

  void update(Map<String, Object> fields) {
    if (fields.isEmpty() && !warned) {
      warned = true;
      Agent.warn("unknown Regent circuit, allowing all calls: circuit=" + name);
    }
    snapshot = new Snapshot(fields);
    ready.countDown();
  }

  /** Allows all calls, with the last known settings. */
  void disconnect() {
    snapshot = new Snapshot(Map.of("settings", snapshot.settings));
    if (ready.getCount() == 0) {
      ready = new CountDownLatch(1);
    }
  }

  /** Takes a concurrency slot or throws. Unless the result is NONE, {@link #ask} must follow. */
  Check acquire(Snapshot seen, Circuit options) {
    Check check = Check.NONE;
    if (!seen.admitsAll()) {
      if (!options.metadata.isEmpty() || (!options.key.isEmpty() && seen.admit > 0)) {
        check = Check.REQUEST;
      } else if (seen.probe && !probing && seen != probeDeniedAt) {
        check = Check.PROBE;
      } else {
        decideLocally(seen);
      }
    }
    if (seen.maxConcurrency > 0 && inFlight >= seen.maxConcurrency) {
      counters.count(Counters.Kind.REJECTED, Counters.NO_GENERATION);
      throw new ConcurrencyLimitException(
          name, "max_concurrency of " + seen.maxConcurrency + " reached");
    }
    inFlight++;
    probing |= check == Check.PROBE;
    return check;
  }

  void release() {
    inFlight--;
  }

  /** Admits {@code admit} percent of the calls, evenly spaced, and throws for the others. */
  void decideLocally(Snapshot seen) {
    credit += seen.admit;
    if (credit < 100) {
      counters.count(Counters.Kind.REJECTED, Counters.NO_GENERATION);
      throw new CircuitOpenException(name, seen.reason, seen.retryAfter);
    }
    credit -= 100;
  }

  /** Yields the agent's decision, or null if there is none. Call it without the monitor. */
  CompletableFuture<Snapshot> ask(Check check, Snapshot seen, Circuit options) {
    return CompletableFuture.completedFuture(options)
        .thenCompose(this::request)
        .thenApply(Snapshot::new)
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

  private CompletableFuture<Map<String, Object>> request(Circuit options) {
    String path = "/v1/circuits/" + Agent.encode(name);
    if (options.metadata.isEmpty()) {
      String query = options.key.isEmpty() ? "" : "?key=" + Agent.encode(options.key);
      return agent.request(path + query, null, CHECK_TIMEOUT);
    }
    var body = Map.of("request", Map.of("metadata", options.metadata), "key", options.key);
    return agent.request(path + "/check", Json.write(body), CHECK_TIMEOUT);
  }
}
