import java.io.IOException;
import java.time.Duration;
import okhttp3.OkHttpClient;
import okhttp3.Request;
import okhttp3.Response;
import regent.Circuit;
import regent.Defaults;
import regent.HttpRejectedException;
import regent.Regent;
import regent.RegentInterceptor;

/** Requests each URL in the arguments with OkHttp, through the circuit "catalog". */
public class OkHttpExample {
  public static void main(String[] urls) {
    Circuit catalog = Regent.circuit("catalog")
        .withDefaults(Defaults.NONE.timeout(Duration.ofSeconds(60)).retries(1));
    OkHttpClient http =
        new OkHttpClient.Builder().addInterceptor(new RegentInterceptor(catalog)).build();

    for (String url : urls) {
      try (Response response = http.newCall(new Request.Builder().url(url).build()).execute()) {
        response.body().string();
        System.out.println(response.code());
      } catch (HttpRejectedException rejected) {
        System.out.println("rejected");
      } catch (IOException error) {
        System.out.println("failed");
      }
    }
  }
}
