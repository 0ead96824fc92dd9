package regent;

import static java.util.stream.Collectors.joining;
import static org.junit.jupiter.api.Assertions.assertEquals;

import io.micrometer.core.instrument.simple.SimpleMeterRegistry;
import io.opentelemetry.sdk.OpenTelemetrySdk;
import io.opentelemetry.sdk.metrics.SdkMeterProvider;
import io.opentelemetry.sdk.metrics.data.HistogramPointData;
import io.opentelemetry.sdk.metrics.data.LongPointData;
import io.opentelemetry.sdk.testing.exporter.InMemoryMetricReader;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.concurrent.CompletableFuture;
import java.util.stream.Stream;
import org.junit.jupiter.api.Test;

/** Reads the published metrics through the OpenTelemetry SDK and through Micrometer. */
class TelemetryTest {
  private final RegentClient client = RegentClient.local();
  private final SimpleMeterRegistry registry = new SimpleMeterRegistry();

  private void makeCalls() {
    Circuit circuit = client.circuit("payments").withDefaults(Defaults.NONE.maxConcurrency(1));
    var pending = new CompletableFuture<>();
    circuit.callAsync(() -> pending);
    circuit.callAsync(() -> pending);
    pending.completeExceptionally(new IOException());
    circuit.call(() -> "paid");
    circuit.force(Circuit.State.OPEN);
    circuit.callAsync(() -> pending);
  }

  private static void assertCommon(Stream<String> lines) throws IOException {
    Path file = Path.of(System.getProperty("vectors")).resolveSibling("metrics.txt");
    assertEquals(Files.readString(file).replaceAll("#.*", "").trim(), lines.sorted().collect(joining("\n")));
  }

  @Test
  void openTelemetryHasTheMetricsOfEveryClient() throws IOException {
    var reader = InMemoryMetricReader.create();
    var sdk = OpenTelemetrySdk.builder()
        .setMeterProvider(SdkMeterProvider.builder().registerMetricReader(reader).build()).build();
    RegentOpenTelemetry.publish(client, sdk);
    RegentOpenTelemetry.publish(client, sdk); // Nothing is counted twice.
    makeCalls();
    assertCommon(reader.collectAllMetrics().stream().flatMap(metric ->
        metric.getData().getPoints().stream().map(point -> metric.getName() + " "
            + point.getAttributes().toString().replaceAll("[{}\" ]", "") + " "
            + (point instanceof LongPointData
                ? ((LongPointData) point).getValue() : ((HistogramPointData) point).getCount()))));
  }

  @Test
  void micrometerHasTheMetricsOfEveryClient() throws IOException {
    client.circuit("payments");
    new RegentMicrometer(client).bindTo(registry);
    makeCalls();
    assertCommon(registry.getMeters().stream()
        .filter(meter -> meter.getId().getTag("le") == null)
        .map(meter -> meter.getId().getName()
            + meter.getId().getTags().stream().map(tag -> tag.getKey() + "=" + tag.getValue())
                .collect(joining(",", " ", " "))
            + (long) meter.measure().iterator().next().getValue()));
  }

  @Test
  void namesAreBounded() {
    for (int i = 0; i < 502; i++) {
      client.host("http", "host-" + i, -1);
    }
    new RegentMicrometer(client).bindTo(registry);
    client.circuit("payments").call(() -> "paid");
    assertEquals(1, registry.get("regent.client.calls").tag(Telemetry.NAME, "_OTHER").counter().count());
  }

  @Test
  void brokenRegistryDoesNotFailACall() {
    new RegentMicrometer(client).bindTo(registry);
    registry.config().onMeterAdded(meter -> {
      throw new IllegalStateException();
    });
    assertEquals("paid", client.circuit("payments").call(() -> "paid"));
  }
}
