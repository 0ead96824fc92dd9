// Client for OPA's REST API on net/http. It is not an OPA SDK, but it encodes requests
// with OPA's own types and decodes responses strictly into them.
//
// The argument is the server's URL. Each input line is a call. Each output line has the
// status and the decoded response.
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
	Method   string // a key of methods
	Path     string // appended to the method's path
	Params   map[string]string
	Input    *any   // the input, or the data to write
	Text     string // a query or a policy
	Unknowns *[]string
	Patch    []types.PatchV1
}

type method struct {
	verb, path string
	body       func(call) any // nil for no body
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
		decoded := m.body(c)
		var isText bool
		if body, isText = decoded.([]byte); !isText {
			body, _ = json.Marshal(decoded) // cannot fail: it was decoded from JSON
		}
	}
	params := url.Values{}
	for name, value := range c.Params {
		params.Set(name, value)
	}
	return http.NewRequest(m.verb, server+m.path+c.Path+"?"+params.Encode(),
		bytes.NewReader(body))
}

// Responses.

func decodeStrict[T any](text []byte) (T, error) {
	var value T
	decoder := json.NewDecoder(bytes.NewReader(text))
	decoder.DisallowUnknownFields()
	decoder.UseNumber()
	err := decoder.Decode(&value)
	return value, err
}

func read[T any](text []byte) (any, error) { return decodeStrict[T](text) }

// readData rejects unknown fields, which DataResponseV1 collects in Metadata. It reduces
// an explanation to its enter and note events.
func readData(text []byte) (any, error) {
	decoded, err := decodeStrict[types.DataResponseV1](text)
	if err == nil && len(decoded.Metadata) > 0 {
		err = fmt.Errorf("unknown members: %v", decoded.Metadata)
	}
	if err != nil || decoded.Explanation == nil {
		return decoded, err
	}
	events, err := decodeStrict[types.TraceV1Raw](decoded.Explanation)
	steps := []string{}
	for _, event := range events {
		if event.Op == "note" || event.Op == "enter" {
			steps = append(steps, event.Op+" "+event.Type)
		}
	}
	decoded.Explanation, _ = json.Marshal(steps)
	return decoded, err
}

// readCompiled returns the residual queries and support packages as OPA prints them.
func readCompiled(text []byte) (any, error) {
	decoded, err := decodeStrict[struct {
		types.CompileResponseV1
		Result types.PartialEvaluationResultV1 `json:"result"`
	}](text)
	residual := []string{}
	for _, query := range decoded.Result.Queries {
		residual = append(residual, query.String())
	}
	for _, module := range decoded.Result.Support {
		residual = append(residual, module.Package.String())
	}
	return residual, err
}

// checkPolicy verifies that the AST has the rules of the source, and returns its
// package. Rule bodies are not compared, because OPA returns them compiled.
func checkPolicy(policy types.PolicyV1) (string, error) {
	parsed, err := ast.ParseModule(policy.ID, policy.Raw)
	if err != nil {
		return "", err
	}
	if policy.AST == nil || len(policy.AST.Rules) != len(parsed.Rules) {
		return "", fmt.Errorf("%s: the AST and the source have different rules", policy.ID)
	}
	for i, rule := range parsed.Rules {
		if ref := policy.AST.Rules[i].Head.Ref(); !ref.Equal(rule.Head.Ref()) {
			return "", fmt.Errorf("%s: %v is not %v", policy.ID, ref, rule.Head.Ref())
		}
	}
	return policy.AST.Package.Path.String(), nil
}

func readPolicy(text []byte) (any, error) {
	decoded, err := decodeStrict[types.PolicyGetResponseV1](text)
	if err != nil {
		return nil, err
	}
	return checkPolicy(decoded.Result)
}

// readPolicies returns the policy IDs by package.
func readPolicies(text []byte) (any, error) {
	decoded, err := decodeStrict[types.PolicyListResponseV1](text)
	ids := map[string]string{}
	for _, policy := range decoded.Result {
		name, err := checkPolicy(policy)
		if err != nil {
			return nil, err
		}
		ids[name] = policy.ID
	}
	return ids, err
}

// readError returns the error code, and the code and row of each cause. OPA's type
// declares the causes as interfaces, which cannot be decoded.
func readError(text []byte) (any, error) {
	decoded, err := decodeStrict[struct {
		types.ErrorV1
		Errors []struct {
			topdown.Error
			Details any // set by the compiler
		} `json:"errors"`
	}](text)
	codes := []string{decoded.Code}
	for _, cause := range decoded.Errors {
		codes = append(codes, fmt.Sprint(cause.Code, ":", cause.Location.Row))
	}
	return codes, err
}

func send(server string, c call) (int, any, error) {
	m := methods[c.Method]
	request, err := m.request(server, c)
	if err != nil {
		return 0, nil, err
	}
	response, err := client.Do(request)
	if err != nil {
		return 0, nil, err
	}
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	if err != nil || len(text) == 0 {
		return response.StatusCode, nil, err
	}
	if response.StatusCode >= http.StatusBadRequest && c.Method != "Health" {
		m.read = readError
	}
	decoded, err := m.read(text)
	if err != nil {
		err = fmt.Errorf("%w, in %s", err, text)
	}
	return response.StatusCode, decoded, err
}

func main() {
	calls, results := json.NewDecoder(os.Stdin), json.NewEncoder(os.Stdout)
	calls.DisallowUnknownFields()
	calls.UseNumber()
	for calls.More() {
		var c call
		if err := calls.Decode(&c); err != nil {
			log.Fatal(err)
		}
		status, decoded, err := send(os.Args[1], c)
		if err == nil {
			err = results.Encode([]any{status, decoded})
		}
		if err != nil {
			log.Fatalf("%s %s: %v", c.Method, c.Path, err)
		}
	}
}
