package regent;

import java.io.IOException;
import java.net.Authenticator;
import java.net.CookieHandler;
import java.net.ProxySelector;
import java.net.http.HttpClient;
import java.net.http.HttpRequest.BodyPublishers;
import java.net.http.HttpRequest;
import java.net.http.HttpResponse.BodyHandler;
import java.net.http.HttpResponse.PushPromiseHandler;
import java.net.http.HttpResponse;
import java.net.http.HttpTimeoutException;
import java.net.http.WebSocket;
import java.time.Duration;
import java.util.Objects;
import java.util.Optional;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.Executor;
import javax.net.ssl.SSLContext;
import javax.net.ssl.SSLParameters;

/** An HTTP client that sends the requests of another through a circuit. */
final class CircuitHttpClient extends HttpClient {
  private static final Set<String> IDEMPOTENT_METHODS =
      Set.of("GET", "HEAD", "OPTIONS", "TRACE", "PUT", "DELETE");

  private final Circuit circuit;
  private final HttpClient delegate;

  CircuitHttpClient(Circuit circuit, HttpClient delegate) {
    this.circuit = circuit;
    this.delegate = Objects.requireNonNull(delegate, "client");
  }

  @Override
  public <T> HttpResponse<T> send(HttpRequest request, BodyHandler<T> handler)
      throws IOException, InterruptedException {
    CompletableFuture<HttpResponse<T>> response = sendAsync(request, handler);
    try {
      return response.get();
    } catch (InterruptedException interrupted) {
      response.cancel(true);
      throw interrupted;
    } catch (ExecutionException failed) {
      throw Threads.rethrow(failed.getCause());
    }
  }

  @Override
  public <T> CompletableFuture<HttpResponse<T>> sendAsync(
      HttpRequest request, BodyHandler<T> handler) {
    return sendAsync(request, handler, null);
  }

  @Override
  public <T> CompletableFuture<HttpResponse<T>> sendAsync(
      HttpRequest request, BodyHandler<T> handler, PushPromiseHandler<T> push) {
    boolean idempotent = IDEMPOTENT_METHODS.contains(request.method())
        || request.headers().firstValue("Idempotency-Key").isPresent();
    boolean streamed = request.bodyPublisher().filter(body -> body.contentLength() < 0).isPresent();
    Circuit options = streamed ? circuit.withoutRetries() : circuit;
    var attempts = new AsyncCall<HttpAttempt<T>>(options, idempotent) {
      @Override
      CompletableFuture<HttpAttempt<T>> attempt() {
        return new HttpAttempt<>(delegate, withTimeout(request, call), handler, push).classified;
      }

      @Override
      Failure classify(HttpAttempt<T> attempt, Throwable error) {
        Failure failure = error == null ? attempt.failure : Failure.of(error);
        // A connection can fail after a redirect, when the first server has processed the request.
        boolean mayHaveBeenSent = !idempotent && delegate.followRedirects() != Redirect.NEVER;
        return failure == Failure.CONNECT && mayHaveBeenSent ? Failure.ERROR : failure;
      }

      @Override
      void discard(HttpAttempt<T> attempt) {
        attempt.discard();
      }
    };
    var result = new CompletableFuture<HttpResponse<T>>();
    CompletableFuture<HttpAttempt<T>> last = attempts.start();
    last.thenCompose(attempt -> {
      CompletableFuture<HttpResponse<T>> response = attempt.accept();
      attempts.limit(response);
      Threads.cancelOnFailure(result, response);
      return response;
    }).whenComplete((response, error) ->
        Threads.complete(result, response, translate(Threads.unwrap(error))));
    // This passes the caller's cancellation or timeout on to the running attempt.
    result.whenComplete((response, error) -> Threads.complete(last, null, error));
    return result;
  }

  private static Throwable translate(Throwable error) {
    if (error instanceof RejectedException) {
      return new HttpRejectedException((RejectedException) error);
    } else if (error instanceof CallTimeoutException) {
      return new HttpTimeoutException(error.getMessage());
    }
    return error;
  }

  // Before Java 16, only a request's own timeout closes the connection of an abandoned attempt.
  private static HttpRequest withTimeout(HttpRequest request, Call call) {
    if (!call.hasDeadline() || request.timeout().isPresent()) {
      return request;
    }
    HttpRequest.Builder copy = HttpRequest.newBuilder(request.uri())
        .method(request.method(), request.bodyPublisher().orElseGet(BodyPublishers::noBody))
        .expectContinue(request.expectContinue())
        .timeout(Duration.ofNanos(call.tryTimeoutNanos()));
    request.version().ifPresent(copy::version);
    request.headers().map().forEach((name, values) -> values.forEach(v -> copy.header(name, v)));
    return copy.build();
  }

  @Override
  public Optional<CookieHandler> cookieHandler() {
    return delegate.cookieHandler();
  }

  @Override
  public Optional<Duration> connectTimeout() {
    return delegate.connectTimeout();
  }

  @Override
  public Redirect followRedirects() {
    return delegate.followRedirects();
  }

  @Override
  public Optional<ProxySelector> proxy() {
    return delegate.proxy();
  }

  @Override
  public SSLContext sslContext() {
    return delegate.sslContext();
  }

  @Override
  public SSLParameters sslParameters() {
    return delegate.sslParameters();
  }

  @Override
  public Optional<Authenticator> authenticator() {
    return delegate.authenticator();
  }

  @Override
  public Version version() {
    return delegate.version();
  }

  @Override
  public Optional<Executor> executor() {
    return delegate.executor();
  }

  @Override
  public WebSocket.Builder newWebSocketBuilder() {
    return delegate.newWebSocketBuilder();
  }
}
