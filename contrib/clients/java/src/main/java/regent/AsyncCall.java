package regent;

import java.util.concurrent.CompletableFuture;
import java.util.concurrent.TimeoutException;

/** Drives a {@link Call} with futures. Its steps run one after another, on any thread. */
abstract class AsyncCall<T> {
  Call call;
  private final Circuit circuit;
  private final boolean idempotent;
  private final CompletableFuture<T> result = new CompletableFuture<>();

  AsyncCall(Circuit circuit, boolean idempotent) {
    this.circuit = circuit;
    this.idempotent = idempotent;
  }

  /** Starts one attempt. The future is canceled if the attempt is abandoned. */
  abstract CompletableFuture<T> attempt();

  /** Returns the failure that a value or else an error stands for, or null for a success. */
  Failure classify(T value, Throwable error) {
    return error == null ? null : Failure.ERROR;
  }

  /** Releases a value that the caller will not receive. */
  void discard(T value) {}

  /** Returns the result of the last attempt. Canceling it cancels the call. */
  final CompletableFuture<T> start() {
    try {
      call = new Call(circuit);
    } catch (RejectedException rejected) {
      return CompletableFuture.failedFuture(rejected);
    }
    if (call.needsCheck()) {
      call.ask().thenAccept(call::apply).thenRun(this::next).exceptionally(this::abort);
    } else {
      next();
    }
    return result;
  }

  /** Fails a future that takes longer than an attempt may. */
  final void limit(CompletableFuture<?> future) {
    if (call.hasDeadline()) {
      Threads.expire(
          future, call.tryTimeoutNanos(), () -> new CallTimeoutException(circuit.admission.name));
    }
  }

  private void next() {
    var attempt = new CompletableFuture<T>();
    Threads.cancelOnFailure(result, attempt);
    limit(attempt);
    try {
      if (!attempt.isDone()) {
        Threads.link(attempt(), attempt);
      }
    } catch (Throwable error) {
      attempt.completeExceptionally(error);
    }
    attempt.handle(this::settle).exceptionally(this::abort);
  }

  private Void settle(T value, Throwable error) {
    Failure failure = classify(value, error);
    long delay = Call.GIVE_UP;
    if (result.isDone() && result.handle((v, e) -> e instanceof TimeoutException).join()) {
      // The caller's orTimeout() must count, or a hanging dependency would never open the circuit.
      call.fail(Failure.TIMEOUT, idempotent);
    } else if (error != null) {
      delay = call.failWith(error, failure, idempotent);
    } else if (failure != null) {
      delay = call.fail(failure, idempotent);
    } else {
      call.end(Counters.Kind.OK);
    }
    if (delay == Call.GIVE_UP) {
      finish(value, error);
    } else {
      Threads.schedule(delay, () -> retry(value, error));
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
    call.end(Counters.Kind.NEUTRAL);
    if (!Threads.complete(result, value, error) && error == null) {
      discard(value);
    }
  }
}
