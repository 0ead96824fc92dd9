// Package regentgrpc guards gRPC calls with a Regent circuit.
//
// A rejected call has the code Unavailable, and wraps a *regent.RejectedError.
package regentgrpc

import (
	"context"
	"errors"
	"slices"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"regent.example/regent"
)

// UnaryClientInterceptor guards unary calls and applies the circuit's settings. It retries only the
// listed methods, which have full names such as "/shop.Payments/GetBalance". The circuit's own
// classifier sees the reply and the error first.
func UnaryClientInterceptor(circuit *regent.Circuit, retryable ...string) grpc.UnaryClientInterceptor {
	circuit = circuit.WithClassifier(classify)
	once, repeated, retryable := circuit.WithRetry(false), circuit.WithRetry(true), slices.Clone(retryable)
	return func(ctx context.Context, method string, req, reply any, conn *grpc.ClientConn,
		invoke grpc.UnaryInvoker, opts ...grpc.CallOption) error {
		circuit := once
		if slices.Contains(retryable, method) {
			circuit = repeated
		}
		_, err := regent.Call(ctx, circuit, func(ctx context.Context) (any, error) {
			return reply, invoke(ctx, method, req, reply, conn, opts...)
		})
		return withStatus(err)
	}
}

// StreamClientInterceptor guards the opening of streams. The first message received is a success;
// without one, the final status decides. A stream may rightly be idle for hours, so its latency is
// the time to open it, and the circuit's settings do not apply.
func StreamClientInterceptor(circuit *regent.Circuit) grpc.StreamClientInterceptor {
	circuit = circuit.WithClassifier(classify)
	return func(ctx context.Context, desc *grpc.StreamDesc, conn *grpc.ClientConn, method string,
		open grpc.Streamer, opts ...grpc.CallOption) (grpc.ClientStream, error) {
		report, err := circuit.Allow(ctx)
		if err != nil {
			return nil, withStatus(err)
		}
		start := time.Now()
		var latency atomic.Int64
		measure := func() { latency.CompareAndSwap(0, int64(time.Since(start))) }
		finish := func(err error) {
			measure()
			report(err, time.Duration(latency.Load()))
		}
		opened, err := open(ctx, desc, conn, method, append([]grpc.CallOption{grpc.OnFinish(finish)}, opts...)...)
		if err != nil {
			finish(err)
			return nil, err
		}
		measure()
		return &stream{ClientStream: opened, finish: finish}, nil
	}
}

type stream struct {
	grpc.ClientStream
	finish   func(error)
	received bool
}

func (s *stream) RecvMsg(message any) error {
	err := s.ClientStream.RecvMsg(message)
	if err == nil && !s.received {
		s.received = true
		s.finish(nil)
	}
	return err
}

// classify follows the HTTP mapping of google.rpc.Code.
func classify(_ any, err error) regent.Outcome {
	if _, rejected := errors.AsType[*regent.RejectedError](err); rejected || err == nil {
		return regent.Undecided
	}
	switch status.Code(err) {
	case codes.Canceled:
		return regent.Neutral
	case codes.DeadlineExceeded:
		return regent.Timeout
	case codes.ResourceExhausted:
		return regent.Overload
	case codes.Unavailable:
		return regent.GatewayError
	case codes.Unknown, codes.Internal, codes.DataLoss, codes.Unimplemented:
		return regent.ServerError
	}
	return regent.Success
}

// withStatus gives a gRPC status to the errors of the circuit itself.
func withStatus(err error) error {
	if _, ok := errors.AsType[*regent.RejectedError](err); ok {
		return rejection{err}
	}
	if err == context.Canceled || err == context.DeadlineExceeded {
		return status.FromContextError(err).Err()
	}
	return err
}

type rejection struct{ error }

func (r rejection) Unwrap() error { return r.error }

func (r rejection) GRPCStatus() *status.Status { return status.New(codes.Unavailable, r.Error()) }
