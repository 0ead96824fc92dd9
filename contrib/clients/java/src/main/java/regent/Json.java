package regent;

import java.util.ArrayList;
import java.util.Collection;
import java.util.Collections;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.stream.Collectors;

/** JSON (RFC 8259) as immutable maps and lists, strings, longs, doubles, booleans and null. */
final class Json {
  private static final int DEPTH_MAX = 128;

  private final String text;
  private int position;

  private Json(String text) {
    this.text = text;
  }

  /** Parses an object. Throws IllegalArgumentException for anything else. */
  static Map<String, Object> parse(String text) {
    var parser = new Json(text.trim());
    parser.expect('{');
    Map<String, Object> value = parser.members(0);
    parser.require(parser.position == parser.text.length());
    return value;
  }

  /** Returns a member that is an object, or an empty map. */
  @SuppressWarnings("unchecked")
  static Map<String, Object> object(Map<String, Object> parent, String name) {
    Object value = parent.get(name);
    return value instanceof Map ? (Map<String, Object>) value : Map.of();
  }

  /** Returns a member that is a number, or the fallback. */
  static double number(Map<String, Object> parent, String name, double fallback) {
    Object value = parent.get(name);
    return value instanceof Number ? ((Number) value).doubleValue() : fallback;
  }

  /** Encodes a value. An object of any other type becomes its string form. */
  static String write(Object value) {
    return write(value, 0);
  }

  private static String write(Object value, int depth) {
    if (depth > DEPTH_MAX) {
      throw new IllegalArgumentException("JSON is nested more than " + DEPTH_MAX + " deep");
    } else if (value instanceof Map) {
      return ((Map<?, ?>) value).entrySet().stream()
          .map(entry -> quote(entry.getKey()) + ":" + write(entry.getValue(), depth + 1))
          .collect(Collectors.joining(",", "{", "}"));
    } else if (value instanceof Collection) {
      return ((Collection<?>) value).stream()
          .map(item -> write(item, depth + 1))
          .collect(Collectors.joining(",", "[", "]"));
    }
    boolean literal = value == null || value instanceof Number || value instanceof Boolean;
    return literal ? String.valueOf(value) : quote(value);
  }

  private static String quote(Object value) {
    var out = new StringBuilder("\"");
    for (char c : String.valueOf(value).toCharArray()) {
      out.append(c < ' ' || c == '"' || c == '\\' ? String.format("\\u%04x", (int) c) : c);
    }
    return out.append('"').toString();
  }

  private Object value(int depth) {
    require(depth < DEPTH_MAX);
    if (accept('{')) {
      return members(depth + 1);
    } else if (accept('[')) {
      return items(depth + 1);
    } else if (accept('"')) {
      return string();
    }
    int start = position;
    while (position < text.length() && ",]}".indexOf(text.charAt(position)) < 0) {
      position++;
    }
    String word = text.substring(start, position).trim();
    if (word.equals("null")) {
      return null;
    } else if (word.equals("true") || word.equals("false")) {
      return Boolean.valueOf(word);
    }
    try {
      return Long.valueOf(word);
    } catch (NumberFormatException notAnInteger) {
      return Double.valueOf(word);
    }
  }

  private Map<String, Object> members(int depth) {
    var members = new LinkedHashMap<String, Object>();
    while (!accept('}')) {
      require(members.isEmpty() || accept(','));
      expect('"');
      String name = string();
      expect(':');
      members.put(name, value(depth));
    }
    return Collections.unmodifiableMap(members);
  }

  private List<Object> items(int depth) {
    var items = new ArrayList<Object>();
    while (!accept(']')) {
      require(items.isEmpty() || accept(','));
      items.add(value(depth));
    }
    return Collections.unmodifiableList(items);
  }

  private String string() {
    var out = new StringBuilder();
    for (char c = next(); c != '"'; c = next()) {
      out.append(c == '\\' ? unescape(next()) : c);
    }
    return out.toString();
  }

  private char unescape(char c) {
    if (c == 'u') {
      return (char) Integer.parseInt(new String(new char[] {next(), next(), next(), next()}), 16);
    }
    int index = "\"\\/bfnrt".indexOf(c);
    require(index >= 0);
    return "\"\\/\b\f\n\r\t".charAt(index);
  }

  private char next() {
    require(position < text.length());
    return text.charAt(position++);
  }

  private boolean accept(char wanted) {
    char c = next();
    while (c <= ' ') {
      c = next();
    }
    if (c != wanted) {
      position--;
    }
    return c == wanted;
  }

  private void expect(char wanted) {
    require(accept(wanted));
  }

  private void require(boolean condition) {
    if (!condition) {
      throw new IllegalArgumentException("invalid JSON at offset " + position);
    }
  }
}
