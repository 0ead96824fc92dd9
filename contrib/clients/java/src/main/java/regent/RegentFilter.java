package regent;

import jakarta.servlet.AsyncEvent;
import jakarta.servlet.AsyncListener;
import jakarta.servlet.DispatcherType;
import jakarta.servlet.Filter;
import jakarta.servlet.FilterChain;
import jakarta.servlet.FilterConfig;
import jakarta.servlet.ServletException;
import jakarta.servlet.ServletRequest;
import jakarta.servlet.ServletResponse;
import jakarta.servlet.http.HttpServletResponse;
import java.io.IOException;

/**
 * A servlet filter that reports rate, errors, latency and in-flight requests for a scaling target.
 * A request fails with an exception or a status of 500 or more.
 */
public final class RegentFilter implements Filter {
  private Target target;

  /** Takes the name of the target from the init parameter {@code target}. */
  public RegentFilter() {}

  /** Reports through the default client. */
  public RegentFilter(String target) {
    this(Regent.defaultClient(), target);
  }

  /** Reports through the given client. */
  public RegentFilter(RegentClient client, String target) {
    this.target = client.target(target);
  }

  @Override
  public void init(FilterConfig config) throws ServletException {
    if (target == null) {
      String name = config.getInitParameter("target");
      if (name == null) {
        throw new ServletException("RegentFilter needs the init parameter \"target\"");
      }
      target = Regent.defaultClient().target(name);
    }
  }

  @Override
  public void doFilter(ServletRequest request, ServletResponse response, FilterChain chain)
      throws IOException, ServletException {
    if (request.getDispatcherType() != DispatcherType.REQUEST
        || !(response instanceof HttpServletResponse)) {
      chain.doFilter(request, response);
      return;
    }
    var measurement = new Measurement((HttpServletResponse) response);
    try {
      chain.doFilter(request, response);
    } catch (Throwable error) {
      target.end(measurement.start, false);
      throw error;
    }
    if (request.isAsyncStarted()) {
      request.getAsyncContext().addListener(measurement);
    } else {
      measurement.onComplete(null);
    }
  }

  private final class Measurement implements AsyncListener {
    final long start = target.begin();
    private final HttpServletResponse response;
    private volatile boolean failed;

    Measurement(HttpServletResponse response) {
      this.response = response;
    }

    @Override
    public void onComplete(AsyncEvent event) {
      target.end(start, !failed && response.getStatus() < 500);
    }

    @Override
    public void onError(AsyncEvent event) {
      failed = true;
    }

    @Override
    public void onTimeout(AsyncEvent event) {
      // The status decides, because a timeout is the normal end of a long poll.
    }

    @Override
    public void onStartAsync(AsyncEvent event) {
      event.getAsyncContext().addListener(this); // Each new cycle removes the listeners.
    }
  }
}
