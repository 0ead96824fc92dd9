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

/**
 * One HTTP exchange. The body of a failed response is held back until {@link #accept}, so that the
 * caller's handler, which may write to a file, never sees a response that is retried.
 */
final class HttpAttempt<T> implements BodyHandler<T> {
  /** Completes with the headers of a failed response, or with all of a successful one. */
  final CompletableFuture<HttpAttempt<T>> classified = new CompletableFuture<>();
  volatile Failure failure;
  private final CompletableFuture<HttpResponse<T>> response = new CompletableFuture<>();
  private final CompletableFuture<Void> accepted = new CompletableFuture<>();
  private final BodyHandler<T> handler;

  HttpAttempt(
      HttpClient client, HttpRequest request, BodyHandler<T> handler, PushPromiseHandler<T> push) {
    this.handler = handler;
    Threads.link(client.sendAsync(request, this, push), response);
    response.whenComplete((value, error) -> Threads.complete(classified, this, error));
    Threads.cancelOnFailure(classified, response);
  }

  CompletableFuture<HttpResponse<T>> accept() {
    accepted.complete(null);
    return response;
  }

  void discard() {
    response.cancel(true);
  }

  @Override
  public BodySubscriber<T> apply(ResponseInfo info) {
    failure = Failure.of(info);
    if (failure == null && !response.isDone()) {
      return handler.apply(info);
    }
    return new HeldBody(info);
  }

  private final class HeldBody implements BodySubscriber<T> {
    private final CompletableFuture<BodySubscriber<T>> target;
    private final CompletableFuture<T> body;
    private volatile CompletableFuture<?> subscribed;

    HeldBody(ResponseInfo info) {
      target = accepted.thenApply(ignored -> handler.apply(info));
      body = target.thenComposeAsync(BodySubscriber::getBody); // A mapping function may block.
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
      classified.completeAsync(() -> HttpAttempt.this);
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
