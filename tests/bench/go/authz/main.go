// Command authz is an Envoy ext_authz gRPC server built on OPA's library, for comparison
// with regent-agent.
//
//	authz ADDRESS POLICY.rego QUERY
//
// The policy is prepared once and receives only the commonly used request fields. OPA's
// Envoy plugin converts the whole request and also logs, so it does more work.
package main

import (
	"context"
	"fmt"
	"net"
	"os"
	"strings"

	auth "github.com/envoyproxy/go-control-plane/envoy/service/auth/v3"
	"github.com/open-policy-agent/opa/v1/rego"
	"google.golang.org/genproto/googleapis/rpc/status"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
)

type server struct {
	auth.UnimplementedAuthorizationServer
	query rego.PreparedEvalQuery
}

func (s *server) Check(ctx context.Context, request *auth.CheckRequest) (*auth.CheckResponse, error) {
	http := request.GetAttributes().GetRequest().GetHttp()
	path, _, _ := strings.Cut(http.GetPath(), "?")
	input := map[string]any{
		"attributes": map[string]any{"request": map[string]any{"http": map[string]any{
			"method": http.GetMethod(), "path": http.GetPath(), "host": http.GetHost(),
		}}},
		"parsed_path": strings.Split(strings.TrimPrefix(path, "/"), "/"),
	}
	results, err := s.query.Eval(ctx, rego.EvalInput(input))
	if err != nil {
		return nil, err
	}
	code := codes.PermissionDenied
	if results.Allowed() {
		code = codes.OK
	}
	return &auth.CheckResponse{Status: &status.Status{Code: int32(code)}}, nil
}

func run(address, policy, query string) error {
	module, err := os.ReadFile(policy)
	if err != nil {
		return err
	}
	prepared, err := rego.New(rego.Query(query), rego.Module(policy, string(module))).
		PrepareForEval(context.Background())
	if err != nil {
		return err
	}
	listener, err := net.Listen("tcp", address)
	if err != nil {
		return err
	}
	s := grpc.NewServer()
	auth.RegisterAuthorizationServer(s, &server{query: prepared})
	return s.Serve(listener)
}

func main() {
	if len(os.Args) != 4 {
		fmt.Fprintln(os.Stderr, "usage: authz ADDRESS POLICY.rego QUERY")
		os.Exit(2)
	}
	if err := run(os.Args[1], os.Args[2], os.Args[3]); err != nil {
		fmt.Fprintln(os.Stderr, "authz:", err)
		os.Exit(1)
	}
}
