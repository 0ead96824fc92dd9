// The Go services of record.py: checkout MODE PORT. In the modes for gRPC, a request
// for /traffic makes the calls, because record.py has no gRPC client.
package main

import (
	"context"
	"log"
	"net"
	"net/http"
	"os"
	"strconv"
	"sync"
	"time"

	middleware "github.com/grpc-ecosystem/go-grpc-middleware/providers/prometheus"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promhttp"
	"github.com/prometheus/otlptranslator"
	"go.opentelemetry.io/contrib/instrumentation/google.golang.org/grpc/otelgrpc"
	"go.opentelemetry.io/contrib/instrumentation/net/http/otelhttp"
	"go.opentelemetry.io/otel"
	exporter "go.opentelemetry.io/otel/exporters/prometheus"
	"go.opentelemetry.io/otel/sdk/metric"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/health"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	pb "google.golang.org/grpc/interop/grpc_testing"
	"google.golang.org/grpc/stats/opentelemetry"
	"google.golang.org/grpc/status"
)

const callTime, streamTime = 200 * time.Millisecond, 20 * time.Second

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}

func startOpenTelemetry(options ...exporter.Option) {
	reader := must(exporter.New(append(options, exporter.WithoutScopeInfo())...))
	otel.SetMeterProvider(metric.NewMeterProvider(metric.WithReader(reader)))
}

type service struct {
	pb.UnimplementedTestServiceServer
}

func (service) UnaryCall(_ context.Context, r *pb.SimpleRequest) (*pb.SimpleResponse, error) {
	time.Sleep(callTime)
	return &pb.SimpleResponse{}, status.Error(codes.Code(r.GetResponseStatus().GetCode()), "")
}

func (service) EmptyCall(_ context.Context, r *pb.Empty) (*pb.Empty, error) {
	return r, nil
}

func (service) FullDuplexCall(pb.TestService_FullDuplexCallServer) error {
	time.Sleep(streamTime)
	return nil
}

// connect starts a gRPC server, and returns a connection to it.
func connect(client grpc.DialOption, options ...grpc.ServerOption) *grpc.ClientConn {
	server, listener := grpc.NewServer(options...), must(net.Listen("tcp", "127.0.0.1:0"))
	pb.RegisterTestServiceServer(server, service{})
	healthpb.RegisterHealthServer(server, health.NewServer())
	go server.Serve(listener)
	plain := grpc.WithTransportCredentials(insecure.NewCredentials())
	return must(grpc.NewClient(listener.Addr().String(), client, plain))
}

func handleGRPC(streams int, client grpc.DialOption, server ...grpc.ServerOption) {
	incoming, outgoing := connect(grpc.EmptyDialOption{}, server...), connect(client)
	checkout, ctx := pb.NewTestServiceClient(incoming), context.Background()
	http.HandleFunc("/traffic", func(http.ResponseWriter, *http.Request) {
		var group sync.WaitGroup
		repeat := func(count int, call func()) {
			for range count {
				group.Go(call)
			}
		}
		for code, count := range map[codes.Code]int{codes.OK: 75, codes.NotFound: 5,
			codes.Unknown: 4, codes.Internal: 6, codes.Unavailable: 6, codes.DeadlineExceeded: 4} {
			request := &pb.SimpleRequest{ResponseStatus: &pb.EchoStatus{Code: int32(code)}}
			repeat(count, func() { checkout.UnaryCall(ctx, request) })
		}
		repeat(streams, func() { must(checkout.FullDuplexCall(ctx)).Recv() })
		repeat(30, func() { must(healthpb.NewHealthClient(incoming).Check(ctx, nil)) })
		repeat(50, func() { must(pb.NewTestServiceClient(outgoing).EmptyCall(ctx, nil)) })
		group.Wait()
	})
}

func handleHTTP(instrument func(path string, handler http.Handler) http.Handler) {
	client := http.Client{Transport: otelhttp.NewTransport(nil)}
	for path, handler := range map[string]http.HandlerFunc{
		"/healthz": func(http.ResponseWriter, *http.Request) {},
		"/orders/{status}": func(w http.ResponseWriter, r *http.Request) {
			done := time.After(callTime)
			if url := r.FormValue("call"); url != "" {
				must(client.Get(url)).Body.Close()
			}
			<-done
			w.WriteHeader(must(strconv.Atoi(r.PathValue("status"))))
		},
		// WebSocket libraries such as coder/websocket take over a connection in this way.
		"/ws": func(w http.ResponseWriter, _ *http.Request) {
			w.WriteHeader(http.StatusSwitchingProtocols)
			connection, _, err := http.NewResponseController(w).Hijack()
			defer must(connection, err).Close()
			time.Sleep(streamTime)
		},
	} {
		http.Handle(path, instrument(path, handler))
	}
}

func main() {
	switch os.Args[1] {
	case "native":
		durations := prometheus.NewHistogramVec(prometheus.HistogramOpts{
			Name: "http_request_duration_seconds", NativeHistogramBucketFactor: 1.1,
		}, []string{"code", "handler"})
		registry := prometheus.NewRegistry()
		registry.MustRegister(durations)
		prometheus.DefaultGatherer = registry
		handleHTTP(func(path string, handler http.Handler) http.Handler {
			labels := prometheus.Labels{"handler": path}
			return promhttp.InstrumentHandlerDuration(durations.MustCurryWith(labels), handler)
		})
	case "dotted":
		startOpenTelemetry(exporter.WithTranslationStrategy(otlptranslator.NoTranslation))
		handleHTTP(func(path string, handler http.Handler) http.Handler {
			return otelhttp.NewHandler(handler, path)
		})
	case "otelgrpc":
		startOpenTelemetry()
		handleGRPC(0, grpc.WithStatsHandler(otelgrpc.NewClientHandler()),
			grpc.StatsHandler(otelgrpc.NewServerHandler()))
	case "grpc":
		startOpenTelemetry()
		var options opentelemetry.Options
		options.MetricsOptions.MeterProvider = otel.GetMeterProvider()
		handleGRPC(0, opentelemetry.DialOption(options), opentelemetry.ServerOption(options))
	case "middleware":
		server := middleware.NewServerMetrics(middleware.WithServerHandlingTimeHistogram())
		client := middleware.NewClientMetrics(middleware.WithClientHandlingTimeHistogram())
		prometheus.MustRegister(server, client)
		handleGRPC(2, grpc.WithUnaryInterceptor(client.UnaryClientInterceptor()),
			grpc.UnaryInterceptor(server.UnaryServerInterceptor()),
			grpc.StreamInterceptor(server.StreamServerInterceptor()))
	}
	http.Handle("/metrics", promhttp.Handler())
	log.Fatal(http.ListenAndServe("127.0.0.1:"+os.Args[2], nil))
}
