package regent;

import static java.util.concurrent.TimeUnit.NANOSECONDS;

import java.io.IOException;
import java.net.Authenticator;
import java.net.ConnectException;
import java.net.CookieHandler;
import java.net.ProxySelector;
import java.net.URI;
import java.net.http.HttpClient;
import java.net.http.HttpConnectTimeoutException;
import java.net.http.HttpRequest;
import java.net.http.HttpResponse.BodyHandler;
import java.net.http.HttpResponse.PushPromiseHandler;
import java.net.http.HttpResponse;
import java.net.http.HttpTimeoutException;
import java.net.http.WebSocket;
import java.time.Duration;
import java.util.Objects;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.Executor;
import java.util.function.Function;
import javax.net.ssl.SSLContext;
import javax.net.ssl.SSLParameters;

/** An HTTP client that sends the requests of another through a circuit. */
final class CircuitHttpClient extends HttpClient {
  private final Function<URI, Circuit> circuits;
  private final HttpClient delegate;

  CircuitHttpClient(Function<URI, Circuit> circuits, HttpClient delegate) {
    this.circuits = circuits;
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
    URI uri = request.uri();
    Circuit circuit = circuits.apply(uri);
    boolean streamed = request.bodyPublisher().filter(body -> body.contentLength() < 0).isPresent();
    int port = uri.getPort() >= 0 ? uri.getPort() : RegentClient.defaultPort(uri.getScheme());
    Call call = new Call(streamed ? circuit.withRetry(false) : circuit).http(
        request.method(), request.headers().firstValue("Idempotency-Key").orElse(null),
        uri.getHost() + ":" + port, request.timeout().map(NANOSECONDS::convert).orElse(Call.UNLIMITED));
    var attempts = new AsyncCall<HttpAttempt<T>>(call, null) {
      @Override
      CompletableFuture<HttpAttempt<T>> attempt() {
        return new HttpAttempt<>(call, delegate, prepare(request, call), handler, push).classified;
      }

      @Override
      Verdict classify(HttpAttempt<T> attempt, Throwable error) {
        if (error == null) {
          return attempt.verdict;
        } else if (error instanceof HttpTimeoutException && call.isCallerLate()) {
          return Verdict.ABANDONED;
        }
        // A connection can fail after a redirect, when the first server has processed the request.
        boolean unsent = (call.idempotent || delegate.followRedirects() == Redirect.NEVER)
            && (error instanceof ConnectException || error instanceof HttpConnectTimeoutException);
        return call.classify(null, error, unsent ? Verdict.CONNECT
            : error instanceof HttpTimeoutException ? Verdict.TIMEOUT : Verdict.ERROR);
      }

      @Override
      boolean follow(HttpAttempt<T> attempt, Verdict verdict) {
        return verdict == Verdict.SUCCESS && attempt.followBody();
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
      if (attempt.verdict.isFailure()) {
        attempts.limit(response);
      }
      Threads.cancelOnFailure(result, response);
      return response;
    }).whenComplete((response, error) ->
        call.complete(result, response, translate(Threads.unwrap(error))));
    // This passes the caller's cancellation or timeout on to the running attempt.
    result.whenComplete((response, error) -> Threads.complete(last, null, error));
    return result;
  }

  static Throwable translate(Throwable error) {
    if (error instanceof RejectedException) {
      return new HttpRejectedException((RejectedException) error);
    } else if (error instanceof CallTimeoutException) {
      return new HttpTimeoutException(error.getMessage());
    }
    return error;
  }

  /** Returns the request with the instance and the deadline of the current attempt. */
  private static HttpRequest prepare(HttpRequest request, Call call) {
    long limit = Math.min(call.attempt.remaining(), call.callerRemaining());
    URI uri = request.uri();
    if (!call.options.instances.isEmpty()) {
      uri = URI.create(uri.getScheme() + "://" + call.attempt.instance + uri.getRawPath()
          + (uri.getRawQuery() == null ? "" : "?" + uri.getRawQuery()));
    } else if (limit == Call.UNLIMITED) {
      return request;
    }
    HttpRequest.Builder copy = HttpRequest.newBuilder(request, (name, value) -> true).uri(uri);
    if (limit != Call.UNLIMITED) { // A retry has only the rest of the request's own timeout.
      copy.timeout(Duration.ofMillis(Call.toMillis(limit)));
    }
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
