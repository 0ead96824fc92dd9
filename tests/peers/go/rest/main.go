// A client of OPA's REST API on Go's net/http. It is ours, and none of OPA's SDKs; but what it
// sends is made of OPA's own types, and what it is answered must fit them to the last member.
//
// The argument is the server's URL. Each line of the input is a call, and each line of the
// output the status and what the types made of the answer.
package main

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"log"
	"net/http"
	"net/url"
	"os"
	"time"

	"github.com/open-policy-agent/opa/v1/ast"
	"github.com/open-policy-agent/opa/v1/server/types"
	"github.com/open-policy-agent/opa/v1/topdown"
)

var client = http.Client{Timeout: time.Minute}

type call struct {
	Method   string // one of methods
	Path     string // behind the method's
	Params   map[string]string
	Accept   string
	Input    *any   // also what is written
	Text     string // a query or a policy
	Unknowns *[]string
	Patch    []types.PatchV1
}

type method struct {
	verb, path string
	body       func(call) any // nil = none
	read       func([]byte) (any, error)
}

var methods = map[string]method{
	"GetData":      {"GET", "/v1/data/", nil, readData},
	"PostData":     {"POST", "/v1/data/", dataRequest, readData},
	"PutData":      {"PUT", "/v1/data/", input, readData},
	"PatchData":    {"PATCH", "/v1/data/", patch, readData},
	"DeleteData":   {"DELETE", "/v1/data/", nil, readData},
	"Webhook":      {"POST", "/v0/data/", input, read[any]},
	"Default":      {"POST", "/", input, read[any]},
	"GetQuery":     {"GET", "/v1/query", nil, read[types.QueryResponseV1]},
	"PostQuery":    {"POST", "/v1/query", queryRequest, read[types.QueryResponseV1]},
	"Compile":      {"POST", "/v1/compile", compileRequest, readCompiled},
	"Filter":       {"POST", "/v1/compile/", compileRequest, read[types.CompileResponseV1]},
	"ListPolicies": {"GET", "/v1/policies", nil, readPolicies},
	"GetPolicy":    {"GET", "/v1/policies/", nil, readPolicy},
	"PutPolicy":    {"PUT", "/v1/policies/", source, read[types.PolicyPutResponseV1]},
	"DeletePolicy": {"DELETE", "/v1/policies/", nil, read[types.PolicyDeleteResponseV1]},
	"Health":       {"GET", "/health", nil, read[types.HealthResponseV1]},
	"Config":       {"GET", "/v1/config", nil, read[types.ConfigResponseV1]},
	"Status":       {"GET", "/v1/status", nil, read[types.StatusResponseV1]},
}

// Requests.

func input(c call) any        { return c.Input }
func patch(c call) any        { return c.Patch }
func source(c call) any       { return []byte(c.Text) }
func dataRequest(c call) any  { return types.DataRequestV1{Input: c.Input} }
func queryRequest(c call) any { return types.QueryRequestV1{Query: c.Text, Input: c.Input} }

func compileRequest(c call) any {
	return types.CompileRequestV1{Query: c.Text, Input: c.Input, Unknowns: c.Unknowns}
}

func (m method) request(server string, c call) (*http.Request, error) {
	var body []byte
	if m.body != nil {
		said := m.body(c)
		var isText bool
		if body, isText = said.([]byte); !isText {
			body, _ = json.Marshal(said) // it was JSON before
		}
	}
	params := url.Values{}
	for name, value := range c.Params {
		params.Set(name, value)
	}
	request, err := http.NewRequest(m.verb, server+m.path+c.Path+"?"+params.Encode(),
		bytes.NewReader(body))
	if err == nil && c.Accept != "" {
		request.Header.Set("Accept", c.Accept)
	}
	return request, err
}

// Answers.

func strictly[T any](text []byte) (T, error) {
	var value T
	decoder := json.NewDecoder(bytes.NewReader(text))
	decoder.DisallowUnknownFields()
	decoder.UseNumber()
	err := decoder.Decode(&value)
	return value, err
}

func read[T any](text []byte) (any, error) { return strictly[T](text) }

