package regent;

import static java.util.concurrent.TimeUnit.NANOSECONDS;
import static regent.Telemetry.Metric.ACTIVE;
import static regent.Telemetry.Metric.CALLS;
import static regent.Telemetry.Metric.DURATION;
import static regent.Telemetry.Metric.REJECTIONS;
import static regent.Telemetry.Metric.STATUS;

import io.micrometer.core.instrument.Counter;
import io.micrometer.core.instrument.Gauge;
import io.micrometer.core.instrument.MeterRegistry;
import io.micrometer.core.instrument.Tags;
import io.micrometer.core.instrument.Timer;
import io.micrometer.core.instrument.binder.MeterBinder;
import java.time.Duration;

/** Publishes a client's metrics. The application supplies {@code micrometer-core}. */
public final class RegentMicrometer implements MeterBinder {
  private static final Duration[] BUCKETS = Telemetry.BUCKETS_S.stream()
      .map(seconds -> Duration.ofMillis(Math.round(seconds * 1000))).toArray(Duration[]::new);

  private final Telemetry telemetry;

  public RegentMicrometer(RegentClient client) {
    telemetry = client.telemetry;
  }

  /** Records the calls of all circuits of the client from now on. */
  @Override
  public void bindTo(MeterRegistry registry) {
    telemetry.publish(registry, new Telemetry.Sink() {
      @Override
      public void added(String circuit) {
        Gauge.builder(ACTIVE.id, () -> telemetry.circuits.get(circuit).inFlight)
            .description(ACTIVE.description).tag(Telemetry.NAME, circuit).register(registry);
        for (var state : Circuit.State.values()) {
          Gauge.builder(STATUS.id, () -> telemetry.circuits.get(circuit).state == state ? 1 : 0)
              .description(STATUS.description)
              .tags(Telemetry.NAME, circuit, Telemetry.STATE, Telemetry.label(state))
              .register(registry);
        }
      }

      @Override
      public void attempted(String circuit, String outcome, long nanos) {
        Tags tags = Tags.of(Telemetry.NAME, circuit, Telemetry.OUTCOME, outcome);
        Counter.builder(CALLS.id).description(CALLS.description).tags(tags)
            .register(registry).increment();
        Timer.builder(DURATION.id).description(DURATION.description).tags(tags)
            .serviceLevelObjectives(BUCKETS).register(registry).record(nanos, NANOSECONDS);
      }

      @Override
      public void rejected(String circuit, String reason) {
        Counter.builder(REJECTIONS.id).description(REJECTIONS.description)
            .tags(Telemetry.NAME, circuit, Telemetry.REASON, reason).register(registry).increment();
      }
    });
  }
}
