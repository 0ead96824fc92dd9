// What resilience4j answers where the rule of src/decision/sim/baseline_breakers.c was asked; see
// tests/bench/go/sequences/recorded_test.go.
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
	static final class Hands extends Clock {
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
		Hands hands = new Hands();
		Map<Integer, CircuitBreaker> breakers = new HashMap<>();
		Set<Integer> calls = new HashSet<>();
		long asked = 0, differ = 0;
		try (BufferedReader lines = Files.newBufferedReader(Path.of(args[0]))) {
			for (String line; (line = lines.readLine()) != null;) {
				String[] words = line.split(" ");
				hands.ms = 1_700_000_040_000L + Long.parseLong(words[0]);
				CircuitBreaker breaker = breakers.computeIfAbsent(
						Integer.valueOf(words[1]), agent -> breaker(hands));
				Integer call = Integer.valueOf(words[2]);
				long ms = Long.parseLong(words[4]);
				if (words[3].equals("let") || words[3].equals("denied")) {
					boolean let = breaker.tryAcquirePermission();
					asked++;
					differ += let == words[3].equals("let") ? 0 : 1;
					if (let)
						calls.add(call);
				} else if (calls.remove(call)) {
					if (words[3].equals("well"))
						breaker.onSuccess(ms, TimeUnit.MILLISECONDS);
					else
						breaker.onError(ms, TimeUnit.MILLISECONDS, new Exception("failed"));
				}
			}
		}
		System.out.printf("asked %d%ndiffer %d%n", asked, differ);
	}
}
