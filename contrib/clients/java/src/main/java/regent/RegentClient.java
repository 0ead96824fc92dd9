package regent;

import java.net.URI;
import java.nio.file.Path;
import java.util.HashMap;
import java.util.Map;
import java.util.concurrent.ConcurrentHashMap;
import java.util.regex.Pattern;

/** A thread-safe connection to an agent. Most programs need only {@link Regent#circuit}. */
public final class RegentClient implements AutoCloseable {
  private static final int CIRCUITS_MAX = 256;
  private static final Pattern NAME = Pattern.compile("[!-~&&[^,]]{1,255}");

  private final Agent agent;
  private final Reporter reporter;
  private final Watch watch;
  private final Map<String, Circuit> circuits = new ConcurrentHashMap<>();
  private final Map<String, Target> targets = new HashMap<>();
  private final Thread exitHook = new Thread(this::flush, "regent-exit");
  private boolean warned;

  /** Connects in the background. The bearer token and the PEM file of trusted CAs may be null. */
  public RegentClient(URI url, String token, Path caFile) {
    this(url, token, caFile, null);
  }

  /** Without a token, reads {@code tokenFile} for every request. It may be null too. */
  public RegentClient(URI url, String token, Path caFile, Path tokenFile) {
    agent = new Agent(url, token, caFile, tokenFile);
    reporter = new Reporter(agent);
    watch = new Watch(agent);
    unlessExiting(() -> Runtime.getRuntime().addShutdownHook(exitHook));
  }

  /** Returns the circuit with this name. It does not wait for the agent. */
  public Circuit circuit(String name) {
    Circuit circuit = circuits.get(name);
    return circuit != null ? circuit : register(name);
  }

  /** Returns the number of outcomes that could not be reported. */
  public long dropped() {
    return reporter.dropped.get();
  }

  /** Sends the buffered outcomes, and blocks until the agent responds or times out. */
  public void flush() {
    reporter.flush();
  }

  /** Flushes and disconnects. Circuits then allow all calls. */
  @Override
  public void close() {
    unlessExiting(() -> Runtime.getRuntime().removeShutdownHook(exitHook));
    watch.close();
    reporter.close();
  }

  synchronized Target target(String name) {
    return targets.computeIfAbsent(validate(name), key -> {
      var target = new Target(name);
      reporter.sources.add(target);
      return target;
    });
  }

  private synchronized Circuit register(String name) {
    if (circuits.containsKey(name)) {
      return circuits.get(name);
    }
    var admission = new Admission(validate(name), agent, reporter);
    var circuit = new Circuit(admission);
    if (circuits.size() < CIRCUITS_MAX) {
      circuits.put(name, circuit);
      reporter.sources.add(admission.counters);
      watch.add(admission);
    } else if (!warned) {
      warned = true;
      Agent.warn("too many circuits, further ones allow all calls: limit=" + CIRCUITS_MAX
          + " circuit=" + name);
    }
    return circuit;
  }

  // The agent rejects a whole request for one invalid name.
  private static String validate(String name) {
    if (!NAME.matcher(name).matches()) {
      throw new IllegalArgumentException("invalid name \"" + name
          + "\": expected 1 to 255 ASCII characters without spaces or commas");
    }
    return name;
  }

  private static void unlessExiting(Runnable action) {
    try {
      action.run();
    } catch (IllegalStateException exiting) {
      // Shutdown hooks cannot change once they have started.
    }
  }
}
