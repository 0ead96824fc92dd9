// Command opa measures OPA's evaluation time, for comparison with bench_eval.
//
//	opa POLICY.rego QUERY INPUTS [DATA]            prints decoded NS and json NS
//	opa --results POLICY.rego QUERY INPUTS [DATA]  prints one result per line
//
// decoded is the time from an AST input to an AST result, without conversion. json is
// the time from JSON text to JSON text. The best round counts. Times are process CPU
// time, which includes garbage collection.
package main

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"os"
	"syscall"

	"github.com/open-policy-agent/opa/v1/ast"
	"github.com/open-policy-agent/opa/v1/rego"
	"github.com/open-policy-agent/opa/v1/storage/inmem"
	"github.com/open-policy-agent/opa/v1/util"
)

const (
	rounds     = 7
	durationNs = 1e9 // after which no further round starts
	lineMax    = 1 << 20
)

type bench struct {
	raw    rego.PreparedEvalQuery // returns AST terms
	query  rego.PreparedEvalQuery
	lines  [][]byte
	inputs []ast.Value
}

// prepare compiles the query. args holds the policy, query, inputs and optional data.
func prepare(args []string) (b bench, err error) {
	module, err := os.ReadFile(args[0])
	if err != nil {
		return b, err
	}
	data := map[string]any{}
	if len(args) == 4 {
		text, err := os.ReadFile(args[3])
		if err == nil {
			err = util.UnmarshalJSON(text, &data)
		}
		if err != nil {
			return b, err
		}
	}
	ctx := context.Background()
	options := []func(*rego.Rego){rego.Query(args[1]), rego.Module(args[0], string(module)),
		rego.Store(inmem.NewFromObject(data))}
	if b.query, err = rego.New(options...).PrepareForEval(ctx); err != nil {
		return b, err
	}
	keep := rego.GenerateJSON(func(t *ast.Term, _ *rego.EvalContext) (any, error) {
		return t, nil
	})
	b.raw, err = rego.New(append(options, keep)...).PrepareForEval(ctx)
	return b, err
}

func (b *bench) read(path string) error {
	file, err := os.Open(path)
	if err != nil {
		return err
	}
	defer file.Close()
	scanner := bufio.NewScanner(file)
	scanner.Buffer(nil, lineMax)
	for scanner.Scan() {
		line := bytes.Clone(scanner.Bytes())
		input, err := ast.ValueFromReader(bytes.NewReader(line))
		if err != nil {
			return err
		}
		b.lines = append(b.lines, line)
		b.inputs = append(b.inputs, input)
	}
	return scanner.Err()
}

func (b *bench) decoded(i int) error {
	results, err := b.raw.Eval(context.Background(), rego.EvalParsedInput(b.inputs[i]))
	if err == nil && len(results) == 0 {
		err = fmt.Errorf("no result")
	}
	return err
}

func (b *bench) result(i int) ([]byte, error) {
	input, err := ast.ValueFromReader(bytes.NewReader(b.lines[i]))
	if err != nil {
		return nil, err
	}
	results, err := b.query.Eval(context.Background(), rego.EvalParsedInput(input))
	if err != nil {
		return nil, err
	}
	if len(results) == 0 {
		return nil, fmt.Errorf("no result")
	}
	return json.Marshal(results[0].Expressions[0].Value)
}

func (b *bench) json(i int) error {
	_, err := b.result(i)
	return err
}

func (b *bench) write() error {
	out := bufio.NewWriter(os.Stdout)
	for i := range b.inputs {
		text, err := b.result(i)
		if err != nil {
			return fmt.Errorf("input %d: %w", i+1, err)
		}
		out.Write(append(text, '\n'))
	}
	return out.Flush()
}

// cpuTime returns the process's CPU time in nanoseconds.
func cpuTime() int64 {
	var u syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &u); err != nil {
		panic(err)
	}
	return u.Utime.Nano() + u.Stime.Nano()
}

func (b *bench) measure(name string, once func(int) error) error {
	best, end := int64(-1), cpuTime()+durationNs
	for round := 0; round < rounds && cpuTime() < end; round++ {
		begin := cpuTime()
		for i := range b.inputs {
			if err := once(i); err != nil {
				return fmt.Errorf("input %d: %w", i+1, err)
			}
		}
		if elapsed := cpuTime() - begin; best < 0 || elapsed < best {
			best = elapsed
		}
	}
	fmt.Printf("%s %.0f\n", name, float64(best)/float64(len(b.inputs)))
	return nil
}

func run(args []string, results bool) error {
	b, err := prepare(args)
	if err == nil {
		err = b.read(args[2])
	}
	if err == nil && results {
		return b.write()
	}
	if err == nil {
		err = b.measure("decoded", b.decoded)
	}
	if err == nil {
		err = b.measure("json", b.json)
	}
	return err
}

func main() {
	args := os.Args[1:]
	results := len(args) > 0 && args[0] == "--results"
	if results {
		args = args[1:]
	}
	if len(args) != 3 && len(args) != 4 {
		fmt.Fprintln(os.Stderr, "usage: opa [--results] POLICY.rego QUERY INPUTS [DATA]")
		os.Exit(2)
	}
	if err := run(args, results); err != nil {
		fmt.Fprintln(os.Stderr, "opa:", err)
		os.Exit(1)
	}
}
