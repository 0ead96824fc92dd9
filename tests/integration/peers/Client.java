// OPA REST client on the JDK's java.net.http, which offers an HTTP/2 upgrade, pools
// connections and does not decompress. It is not OPA's Java SDK, but uses the same
// classes.
//
// The argument is the server's URL. Each input line has a method, a target and an
// optional body. Each output line has the status, the content type and the body of the
// response. A line that starts with & is sent concurrently with the preceding ones.
import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.io.PrintStream;
import java.net.URI;
import java.net.http.HttpClient;
import java.net.http.HttpRequest;
import java.net.http.HttpRequest.BodyPublishers;
import java.net.http.HttpResponse;
import java.net.http.HttpResponse.BodyHandlers;
import java.nio.charset.StandardCharsets;
import java.time.Duration;
import java.util.ArrayList;
import java.util.concurrent.CompletableFuture;

public class Client {
    static HttpRequest request(String server, String line) {
        String[] fields = line.split(" ", 3);
        HttpRequest.Builder request = HttpRequest.newBuilder(URI.create(server + fields[1]))
            .timeout(Duration.ofMinutes(1))
            .header("Accept", "application/json");

        if (fields.length < 3)
            return request.method(fields[0], BodyPublishers.noBody()).build();
        return request.header("Content-Type", "application/json")
            .method(fields[0], BodyPublishers.ofString(fields[2])).build();
    }

    static String line(HttpResponse<String> response) {
        String type = response.headers().firstValue("Content-Type").orElse("-").split(";")[0];

        return response.statusCode() + " " + type + " " + response.body().replace('\n', ' ');
    }

    public static void main(String[] args) throws Exception {
        var lines = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
        var out = new PrintStream(System.out, true, StandardCharsets.UTF_8);
        var responses = new ArrayList<CompletableFuture<HttpResponse<String>>>();
        HttpClient client = HttpClient.newHttpClient();

        for (String line; (line = lines.readLine()) != null;) {
            boolean concurrent = line.startsWith("&");

            if (!concurrent)
                responses.forEach(CompletableFuture::join);
            responses.add(client.sendAsync(request(args[0], line.substring(concurrent ? 1 : 0)),
                BodyHandlers.ofString()));
        }
        for (var response : responses)
            out.println(line(response.join()));
    }
}
