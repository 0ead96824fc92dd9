// Runs scripted failure sequences through ten clients with one resilience4j circuit
// breaker each. tests/bench/circuits/bench_breaker_sequences.c describes the input and output.
import io.github.resilience4j.circuitbreaker.CircuitBreaker;
import io.github.resilience4j.circuitbreaker.CircuitBreakerConfig;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Clock;
import java.time.Duration;
import java.time.Instant;
import java.time.ZoneId;
import java.time.ZoneOffset;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.TimeUnit;

public final class Sequences {
	static final int CLIENTS = 10;
	static final double BAD_SHARE = 0.1;
	// These match Regent's defaults, scaled to one of ten clients.
	static final int WINDOW_S = 30;
	static final int OPEN_S = 5;
	static final int MIN_CALLS = 10;
	static final int PROBES = 5; // successes needed to close
	static final long SLOW_MS = 2000;
	static final long FAST_MS = 10;
	static final float FAILURES_PERCENT = 10;
	static final float SLOW_PERCENT = 50;

	static final class FakeClock extends Clock {
		long ms = 1_700_000_040_000L;

		@Override
		public ZoneId getZone() {
			return ZoneOffset.UTC;
		}

		@Override
		public Clock withZone(ZoneId zone) {
			return this;
		}

		@Override
		public long millis() {
			return ms;
		}

		@Override
		public Instant instant() {
			return Instant.ofEpochMilli(ms);
		}
	}

	record Segment(int seconds, double rate, double failing, double slow, double outlier) {
		static Segment of(String word) {
			String[] parts = (word + ":0").split(":");
			return new Segment(Integer.parseInt(parts[0]), Double.parseDouble(parts[1]),
					Double.parseDouble(parts[2]), Double.parseDouble(parts[3]),
					Double.parseDouble(parts[4]));
		}
	}

	static final class Client {
		final CircuitBreaker breaker;
		double pending, failing, slow;

		Client(int i, Clock clock) {
			pending = (double) i / CLIENTS;
			breaker = CircuitBreaker.of("client" + i, CircuitBreakerConfig.custom()
					.clock(clock)
					.currentTimestampFunction(Clock::millis, TimeUnit.MILLISECONDS)
					.slidingWindowType(CircuitBreakerConfig.SlidingWindowType.TIME_BASED)
					.slidingWindowSize(WINDOW_S)
					.minimumNumberOfCalls(MIN_CALLS)
					.failureRateThreshold(FAILURES_PERCENT)
					.slowCallRateThreshold(SLOW_PERCENT)
					.slowCallDurationThreshold(Duration.ofMillis(SLOW_MS - 1))
					.waitDurationInOpenState(Duration.ofSeconds(OPEN_S))
					.permittedNumberOfCallsInHalfOpenState(PROBES)
					.build());
		}
	}

	int opened = -1;
	long probes, bad, rejected;

	// Makes one second's calls and returns true if any was rejected.
	boolean second(Client c, Segment s, double failing) {
		boolean anyRejected = false;
		for (c.pending += s.rate / CLIENTS; c.pending >= 1; c.pending--) {
			c.failing += failing;
			c.slow += s.slow;
			boolean fails = c.failing >= 1, slow = c.slow >= 1;
			c.failing -= fails ? 1 : 0;
			c.slow -= slow ? 1 : 0;
			if (!c.breaker.tryAcquirePermission()) {
				anyRejected = true;
				rejected += fails || slow ? 0 : 1;
				continue;
			}
			probes += c.breaker.getState() == CircuitBreaker.State.HALF_OPEN ? 1 : 0;
			bad += fails || slow ? 1 : 0;
			long ms = slow ? SLOW_MS : FAST_MS;
			if (fails)
				c.breaker.onError(ms, TimeUnit.MILLISECONDS, new Exception("failed"));
			else
				c.breaker.onSuccess(ms, TimeUnit.MILLISECONDS);
		}
		return anyRejected;
	}

	void simulate(List<Segment> segments) {
		FakeClock clock = new FakeClock();
		List<Client> clients = new ArrayList<>();
		for (int i = 0; i < CLIENTS; i++)
			clients.add(new Client(i, clock));
		int now = 0, badS = -1;
		for (Segment s : segments) {
			if (badS < 0 && Math.max(s.failing, Math.max(s.slow, s.outlier)) > BAD_SHARE)
				badS = now;
			for (int left = s.seconds; left > 0; left--, now++) {
				int rejecting = 0;
				for (int i = 0; i < CLIENTS; i++)
					rejecting += second(clients.get(i), s,
							i == 0 && s.outlier > 0 ? s.outlier : s.failing) ? 1 : 0;
				if (opened < 0 && rejecting * 2 >= CLIENTS)
					opened = now - Math.max(badS, 0);
				clock.ms += 1000;
			}
		}
	}

	public static void main(String[] args) throws Exception {
		for (String line : Files.readAllLines(Path.of(args[0]))) {
			String[] words = line.trim().split(" +");
			if (words.length < 2 || words[0].startsWith("#"))
				continue;
			List<Segment> segments = new ArrayList<>();
			for (int i = 1; i < words.length; i++)
				segments.add(Segment.of(words[i]));
			Sequences s = new Sequences();
			s.simulate(segments);
			System.out.printf("%s opened %d probes %d bad %d rejected %d%n", words[0],
					s.opened, s.probes, s.bad, s.rejected);
		}
	}
}
