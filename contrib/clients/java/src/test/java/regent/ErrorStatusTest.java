package regent;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;

import java.io.IOException;
import java.net.ConnectException;
import org.junit.jupiter.api.Test;
import regent.Circuit.State;

/** An exception that carries an answer of the service trips no breaker. */
class ErrorStatusTest {
  private static final class StatusException extends RuntimeException {
    private static final long serialVersionUID = 1;
    private final int status;

    StatusException(int status, Throwable cause) {
      super(cause);
      this.status = status;
    }

    public int getStatusCode() {
      return status;
    }
  }

  private static final class JsonParseException extends IOException {
    private static final long serialVersionUID = 1;
  }

  private static final class ReadTimeoutException extends RuntimeException {
    private static final long serialVersionUID = 1;
  }

  private static void assertAfterFive(RuntimeException error, State state, long failures) {
    Circuit circuit = RegentClient.local().circuit("payments");
    for (int i = 0; i < 5; i++) {
      assertThrows(error.getClass(), () -> circuit.call(() -> {
        throw error;
      }));
    }
    assertEquals(state, circuit.state());
    assertEquals(failures, circuit.metrics().failures);
  }

  @Test
  void answersDoNotTrip() {
    assertAfterFive(new StatusException(404, null), State.CLOSED, 0);
    assertAfterFive(new StatusException(429, null), State.CLOSED, 5);
    assertAfterFive(new IllegalStateException(new StatusException(500, null)), State.CLOSED, 5);
  }

  @Test
  void innermostStatusOrTransportErrorDecides() {
    assertAfterFive(new StatusException(500, new StatusException(503, null)), State.OPEN, 5);
    assertAfterFive(new StatusException(502, new StatusException(500, null)), State.CLOSED, 5);
    assertAfterFive(new StatusException(424, new ReadTimeoutException()), State.OPEN, 5);
    assertAfterFive(new StatusException(500, new JsonParseException()), State.CLOSED, 5);
  }

  @Test
  void otherErrorsTrip() {
    assertAfterFive(new StatusException(200, null), State.OPEN, 5);
    assertAfterFive(new StatusException(503, null), State.OPEN, 5);
    assertAfterFive(new StatusException(500, new ConnectException()), State.OPEN, 5);
  }
}
