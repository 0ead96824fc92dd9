package shop;

import org.springframework.boot.SpringApplication;
import org.springframework.boot.autoconfigure.SpringBootApplication;
import org.springframework.http.ResponseEntity;
import org.springframework.web.bind.annotation.GetMapping;
import org.springframework.web.bind.annotation.PathVariable;
import org.springframework.web.bind.annotation.RestController;
import org.springframework.web.client.RestClient;
import org.springframework.web.socket.config.annotation.EnableWebSocket;
import org.springframework.web.socket.config.annotation.WebSocketConfigurer;
import org.springframework.web.socket.config.annotation.WebSocketHandlerRegistry;
import org.springframework.web.socket.handler.TextWebSocketHandler;

/** The Spring Boot service of record.py. */
@SpringBootApplication
@RestController
@EnableWebSocket
public class Checkout implements WebSocketConfigurer {
    private final RestClient client;

    public Checkout(RestClient.Builder builder) {
        client = builder.build();
    }

    @GetMapping("/orders/{status}")
    ResponseEntity<String> order(@PathVariable int status, String call) throws Exception {
        long end = System.currentTimeMillis() + 200;
        if (call != null) {
            client.get().uri(call).retrieve().toBodilessEntity();
        }
        Thread.sleep(Math.max(0, end - System.currentTimeMillis()));
        if (status == 500) {
            throw new IllegalStateException("the order failed");
        }
        return ResponseEntity.status(status).body("order");
    }

    @Override
    public void registerWebSocketHandlers(WebSocketHandlerRegistry registry) {
        registry.addHandler(new TextWebSocketHandler(), "/ws");
    }

    public static void main(String[] args) {
        SpringApplication.run(Checkout.class, args);
    }
}
