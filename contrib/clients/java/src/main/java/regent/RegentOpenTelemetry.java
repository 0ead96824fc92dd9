package regent;

import static io.opentelemetry.api.common.AttributeKey.stringKey;
import static regent.Telemetry.Metric.ACTIVE;
import static regent.Telemetry.Metric.CALLS;
import static regent.Telemetry.Metric.DURATION;
import static regent.Telemetry.Metric.REJECTIONS;
import static regent.Telemetry.Metric.STATUS;

import io.opentelemetry.api.OpenTelemetry;
import io.opentelemetry.api.common.Attributes;
import io.opentelemetry.api.metrics.Meter;

/** Publishes a client's metrics. The application supplies {@code opentelemetry-api}. */
public final class RegentOpenTelemetry {
  private RegentOpenTelemetry() {}

  /** Records the calls of all circuits of a client from now on. */
  public static void publish(RegentClient client, OpenTelemetry openTelemetry) {
    Meter meter = openTelemetry.getMeter("regent");
    if (!client.telemetry.publish(openTelemetry, sink(meter))) {
      return;
    }
    var circuits = client.telemetry.circuits;
    meter.upDownCounterBuilder(ACTIVE.id).setDescription(ACTIVE.description).setUnit("{call}")
        .buildWithCallback(result -> circuits.forEach((name, circuit) ->
            result.record(circuit.inFlight, Attributes.of(stringKey(Telemetry.NAME), name))));
    meter.upDownCounterBuilder(STATUS.id).setDescription(STATUS.description).setUnit("{circuit}")
        .buildWithCallback(result -> circuits.forEach((name, circuit) -> {
          Circuit.State current = circuit.state;
          for (var state : Circuit.State.values()) {
            result.record(
                state == current ? 1 : 0, attributes(name, Telemetry.STATE, Telemetry.label(state)));
          }
        }));
  }

  private static Telemetry.Sink sink(Meter meter) {
    var calls = meter.counterBuilder(CALLS.id).setDescription(CALLS.description)
        .setUnit("{call}").build();
    var rejections = meter.counterBuilder(REJECTIONS.id).setDescription(REJECTIONS.description)
        .setUnit("{call}").build();
    var duration = meter.histogramBuilder(DURATION.id).setDescription(DURATION.description)
        .setUnit("s").setExplicitBucketBoundariesAdvice(Telemetry.BUCKETS_S).build();
    return new Telemetry.Sink() {
      @Override
      public void attempted(String circuit, String outcome, long nanos) {
        Attributes attributes = attributes(circuit, Telemetry.OUTCOME, outcome);
        calls.add(1, attributes);
        duration.record(nanos / 1e9, attributes);
      }

      @Override
      public void rejected(String circuit, String reason) {
        rejections.add(1, attributes(circuit, Telemetry.REASON, reason));
      }
    };
  }

  private static Attributes attributes(String circuit, String key, String value) {
    return Attributes.of(stringKey(Telemetry.NAME), circuit, stringKey(key), value);
  }
}
