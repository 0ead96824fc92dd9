package regent;

import io.github.resilience4j.circuitbreaker.CircuitBreaker;
import java.time.Duration;
import java.util.Arrays;

/** Times an empty function behind each breaker: the median of many short, alternating rounds. */
public final class Overhead {
  private static final int ROUNDS = 2000;
  private static final long ROUND_NS = 500_000;
  private static final int BATCH = 100;
  private static final CircuitBreaker BREAKER = CircuitBreaker.ofDefaults("payments");

  public static void main(String[] args) throws InterruptedException {
    Circuit circuit = Regent.circuit("payments");
    if (!circuit.ready(Duration.ofSeconds(30)) || !circuit.metrics().source.equals("agent")
        || circuit.state() != Circuit.State.CLOSED) {
      throw new IllegalStateException(
          "the agent at REGENT_AGENT_URL has no closed circuit named payments");
    }
    long[] regent = new long[ROUNDS];
    long[] library = new long[ROUNDS];
    for (int round = 0; round < ROUNDS; round++) {
      regent[round] = time(() -> circuit.call(() -> 1));
      library[round] = time(() -> BREAKER.executeSupplier(() -> 1));
    }
    Arrays.sort(regent);
    Arrays.sort(library);
    System.out.println("regent " + regent[ROUNDS / 2] + "\nresilience4j " + library[ROUNDS / 2]);
  }

  private static long time(Runnable call) {
    long start = System.nanoTime();
    long calls = 0;
    do {
      for (int i = 0; i < BATCH; i++) {
        call.run();
      }
      calls += BATCH;
    } while (System.nanoTime() - start < ROUND_NS);
    return (System.nanoTime() - start) / calls;
  }
}
