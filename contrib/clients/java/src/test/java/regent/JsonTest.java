package regent;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;

import java.util.Arrays;
import java.util.Map;
import org.junit.jupiter.api.Test;

class JsonTest {
  private static final String TEXT =
      "{\"a\": [9007199254740991, -2.5e3, true, null, {}], \"b\": \"\\u00e9\\n\\\"\\\\\"}";

  @Test
  void valuesSurviveARoundTrip() {
    var expected = Map.of(
        "a", Arrays.asList(9007199254740991L, -2500.0, true, null, Map.of()), "b", "é\n\"\\");
    assertEquals(expected, Json.parse(TEXT));
    assertEquals(expected, Json.parse(Json.write(expected)));
  }

  @Test
  void deepNestingIsRejected() {
    assertThrows(IllegalArgumentException.class, () -> Json.parse("{\"a\":" + "[".repeat(99999)));
  }

  @Test
  void mutatedInputIsParsedOrRejected() {
    for (int i = 0; i < TEXT.length(); i++) {
      String prefix = TEXT.substring(0, i);
      assertThrows(IllegalArgumentException.class, () -> Json.parse(prefix));
      for (char c : "{}[]\",:\\u0 ".toCharArray()) {
        try {
          Json.parse(prefix + c + TEXT.substring(i + 1));
        } catch (IllegalArgumentException expected) {
          // Any other exception fails the test.
        }
      }
    }
  }
}
