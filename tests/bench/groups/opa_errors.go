// Reports OPA's compile errors, for differential testing. Each input line is a
// request:
//
//	{"modules": [TEXT, ...], "version": 0 | 1 | 2, "strict": BOOL}
//
// Each output line is the list of errors, with code, row, col and text. The modules
// are named 0.rego, 1.rego and so on. The program is built against the OPA release
// that Regent is compatible with; Regent's build does not need it.
package main

import (
	"bufio"
	"encoding/json"
	"fmt"
	"os"
	"strings"

	"github.com/open-policy-agent/opa/v1/ast"
)

type request struct {
	Modules []string `json:"modules"`
	Version int      `json:"version"`
	Strict  bool     `json:"strict"`
}

type finding struct {
	Code string `json:"code"`
	File string `json:"file"`
	Row  int    `json:"row"`
	Col  int    `json:"col"`
	Text string `json:"text"`
}

func findings(errs ast.Errors) []finding {
	list := []finding{}
	for _, e := range errs {
		f := finding{Code: e.Code, Text: e.Message}
		if e.Location != nil {
			f.File, f.Row, f.Col = e.Location.File, e.Location.Row, e.Location.Col
		}
		if e.Details != nil {
			f.Text += "\n" + strings.Join(e.Details.Lines(), "\n")
		}
		list = append(list, f)
	}
	return list
}

func check(r request) (list []finding) {
	defer func() {
		if p := recover(); p != nil {
			list = []finding{{Code: "panic", Text: fmt.Sprint(p)}}
		}
	}()
	opts := ast.ParserOptions{RegoVersion: map[int]ast.RegoVersion{
		0: ast.RegoV0, 1: ast.RegoV1, 2: ast.RegoV2}[r.Version]}
	modules := map[string]*ast.Module{}
	broken := ast.Errors{}
	for i, text := range r.Modules {
		name := fmt.Sprintf("%d.rego", i)
		opts.ProcessAnnotation = true
		m, err := ast.ParseModuleWithOpts(name, text, opts)
		if err != nil {
			errs, ok := err.(ast.Errors)
			if !ok {
				return []finding{{Code: "other", Text: err.Error()}}
			}
			broken = append(broken, errs...)
		}
		if m != nil {
			modules[name] = m
		}
	}
	if len(broken) > 0 {
		return findings(broken)
	}
	c := ast.NewCompiler().SetErrorLimit(ast.CompileErrorLimitDefault).
		WithStrict(r.Strict).WithEnablePrintStatements(true).
		WithUseTypeCheckAnnotations(true).WithDefaultRegoVersion(opts.RegoVersion)
	c.Compile(modules)
	return findings(c.Errors)
}

func main() {
	in := bufio.NewReaderSize(os.Stdin, 1<<20)
	out := bufio.NewWriter(os.Stdout)
	defer out.Flush()
	for {
		line, err := in.ReadBytes('\n')
		if len(line) > 0 {
			var r request
			if e := json.Unmarshal(line, &r); e != nil {
				fmt.Fprintln(os.Stderr, e)
				os.Exit(2)
			}
			text, _ := json.Marshal(check(r))
			out.Write(append(text, '\n'))
		}
		if err != nil {
			return
		}
	}
}
