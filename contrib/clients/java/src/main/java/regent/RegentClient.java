package regent;

import static java.util.concurrent.TimeUnit.MINUTES;
import static java.util.concurrent.TimeUnit.NANOSECONDS;

import java.net.URI;
import java.net.http.HttpClient;
import java.nio.file.Path;
import java.util.HashMap;
import java.util.Locale;
import java.util.Map;
import java.util.Objects;
import java.util.concurrent.ConcurrentHashMap;
import java.util.function.LongSupplier;
import java.util.function.UnaryOperator;
import java.util.regex.Pattern;

/** A thread-safe connection to an agent. Most programs need only {@link Regent#circuit}. */
public final class RegentClient implements AutoCloseable {
  private static final int WATCHED_MAX = 256;
  private static final int DERIVED_MAX = 128;
  private static final int UNWATCHED_MAX = 1024;
  // Hosts and instances come and go, so one that has been unused for this long yields its place.
  private static final long IDLE_NS = MINUTES.toNanos(5);
  private static final Pattern NAME = Pattern.compile("[!-~&&[^,]]{1,255}");
  private static final Options NO_OPTIONS = new Options();
  private static final LongSupplier SYSTEM_CLOCK = () -> NANOSECONDS.toMillis(System.nanoTime());

  /** The milliseconds of the local breakers. */
  final LongSupplier clock;
  final Telemetry telemetry = new Telemetry();
  // These three are null in a local client.
  final Agent agent;
  final Reporter reporter;
  final Watch watch;
  // A name is in one of these: named by the code, a watched host or instance, or above the limits.
  private final Map<String, Circuit> circuits = new ConcurrentHashMap<>();
  private final Map<String, Admission> derived = new Lru<>(DERIVED_MAX);
  private final Map<String, Admission> unwatched = new Lru<>(UNWATCHED_MAX);
  private final Map<String, Target> targets = new HashMap<>();
  private final Thread exitHook = new Thread(this::flush, "regent-exit");
  private boolean warned;

  /** Connects in the background. The bearer token and the PEM file of trusted CAs may be null. */
  public RegentClient(URI url, String token, Path caFile) {
    this(url, token, caFile, null);
  }

  /** Without a token, reads {@code tokenFile} for every request. It may be null too. */
  public RegentClient(URI url, String token, Path caFile, Path tokenFile) {
    clock = SYSTEM_CLOCK;
    agent = new Agent(url, token, caFile, tokenFile);
    reporter = new Reporter(agent);
    watch = new Watch(agent);
    unlessExiting(() -> Runtime.getRuntime().addShutdownHook(exitHook));
  }

  private RegentClient(LongSupplier clock) {
    this.clock = Objects.requireNonNull(clock, "clock");
    agent = null;
    reporter = null;
    watch = null;
  }

  /** Returns a client without an agent, whose circuits have only their local breakers. */
  public static RegentClient local() {
    return local(SYSTEM_CLOCK);
  }

  /** Like {@link #local()}, with a monotonic clock in milliseconds for the breakers. */
  public static RegentClient local(LongSupplier clock) {
    return new RegentClient(clock);
  }

  /** Returns the circuit with this name. It does not wait for the agent. */
  public Circuit circuit(String name) {
    Circuit circuit = circuits.get(name);
    return circuit != null ? circuit : tracked(register(name));
  }

  private Circuit tracked(Circuit circuit) {
    telemetry.track(circuit.admission);
    return circuit;
  }

  /** Like {@link Circuit#wrap}, with a circuit for each host. The operator adds options to it. */
  public HttpClient wrapPerHost(HttpClient client, UnaryOperator<Circuit> options) {
    return new CircuitHttpClient(
        uri -> options.apply(host(uri.getScheme(), uri.getHost(), uri.getPort())), client);
  }

  /** Returns the number of outcomes that could not be reported. */
  public long dropped() {
    return agent == null ? 0 : reporter.dropped.get();
  }

  /** Sends the buffered outcomes, and blocks until the agent responds or times out. */
  public void flush() {
    if (agent != null) {
      reporter.flush();
    }
  }

  /** Flushes and disconnects. Circuits then have only their local breakers. */
  @Override
  public void close() {
    if (agent != null) {
      unlessExiting(() -> Runtime.getRuntime().removeShutdownHook(exitHook));
      watch.close();
      reporter.close();
    }
  }

  synchronized Target target(String name) {
    return targets.computeIfAbsent(validate(name), key -> {
      var target = new Target(name);
      if (agent != null) {
        reporter.add(target);
      }
      return target;
    });
  }

  /** Returns the circuit of a host. The port is -1 if the URL has none. */
  Circuit host(String scheme, String host, int port) {
    String suffix = port < 0 || port == defaultPort(scheme) ? "" : "-" + port;
    return tracked(new Circuit(derived(host.toLowerCase(Locale.ROOT) + suffix), NO_OPTIONS));
  }

  static int defaultPort(String scheme) {
    return scheme.equalsIgnoreCase("https") ? 443 : 80;
  }

  /** Returns the state of a host or an instance. It takes no other lock than the client's. */
  synchronized Admission derived(String name) {
    if (circuits.containsKey(name)) {
      return circuits.get(name).admission;
    }
    long now = System.nanoTime();
    Admission admission = derived.get(name);
    if (admission == null) {
      admission = unwatched.computeIfAbsent(name, key -> new Admission(name, this));
      if (agent != null && NAME.matcher(name).matches()) {
        boolean full = derived.size() >= Math.min(DERIVED_MAX, WATCHED_MAX - circuits.size());
        if (!full || evict(now - IDLE_NS)) {
          derived.put(name, startWatching(admission));
        } else {
          warnFull(name);
        }
      }
    }
    admission.usedNanos = now;
    return admission;
  }

  private synchronized Circuit register(String name) {
    if (circuits.containsKey(name)) {
      return circuits.get(name);
    }
    Admission admission = derived.remove(validate(name));
    if (admission == null) {
      admission = unwatched.computeIfAbsent(name, key -> new Admission(name, this));
      if (circuits.size() + derived.size() >= WATCHED_MAX && !evict(System.nanoTime())) {
        warnFull(name);
        return new Circuit(admission, NO_OPTIONS);
      }
      startWatching(admission);
    }
    circuits.put(name, new Circuit(admission, NO_OPTIONS));
    return circuits.get(name);
  }

  private Admission startWatching(Admission admission) {
    unwatched.remove(admission.name);
    if (agent != null) {
      reporter.add(admission.counters);
      watch.add(admission);
    }
    return admission;
  }

  /** Stops watching the least recently used host or instance, unless it was used after a time. */
  private boolean evict(long usedBefore) {
    Admission eldest = derived.isEmpty() ? null : derived.values().iterator().next();
    if (eldest == null || eldest.usedNanos - usedBefore > 0) {
      return false;
    }
    unwatched.put(eldest.name, derived.remove(eldest.name));
    reporter.remove(eldest.counters);
    watch.remove(eldest);
    return true;
  }

  private void warnFull(String name) {
    if (!warned && agent != null) {
      warned = true;
      Agent.warn("too many names to watch, further ones have only local breakers: limit="
          + WATCHED_MAX + " hosts_and_instances=" + DERIVED_MAX + " circuit=" + name);
    }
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
