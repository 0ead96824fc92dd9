package regent;

import static java.util.concurrent.TimeUnit.NANOSECONDS;

import java.net.http.HttpClient;
import java.time.Duration;
import java.util.HashMap;
import java.util.List;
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
import java.util.function.BiConsumer;
import java.util.function.Consumer;
import java.util.function.Function;
import java.util.function.Supplier;

/**
 * An immutable, thread-safe handle on a circuit. Each {@code with} method returns a new one. All
 * handles with one name share the state, the calls in flight, the metrics and the listeners.
 */
public final class Circuit {
  /** The state of a circuit. */
  public enum State { CLOSED, OPEN, HALF_OPEN }

  /** How an attempt counts. */
  public enum Outcome { SUCCESS, FAILURE, NEUTRAL }

  /** Decides how an attempt counts. The caller still receives its result or error. */
  @FunctionalInterface
  public interface Classifier {
    /**
     * Returns null for the usual rules. The error is null if there is a result. The result of
     * {@link #wrap} is an {@code HttpResponse.ResponseInfo}, because the body has yet to arrive.
     */
    Outcome classify(Object result, Throwable error);
  }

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
  final Options options;

  Circuit(Admission admission, Options options) {
    this.admission = admission;
    this.options = options;
  }

  private Circuit with(Consumer<Options> change) {
    Options copy = options.copy();
    change.accept(copy);
    return new Circuit(admission, copy);
  }

  /** Sets what the policy sees as {@code input.request.metadata} while calls are rejected. */
  public Circuit withMetadata(Map<String, ?> metadata) {
    return with(copy -> copy.metadata = new HashMap<>(metadata));
  }

  /** Sets a key. While the circuit sheds load, calls with the same key get the same decision. */
  public Circuit withKey(String key) {
    return with(copy -> copy.key = Objects.requireNonNull(key, "key"));
  }

  /** Declares whether calls are safe to repeat. Otherwise, only idempotent HTTP requests are. */
  public Circuit withRetry(boolean safe) {
    return with(copy -> copy.retry = safe);
  }

  /** Sets the call settings that apply unless the circuit has its own. */
  public Circuit withDefaults(Defaults defaults) {
    return with(copy -> copy.defaults = defaults.values);
  }

  /** Sets which results and errors are failures. */
  public Circuit withClassifier(Classifier classifier) {
    return with(copy -> copy.classifier = Objects.requireNonNull(classifier, "classifier"));
  }

  /** Sets the HOST:PORT addresses among which attempts rotate, skipping those that fail. */
  public Circuit withInstances(List<String> instances) {
    return with(copy -> copy.instances = List.copyOf(instances));
  }

  /** Makes {@link #call} run functions there, and interrupt and abandon them at the deadline. */
  public Circuit withExecutor(Executor executor) {
    return with(copy -> copy.executor = Objects.requireNonNull(executor, "executor"));
  }

  /** Returns the state in this process. */
  public State state() {
    return admission.state;
  }

  /** Returns the agent's last call settings, including {@code custom}, as an immutable map. */
  public Map<String, Object> settings() {
    return admission.snapshot.settings;
  }

  /** Returns the counts of this process. */
  public Metrics metrics() {
    synchronized (admission.counters) {
      return new Metrics(admission);
    }
  }

  /**
   * Passes the old and the new state of each change to a listener, in order and on another thread.
   * Running the result removes the listener.
   */
  public Runnable onStateChange(BiConsumer<State, State> listener) {
    admission.listeners.add(Objects.requireNonNull(listener, "listener"));
    return () -> admission.listeners.remove(listener);
  }

  /** Holds the circuit OPEN or CLOSED in this process, whatever the agent says. Null releases it. */
  public void force(State state) {
    if (state == State.HALF_OPEN) {
      throw new IllegalArgumentException("cannot force HALF_OPEN: expected OPEN, CLOSED or null");
    }
    synchronized (admission.counters) {
      admission.breaker.force(state);
      admission.publish();
    }
  }

