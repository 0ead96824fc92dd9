import com.sun.net.httpserver.HttpServer;
import java.io.StringReader;
import java.io.StringWriter;
import java.lang.management.ManagementFactory;
import java.net.InetSocketAddress;
import javax.xml.transform.TransformerFactory;
import javax.xml.transform.stream.StreamResult;
import javax.xml.transform.stream.StreamSource;

/** Formats and parses an XML document for each call, and answers with its CPU time in ns. */
public class ColdServer {
  static void work() throws Exception {
    var text = new StringBuilder("<order>");
    for (int i = 0; i < 300; i++) {
      text.append(String.format("<item id='%d' price='%.2f'>Item %x</item>", i, i * 1.37, i));
    }
    var source = new StreamSource(new StringReader(text + "</order>"));
    TransformerFactory.newInstance()
        .newTransformer()
        .transform(source, new StreamResult(new StringWriter()));
  }

  public static void main(String[] args) throws Exception {
    var threads = ManagementFactory.getThreadMXBean();
    var address = new InetSocketAddress("127.0.0.1", Integer.parseInt(args[0]));
    var server = HttpServer.create(address, 0);
    server.createContext(
        "/",
        exchange -> {
          long begin = threads.getCurrentThreadCpuTime();
          try {
            work();
          } catch (Exception e) {
            throw new IllegalStateException(e);
          }
          byte[] body = Long.toString(threads.getCurrentThreadCpuTime() - begin).getBytes();
          exchange.sendResponseHeaders(200, body.length);
          exchange.getResponseBody().write(body);
          exchange.close();
        });
    server.start();
  }
}
