import java.net.URI;
import java.net.http.HttpClient;
import java.net.http.HttpRequest;
import java.net.http.HttpResponse.BodyHandlers;
import java.time.Duration;
import java.util.concurrent.CompletableFuture;
import regent.Circuit;
import regent.Defaults;
import regent.Regent;

/** Requests two URLs in turn, as one asynchronous call with a timeout and a fallback. */
public class FutureExample {
  public static void main(String[] args) {
    Duration timeout = Duration.ofMillis(Long.parseLong(args[2]));
    Circuit quotes = Regent.circuit("quotes")
        .withDefaults(Defaults.NONE.timeout(timeout).maxConcurrency(1));
    HttpClient http = quotes.wrap(HttpClient.newHttpClient());

    // Both requests share the permit and the deadline of the outer call.
    CompletableFuture<String> quote = quotes.callAsync(
        () -> get(http, args[0]).thenCompose(first -> get(http, args[1])), error -> "cached");
    System.out.println(quote.join());
    System.out.println("failures=" + quotes.metrics().failures);
  }

  private static CompletableFuture<String> get(HttpClient http, String url) {
    return http.sendAsync(HttpRequest.newBuilder(URI.create(url)).build(), BodyHandlers.ofString())
        .thenApply(response -> String.valueOf(response.statusCode()));
  }
}
