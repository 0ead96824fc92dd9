// Checks histories of tests/chaos with Porcupine, as a cross-check of
// linearizability.py. Each file has one operation per line. Prints `good` or `bad` for
// each file.
package main

import (
	"bufio"
	"encoding/json"
	"fmt"
	"math"
	"os"

	"github.com/anishathalye/porcupine"
)

// op is an operation as linearizability.py writes it. The model represents null as -1.
type op struct {
	Key      string
	Kind     string
	Begin    int64
	End      *int64
	Value    *int64
	Expected *int64
	Outcome  string
}

func number(n *int64) int64 {
	if n == nil {
		return -1
	}
	return *n
}

func step(state, input, _ any) (bool, any) {
	now, o := state.(int64), input.(op)
	switch {
	case o.Kind == "read":
		return now == number(o.Value), now
	case o.Kind == "write":
		return true, number(o.Value)
	case o.Outcome == "conflict":
		return now != number(o.Expected), now
	case now == number(o.Expected):
		return true, number(o.Value)
	}
	// A swap with an unknown outcome may have failed.
	return o.End == nil, now
}

// partition splits the history by key. An operation that never returned may take effect
// after all others, where no read observes it.
func partition(history []porcupine.Operation) [][]porcupine.Operation {
	keys := map[string][]porcupine.Operation{}
	for _, o := range history {
		key := o.Input.(op).Key
		keys[key] = append(keys[key], o)
	}
	var parts [][]porcupine.Operation
	for _, part := range keys {
		parts = append(parts, part)
	}
	return parts
}

func load(path string) ([]porcupine.Operation, error) {
	file, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	var history []porcupine.Operation
	lines := bufio.NewScanner(file)
	for lines.Scan() {
		var o op
		if err := json.Unmarshal(lines.Bytes(), &o); err != nil {
			return nil, err
		}
		end := int64(math.MaxInt64)
		if o.End != nil {
			end = *o.End
		} else if o.Kind == "read" {
			continue
		}
		history = append(history, porcupine.Operation{
			ClientId: len(history), Input: o, Call: o.Begin, Return: end})
	}
	return history, lines.Err()
}

func main() {
	model := porcupine.Model{
		Partition: partition,
		Init:      func() any { return int64(-1) },
		Step:      step,
	}
	for _, path := range os.Args[1:] {
		history, err := load(path)
		if err != nil {
			fmt.Fprintln(os.Stderr, path+":", err)
			os.Exit(2)
		}
		verdict := "bad"
		if porcupine.CheckOperations(model, history) {
			verdict = "good"
		}
		fmt.Println(verdict, path)
	}
}
