package regent;

import java.util.List;
import java.util.Map;
import java.util.concurrent.Executor;

/** What the code declares about the calls of one handle. It is changed only before it is shared. */
final class Options implements Cloneable {
  Map<String, ?> metadata = Map.of();
  String key = "";
  Snapshot defaults = Snapshot.NONE;
  List<String> instances = List.of();
  // Each of these is null if the code says nothing.
  Boolean retry;
  Circuit.Classifier classifier;
  Executor executor;

  Options copy() {
    try {
      return (Options) clone();
    } catch (CloneNotSupportedException impossible) {
      throw new AssertionError(impossible);
    }
  }
}
