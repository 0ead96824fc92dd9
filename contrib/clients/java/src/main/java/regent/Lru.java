package regent;

import java.util.LinkedHashMap;
import java.util.Map;

/** A map of the most recently used names. It is not thread-safe. */
final class Lru<V> extends LinkedHashMap<String, V> {
  private static final long serialVersionUID = 1;

  private final int capacity;

  Lru(int capacity) {
    super(4, 0.75f, true);
    this.capacity = capacity;
  }

  @Override
  protected boolean removeEldestEntry(Map.Entry<String, V> eldest) {
    return size() > capacity;
  }
}
