package regent;

import java.net.URI;
import java.nio.file.Path;
import java.util.Optional;

/** The entry point: {@code Regent.circuit("payments").call(() -> client.pay(order))}. */
public final class Regent {
  private static volatile RegentClient shared;

  private Regent() {}

  /** Returns a circuit of the default client. It does not wait for the agent. */
  public static Circuit circuit(String name) {
    return defaultClient().circuit(name);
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
      shared = new RegentClient(
          URI.create(env("REGENT_AGENT_URL").orElse("http://127.0.0.1:7420")),
          env("REGENT_AGENT_TOKEN").orElse(null),
          env("REGENT_AGENT_CA_FILE").map(Path::of).orElse(null),
          env("REGENT_AGENT_TOKEN_FILE").map(Path::of).orElse(null));
    }
    return shared;
  }

  private static Optional<String> env(String name) {
    return Optional.ofNullable(System.getenv(name)).filter(value -> !value.isEmpty());
  }
}
