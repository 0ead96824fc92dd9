// Package regentgrpc guards gRPC calls with a Regent circuit.
//
// A rejected call has the code Unavailable, and wraps a *regent.RejectedError.
package regentgrpc

import (
	"cmp"
	"context"
	"errors"
	"io"
	"slices"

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

// StreamClientInterceptor guards streams, and never retries them. The timeout and the concurrency
// limit apply until the first message arrives, and the final status is the outcome. If the client
// streams too, the server may be waiting for it, so they apply only until the stream is open.
func StreamClientInterceptor(circuit *regent.Circuit) grpc.StreamClientInterceptor {
	circuit = circuit.WithClassifier(classify).WithRetry(false)
	return func(ctx context.Context, desc *grpc.StreamDesc, conn *grpc.ClientConn, method string,
		open grpc.Streamer, opts ...grpc.CallOption) (grpc.ClientStream, error) {
		var opened grpc.ClientStream
		finished, finish := context.WithCancelCause(context.Background())
		onFinish := grpc.OnFinish(func(err error) { finish(cmp.Or(err, io.EOF)) })
		guard, err := circuit.OpenStream(ctx, func(ctx context.Context) (err error) {
			opened, err = open(ctx, desc, conn, method, append([]grpc.CallOption{onFinish}, opts...)...)
			return err
		})
		if err != nil {
			return nil, withStatus(err)
		}
		if desc.ClientStreams {
			guard.Begin()
		}
		// A stream can also end outside of RecvMsg, as when it is canceled.
		context.AfterFunc(finished, func() { guard.End(context.Cause(finished)) })
		return &stream{opened, guard, !desc.ServerStreams}, nil
	}
}

type stream struct {
	grpc.ClientStream
	guard       *regent.Stream
	hasOneReply bool
}

func (s *stream) RecvMsg(message any) error {
	err := s.guard.Receive(func() error { return s.ClientStream.RecvMsg(message) })
	if s.hasOneReply {
		s.guard.End(err)
	}
	return withStatus(err)
}

// classify follows the HTTP mapping of google.rpc.Code.
func classify(_ any, err error) regent.Outcome {
	if _, rejected := errors.AsType[*regent.RejectedError](err); rejected || err == nil {
		return regent.Undecided
	}
	answer, ok := status.FromError(err)
	if !ok { // Its code would be Unknown, although no server has answered.
		return regent.Undecided
	}
	switch answer.Code() {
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
