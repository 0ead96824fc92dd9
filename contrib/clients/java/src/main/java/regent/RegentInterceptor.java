package regent;

import static java.util.concurrent.TimeUnit.MILLISECONDS;

import java.io.IOException;
import java.io.InterruptedIOException;
import java.net.ConnectException;
import java.net.SocketTimeoutException;
import java.net.UnknownHostException;
import java.util.concurrent.CancellationException;
import java.util.concurrent.Future;
import java.util.function.Function;
import java.util.function.UnaryOperator;
import okhttp3.HttpUrl;
import okhttp3.Interceptor;
import okhttp3.Request;
import okhttp3.RequestBody;
import okhttp3.Response;
import okhttp3.ResponseBody;
import okio.Buffer;
import okio.ForwardingSource;
import okio.Okio;

/**
 * Sends OkHttp's requests through a circuit. Pass it to {@code addInterceptor}. It throws {@link
 * HttpRejectedException} and {@link SocketTimeoutException}.
 */
public final class RegentInterceptor implements Interceptor {
  // OkHttp's callTimeout arrives as a cancellation, and starts a little before an interceptor does.
  private static final double CALL_TIMEOUT_SHARE = 0.9;

  private final Function<HttpUrl, Circuit> circuits;

  public RegentInterceptor(Circuit circuit) {
    circuits = url -> circuit;
  }

  /** Uses a circuit for each host. The operator adds options to it. */
  public RegentInterceptor(RegentClient client, UnaryOperator<Circuit> perHost) {
    circuits = url -> perHost.apply(client.host(url.scheme(), host(url), url.port()));
  }

  @Override
  public Response intercept(Chain chain) throws IOException {
    Request request = chain.request();
    HttpUrl url = request.url();
    RequestBody body = request.body();
    Circuit circuit = circuits.apply(url);
    boolean streamed = body != null && (body.isOneShot() || body.isDuplex());
    long timeout = chain.call().timeout().timeoutNanos();
    Call call = new Call(streamed ? circuit.withRetry(false) : circuit).http(
        request.method(), request.header("Idempotency-Key"), host(url) + ":" + url.port(),
        timeout > 0 ? (long) (timeout * CALL_TIMEOUT_SHARE) : Call.UNLIMITED);
    if (chain.readTimeoutMillis() > 0) {
      call.readTimeoutNanos = MILLISECONDS.toNanos(chain.readTimeoutMillis());
    }
    try {
      var exchange = new Exchange(call, chain);
      return exchange.withBody(exchange.run());
    } catch (RejectedException rejected) {
      throw new HttpRejectedException(rejected);
    } catch (CancellationException canceled) {
      throw new InterruptedIOException(canceled.getMessage());
    }
  }

  private static String host(HttpUrl url) {
    return url.host().contains(":") ? "[" + url.host() + "]" : url.host();
  }

  private static final class Exchange extends BlockingCall<Response, IOException> {
    private final Chain chain;
    private volatile boolean expired;
    private volatile boolean begun;
    private volatile boolean reading;

    Exchange(Call call, Chain chain) {
      super(call);
      this.chain = chain;
    }

    @Override
    Response attempt() throws IOException {
      Request request = chain.request();
      if (!call.options.instances.isEmpty()) {
        HttpUrl instance = HttpUrl.get(request.url().scheme() + "://" + call.attempt.instance);
        HttpUrl url = request.url().newBuilder().host(instance.host()).port(instance.port()).build();
        request = request.newBuilder().url(url).build();
      }
      Chain limited = chain;
      long limit = call.attempt.remaining();
      if (call.hasTryTimeout() && !Body.isStream(request.header("Accept"))) {
        // A canceled call cannot be retried, so the socket enforces per_try_timeout_ms.
        limited = chain.withConnectTimeout(lower(chain.connectTimeoutMillis(), limit), MILLISECONDS)
            .withWriteTimeout(lower(chain.writeTimeoutMillis(), limit), MILLISECONDS)
            .withReadTimeout(lower(chain.readTimeoutMillis(), limit), MILLISECONDS);
        limit = call.remaining();
      }
      Future<?> timer = Threads.schedule(limit, this::expire);
      try {
        return limited.proceed(request);
      } catch (IOException error) {
        throw translate(error);
      } finally {
        timer.cancel(false);
      }
    }

    @Override
    boolean isCanceled() {
      return chain.call().isCanceled() || super.isCanceled();
    }

    @Override
    Verdict classify(Throwable error) {
      if (isCanceled()) {
        return expired || call.isCallerLate() ? Verdict.ABANDONED : call.canceled();
      }
      // A connection can fail after a redirect, when the first server has processed the request.
      boolean unsent = call.idempotent
          && (error instanceof ConnectException || error instanceof UnknownHostException);
      return call.classify(null, error, unsent ? Verdict.CONNECT
          : error instanceof SocketTimeoutException ? Verdict.TIMEOUT : Verdict.ERROR);
    }

    @Override
    boolean follow(Response response, Verdict verdict) {
      return verdict == Verdict.SUCCESS && hasBody(response);
    }

    /** Returns the response with a body that ends the call, and obeys the deadline. */
    Response withBody(Response response) {
      if (!hasBody(response)) {
        return response;
      }
      var body = new Body(response.header("Content-Type")) {
        @Override
        boolean isUnread() {
          return !begun;
        }

        @Override
        boolean isReading() {
          return reading;
        }

        @Override
        Verdict classify(Call call, Throwable error) {
          return Exchange.this.classify(error);
        }
      };
      body.ended.whenComplete((none, error) -> {
        if (error instanceof CallTimeoutException) {
          expire();
        }
      });
      body.follow(call);
      ResponseBody original = response.body();
      var source = new ForwardingSource(original.source()) {
        private long left = original.contentLength();

        @Override
        public long read(Buffer sink, long limit) throws IOException {
          reading = true;
          begun = true;
          try {
            long count = super.read(sink, limit);
            body.advance();
            if (count < 0 || (left -= count) == 0) {
              body.ended.complete(null);
            }
            return count;
          } catch (IOException error) {
            body.ended.completeExceptionally(error);
            throw translate(error);
          } finally {
            reading = false;
          }
        }

        @Override
        public void close() throws IOException {
          body.ended.complete(null);
          super.close();
        }
      };
      return response.newBuilder().body(ResponseBody.create(
          Okio.buffer(source), original.contentType(), original.contentLength())).build();
    }

    private static boolean hasBody(Response response) {
      return !Body.endsWithHeaders(response.request().method(), response.code(),
          response.header("Content-Length"));
    }

    private void expire() {
      expired = true;
      chain.call().cancel();
    }

    private IOException translate(IOException error) {
      return !expired ? error
          : new SocketTimeoutException(new CallTimeoutException(call.admission.name).getMessage());
    }

    private static int lower(int millis, long nanos) {
      return (int) Math.min(millis > 0 ? millis : Integer.MAX_VALUE, Call.toMillis(nanos));
    }
  }
}
