package regent;

import static java.util.concurrent.CompletableFuture.completedFuture;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertInstanceOf;
import static org.junit.jupiter.api.Assertions.assertSame;
import static org.junit.jupiter.api.Assertions.assertThrows;

import java.io.InputStream;
import java.time.Duration;
import java.util.List;
import java.util.concurrent.FutureTask;
import java.util.concurrent.SubmissionPublisher;
import java.util.stream.Stream;
import org.junit.jupiter.api.Test;
import reactor.core.publisher.Flux;
import reactor.core.publisher.Mono;

/** A result whose errors the circuit would not see is refused. */
class LazyResultsTest {
  private final Circuit circuit = RegentClient.local().circuit("payments");

  @Test
  void lazyResultIsRefused() {
    for (Object lazy : List.of(Mono.just(1), Flux.just(1), new SubmissionPublisher<>(),
        completedFuture(1), new FutureTask<>(() -> 1))) {
      assertThrows(IllegalArgumentException.class, () -> circuit.call(() -> lazy, error -> 0));
      assertInstanceOf(IllegalArgumentException.class,
          circuit.callAsync(() -> completedFuture(lazy), error -> 0).exceptionally(e -> e).join());
    }
    assertEquals(10, circuit.metrics().neutral);
    assertEquals(0, circuit.metrics().inFlight);
  }

  @Test
  void iterableResultsAreOrdinary() {
    for (Object result : List.of(List.of(1), Stream.of(1), InputStream.nullInputStream())) {
      assertSame(result, circuit.call(() -> result));
    }
  }

  @Test
  void adviceForAMonoJudgesEachSubscription() {
    Mono<Object> mono = Mono.never();
    Circuit limited = circuit.withDefaults(Defaults.NONE.timeout(Duration.ofMillis(1)));
    Mono<Object> guarded = Mono.fromFuture(() -> limited.callAsync(mono::toFuture));
    assertThrows(CallTimeoutException.class, guarded.retry(1)::block);
    assertEquals(2, circuit.metrics().failures);
  }
}
