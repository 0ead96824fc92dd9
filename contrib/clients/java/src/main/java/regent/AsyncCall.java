package regent;

import java.util.concurrent.CompletableFuture;
import java.util.concurrent.TimeoutException;
import java.util.function.Function;

/** Drives a {@link Call} with futures. Its steps run one after another, on any thread. */
abstract class AsyncCall<T> {
  final Call call;
  private final Function<? super Exception, ? extends T> fallback;
  private final CompletableFuture<T> result = new CompletableFuture<>();

  /** The fallback may be null. */
  AsyncCall(Call call, Function<? super Exception, ? extends T> fallback) {
    this.call = call;
    this.fallback = fallback;
  }

  /** Starts one attempt. The future is canceled if the attempt is abandoned. */
  abstract CompletableFuture<T> attempt();

  Verdict classify(T value, Throwable error) {
    return call.classify(value, error, Verdict.ERROR);
  }

  /** Returns true if it takes over the call, because the value has a body that has yet to end. */
  boolean follow(T value, Verdict verdict) {
    return false;
  }

  /** Releases a value that the caller will not receive. */
  void discard(T value) {
    Verdict.discard(value);
  }

  /** Returns the result of the last attempt. Canceling it cancels the call. */
  final CompletableFuture<T> start() {
    next();
    return result;
  }

  /** Fails a future at the attempt's deadline. */
  final void limit(CompletableFuture<?> future) {
    if (call.attempt.hasDeadline()) {
      Threads.expire(
          future, call.attempt.remaining(), () -> new CallTimeoutException(call.admission.name));
    }
  }

  private void next() {
    if (result.isDone()) {
      call.close();
      return;
    }
    try {
      CompletableFuture<?> wait = call.begin();
      if (wait != null) {
        wait.whenCompleteAsync((none, error) -> next(), Threads.CALLBACKS);
        return;
      }
    } catch (RuntimeException rejected) {
      abort(rejected);
      return;
    }
    var attempt = new CompletableFuture<T>();
    Threads.cancelOnFailure(result, attempt);
    limit(attempt);
    try {
      Threads.link(Attempt.within(call.attempt, this::attempt), attempt);
    } catch (Throwable error) {
      attempt.completeExceptionally(error);
    }
    attempt.handle(this::settle).exceptionally(this::abort);
  }

  private Void settle(T value, Throwable error) {
    // The caller's orTimeout() must count, or a hanging dependency would never open the circuit.
    boolean expired = result.isDone() && result.handle((v, e) -> e instanceof TimeoutException).join();
    Verdict verdict = expired ? Verdict.ABANDONED : classify(value, error);
    if (error == null && follow(value, verdict)) {
      deliver(value, null);
      return null;
    }
    long delay = call.end(verdict, error == null);
    if (delay == Call.GIVE_UP) {
      finish(value, error);
    } else {
      var pause = Threads.endAfter(new CompletableFuture<>(), delay);
      Threads.cancelOnFailure(result, pause);
      pause.whenCompleteAsync((none, canceled) -> retry(value, error), Threads.CALLBACKS);
    }
    return null;
  }

  private void retry(T value, Throwable error) {
    if (result.isDone() || !call.retry()) {
      finish(value, error);
      return;
    }
    if (error == null) {
      discard(value);
    }
    next();
  }

  private Void abort(Throwable error) {
    finish(null, Threads.unwrap(error));
    return null;
  }

  private void finish(T value, Throwable error) {
    call.close();
    if (error != null && fallback != null && !result.isDone() && call.fallsBack(error)) {
      CompletableFuture.completedFuture((Exception) error).<T>thenApply(fallback)
          .whenComplete((other, thrown) -> deliver(other, Threads.unwrap(thrown)));
    } else {
      deliver(value, error);
    }
  }

  private void deliver(T value, Throwable error) {
    if (!call.complete(result, value, error) && error == null) {
      discard(value);
    }
  }
}
