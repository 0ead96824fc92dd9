import io.micrometer.core.instrument.Tags;
import io.micrometer.core.instrument.Timer;
import io.micrometer.core.instrument.binder.tomcat.TomcatMetrics;
import io.micrometer.prometheusmetrics.PrometheusConfig;
import io.micrometer.prometheusmetrics.PrometheusMeterRegistry;
import jakarta.servlet.http.HttpServlet;
import jakarta.servlet.http.HttpServletRequest;
import jakarta.servlet.http.HttpServletResponse;
import java.io.IOException;
import java.util.concurrent.Semaphore;
import org.apache.catalina.connector.Connector;
import org.apache.catalina.startup.Tomcat;

/**
 * Tomcat with THREADS threads, and the metric names of Spring Boot. A semaphore stands for a pool
 * of WORKERS connections, which is the true limit, and which no metric shows. With SCRAPE_HOST,
 * scrapes have their own connector and threads, like Spring Boot's management port.
 */
public class TomcatApp extends HttpServlet {
    static final int SLOWDOWN = Integer.parseInt(System.getenv("SLOWDOWN"));
    static final Semaphore POOL = new Semaphore(Integer.parseInt(System.getenv("WORKERS")), true);
    static final PrometheusMeterRegistry REGISTRY =
            new PrometheusMeterRegistry(PrometheusConfig.DEFAULT);
    static final Timer DURATION = Timer.builder("http.server.requests")
            .tag("status", "200").publishPercentileHistogram().register(REGISTRY);

    static void query(int durationMs) {
        POOL.acquireUninterruptibly();
        try {
            Thread.sleep(durationMs);
        } catch (InterruptedException e) {
            Thread.currentThread().interrupt();
        } finally {
            POOL.release();
        }
    }

    @Override
    protected void doGet(HttpServletRequest request, HttpServletResponse response)
            throws IOException {
        if (request.getRequestURI().equals("/metrics")) {
            response.setContentType("text/plain; version=0.0.4");
            REGISTRY.scrape(response.getOutputStream());
        } else {
            DURATION.record(() -> query(SLOWDOWN * Integer.parseInt(request.getParameter("ms"))));
        }
    }

    public static void main(String[] args) throws Exception {
        var tomcat = new Tomcat();
        tomcat.setBaseDir("/tmp");
        int port = Integer.parseInt(System.getenv().getOrDefault("PORT", "8000"));
        tomcat.setPort(port);
        tomcat.getConnector().setProperty("maxThreads", System.getenv("THREADS"));
        tomcat.getConnector().setProperty("bindOnInit", "false");
        if (System.getenv("SCRAPE_HOST") != null) {
            var scrapes = new Connector();
            scrapes.setPort(port);
            scrapes.setProperty("address", System.getenv("SCRAPE_HOST"));
            tomcat.getConnector().setProperty("address", "127.0.0.1");
            tomcat.getService().addConnector(scrapes);
        }
        var context = tomcat.addContext("", null);
        Tomcat.addServlet(context, "app", new TomcatApp()).addMapping("/");
        tomcat.start();
        new TomcatMetrics(context.getManager(), Tags.empty()).bindTo(REGISTRY);
        tomcat.getServer().await();
    }
}
