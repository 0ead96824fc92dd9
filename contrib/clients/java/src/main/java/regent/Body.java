package regent;

import static java.util.concurrent.TimeUnit.SECONDS;

import java.util.concurrent.CompletableFuture;
import java.util.concurrent.Future;
import java.util.regex.Pattern;

/**
 * Ends an attempt when its response body ends, misses the deadline or is left unread. A stream has
 * the deadline only until its first byte, and may be left unread.
 */
abstract class Body {
  private static final Pattern STREAM_TYPES = Pattern.compile(
      "(text/event-stream|application/(x-)?(ndjson|jsonl|jsonlines|json-seq|stream\\+json))\\s*([;,]|$)",
      Pattern.CASE_INSENSITIVE);
  private static final long UNREAD_NS = SECONDS.toNanos(1);
  /** Since the last read. A test lowers it. */
  static volatile long pausedNanos = SECONDS.toNanos(10);

  /** Completes before the reader learns of the end. A CallTimeoutException must stop the reader. */
  final CompletableFuture<Void> ended = new CompletableFuture<>();
  final boolean isStream;
  private final CompletableFuture<Long> firstByte = new CompletableFuture<>(); // Of a stream.
  private final long headersAt = System.nanoTime();
  /** When the caller last received data. */
  private volatile long progress = headersAt;
  private volatile Future<?> timer;

  Body(String type) {
    isStream = isStream(type);
  }

  static boolean endsWithHeaders(String method, int status, String length) {
    return method.equals("HEAD") || status == 101 || status == 204 || status == 304
        || "0".equals(length);
  }

  /** Tests the value of a Content-Type or Accept header, which may be null. */
  static boolean isStream(String types) {
    return types != null && STREAM_TYPES.matcher(types).find();
  }

  /** Notes that data has arrived. */
  final void advance() {
    progress = System.nanoTime();
    if (isStream) {
      firstByte.complete(progress);
    }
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
    firstByte.thenAccept(call::beginFlow);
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
      if (isStream && (firstByte.isDone() || isUnread() || !call.attempt.hasDeadline())) {
        firstByte.complete(headersAt); // It may be quiet, unless the caller waits under a timeout.
      } else if (isUnread()) {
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
