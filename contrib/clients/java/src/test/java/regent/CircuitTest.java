package regent;

import static java.nio.charset.StandardCharsets.UTF_8;
import static java.util.concurrent.TimeUnit.MILLISECONDS;
import static java.util.concurrent.TimeUnit.SECONDS;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertInstanceOf;
import static org.junit.jupiter.api.Assertions.assertSame;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import jakarta.servlet.http.HttpServlet;
import jakarta.servlet.http.HttpServletRequest;
import jakarta.servlet.http.HttpServletResponse;
import java.io.IOException;
import java.io.InputStream;
import java.net.URI;
import java.net.http.HttpClient;
import java.net.http.HttpRequest.BodyPublishers;
import java.net.http.HttpRequest;
import java.net.http.HttpResponse.BodyHandlers;
import java.net.http.HttpResponse.BodySubscribers;
import java.net.http.HttpTimeoutException;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.Future;
import java.util.concurrent.Semaphore;
import java.util.concurrent.TimeoutException;
import java.util.concurrent.atomic.AtomicInteger;
import org.apache.catalina.startup.Tomcat;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;

/** Sets states and reads counts directly. The conformance suite covers the agent's protocol. */
@Timeout(300)
class CircuitTest {
  private static final String RETRIES = "{'settings': {'max_concurrency': 1, 'retries': {'max': 2,"
      + "'on': ['error', '5xx']}, 'retry_budget': {'min_per_second': 100}}}";
  private static final String TIMEOUT = "{'settings': {'timeout_ms': 100, 'max_concurrency': 1}}";
  private static final Agent AGENT = new Agent(URI.create("http://127.0.0.1:1"), null, null, null);
  private static final Reporter REPORTER = new Reporter(AGENT);
  private static final Tomcat TOMCAT = new Tomcat();
  private static RegentClient client;

  private static final class App extends HttpServlet {
    @Override
    protected void service(HttpServletRequest request, HttpServletResponse response)
        throws IOException {
      String path = request.getRequestURI();
      if (path.endsWith("/throw")) {
        throw new IOException("expected by the test");
      } else if (path.endsWith("/async")) {
        request.startAsync().dispatch("/again");
      } else if (path.endsWith("/again")) {
        request.startAsync().dispatch("/503");
      } else {
        response.setStatus(path.endsWith("/503") ? 503 : 200);
        request.getInputStream().transferTo(response.getOutputStream());
        if (path.startsWith("/stall")) {
          response.flushBuffer();
          request.startAsync().setTimeout(0);
        }
      }
    }
  }

  @BeforeAll
  static void startServer() throws Exception {
    client = new RegentClient(URI.create("http://127.0.0.1:1"), null, null);
    client.close(); // Its counts stay in place for the tests.
    TOMCAT.setBaseDir("target/tomcat");
    TOMCAT.setPort(0);
    TOMCAT.getConnector().setProperty("address", "127.0.0.1");
    TOMCAT.addContext("", null).addServletContainerInitializer((classes, context) -> {
      var filter = context.addFilter("regent", new RegentFilter(client, "web"));
      filter.addMappingForUrlPatterns(null, false, "/web/*");
      filter.setAsyncSupported(true);
      var servlet = context.addServlet("app", new App());
      servlet.addMapping("/");
      servlet.setAsyncSupported(true);
    }, null);
    TOMCAT.start();
  }

  private static Circuit circuit(String state) {
    var admission = new Admission("payments", AGENT, REPORTER);
    admission.update(Json.parse(state.replace('\'', '"')));
    return new Circuit(admission);
  }

  private static HttpRequest.Builder request(String path) {
    int port = TOMCAT.getConnector().getLocalPort();
    return HttpRequest.newBuilder(URI.create("http://127.0.0.1:" + port + path));
  }

  private static long count(List<Map<String, Object>> items, String field, boolean value) {
    return items.stream().filter(item -> Objects.equals(item.get(field), value))
        .mapToLong(item -> (Long) item.get("count")).sum();
  }

  private static long drain(Circuit circuit, String field, boolean value) {
    var items = new ArrayList<Map<String, Object>>();
    circuit.admission.counters.drain(items);
    return count(items, field, value);
  }

  private static Throwable failureOf(Future<?> future) {
    return assertThrows(ExecutionException.class, future::get).getCause();
  }

