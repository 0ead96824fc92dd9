// Command overhead prints the nanoseconds per call of an empty function through the closed circuit
// "payments" of the agent at REGENT_AGENT_URL, and through gobreaker.
package main

import (
	"context"
	"fmt"
	"log"
	"slices"
	"time"

	"github.com/sony/gobreaker/v2"
	"regent.example/regent"
)

const rounds, calls = 201, 10000

type contender struct {
	name string
	call func() (int, error)
	ns   []float64
}

//go:noinline
func work(context.Context) (int, error) { return 1, nil }

func main() {
	defer regent.Close()
	ctx, circuit := context.Background(), regent.For("payments")
	startup, cancel := context.WithTimeout(ctx, 30*time.Second)
	defer cancel()
	if err := circuit.Ready(startup); err != nil || circuit.State() != regent.Closed ||
		circuit.Metrics().Source != "agent" {
		log.Fatalf("the circuit is not closed by the agent: %+v", circuit.Metrics())
	}
	breaker := gobreaker.NewCircuitBreaker[int](gobreaker.Settings{})
	contenders := []*contender{
		{name: "regent", call: func() (int, error) { return regent.Call(ctx, circuit, work) }},
		{name: "gobreaker", call: func() (int, error) {
			return breaker.Execute(func() (int, error) { return work(ctx) })
		}},
	}
	// gobreaker leaves the timeout to its caller.
	if timeout := circuit.Settings().Timeout.Duration(); timeout > 0 {
		contenders = append(contenders, &contender{name: "gobreaker_with_timeout", call: func() (int, error) {
			ctx, cancel := context.WithTimeout(ctx, timeout)
			defer cancel()
			return breaker.Execute(func() (int, error) { return work(ctx) })
		}})
	}
	for range rounds {
		for _, c := range contenders {
			start := time.Now()
			for range calls {
				if _, err := c.call(); err != nil {
					log.Fatal(err)
				}
			}
			c.ns = append(c.ns, float64(time.Since(start))/calls)
		}
	}
	for _, c := range contenders {
		slices.Sort(c.ns)
		fmt.Printf("%s %.1f\n", c.name, c.ns[rounds/2])
	}
}
