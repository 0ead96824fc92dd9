// Validates the resilience4j model in tests/unit/decision/sim/baseline_breakers.c by replaying
// the output of `bench_closed_loop --steps` against the real library.
import io.github.resilience4j.circuitbreaker.CircuitBreaker;
import io.github.resilience4j.circuitbreaker.CircuitBreakerConfig;
import java.io.BufferedReader;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Clock;
import java.time.Duration;
import java.time.Instant;
import java.time.ZoneId;
import java.time.ZoneOffset;
import java.util.HashMap;
import java.util.HashSet;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.TimeUnit;

public final class Recorded {
	static final class FakeClock extends Clock {
		long ms;

		@Override
		public ZoneId getZone() {
			return ZoneOffset.UTC;
		}

		@Override
		public Clock withZone(ZoneId zone) {
			return this;
		}

		@Override
		public Instant instant() {
			return Instant.ofEpochMilli(ms);
		}
	}

	static CircuitBreaker breaker(Clock clock) {
		return CircuitBreaker.of("client", CircuitBreakerConfig.custom()
				.clock(clock)
				.currentTimestampFunction(Clock::millis, TimeUnit.MILLISECONDS)
				.slidingWindowType(CircuitBreakerConfig.SlidingWindowType.TIME_BASED)
				.slidingWindowSize(10)
				.minimumNumberOfCalls(20)
				.failureRateThreshold(50)
				.waitDurationInOpenState(Duration.ofSeconds(5))
				.build());
	}

	public static void main(String[] args) throws Exception {
		FakeClock clock = new FakeClock();
		Map<Integer, CircuitBreaker> breakers = new HashMap<>();
		Set<Integer> calls = new HashSet<>();
		long checks = 0, differ = 0;
		try (BufferedReader lines = Files.newBufferedReader(Path.of(args[0]))) {
			for (String line; (line = lines.readLine()) != null;) {
				String[] fields = line.split(" ");
				clock.ms = 1_700_000_040_000L + Long.parseLong(fields[0]);
				CircuitBreaker breaker = breakers.computeIfAbsent(
						Integer.valueOf(fields[1]), agent -> breaker(clock));
				Integer call = Integer.valueOf(fields[2]);
				long ms = Long.parseLong(fields[4]);
				if (fields[3].equals("admitted") || fields[3].equals("rejected")) {
					boolean admitted = breaker.tryAcquirePermission();
					checks++;
					differ += admitted == fields[3].equals("admitted") ? 0 : 1;
					if (admitted)
						calls.add(call);
				} else if (calls.remove(call)) {
					if (fields[3].equals("succeeded"))
						breaker.onSuccess(ms, TimeUnit.MILLISECONDS);
					else
						breaker.onError(ms, TimeUnit.MILLISECONDS, new Exception("failed"));
				}
			}
		}
		System.out.printf("checks %d%ndiffer %d%n", checks, differ);
	}
}
