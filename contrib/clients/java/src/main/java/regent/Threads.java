package regent;

import static java.util.concurrent.TimeUnit.NANOSECONDS;
import static java.util.concurrent.TimeUnit.SECONDS;

import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionException;
import java.util.concurrent.Executor;
import java.util.concurrent.Future;
import java.util.concurrent.FutureTask;
import java.util.concurrent.RejectedExecutionException;
import java.util.concurrent.ScheduledThreadPoolExecutor;
import java.util.concurrent.SynchronousQueue;
import java.util.concurrent.ThreadPoolExecutor;
import java.util.function.Supplier;

/**
 * The daemon threads that all clients share. They end when idle. A process at its limit of threads
 * gets an OutOfMemoryError when it starts another, which must not reach a call.
 */
final class Threads {
  private static final int CALLBACK_THREADS_MAX = 1024;
  private static final int IDLE_S = 30;
  private static final long START_RETRY_NS = SECONDS.toNanos(1);
  private static final ScheduledThreadPoolExecutor TIMER =
      new ScheduledThreadPoolExecutor(1, task -> daemon("regent-timer", task));
  private static final Future<?> NEVER = CompletableFuture.completedFuture(null);

  private static final Executor POOL = new ThreadPoolExecutor(
      0, CALLBACK_THREADS_MAX, IDLE_S, SECONDS, new SynchronousQueue<>(),
      task -> daemon("regent-callback", task));

  /** Runs what may block. If there is no thread for it the submitter does, so no call is refused. */
  static final Executor CALLBACKS = task -> {
    try {
      POOL.execute(task);
    } catch (RejectedExecutionException | OutOfMemoryError noThread) {
      task.run();
    }
  };

  static {
    TIMER.setRemoveOnCancelPolicy(true);
    TIMER.setKeepAliveTime(IDLE_S, SECONDS);
    TIMER.allowCoreThreadTimeOut(true);
  }

  private Threads() {}

  /** Returns a thread that inherits no thread locals, because it serves many callers. */
  static Thread daemon(String name, Runnable task) {
    var thread = new Thread(null, task, name, 0, false);
    thread.setDaemon(true);
    return thread;
  }

  /** Runs a task after a delay, unless that is UNLIMITED. One that blocks delays no other. */
  static Future<?> schedule(long delayNanos, Runnable task) {
    if (delayNanos == Call.UNLIMITED) {
      return NEVER;
    }
    var cancelable = new FutureTask<Void>(task, null);
    try {
      return TIMER.schedule(() -> CALLBACKS.execute(cancelable), delayNanos, NANOSECONDS);
    } catch (OutOfMemoryError noThread) {
      return cancelable; // It is queued, and runs when a later use has started the timer.
    }
  }

  /** Completes a wait after a delay, or at once if the timer has no thread to do that. */
  static CompletableFuture<Void> endAfter(CompletableFuture<Void> wait, long delayNanos) {
    try {
      TIMER.prestartCoreThread();
      Future<?> timer = schedule(delayNanos, () -> wait.complete(null));
      wait.whenComplete((none, canceled) -> timer.cancel(false));
    } catch (OutOfMemoryError noThread) {
      wait.complete(null);
    }
    return wait;
  }

  /** Starts a thread, now or as soon as the process can have another. */
  static void start(Thread thread) {
    try {
      thread.start();
    } catch (OutOfMemoryError noThread) {
      schedule(START_RETRY_NS, () -> start(thread));
    }
  }

  /** Fails a future that is not complete after a delay. */
  static void expire(CompletableFuture<?> future, long delayNanos, Supplier<Throwable> error) {
    Future<?> timer = schedule(delayNanos, () -> future.completeExceptionally(error.get()));
    future.whenComplete((value, failure) -> timer.cancel(false));
  }

  /** Completes {@code to} like {@code from}, and cancels {@code from} if {@code to} fails first. */
  static <T> void link(CompletableFuture<T> from, CompletableFuture<T> to) {
    from.whenComplete((value, error) -> complete(to, value, unwrap(error)));
    cancelOnFailure(to, from);
  }

  /**
   * Returns a future of {@code HttpClient.sendAsync} whose failure closes the connection. Java 25
   * leaves it open after a malformed response, and only an incomplete future can cancel it.
   */
  static <T> CompletableFuture<T> closeOnFailure(CompletableFuture<T> exchange) {
    cancelOnFailure(exchange, exchange.newIncompleteFuture());
    return exchange;
  }

  static void cancelOnFailure(CompletableFuture<?> owner, Future<?> work) {
    owner.whenComplete((value, error) -> {
      if (error != null) {
        work.cancel(true);
      }
    });
  }

  static <T> boolean complete(CompletableFuture<T> future, T value, Throwable error) {
    return error == null ? future.complete(value) : future.completeExceptionally(error);
  }

  static Throwable unwrap(Throwable error) {
    boolean wrapped = error instanceof CompletionException && error.getCause() != null;
    return wrapped ? error.getCause() : error;
  }

  /** Throws what another thread caught, whose type the compiler cannot know. */
  @SuppressWarnings("unchecked")
  static <E extends Throwable> RuntimeException rethrow(Throwable error) throws E {
    throw (E) error;
  }
}
