package regent;

import java.util.List;
import java.util.Locale;
import java.util.Map;
import java.util.concurrent.ConcurrentHashMap;
import java.util.function.Consumer;

/**
 * Passes the calls of one client to metrics libraries. A call holds its circuit's monitor meanwhile,
 * so what a library calls back must not take that.
 */
final class Telemetry {
  static final String NAME = "regent.circuit.name";
  static final String STATE = "regent.circuit.state";
  static final String OUTCOME = "regent.call.outcome";
  static final String REASON = "regent.rejection.reason";
  /** These are the boundaries of OpenTelemetry's http.client.request.duration. */
  static final List<Double> BUCKETS_S =
      List.of(0.005, 0.01, 0.025, 0.05, 0.075, 0.1, 0.25, 0.5, 0.75, 1.0, 2.5, 5.0, 7.5, 10.0);
  private static final int NAMES_MAX = 500; // With one circuit per host, there is no other bound.

  enum Metric {
    CALLS("regent.client.calls", "Attempts that have ended."),
    DURATION("regent.client.call.duration", "Duration of attempts."),
    REJECTIONS("regent.client.rejections", "Calls that were not made."),
    ACTIVE("regent.client.active_calls", "Calls in flight."),
    STATUS("regent.client.circuit.status", "1 for the current state, and 0 for the others.");

    final String id;
    final String description;

    Metric(String id, String description) {
      this.id = id;
      this.description = description;
    }
  }

  /** The adapter for one metrics library. */
  interface Sink {
    /** Receives each key of {@code circuits} at least once. */
    default void added(String circuit) {}

    void attempted(String circuit, String outcome, long nanos);

    void rejected(String circuit, String reason);
  }

  /** The circuits that are published under their own names. */
  final Map<String, Admission> circuits = new ConcurrentHashMap<>();
  private final Map<Object, Sink> sinks = new ConcurrentHashMap<>();

  /** Adds a sink. Returns false if its registry already has one. */
  boolean publish(Object registry, Sink sink) {
    if (sinks.putIfAbsent(registry, sink) != null) {
      return false;
    }
    circuits.keySet().forEach(sink::added);
    return true;
  }

  /** Adds a circuit if there is room, and returns the name under which it is published. */
  String track(Admission admission) {
    Admission known = circuits.get(admission.name);
    if (known == null && circuits.size() >= NAMES_MAX) {
      return "_OTHER";
    } else if (known != admission) {
      circuits.put(admission.name, admission);
      each(sink -> sink.added(admission.name));
    }
    return admission.name;
  }

  void attempted(Admission admission, Verdict verdict, long nanos) {
    if (!sinks.isEmpty()) {
      String outcome = verdict.isFailure() ? "failure"
          : verdict.kind == Counters.Kind.OK ? "success" : "neutral";
      each(sink -> sink.attempted(track(admission), outcome, nanos));
    }
  }

  void rejected(Admission admission, RejectedException rejection) {
    String reason = rejection instanceof ConcurrencyLimitException ? "concurrency_limit" : "open";
    each(sink -> sink.rejected(track(admission), reason));
  }

  static String label(Circuit.State state) {
    return state.name().toLowerCase(Locale.ROOT);
  }

  private void each(Consumer<Sink> action) {
    for (Sink sink : sinks.values()) {
      try {
        action.accept(sink);
      } catch (RuntimeException | LinkageError broken) {
        // A fault of the library must not fail the call.
      }
    }
  }
}
