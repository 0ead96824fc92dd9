package regent;

import static java.nio.charset.StandardCharsets.UTF_8;

import jakarta.servlet.ServletException;
import jakarta.servlet.http.HttpServlet;
import jakarta.servlet.http.HttpServletRequest;
import jakarta.servlet.http.HttpServletResponse;
import java.io.BufferedReader;
import java.io.IOException;
import java.io.InputStreamReader;
import java.net.URI;
import java.net.http.HttpClient;
import java.net.http.HttpRequest.BodyPublishers;
import java.net.http.HttpRequest;
import java.net.http.HttpResponse.BodyHandlers;
import java.net.http.HttpTimeoutException;
import java.util.ArrayList;
import java.util.Collections;
import java.util.HashMap;
import java.util.List;
import java.util.Locale;
import java.util.Map;
import java.util.Objects;
import java.util.concurrent.Callable;
import java.util.concurrent.Executors;
import java.util.concurrent.Future;
import org.apache.catalina.startup.Tomcat;

/** The conformance driver of the Java client. harness.py describes its protocol. */
public final class Driver {
  private static final HttpClient HTTP =
      HttpClient.newBuilder().version(HttpClient.Version.HTTP_1_1).build();
  private static final List<Tomcat> SERVERS = new ArrayList<>();

  public static void main(String[] args) throws Exception {
    var input = new BufferedReader(new InputStreamReader(System.in, UTF_8));
    for (String line = input.readLine(); line != null; line = input.readLine()) {
      Map<String, Object> command = Json.parse(line);
      System.out.println(Json.write(switch ((String) command.get("op")) {
        case "state" -> state(circuit(command));
        case "call" -> Map.of("results", call(command));
        case "serve" -> Map.of("port", serve((String) command.get("target"), args[0]));
        default -> Map.of("unsupported", true);
      }));
    }
    for (Tomcat server : SERVERS) {
      server.stop();
      server.destroy();
    }
  }

  private static Circuit circuit(Map<String, Object> command) {
    return Regent.circuit((String) command.get("circuit"))
        .withMetadata(Json.object(command, "metadata"))
        .withKey((String) command.getOrDefault("key", ""));
  }

  private static Map<String, Object> state(Circuit circuit) {
    var result = new HashMap<String, Object>();
    result.put("state", circuit.state().name().toLowerCase(Locale.ROOT));
    result.put("settings", circuit.settings().isEmpty() ? null : circuit.settings());
    return result;
  }

  private static List<Object> call(Map<String, Object> command) throws Exception {
    var pool = Executors.newFixedThreadPool((int) Json.number(command, "concurrency", 1));
    Callable<Object> task = () -> callOnce(command);
    var futures = pool.invokeAll(Collections.nCopies((int) Json.number(command, "count", 1), task));
    pool.shutdown();
    var results = new ArrayList<Object>();
    for (Future<Object> future : futures) {
      results.add(future.get());
    }
    return results;
  }

  private static Object callOnce(Map<String, Object> command) throws Exception {
    HttpRequest request = HttpRequest.newBuilder(URI.create((String) command.get("url")))
        .method((String) command.getOrDefault("method", "GET"), BodyPublishers.noBody())
        .build();
    try {
      if (!"function".equals(command.get("via"))) {
        return circuit(command).wrap(HTTP).send(request, BodyHandlers.ofString()).statusCode();
      }
      return circuit(command).call(() -> {
        int status = HTTP.send(request, BodyHandlers.ofString()).statusCode();
        if (status >= 400) {
          throw new IOException("HTTP " + status);
        }
        return status;
      });
    } catch (RejectedException | HttpRejectedException error) {
      Throwable rejection = Objects.requireNonNullElse(error.getCause(), error);
      return rejection instanceof CircuitOpenException ? "open" : "limit";
    } catch (CallTimeoutException | HttpTimeoutException error) {
      return "timeout";
    } catch (IOException error) {
      return "error";
    }
  }

  private static int serve(String target, String directory) throws Exception {
    var tomcat = new Tomcat();
    tomcat.setBaseDir(directory);
    tomcat.setPort(0);
    tomcat.getConnector().setProperty("address", "127.0.0.1");
    tomcat.addContext("", null).addServletContainerInitializer((classes, context) -> {
      context.addFilter("regent", new RegentFilter(target))
          .addMappingForUrlPatterns(null, false, "/*");
      context.addServlet("app", new App()).addMapping("/");
    }, null);
    tomcat.start();
    SERVERS.add(tomcat);
    return tomcat.getConnector().getLocalPort();
  }

  private static final class App extends HttpServlet {
    @Override
    protected void service(HttpServletRequest request, HttpServletResponse response)
        throws ServletException {
      try {
        Thread.sleep(Long.parseLong(Objects.toString(request.getParameter("sleep_ms"), "0")));
      } catch (InterruptedException error) {
        throw new ServletException(error);
      }
      response.setStatus(Integer.parseInt(Objects.toString(request.getParameter("status"), "200")));
    }
  }
}
