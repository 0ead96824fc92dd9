package regent;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.io.IOException;
import java.io.InputStream;
import java.lang.System.Logger.Level;
import java.net.URI;
import java.net.URLEncoder;
import java.net.http.HttpClient;
import java.net.http.HttpRequest.BodyPublishers;
import java.net.http.HttpRequest;
import java.net.http.HttpResponse.BodyHandler;
import java.net.http.HttpResponse.BodyHandlers;
import java.net.http.HttpResponse;
import java.nio.file.Files;
import java.nio.file.Path;
import java.security.GeneralSecurityException;
import java.security.KeyStore;
import java.security.cert.Certificate;
import java.security.cert.CertificateFactory;
import java.time.Duration;
import java.util.Map;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionException;
import java.util.concurrent.TimeoutException;
import java.util.concurrent.atomic.AtomicBoolean;
import javax.net.ssl.SSLContext;
import javax.net.ssl.TrustManagerFactory;

/** HTTP connections to the agent. */
final class Agent {
  final HttpClient http;
  private final String url;
  private final String token;
  private final Path tokenFile;
  private final AtomicBoolean warned = new AtomicBoolean();

  Agent(URI url, String token, Path caFile, Path tokenFile) {
    boolean secure = "https".equals(url.getScheme());
    if (url.getHost() == null || !(secure || "http".equals(url.getScheme()))) {
      throw new IllegalArgumentException("invalid agent URL " + url + ": expected http://HOST:PORT");
    }
    this.url = url.toString().replaceAll("/+$", "");
    this.token = token;
    this.tokenFile = tokenFile;
    HttpClient.Builder builder = HttpClient.newBuilder()
        .version(HttpClient.Version.HTTP_1_1)
        .executor(Threads.CALLBACKS)
        .proxy(HttpClient.Builder.NO_PROXY);
    if (secure && caFile != null) {
      builder.sslContext(trust(caFile));
    }
    http = builder.build();
  }

  static void warn(String message) {
    try {
      System.getLogger("regent").log(Level.WARNING, message);
    } catch (RuntimeException | LinkageError broken) {
      // A broken logger must neither fail a call nor end the watch or the reports.
    }
  }

  static String encode(String text) {
    return URLEncoder.encode(text, UTF_8).replace("+", "%20");
  }

  /** Sends a GET, or a POST if the JSON body is not null. The timeout ends with the headers. */
  <T> CompletableFuture<HttpResponse<T>> send(
      String path, String body, Duration timeout, BodyHandler<T> handler) {
    HttpRequest.Builder request = HttpRequest.newBuilder(URI.create(url + path)).timeout(timeout);
    if (token != null || tokenFile != null) {
      try { // Kubernetes replaces the file before its token expires.
        String text = token != null ? token : Files.readString(tokenFile);
        request.header("Authorization", "Bearer " + text.trim());
      } catch (IOException | IllegalArgumentException error) {
        if (!warned.getAndSet(true)) { // The error's message could quote the token.
          warn("cannot use the token" + (token != null ? "" : " in " + tokenFile) + ": "
              + error.getClass().getSimpleName());
        }
      }
    }
    if (body != null) {
      request.header("Content-Type", "application/json").POST(BodyPublishers.ofString(body));
    }
    return Threads.closeOnFailure(http.sendAsync(request.build(), handler));
  }

  /** Sends a request and decodes the response. The future fails unless the status is 2xx. */
  CompletableFuture<Map<String, Object>> request(String path, String body, Duration timeout) {
    var result = new CompletableFuture<HttpResponse<String>>();
    Threads.link(send(path, body, timeout, BodyHandlers.ofString()), result);
    Threads.expire(result, timeout.toNanos(), TimeoutException::new);
    return result.thenApply(response -> {
      if (response.statusCode() >= 300) {
        throw new CompletionException(
            new IOException("HTTP " + response.statusCode() + ": " + response.body().trim()));
      }
      return Json.parse(response.body());
    });
  }

  private static SSLContext trust(Path caFile) {
    try (InputStream pem = Files.newInputStream(caFile)) {
      KeyStore store = KeyStore.getInstance(KeyStore.getDefaultType());
      store.load(null, null);
      for (Certificate ca : CertificateFactory.getInstance("X.509").generateCertificates(pem)) {
        store.setCertificateEntry("ca" + store.size(), ca);
      }
      var factory = TrustManagerFactory.getInstance(TrustManagerFactory.getDefaultAlgorithm());
      factory.init(store);
      SSLContext context = SSLContext.getInstance("TLS");
      context.init(null, factory.getTrustManagers(), null);
      return context;
    } catch (IOException | GeneralSecurityException error) {
      throw new IllegalArgumentException("cannot load CA certificates from " + caFile, error);
    }
  }
}
