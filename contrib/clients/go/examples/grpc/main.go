// Command grpc guards the calls to a gRPC server, which then stops.
package main

import (
	"context"
	"fmt"
	"log"
	"net"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/health"
	pb "google.golang.org/grpc/health/grpc_health_v1"
	"regent.example/regent"
	"regent.example/regent/regentgrpc"
)

func main() {
	defer regent.Close()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		log.Fatal(err)
	}
	server := grpc.NewServer()
	pb.RegisterHealthServer(server, health.NewServer())
	go server.Serve(listener)

	circuit := regent.For("health").WithDefaults(regent.Defaults{Timeout: time.Minute, Retries: 2})
	conn, err := grpc.NewClient(listener.Addr().String(), grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithChainUnaryInterceptor(regentgrpc.UnaryClientInterceptor(circuit, pb.Health_Check_FullMethodName)),
		grpc.WithChainStreamInterceptor(regentgrpc.StreamClientInterceptor(circuit)))
	if err != nil {
		log.Fatal(err)
	}
	defer conn.Close()
	ctx, client := context.Background(), pb.NewHealthClient(conn)

	var callers sync.WaitGroup
	for range 20 {
		callers.Go(func() { client.Check(ctx, &pb.HealthCheckRequest{}) })
	}
	callers.Wait()

	server.Stop()
	client.List(ctx, &pb.HealthListRequest{})   // One attempt, because the method is not listed.
	client.Check(ctx, &pb.HealthCheckRequest{}) // Three attempts.
	client.Check(ctx, &pb.HealthCheckRequest{}) // The fifth failure opens the local breaker.
	fmt.Printf("%+v\n", circuit.Metrics())
}
