package shop;

import com.google.protobuf.Int32Value;
import com.sun.net.httpserver.HttpExchange;
import com.sun.net.httpserver.HttpServer;
import io.grpc.CallOptions;
import io.grpc.Channel;
import io.grpc.MethodDescriptor;
import io.grpc.MethodDescriptor.MethodType;
import io.grpc.ServerCallHandler;
import io.grpc.ServerServiceDefinition;
import io.grpc.Status;
import io.grpc.StatusRuntimeException;
import io.grpc.health.v1.HealthCheckRequest;
import io.grpc.health.v1.HealthGrpc;
import io.grpc.inprocess.InProcessChannelBuilder;
import io.grpc.inprocess.InProcessServerBuilder;
import io.grpc.protobuf.ProtoUtils;
import io.grpc.protobuf.services.HealthStatusManager;
import io.grpc.stub.ClientCalls;
import io.grpc.stub.ServerCalls;
import io.micrometer.core.instrument.binder.grpc.MetricCollectingServerInterceptor;
import io.micrometer.prometheusmetrics.PrometheusConfig;
import io.micrometer.prometheusmetrics.PrometheusMeterRegistry;
import java.io.IOException;
import java.net.InetSocketAddress;
import java.util.concurrent.locks.LockSupport;

/** The Java gRPC service of record.py. A request for /traffic makes the calls. */
public class GrpcCheckout {
    static final MethodDescriptor<Int32Value, Int32Value>
        CART = method(MethodType.UNARY, "shop.Cart/Get"),
        ORDER = method(MethodType.UNARY, "shop.Orders/Get"),
        WATCH = method(MethodType.SERVER_STREAMING, "shop.Orders/Watch");

    static MethodDescriptor<Int32Value, Int32Value> method(MethodType type, String name) {
        var marshaller = ProtoUtils.marshaller(Int32Value.getDefaultInstance());
        return MethodDescriptor.newBuilder(marshaller, marshaller)
            .setType(type).setFullMethodName(name).build();
    }

    /** Returns a handler that waits, and then answers with the requested status. */
    static ServerCallHandler<Int32Value, Int32Value> answerAfter(long ms) {
        return ServerCalls.asyncServerStreamingCall((code, answer) -> {
            LockSupport.parkNanos(ms * 1000000);
            if (code.getValue() != 0) {
                answer.onError(Status.fromCodeValue(code.getValue()).asException());
                return;
            }
            answer.onNext(code);
            answer.onCompleted();
        });
    }

    static void call(Channel channel, MethodDescriptor<Int32Value, Int32Value> method, int count,
                     Status status) {
        for (int i = 0; i < count; i++) {
            try {
                var code = Int32Value.of(status.getCode().value());
                ClientCalls.blockingUnaryCall(channel, method, CallOptions.DEFAULT, code);
            } catch (StatusRuntimeException expected) {
                // The server has counted the failure.
            }
        }
    }

    static void reply(HttpExchange exchange, String text) throws IOException {
        exchange.sendResponseHeaders(200, text.getBytes().length);
        exchange.getResponseBody().write(text.getBytes());
        exchange.close();
    }

    public static void main(String[] args) throws IOException {
        var registry = new PrometheusMeterRegistry(PrometheusConfig.DEFAULT);
        InProcessServerBuilder.forName("checkout")
            .intercept(new MetricCollectingServerInterceptor(registry))
            .addService(new HealthStatusManager().getHealthService())
            .addService(ServerServiceDefinition.builder("shop.Cart")
                .addMethod(CART, answerAfter(200)).build())
            .addService(ServerServiceDefinition.builder("shop.Orders")
                .addMethod(ORDER, answerAfter(200)).addMethod(WATCH, answerAfter(20000)).build())
            .build().start();
        var channel = InProcessChannelBuilder.forName("checkout").build();
        var http = HttpServer.create(
            new InetSocketAddress("127.0.0.1", Integer.parseInt(args[0])), 0);
        http.createContext("/metrics", exchange -> reply(exchange, registry.scrape()));
        http.createContext("/traffic", exchange -> {
            for (int i = 0; i < 30; i++) {
                HealthGrpc.newBlockingStub(channel).check(HealthCheckRequest.getDefaultInstance());
            }
            var watcher = new Thread(() -> call(channel, WATCH, 1, Status.OK));
            watcher.start();
            call(channel, CART, 50, Status.OK);
            call(channel, ORDER, 25, Status.OK);
            call(channel, ORDER, 5, Status.NOT_FOUND);
            call(channel, ORDER, 12, Status.INTERNAL);
            call(channel, ORDER, 8, Status.UNAVAILABLE);
            call(channel, WATCH, 1, Status.OK);
            reply(exchange, "done");
        });
        http.start();
    }
}