  @Test
  void checkedExceptionIsRetriedUnlessExcluded() {
    Circuit circuit = circuit(RETRIES);
    var error = new IOException();
    Map.of(3L, circuit, 1L, circuit.withoutRetries(), 0L, circuit.withFailurePredicate(e -> false))
        .forEach((failures, variant) -> {
          assertSame(error, assertThrows(IOException.class, () -> variant.run(() -> {
            throw error;
          })));
          assertEquals(failures, drain(circuit, "ok", false));
          assertSame(error, failureOf(variant.callAsync(() -> CompletableFuture.failedStage(error))));
          assertEquals(failures, drain(circuit, "ok", false));
        });
  }

  @Test
  void timeoutEndsEveryKindOfCall() {
    Circuit circuit = circuit(TIMEOUT);
    var never = new Semaphore(0);
    assertThrows(CallTimeoutException.class, () -> circuit.run(never::acquireUninterruptibly));
    assertThrows(
        CallTimeoutException.class, () -> circuit.withExecutor(Runnable::run).run(never::acquire));
    assertFalse(Thread.interrupted());
    assertInstanceOf(CallTimeoutException.class, failureOf(circuit.callAsync(CompletableFuture::new)));
    assertEquals(3, drain(circuit, "ok", false));
    for (String path : List.of("/stall/200", "/stall/503")) {
      assertThrows(HttpTimeoutException.class,
          () -> circuit.wrap(AGENT.http).send(request(path).build(), BodyHandlers.ofString()));
    }
  }

  @Test
  void cancellationIsNeutralAndFreesTheSlot() {
    Circuit circuit = circuit(RETRIES);
    var inner = new CompletableFuture<String>();
    Future<String> outer = circuit.callAsync(() -> inner);
    assertThrows(ConcurrencyLimitException.class, () -> circuit.call(() -> 1));
    outer.cancel(true);
    assertTrue(inner.isCancelled());
    assertEquals(1, drain(circuit, "neutral", true));
    circuit.callAsync(CompletableFuture::new).completeExceptionally(new TimeoutException());
    assertEquals(1, drain(circuit, "ok", false));
  }

  @Test
  void rejectionIsTypedEvenIfTheCheckFails() {
    Circuit circuit = circuit("{'admit': 0, 'probe': true, 'retry_after_ms': 3000}");
    RejectedException rejection = assertThrows(HttpRejectedException.class, () ->
        circuit.wrap(AGENT.http).send(request("/").build(), BodyHandlers.ofString())).getCause();
    assertEquals(Duration.ofSeconds(3), rejection.retryAfter());
    assertEquals(1, drain(circuit, "rejected", true));
  }

  @Test
  void handlerSeesOnlyTheLastResponseAndStreamsAreSentOnce() throws Exception {
    Circuit circuit = circuit(RETRIES);
    HttpClient http = circuit.wrap(AGENT.http);
    var handled = new AtomicInteger();
    var post = request("/503").header("Idempotency-Key", "1").POST(BodyPublishers.ofString("body"));
    assertEquals("body", http.send(post.build(), info -> {
      handled.incrementAndGet();
      return BodySubscribers.ofString(UTF_8);
    }).body());
    assertEquals(1, handled.get());
    assertEquals(2, drain(circuit, "retry", true));
    post.POST(BodyPublishers.ofInputStream(InputStream::nullInputStream));
    assertEquals(-1, http.send(post.build(), BodyHandlers.ofInputStream()).body().read());
    assertEquals(1, drain(circuit, "started", true));
  }

  @Test
  void filterCountsExceptionsAndAsynchronousResponses() throws Exception {
    for (String path : List.of("/web/200", "/web/throw", "/web/async")) {
      AGENT.http.send(request(path).build(), BodyHandlers.discarding());
    }
    var items = new ArrayList<Map<String, Object>>();
    while (count(items, "ok", true) + count(items, "ok", false) < 3) {
      Thread.sleep(10);
      client.target("web").drain(items);
    }
    assertEquals(2, count(items, "ok", false));
    client.target("web").average();
    assertEquals(0, client.target("web").average());
  }

  @Test
  void budgetForgetsOldRequests() {
    var budget = new RetryBudget();
    budget.deposit(0);
    budget.deposit(0);
    assertTrue(budget.withdraw(SECONDS.toNanos(9), 1, 0));
    assertFalse(budget.withdraw(SECONDS.toNanos(11), 1, 0));
  }

  @Test
  void bufferIsBounded() {
    var counters = new Counters("circuit", "payments");
    for (int generation = 0; generation < 2050; generation++) {
      counters.record(Counters.Kind.OK, generation, false, MILLISECONDS.toNanos(100));
    }
    var items = new ArrayList<Map<String, Object>>();
    assertEquals(2, counters.drain(items));
    assertEquals(100, Json.number(items.get(0), "duration_ms", 0), 2.5);
  }
}
