package regent;

import java.net.URI;
import java.net.http.HttpClient;
import java.nio.file.Path;
import java.time.Duration;
import java.util.Optional;
import java.util.function.UnaryOperator;

/** The entry point: {@code Regent.circuit("payments").call(() -> client.pay(order))}. */
public final class Regent {
  private static volatile RegentClient shared;

  private Regent() {}

  /** Returns a circuit of the default client. It does not wait for the agent. */
  public static Circuit circuit(String name) {
    return defaultClient().circuit(name);
  }

  /** Like {@link Circuit#wrap}, with a circuit of the default client for each host. */
  public static HttpClient wrapPerHost(HttpClient client) {
    return defaultClient().wrapPerHost(client, UnaryOperator.identity());
  }

  /**
   * Returns the time until the earliest deadline of the guarded functions that this thread is in, if
   * any has one. It is in whole milliseconds, and at least 1, because many APIs read 0 as no timeout.
   */
  public static Optional<Duration> remaining() {
    long nanos = Call.UNLIMITED;
    for (Attempt own = Attempt.current(); own != null; own = Attempt.running(own.call.parent)) {
      nanos = Math.min(nanos, own.remaining());
    }
    return nanos == Call.UNLIMITED ? Optional.empty()
        : Optional.of(Duration.ofMillis(Call.toMillis(nanos)));
  }

  /** Returns the entry of {@link Circuit#withInstances} for this thread's function, or null. */
  public static String instance() {
    Attempt attempt = Attempt.current();
    while (attempt != null && attempt.instance == null) {
      attempt = attempt.call.outer;
    }
    return attempt == null ? null : attempt.instance;
  }

  /**
   * Returns the client that REGENT_AGENT_URL, REGENT_AGENT_TOKEN, REGENT_AGENT_TOKEN_FILE and
   * REGENT_AGENT_CA_FILE configure, and creates it on first use.
   */
  public static RegentClient defaultClient() {
    RegentClient client = shared;
    return client != null ? client : create();
  }

  private static synchronized RegentClient create() {
    if (shared == null) {
      String url = env("REGENT_AGENT_URL").orElse("http://127.0.0.1:7420");
      try {
        shared = url.equals("none") ? RegentClient.local() : new RegentClient(
            URI.create(url),
            env("REGENT_AGENT_TOKEN").orElse(null),
            env("REGENT_AGENT_CA_FILE").map(Path::of).orElse(null),
            env("REGENT_AGENT_TOKEN_FILE").map(Path::of).orElse(null));
      } catch (RuntimeException | VirtualMachineError error) { // Such as a limit of threads or files.
        shared = RegentClient.local();
        Agent.warn("cannot create a client from the REGENT_AGENT_* variables, using local breakers: "
            + error);
      }
    }
    return shared;
  }

  private static Optional<String> env(String name) {
    return Optional.ofNullable(System.getenv(name)).filter(value -> !value.isEmpty());
  }
}
