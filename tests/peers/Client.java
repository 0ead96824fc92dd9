// A client on the JDK's java.net.http, which offers HTTP/2 with its requests, keeps its
// connections in a pool and unpacks nothing. It is ours, and not OPA's SDK for Java, which
// stands on the same classes.
//
// The argument is the server's URL. Each line of the input is a verb, a target and perhaps a
// body, and each line of the output the status, the type and the body of its answer. Lines
// that begin with & are sent at once, beside those before them.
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
        String[] words = line.split(" ", 3);
        HttpRequest.Builder request = HttpRequest.newBuilder(URI.create(server + words[1]))
            .timeout(Duration.ofMinutes(1))
            .header("Accept", "application/json");

        if (words.length < 3)
            return request.method(words[0], BodyPublishers.noBody()).build();
        return request.header("Content-Type", "application/json")
            .method(words[0], BodyPublishers.ofString(words[2])).build();
    }

    static String line(HttpResponse<String> answer) {
        String type = answer.headers().firstValue("Content-Type").orElse("-").split(";")[0];

        return answer.statusCode() + " " + type + " " + answer.body().replace('\n', ' ');
    }

    public static void main(String[] args) throws Exception {
        var lines = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
        var out = new PrintStream(System.out, true, StandardCharsets.UTF_8);
        var answers = new ArrayList<CompletableFuture<HttpResponse<String>>>();
        HttpClient client = HttpClient.newHttpClient();

        for (String line; (line = lines.readLine()) != null;) {
            boolean beside = line.startsWith("&");

            if (!beside)
                answers.forEach(CompletableFuture::join);
            answers.add(client.sendAsync(request(args[0], line.substring(beside ? 1 : 0)),
                BodyHandlers.ofString()));
        }
        for (var answer : answers)
            out.println(line(answer.join()));
    }
}
