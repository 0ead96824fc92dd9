package regent;

import static java.util.concurrent.TimeUnit.NANOSECONDS;

import java.net.http.HttpClient;
import java.time.Duration;
import java.util.HashMap;
import java.util.Map;
import java.util.Objects;
import java.util.concurrent.CancellationException;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionStage;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.Executor;
import java.util.concurrent.Future;
import java.util.concurrent.FutureTask;
import java.util.concurrent.RejectedExecutionException;
import java.util.function.Predicate;
import java.util.function.Supplier;

/** An immutable, thread-safe handle on a circuit. Each {@code with} method returns a new one. */
public final class Circuit {
  /** The state of a circuit. While it is unknown, all calls are allowed. */
  public enum State { UNKNOWN, CLOSED, OPEN, HALF_OPEN }

  /** A function that may throw a checked exception. */
  @FunctionalInterface
  public interface CheckedSupplier<T, E extends Exception> {
    T get() throws E;
  }

  /** An action that may throw a checked exception. */
  @FunctionalInterface
  public interface CheckedRunnable<E extends Exception> {
    void run() throws E;
  }

  final Admission admission;
  final Map<String, ?> metadata;
  final String key;
  final boolean retry;
  final Predicate<Throwable> isFailure;
  private final Executor executor;

  Circuit(Admission admission) {
    // Each circuit has its own workers, so that one hanging dependency cannot use up all.
    this(admission, Map.of(), "", true, error -> true, Threads.pool("regent-" + admission.name));
  }

  private Circuit(Admission admission, Map<String, ?> metadata, String key, boolean retry,
      Predicate<Throwable> isFailure, Executor executor) {
    this.admission = admission;
    this.metadata = metadata;
    this.key = Objects.requireNonNull(key, "key");
    this.retry = retry;
    this.isFailure = Objects.requireNonNull(isFailure, "isFailure");
    this.executor = Objects.requireNonNull(executor, "executor");
  }

  /** Sets what the policy sees as {@code input.request.metadata} while calls are rejected. */
  public Circuit withMetadata(Map<String, ?> metadata) {
    return new Circuit(admission, new HashMap<>(metadata), key, retry, isFailure, executor);
  }

  /** Sets a key. While the circuit sheds load, calls with the same key get the same decision. */
  public Circuit withKey(String key) {
    return new Circuit(admission, metadata, key, retry, isFailure, executor);
  }

  /** Turns retries off, for calls that are not safe to repeat. */
  public Circuit withoutRetries() {
    return new Circuit(admission, metadata, key, false, isFailure, executor);
  }

  /** Selects the exceptions that are failures. The others are thrown, but count as successes. */
  public Circuit withFailurePredicate(Predicate<Throwable> isFailure) {
    return new Circuit(admission, metadata, key, retry, isFailure, executor);
  }

  /**
   * Sets where {@link #call} runs a function that has a timeout. With {@code Runnable::run} it
   * keeps the caller's thread locals, but ends on time only if it responds to interruption.
   */
  public Circuit withExecutor(Executor executor) {
    return new Circuit(admission, metadata, key, retry, isFailure, executor);
  }

  /** Returns the state that the agent last sent. */
  public State state() {
    return admission.snapshot.state;
  }

  /** Returns the last known call settings, including {@code custom}, as an immutable map. */
  public Map<String, Object> settings() {
    return admission.snapshot.settings;
  }

  /** Blocks until the agent has sent the state. Returns false after the timeout. */
  public boolean ready(Duration timeout) throws InterruptedException {
    return admission.ready.await(NANOSECONDS.convert(timeout), NANOSECONDS);
  }

  /**
   * Calls a function through the circuit. If the policy has a timeout, the function runs on a
   * worker thread, which is interrupted and abandoned at the deadline.
   *
   * @throws E what the last attempt threw
   * @throws RejectedException if the call was not made
   * @throws CallTimeoutException if the last attempt timed out
   * @throws CancellationException if the waiting thread was interrupted; its flag stays set
   */
  public <T, E extends Exception> T call(CheckedSupplier<T, E> function) throws E {
    Call call = new Call(this);
    try {
      if (call.needsCheck()) {
        call.apply(call.ask().join());
      }
      while (true) {
        try {
          T value = call.hasDeadline() ? within(call.tryTimeoutNanos(), function) : function.get();
          call.end(Counters.Kind.OK);
          return value;
        } catch (Exception error) {
          if (Thread.currentThread().isInterrupted()
              || !pause(call.failWith(error, Failure.ERROR, true)) || !call.retry()) {
            throw error;
          }
        }
      }
    } finally {
      call.end(Counters.Kind.NEUTRAL);
    }
  }

  /** Does the same as {@link #call} for an action without a result. */
  public <E extends Exception> void run(CheckedRunnable<E> action) throws E {
    call(() -> {
      action.run();
      return null;
    });
  }

  /**
   * Calls an asynchronous function without blocking. The future fails with the exceptions of
   * {@link #call}. A timeout or cancellation cancels the function's future.
   */
  public <T> CompletableFuture<T> callAsync(Supplier<? extends CompletionStage<T>> function) {
    return new AsyncCall<T>(this, true) {
      @Override
      CompletableFuture<T> attempt() {
        return function.get().toCompletableFuture();
      }
    }.start();
  }

  /**
   * Returns a client whose requests go through the circuit. It throws {@link HttpRejectedException}
   * and {@link java.net.http.HttpTimeoutException}. The caller still owns {@code client}.
   */
  public HttpClient wrap(HttpClient client) {
    return new CircuitHttpClient(this, client);
  }

  private <T> T within(long nanos, CheckedSupplier<T, ?> function) {
    var task = new FutureTask<T>(function::get);
    Thread caller = Thread.currentThread();
    Future<?> timer = Threads.schedule(nanos, () -> task.cancel(true));
    try {
      executor.execute(() -> {
        task.run();
        if (task.isCancelled() && Thread.currentThread() == caller) {
          Thread.interrupted(); // The timer's interrupt must not reach the caller's own code.
        }
      });
      return task.get();
    } catch (CancellationException expired) {
      throw new CallTimeoutException(admission.name);
    } catch (RejectedExecutionException full) {
      throw new ConcurrencyLimitException(admission.name, "no worker thread is free");
    } catch (ExecutionException failed) {
      throw Threads.rethrow(failed.getCause());
    } catch (InterruptedException interrupted) {
      task.cancel(true);
      throw cancellation();
    } finally {
      timer.cancel(false);
    }
  }

  private static boolean pause(long nanos) {
    try {
      NANOSECONDS.sleep(nanos);
      return nanos != Call.GIVE_UP;
    } catch (InterruptedException interrupted) {
      throw cancellation();
    }
  }

  private static CancellationException cancellation() {
    Thread.currentThread().interrupt();
    return new CancellationException("the calling thread was interrupted");
  }
}
