// Evaluates queries with OPA, for differential testing. Each input line is a
// request:
//
//	{"modules": [TEXT, ...], "version": 0 | 1 | 2, "data": OBJECT,
//	 "evals": [{"query": TEXT, "input": VALUE, "strict": BOOL}, ...]}
//
// Each output line is an array with one string per evaluation: the results as Rego
// terms followed by the printed output, or the error codes. tests/conformance/rego/eval_driver.c is
// the counterpart for Regent's engine, and tests/conformance/rego/differ.py generates the
// requests. The program is built against the OPA release that Regent is compatible
// with.
package main

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"sort"
	"strings"
	"time"

	"github.com/open-policy-agent/opa/v1/ast"
	"github.com/open-policy-agent/opa/v1/rego"
	"github.com/open-policy-agent/opa/v1/storage/inmem"
	"github.com/open-policy-agent/opa/v1/topdown"
	"github.com/open-policy-agent/opa/v1/topdown/print"
	"github.com/open-policy-agent/opa/v1/util"
)

const (
	evalTimeout = 20 * time.Second
	nowNS       = 1700000000123456789 // as in eval_driver.c
)

type eval struct {
	Query  string          `json:"query"`
	Input  json.RawMessage `json:"input"`
	Strict bool            `json:"strict"`
}

type request struct {
	Modules []string        `json:"modules"`
	Version int             `json:"version"`
	Data    json.RawMessage `json:"data"`
	Evals   []eval          `json:"evals"`
	// Unindexed disables rule indexing, so that every rule is evaluated.
	Unindexed bool `json:"unindexed"`
}

type printer struct{ text *strings.Builder }

func (p printer) Print(_ print.Context, text string) error {
	p.text.WriteString("\n" + text)
	return nil
}

// failure formats an error for the response.
func failure(err error) string {
	var list ast.Errors
	var one *ast.Error
	var run *topdown.Error
	switch {
	case errors.As(err, &run):
		return "error " + run.Code
	case errors.As(err, &list):
		codes := []string{}
		for _, e := range list {
			codes = append(codes, e.Code)
		}
		return "error " + strings.Join(codes, " ")
	case errors.As(err, &one):
		return "error " + one.Code
	}
	var several rego.Errors
	if errors.As(err, &several) && len(several) > 0 {
		return failure(several[0])
	}
	return "error other " + err.Error()
}

func value(x any) string {
	if term, ok := x.(*ast.Term); ok {
		return term.Value.String()
	}
	return fmt.Sprint(x)
}

// show formats results: the values of the expressions, then the bindings.
func show(results rego.ResultSet) string {
	out := strings.Builder{}
	for _, r := range results {
		for _, e := range r.Expressions {
			out.WriteString(value(e.Value) + "; ")
		}
		names := []string{}
		for name := range r.Bindings {
			names = append(names, name)
		}
		sort.Strings(names)
		for _, name := range names {
			out.WriteString(name + " = " + value(r.Bindings[name]) + "; ")
		}
		out.WriteString("\n")
	}
	if len(results) == 0 {
		return "undefined"
	}
	return out.String()
}

func parse(text json.RawMessage) (ast.Value, error) {
	var v any
	if err := util.NewJSONDecoder(bytes.NewReader(text)).Decode(&v); err != nil {
		return nil, err
	}
	return ast.InterfaceToValue(v)
}

func evaluate(c *ast.Compiler, r request, e eval) (answer string) {
	defer func() {
		if p := recover(); p != nil {
			answer = "panic " + fmt.Sprint(p)
		}
	}()
	ctx, stop := context.WithTimeout(context.Background(), evalTimeout)
	defer stop()
	printed := &strings.Builder{}
	var data map[string]any
	if err := util.NewJSONDecoder(bytes.NewReader(r.Data)).Decode(&data); err != nil {
		return "data: " + err.Error()
	}
	options := []func(*rego.Rego){
		rego.Compiler(c), rego.Query(e.Query), rego.Store(inmem.NewFromObject(data)),
		rego.StrictBuiltinErrors(e.Strict), rego.EnablePrintStatements(true),
		rego.PrintHook(printer{printed}), rego.Time(time.Unix(0, nowNS)),
		rego.SetRegoVersion(ast.RegoVersion(map[int]ast.RegoVersion{
			0: ast.RegoV0, 1: ast.RegoV1, 2: ast.RegoV2}[r.Version])),
		rego.GenerateJSON(func(t *ast.Term, _ *rego.EvalContext) (any, error) {
			return t, nil
		})}
	if len(e.Input) > 0 {
		input, err := parse(e.Input)
		if err != nil {
			return "input: " + err.Error()
		}
		options = append(options, rego.ParsedInput(input))
	}
	var results rego.ResultSet
	prepared, err := rego.New(options...).PrepareForEval(ctx)
	if err == nil {
		results, err = prepared.Eval(ctx, rego.EvalRuleIndexing(!r.Unindexed),
			rego.EvalTime(time.Unix(0, nowNS)))
	}
	if err != nil {
		answer = failure(err)
	} else {
		answer = show(results)
	}
	return answer + printed.String()
}

func compile(r request) (c *ast.Compiler, answer string) {
	defer func() {
		if p := recover(); p != nil {
			answer = "panic " + fmt.Sprint(p)
		}
	}()
	version := map[int]ast.RegoVersion{0: ast.RegoV0, 1: ast.RegoV1,
		2: ast.RegoV2}[r.Version]
	modules := map[string]*ast.Module{}
	for i, text := range r.Modules {
		name := fmt.Sprintf("%d.rego", i)
		m, err := ast.ParseModuleWithOpts(name, text, ast.ParserOptions{
			RegoVersion: version, ProcessAnnotation: true})
		if err != nil {
			return nil, failure(err)
		}
		modules[name] = m
	}
	c = ast.NewCompiler().WithEnablePrintStatements(true).
		WithUseTypeCheckAnnotations(true).WithDefaultRegoVersion(version)
	if c.Compile(modules); c.Failed() {
		return nil, failure(c.Errors)
	}
	return c, ""
}

func answers(r request) []string {
	list := []string{}
	c, failed := compile(r)
	for _, e := range r.Evals {
		if failed != "" {
			list = append(list, failed)
		} else {
			list = append(list, evaluate(c, r, e))
		}
	}
	return list
}

func main() {
	in := bufio.NewReaderSize(os.Stdin, 1<<20)
	out := bufio.NewWriter(os.Stdout)
	defer out.Flush()
	encoder := json.NewEncoder(out)
	encoder.SetEscapeHTML(false)
	for {
		line, err := in.ReadBytes('\n')
		if len(line) > 0 {
			var r request
			if e := json.Unmarshal(line, &r); e != nil {
				fmt.Fprintln(os.Stderr, e)
				os.Exit(2)
			}
			if e := encoder.Encode(answers(r)); e != nil {
				fmt.Fprintln(os.Stderr, e)
				os.Exit(2)
			}
			out.Flush()
		}
		if err != nil {
			return
		}
	}
}
