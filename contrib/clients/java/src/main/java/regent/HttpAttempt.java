package regent;

import java.net.http.HttpClient;
import java.net.http.HttpRequest;
import java.net.http.HttpResponse.BodyHandler;
import java.net.http.HttpResponse.BodySubscriber;
import java.net.http.HttpResponse.PushPromiseHandler;
import java.net.http.HttpResponse.ResponseInfo;
import java.net.http.HttpResponse;
import java.nio.ByteBuffer;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionStage;
import java.util.concurrent.Flow;
import java.util.concurrent.atomic.AtomicLong;

/**
 * One HTTP exchange. The body of a failed response is held back until {@link #accept}, so that the
 * caller's handler, which may write to a file, never sees a response that is retried.
 */
final class HttpAttempt<T> implements BodyHandler<T> {
  /** Completes with the headers if they end the attempt or begin a stream, or else with the response. */
  final CompletableFuture<HttpAttempt<T>> classified = new CompletableFuture<>();
  /** The outcome according to the headers. */
  volatile Verdict verdict;
  private final CompletableFuture<HttpResponse<T>> response = new CompletableFuture<>();
  private final CompletableFuture<Void> accepted = new CompletableFuture<>();
  private final Call call;
  private final String method;
  private final BodyHandler<T> handler;
  private volatile Body body;

  HttpAttempt(Call call, HttpClient client, HttpRequest request, BodyHandler<T> handler,
      PushPromiseHandler<T> push) {
    this.call = call;
    this.handler = handler;
    method = request.method();
    Threads.link(Threads.closeOnFailure(client.sendAsync(request, this, push)), response);
    response.whenComplete((value, error) -> {
      if (error == null && verdict == null) { // A test double need not call the handler.
        verdict = call.classify(value, null, null);
      }
      Threads.complete(classified, this, error);
    });
    Threads.cancelOnFailure(classified, response);
  }

  CompletableFuture<HttpResponse<T>> accept() {
    accepted.complete(null);
    return response;
  }

  void discard() {
    response.cancel(true);
    response.thenAccept(Verdict::discard);
  }

  /** Leaves the end of the call to the body, if there is one. */
  boolean followBody() {
    if (body != null) {
      body.follow(call);
    }
    return body != null;
  }

  @Override
  public BodySubscriber<T> apply(ResponseInfo info) {
    verdict = call.classify(info, null, null);
    if (verdict.isFailure() || response.isDone()) {
      return new HeldBody(info);
    }
    BodySubscriber<T> target = handler.apply(info);
    if (verdict != Verdict.SUCCESS || Body.endsWithHeaders(method, info.statusCode(),
        info.headers().firstValue("Content-Length").orElse(null))) {
      classified.complete(this);
      return target;
    }
    var observed = new ObservedBody(target, info.headers().firstValue("Content-Type").orElse(null));
    body = observed;
    if (observed.isStream) {
      classified.complete(this);
    }
    return observed;
  }

  /** Stands between the connection and the caller's subscriber. Its monitor orders the signals. */
  private final class ObservedBody extends Body implements BodySubscriber<T>, Flow.Subscription {
    private final BodySubscriber<T> target;
    private final AtomicLong requests = new AtomicLong();
    private final AtomicLong demand = new AtomicLong();
    private volatile Flow.Subscription source;
    private volatile long firstDemand;
    private volatile long received;
    private boolean done;

    ObservedBody(BodySubscriber<T> target, String type) {
      super(type);
      this.target = target;
    }

    @Override
    Verdict classify(Call call, Throwable error) {
      return response.isCancelled() ? call.canceled() : super.classify(call, error);
    }

    // An InputStream requests data once by itself, and again only as the caller reads.
    @Override
    boolean isUnread() {
      return requests.get() <= 1 && received >= firstDemand;
    }

    @Override
    boolean isReading() {
      return received < demand.get();
    }

    @Override
    public CompletionStage<T> getBody() {
      return target.getBody();
    }

    @Override
    public void onSubscribe(Flow.Subscription subscription) {
      source = subscription;
      target.onSubscribe(this);
      response.whenComplete((value, error) -> abort(error));
      ended.whenComplete((none, error) -> abort(error instanceof CallTimeoutException ? error : null));
    }

    private void abort(Throwable error) {
      if (error != null) {
        onError(CircuitHttpClient.translate(error));
        source.cancel();
      }
    }

    @Override
    public void request(long count) {
      if (requests.getAndIncrement() == 0) {
        firstDemand = count;
      }
      demand.accumulateAndGet(count, (sum, more) -> sum + more < 0 ? Long.MAX_VALUE : sum + more);
      source.request(count);
    }

    @Override
    public void cancel() {
      ended.complete(null);
      source.cancel();
    }

    @Override
    public synchronized void onNext(List<ByteBuffer> buffers) {
      if (!done) {
        advance();
        received++;
        target.onNext(buffers);
      }
    }

    @Override
    public void onError(Throwable error) {
      if (finish()) {
        ended.completeExceptionally(error);
        target.onError(error);
      }
    }

    @Override
    public void onComplete() {
      if (finish()) {
        ended.complete(null);
        target.onComplete();
      }
    }

    private synchronized boolean finish() {
      boolean first = !done;
      done = true;
      return first;
    }
  }

  private final class HeldBody implements BodySubscriber<T> {
    private final CompletableFuture<BodySubscriber<T>> target;
    private final CompletableFuture<T> body;
    private volatile CompletableFuture<?> subscribed;

    HeldBody(ResponseInfo info) {
      target = accepted.thenApply(ignored -> handler.apply(info));
      body = target.thenComposeAsync(BodySubscriber::getBody, Threads.CALLBACKS); // It may block.
      subscribed = target;
    }

    @Override
    public CompletionStage<T> getBody() {
      return body;
    }

    @Override
    public void onSubscribe(Flow.Subscription subscription) {
      subscribed = target.thenAccept(subscriber -> subscriber.onSubscribe(subscription));
      response.whenComplete((value, error) -> {
        if (error != null && body.completeExceptionally(error)) {
          subscription.cancel();
        }
      });
      classified.completeAsync(() -> HttpAttempt.this, Threads.CALLBACKS);
    }

    @Override
    public void onNext(List<ByteBuffer> buffers) {
      target.join().onNext(buffers); // Only the target requests data, so it exists by now.
    }

    @Override
    public void onError(Throwable error) {
      subscribed.thenRun(() -> target.join().onError(error));
    }

    @Override
    public void onComplete() {
      subscribed.thenRun(() -> target.join().onComplete());
    }
  }
}
