package regent;

import static java.util.concurrent.TimeUnit.MILLISECONDS;
import static java.util.concurrent.TimeUnit.NANOSECONDS;

import java.util.concurrent.CancellationException;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.TimeoutException;

/** Drives a {@link Call} on the caller's thread. */
abstract class BlockingCall<T, E extends Exception> {
  // OkHttp does not signal a cancellation, so waits look for one at this interval.
  private static final long POLL_NS = MILLISECONDS.toNanos(50);

  final Call call;

  BlockingCall(Call call) {
    this.call = call;
  }

  abstract T attempt() throws E;

  boolean isCanceled() {
    return Thread.currentThread().isInterrupted();
  }

  Verdict classify(Throwable error) {
    return isCanceled() ? call.canceled() : call.classify(null, error, Verdict.ERROR);
  }

  /** Returns true if it takes over the call, because the value has a body that has yet to end. */
  boolean follow(T value, Verdict verdict) {
    return false;
  }

  /** Returns or throws what the last attempt did. */
  final T run() throws E {
    boolean followed = false;
    try {
      while (true) {
        for (var wait = call.begin(); wait != null; wait = call.begin()) {
          await(wait);
        }
        T value;
        try {
          value = attempt();
        } catch (Exception | Error error) {
          if (retries(call.end(classify(error), false), null)) {
            continue;
          }
          throw error;
        }
        Verdict verdict = call.classify(value, null, null);
        followed = follow(value, verdict);
        if (followed || !retries(call.end(verdict, true), value)) {
          return value;
        }
        Verdict.discard(value);
      }
    } finally {
      if (!followed) {
        call.close();
      }
    }
  }

  private boolean retries(long delay, T value) {
    if (delay == Call.GIVE_UP) {
      return false;
    }
    try {
      await(Threads.endAfter(new CompletableFuture<>(), delay));
    } catch (CancellationException canceled) {
      Verdict.discard(value);
      throw canceled;
    }
    return call.retry();
  }

  private void await(CompletableFuture<?> wait) {
    while (!isCanceled()) {
      try {
        wait.get(POLL_NS, NANOSECONDS);
        return;
      } catch (InterruptedException interrupted) {
        Thread.currentThread().interrupt();
      } catch (ExecutionException failed) {
        throw Threads.rethrow(failed.getCause());
      } catch (TimeoutException pending) {
        // Look for a cancellation.
      }
    }
    throw new CancellationException("the call was canceled");
  }
}