// This type keeps the members that it does not know. An explanation becomes the way to
// its notes.
func readData(text []byte) (any, error) {
	said, err := strictly[types.DataResponseV1](text)
	if err == nil && len(said.Metadata) > 0 {
		err = fmt.Errorf("unknown members: %v", said.Metadata)
	}
	if err != nil || said.Explanation == nil {
		return said, err
	}
	events, err := strictly[types.TraceV1Raw](said.Explanation)
	steps := []string{}
	for _, event := range events {
		if event.Op == "note" || event.Op == "enter" {
			steps = append(steps, event.Op+" "+event.Type)
		}
	}
	said.Explanation, _ = json.Marshal(steps)
	return said, err
}

// What is left of a query, as OPA writes the trees that it has read.
func readCompiled(text []byte) (any, error) {
	said, err := strictly[struct {
		types.CompileResponseV1
		Result types.PartialEvaluationResultV1 `json:"result"`
	}](text)
	left := []string{}
	for _, query := range said.Result.Queries {
		left = append(left, query.String())
	}
	for _, module := range said.Result.Support {
		left = append(left, module.Package.String())
	}
	return left, err
}

// The package of its tree, if that has the rules of its text. Their bodies are not compared:
// OPA tells them as it has compiled them.
func checked(policy types.PolicyV1) (string, error) {
	parsed, err := ast.ParseModule(policy.ID, policy.Raw)
	if err != nil {
		return "", err
	}
	if policy.AST == nil || len(policy.AST.Rules) != len(parsed.Rules) {
		return "", fmt.Errorf("%s: the tree has other rules than the text", policy.ID)
	}
	for i, rule := range parsed.Rules {
		if told := policy.AST.Rules[i].Head.Ref(); !told.Equal(rule.Head.Ref()) {
			return "", fmt.Errorf("%s: %v is not %v", policy.ID, told, rule.Head.Ref())
		}
	}
	return policy.AST.Package.Path.String(), nil
}

func readPolicy(text []byte) (any, error) {
	said, err := strictly[types.PolicyGetResponseV1](text)
	if err != nil {
		return nil, err
	}
	return checked(said.Result)
}

// Their ids, by their packages.
func readPolicies(text []byte) (any, error) {
	said, err := strictly[types.PolicyListResponseV1](text)
	ids := map[string]string{}
	for _, policy := range said.Result {
		name, err := checked(policy)
		if err != nil {
			return nil, err
		}
		ids[name] = policy.ID
	}
	return ids, err
}

// Its code, and the code and row of each cause. OPA's type has these as interfaces,
// into which nothing can be decoded.
func readError(text []byte) (any, error) {
	said, err := strictly[struct {
		types.ErrorV1
		Errors []struct {
			topdown.Error
			Details any // of the compiler's
		} `json:"errors"`
	}](text)
	codes := []string{said.Code}
	for _, cause := range said.Errors {
		codes = append(codes, fmt.Sprint(cause.Code, ":", cause.Location.Row))
	}
	return codes, err
}

func ask(server string, c call) (int, any, error) {
	m := methods[c.Method]
	request, err := m.request(server, c)
	if err != nil {
		return 0, nil, err
	}
	answer, err := client.Do(request)
	if err != nil {
		return 0, nil, err
	}
	defer answer.Body.Close()
	text, err := io.ReadAll(answer.Body)
	if err != nil || len(text) == 0 {
		return answer.StatusCode, nil, err
	}
	if answer.StatusCode >= http.StatusBadRequest && c.Method != "Health" {
		m.read = readError
	}
	said, err := m.read(text)
	if err != nil {
		err = fmt.Errorf("%w, in %s", err, text)
	}
	return answer.StatusCode, said, err
}

func main() {
	calls, answers := json.NewDecoder(os.Stdin), json.NewEncoder(os.Stdout)
	calls.DisallowUnknownFields()
	calls.UseNumber()
	for calls.More() {
		var c call
		if err := calls.Decode(&c); err != nil {
			log.Fatal(err)
		}
		status, said, err := ask(os.Args[1], c)
		if err == nil {
			err = answers.Encode([]any{status, said})
		}
		if err != nil {
			log.Fatalf("%s %s: %v", c.Method, c.Path, err)
		}
	}
}
