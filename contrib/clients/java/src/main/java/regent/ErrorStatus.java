package regent;

import java.io.IOException;
import java.lang.reflect.Method;

/** Finds the status inside an exception. It uses reflection, and so depends on no library. */
final class ErrorStatus {
  // The HTTP status for each gRPC code, as google.rpc.Code maps them. OK and CANCELLED have none,
  // because they say nothing about a failure of the service.
  private static final int[] GRPC_STATUSES = {
      0, 0, 500, 400, 504, 404, 409, 403, 429, 400, 409, 400, 501, 500, 503, 500, 401};

  // Each row is a chain of getters that ends in an HTTP status.
  private static final String[][] GETTERS = {
      {"getStatusCode", "value"}, // Spring
      {"getStatusCode"}, // Apache HttpClient, Google's HTTP client
      {"statusCode"}, // The AWS SDK
      {"status"}, // Feign
      {"response", "code"}, // Retrofit
      {"getResponse", "getStatus"}, // Jakarta REST
  };

  private ErrorStatus() {}

  /** Returns the status of the answer that an error or one of its causes carries, or 0. */
  static int of(Throwable error) {
    int status = 0;
    for (int depth = 0; error != null && depth < Call.CAUSES_MAX; depth++, error = error.getCause()) {
      int own = ownStatus(error);
      if (own != 0) {
        status = own;
      } else if (isTransportError(error)) {
        status = 0; // The program may have made up a status for a failed connection.
      }
    }
    return status;
  }

  // The timeouts of Netty and others have no common base class, and the parse errors of Jackson and
  // Gson are IOExceptions.
  private static boolean isTransportError(Throwable error) {
    for (Class<?> type = error.getClass(); type != null; type = type.getSuperclass()) {
      if (type.getSimpleName().contains("Json")) {
        return false;
      } else if (type == IOException.class || type.getName().endsWith("TimeoutException")) {
        return true;
      }
    }
    return false;
  }

  private static int ownStatus(Throwable error) {
    for (String[] getters : GETTERS) {
      int status = read(error, getters);
      if (status >= 300 && status <= 599) {
        return status;
      }
    }
    int code = read(error, "getStatus", "getCode", "value");
    return code > 0 && code < GRPC_STATUSES.length ? GRPC_STATUSES[code] : 0;
  }

  private static int read(Object value, String... getters) {
    try {
      for (String name : getters) {
        Method getter = value.getClass().getMethod(name);
        getter.trySetAccessible(); // Its class need not be public.
        value = getter.invoke(value);
      }
    } catch (ReflectiveOperationException | RuntimeException | LinkageError absent) {
      return 0;
    }
    return value instanceof Integer ? (Integer) value : 0;
  }
}
