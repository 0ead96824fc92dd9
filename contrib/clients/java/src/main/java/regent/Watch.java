package regent;

import static java.nio.charset.StandardCharsets.UTF_8;
import static java.util.concurrent.TimeUnit.MILLISECONDS;
import static java.util.concurrent.TimeUnit.SECONDS;

import java.io.ByteArrayOutputStream;
import java.net.http.HttpResponse.BodySubscribers;
import java.nio.ByteBuffer;
import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.Flow;
import java.util.concurrent.Future;
import java.util.concurrent.ThreadLocalRandom;
import java.util.stream.Collectors;

/** The stream of circuit states from the agent. Its monitor also guards its connections. */
final class Watch {
  private static final Duration SILENCE = Duration.ofSeconds(5);
  private static final long COALESCE_NS = MILLISECONDS.toNanos(2);
  private static final long RECONNECT_MIN_NS = MILLISECONDS.toNanos(50);
  private static final long RECONNECT_MAX_NS = SECONDS.toNanos(1);
  private static final int LINE_BYTES_MAX = 8 << 20;

  /** False after a failure or a wait in vain, until the next line. Calls then do not wait. */
  volatile boolean responsive = true;
  private final Agent agent;
  private final List<Admission> admissions = new CopyOnWriteArrayList<>();
  private Connection current;
  private Future<?> timer = CompletableFuture.completedFuture(null);
  private long backoffNanos = RECONNECT_MIN_NS;
  private boolean closed;

  Watch(Agent agent) {
    this.agent = agent;
  }

  /** Reconnects with one more circuit. The known states stay in force meanwhile. Takes no lock. */
  void add(Admission admission) {
    admissions.add(admission);
    Threads.schedule(COALESCE_NS, this::refresh);
  }

  /** Makes room for a circuit that is about to be added. Takes no lock. */
  void remove(Admission admission) {
    admissions.remove(admission);
    Threads.schedule(0, () -> forget(admission));
  }

  private synchronized void forget(Admission admission) {
    refresh();
    admission.disconnect();
  }

  private synchronized void refresh() {
    if (current == null || !current.watched.equals(List.copyOf(admissions))) {
      reopen(0);
    }
  }

  synchronized void close() {
    closed = true;
    reopen(0);
    disconnect();
  }

  private void disconnect() {
    responsive = false;
    admissions.forEach(Admission::disconnect);
  }

  private void reopen(long delayNanos) {
    Connection previous = current;
    current = closed || admissions.isEmpty() ? null : new Connection();
    timer.cancel(false);
    if (previous != null) {
      // The HTTP client takes its own locks, so it is not called under this monitor.
      Threads.schedule(0, () -> previous.subscription.thenAccept(Flow.Subscription::cancel));
    }
    if (current != null) {
      timer = Threads.schedule(delayNanos, current::open);
    }
  }

  private synchronized void fail(Connection connection, Object cause) {
    if (connection != current) {
      return;
    }
    if (backoffNanos == RECONNECT_MIN_NS) {
      Agent.warn("cannot watch the Regent agent, using local breakers: " + cause);
    }
    disconnect();
    reopen(ThreadLocalRandom.current().nextLong(backoffNanos / 2, backoffNanos));
    backoffNanos = Math.min(backoffNanos * 2, RECONNECT_MAX_NS);
  }

  /** Restarts the silence timer. Returns false if the connection has been replaced. */
  private synchronized boolean touch(Connection connection) {
    if (connection == current) {
      timer.cancel(false);
      timer = Threads.schedule(SILENCE.toNanos(), () -> fail(connection, "the agent is silent"));
    }
    return connection == current;
  }

  private synchronized void apply(Connection connection, Map<String, Object> circuits) {
    if (touch(connection)) {
      responsive = true;
      connection.watched.forEach(circuit -> circuit.update(Json.object(circuits, circuit.name)));
      backoffNanos = RECONNECT_MIN_NS;
    }
  }

  private final class Connection implements Flow.Subscriber<List<ByteBuffer>> {
    final CompletableFuture<Flow.Subscription> subscription = new CompletableFuture<>();
    final List<Admission> watched = List.copyOf(admissions);
    private final ByteArrayOutputStream line = new ByteArrayOutputStream();
    private final String path = watched.stream()
        .map(admission -> Agent.encode(admission.name))
        .collect(Collectors.joining(",", "/v1/watch?circuits=", ""));

    void open() {
      if (!touch(this)) {
        return;
      }
      agent.send(path, null, SILENCE, response -> {
        if (response.statusCode() != 200) {
          fail(this, "HTTP " + response.statusCode());
        }
        return BodySubscribers.fromSubscriber(this);
      }).whenComplete((response, error) -> fail(this, Threads.unwrap(error)));
    }

    @Override
    public void onSubscribe(Flow.Subscription value) {
      subscription.complete(value);
      value.request(Long.MAX_VALUE);
    }

    @Override
    public void onNext(List<ByteBuffer> buffers) {
      try {
        for (ByteBuffer buffer : buffers) {
          while (buffer.hasRemaining()) {
            consume(buffer.get());
          }
        }
      } catch (RuntimeException malformed) {
        fail(this, malformed);
      }
    }

    private void consume(byte next) {
      if (next == '\n') {
        Map<String, Object> message = Json.parse(line.toString(UTF_8));
        // Any other line is a notification of a later agent.
        if (message.get("circuits") != null) {
          apply(this, Json.object(message, "circuits"));
        }
        line.reset();
      } else if (line.size() < LINE_BYTES_MAX) {
        line.write(next);
      } else {
        throw new IllegalArgumentException("a line is too long");
      }
    }

    @Override
    public void onError(Throwable error) {
      fail(this, error);
    }

    @Override
    public void onComplete() {
      fail(this, "the agent closed the connection");
    }
  }
}
