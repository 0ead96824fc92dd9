package regent;

import java.util.Set;
import java.util.concurrent.CompletionStage;

/** Refuses results whose work ends after their function, and so would always be a success. */
final class LazyResults {
  // These are names, because none of the libraries is a dependency.
  private static final Set<String> TYPES = Set.of(
      "java.util.concurrent.CompletionStage", "java.util.concurrent.Future",
      "java.util.concurrent.Flow$Publisher", "org.reactivestreams.Publisher",
      "io.smallrye.mutiny.Uni", "io.vertx.core.Future", "scala.concurrent.Future",
      "kotlinx.coroutines.Job", "kotlinx.coroutines.flow.Flow");
  private static final String RXJAVA = "io\\.reactivex\\..*(Single|Maybe|Completable|Observable)Source";

  private static final ClassValue<Boolean> IS_LAZY = new ClassValue<>() {
    @Override
    protected Boolean computeValue(Class<?> type) {
      boolean lazy = TYPES.contains(type.getName()) || type.getName().matches(RXJAVA);
      for (Class<?> implemented : type.getInterfaces()) {
        lazy |= get(implemented);
      }
      return lazy || (type.getSuperclass() != null && get(type.getSuperclass()));
    }
  };

  private LazyResults() {}

  /** Throws IllegalArgumentException unless the result is an ordinary one. */
  static void refuse(String circuit, Object result) {
    if (result != null && IS_LAZY.get(result.getClass())) {
      throw new IllegalArgumentException("circuit " + circuit + " cannot see whether the "
          + result.getClass().getName() + " that the function returned fails: "
          + (result instanceof CompletionStage ? "return it directly to callAsync()"
              : "wait for its end inside the function, or convert it for callAsync(), as in "
                  + "Mono.fromFuture(() -> circuit.callAsync(mono::toFuture))"));
    }
  }
}