  /** Blocks until the agent, if there is one, has sent the state. Returns false after the timeout. */
  public boolean ready(Duration timeout) throws InterruptedException {
    return admission.client.agent == null
        || admission.ready.await(NANOSECONDS.convert(timeout), NANOSECONDS);
  }

  /**
   * Calls a function through the circuit. Without {@link #withExecutor}, it runs on this thread, is
   * not interrupted, and must honor {@link Regent#remaining}.
   *
   * @throws E what the last attempt threw
   * @throws RejectedException if the call was not made
   * @throws IllegalArgumentException if the result is a future or a publisher; see {@link #callAsync}
   * @throws CallTimeoutException if the last attempt timed out on the executor
   * @throws CancellationException if the thread was interrupted while it waited; its flag stays set
   */
  public <T, E extends Exception> T call(CheckedSupplier<T, E> function) throws E {
    return call(function, null);
  }

  /** Like {@link #call}, but the fallback's result replaces a rejection or a failure's exception. */
  public <T, E extends Exception> T call(
      CheckedSupplier<T, E> function, Function<? super Exception, ? extends T> fallback) throws E {
    var call = new Call(this);
    try {
      return new BlockingCall<T, E>(call) {
        @Override
        T attempt() throws E {
          // A nested call that queued behind its outer one could wait forever.
          boolean inline = options.executor == null
              || (call.outer != null && call.outer.call.options.executor == options.executor);
          return inline ? Attempt.within(call.attempt, function) : handOff(call.attempt, function);
        }

        @Override
        boolean follow(T value, Verdict verdict) {
          LazyResults.refuse(admission.name, value);
          return false;
        }
      }.run();
    } catch (Exception error) {
      if (fallback == null || !call.fallsBack(error)) {
        throw error;
      }
      return fallback.apply(error);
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
   * {@link #call}. A timeout or cancellation cancels the function's future. A retry, or a call that
   * had to wait for the agent, starts on another thread.
   */
  public <T> CompletableFuture<T> callAsync(Supplier<? extends CompletionStage<T>> function) {
    return callAsync(function, null);
  }

  /** Like {@link #callAsync}, with a fallback as for {@link #call}. */
  public <T> CompletableFuture<T> callAsync(Supplier<? extends CompletionStage<T>> function,
      Function<? super Exception, ? extends T> fallback) {
    return new AsyncCall<T>(new Call(this), fallback) {
      @Override
      CompletableFuture<T> attempt() {
        return function.get().toCompletableFuture();
      }

      @Override
      boolean follow(T value, Verdict verdict) {
        LazyResults.refuse(admission.name, value);
        return false;
      }
    }.start();
  }

  /**
   * Returns a client whose requests go through the circuit. It throws {@link HttpRejectedException}
   * and {@link java.net.http.HttpTimeoutException}. The caller still owns {@code client}.
   */
  public HttpClient wrap(HttpClient client) {
    return new CircuitHttpClient(uri -> this, client);
  }

  private <T> T handOff(Attempt attempt, CheckedSupplier<T, ?> function) {
    var task = new FutureTask<T>(() -> Attempt.within(attempt, function));
    Thread caller = Thread.currentThread();
    Future<?> timer = Threads.schedule(attempt.remaining(), () -> task.cancel(true));
    try {
      options.executor.execute(() -> {
        task.run();
        if (task.isCancelled() && Thread.currentThread() == caller) {
          Thread.interrupted(); // The timer's interrupt must not reach the caller's own code.
        }
      });
      return task.get();
    } catch (CancellationException expired) {
      throw new CallTimeoutException(admission.name);
    } catch (RejectedExecutionException full) {
      throw new ConcurrencyLimitException(admission.name, "the executor refused it");
    } catch (ExecutionException failed) {
      throw Threads.rethrow(failed.getCause());
    } catch (InterruptedException interrupted) {
      task.cancel(true);
      caller.interrupt();
      throw new CancellationException("the calling thread was interrupted");
    } finally {
      timer.cancel(false);
    }
  }
}
