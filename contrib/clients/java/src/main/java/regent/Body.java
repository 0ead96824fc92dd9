package regent;

import static java.util.concurrent.TimeUnit.SECONDS;

import java.util.concurrent.CompletableFuture;
import java.util.concurrent.Future;

/** Ends an attempt when its response body ends, misses the deadline or is left unread. */
abstract class Body {
  private static final long UNREAD_NS = SECONDS.toNanos(1);
  /** Since the last read. A test lowers it. */
  static volatile long pausedNanos = SECONDS.toNanos(10);

  /** Completes before the reader learns of the end. A CallTimeoutException must stop the reader. */
  final CompletableFuture<Void> ended = new CompletableFuture<>();
  private final long headersAt = System.nanoTime();
  /** When the caller last received data. */
  volatile long progress = headersAt;
  private volatile Future<?> timer;

  static boolean endsWithHeaders(String method, int status, String length, String type) {
    return method.equals("HEAD") || status == 101 || status == 204 || status == 304
        || "0".equals(length) || isEventStream(type);
  }

  static boolean isEventStream(String type) {
    String events = "text/event-stream";
    return type != null && type.regionMatches(true, 0, events, 0, events.length());
  }

  /** Tells whether the caller has not begun to read. */
  abstract boolean isUnread();

  /** Tells whether the caller is waiting for data. */
  abstract boolean isReading();

  Verdict classify(Call call, Throwable error) {
    return call.classify(null, error, Verdict.ERROR);
  }

  /** Takes over a call whose caller receives the response. */
  final void follow(Call call) {
    ended.whenComplete((none, error) -> {
      call.end(error == null ? Verdict.SUCCESS : classify(call, error).withoutRetry(), true);
      cancelTimer();
    });
    watch(call);
  }

  private void watch(Call call) {
    if (ended.isDone()) {
      return;
    }
    timer = Threads.schedule(Math.min(UNREAD_NS, call.attempt.remaining()), () -> {
      if (isUnread()) {
        call.end(Verdict.SUCCESS, false, headersAt);
      } else if (call.attempt.remaining() <= 0) {
        ended.completeExceptionally(new CallTimeoutException(call.admission.name));
      } else if (!isReading() && System.nanoTime() - progress >= pausedNanos) {
        call.end(Verdict.SUCCESS, false, progress);
      } else {
        watch(call);
      }
    });
    if (ended.isDone()) {
      cancelTimer();
    }
  }

  private void cancelTimer() {
    if (timer != null) {
      timer.cancel(false);
    }
  }
}
