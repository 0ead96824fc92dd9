package regent;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;

import com.sun.net.httpserver.HttpServer;
import java.io.IOException;
import java.net.InetSocketAddress;
import java.net.URI;
import java.net.URL;
import java.net.URLClassLoader;
import java.time.Duration;
import java.util.Map;
import java.util.concurrent.Callable;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ThreadPoolExecutor;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.logging.Logger;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;

/** No fault of the client reaches a call. */
@Timeout(300)
class FaultsTest {
  /** Makes a call with a timeout and a retry while the shared pools cannot start a thread. */
  public static final class WithoutThreads implements Callable<String> {
    @Override
    public String call() throws Exception {
      for (var field : Threads.class.getDeclaredFields()) {
        field.setAccessible(true);
        if (field.get(null) instanceof ThreadPoolExecutor) {
          ((ThreadPoolExecutor) field.get(null)).setThreadFactory(task -> {
            throw new OutOfMemoryError("unable to create native thread");
          });
        }
      }
      var attempts = new AtomicInteger();
      try (var client = new RegentClient(URI.create("http://127.0.0.1:1"), null, null)) {
        return client.circuit("payments").withRetry(true)
            .withDefaults(Defaults.NONE.timeout(Duration.ofHours(1)).retries(1))
            .<String>callAsync(() -> attempts.getAndIncrement() == 0
                ? CompletableFuture.failedFuture(new IOException())
                : CompletableFuture.completedFuture("paid"))
            .get();
      } catch (OutOfMemoryError escaped) {
        return escaped.toString(); // JUnit would end the whole run.
      }
    }
  }

  private static URL location(Class<?> type) {
    return type.getProtectionDomain().getCodeSource().getLocation();
  }

  @Test
  void callSucceedsWhileNoThreadCanStart() throws Exception {
    // Another copy of the library has pools that no other test has filled.
    URL[] path = {location(Threads.class), location(FaultsTest.class)};
    var loader = new URLClassLoader(path, ClassLoader.getPlatformClassLoader());
    Object scenario = loader.loadClass(WithoutThreads.class.getName()).getConstructor().newInstance();
    assertEquals("paid", ((Callable<?>) scenario).call());
  }

  @Test
  void brokenLoggerDoesNotStopAnUpdate() {
    Logger logger = Logger.getLogger("regent");
    logger.setFilter(record -> {
      throw new IllegalStateException();
    });
    try {
      RegentClient.local().circuit("payments").admission.update(Map.of());
    } finally {
      logger.setFilter(null);
    }
  }

  @Test
  void checkedExceptionOfAClassifierIsNeutral() {
    Circuit circuit = RegentClient.local().circuit("payments").withClassifier((result, error) -> {
      throw Threads.rethrow(new IOException()); // Kotlin has no checked exceptions.
    });
    assertEquals("paid", circuit.call(() -> "paid"));
  }

  @Test
  void checkWithoutADecisionIsDecidedLocally() throws IOException {
    var agent = HttpServer.create(new InetSocketAddress("127.0.0.1", 0), 0);
    agent.createContext("/", exchange -> {
      exchange.sendResponseHeaders(200, 2);
      exchange.getResponseBody().write("{}".getBytes());
      exchange.close();
    });
    agent.start();
    URI url = URI.create("http://127.0.0.1:" + agent.getAddress().getPort());
    try (var client = new RegentClient(url, null, null)) {
      var circuit = new Circuit(new Admission("payments", client), new Options()).withKey("ann");
      circuit.admission.update(Map.of("admit", 50));
      assertThrows(CircuitOpenException.class, () -> circuit.call(() -> "paid"));
      assertEquals("paid", circuit.call(() -> "paid"));
    } finally {
      agent.stop(0);
    }
  }
}
