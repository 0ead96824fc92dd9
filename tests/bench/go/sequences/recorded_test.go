// Validates the gobreaker model in tests/unit/decision/sim/baseline_breakers.c by replaying its
// recorded calls against the real library. If all decisions match, the library would
// have produced the same simulation.
package sequences

import (
	"bufio"
	"fmt"
	"os"
	"testing"
	"testing/synctest"
	"time"

	"github.com/sony/gobreaker/v2"
)

type step struct {
	ms, agent, call int
	kind            string
}

func newRecorded() *gobreaker.TwoStepCircuitBreaker[any] {
	return gobreaker.NewTwoStepCircuitBreaker[any](gobreaker.Settings{
		MaxRequests:  1,
		Interval:     10 * time.Second,
		BucketPeriod: time.Second,
		Timeout:      5 * time.Second,
		ReadyToTrip: func(c gobreaker.Counts) bool {
			return c.Requests >= 20 && c.TotalFailures*2 >= c.Requests
		},
	})
}

// replay returns the number of admission checks and of decisions that differ.
func replay(steps []step, agents int) (checks, differ int) {
	var breakers []*gobreaker.TwoStepCircuitBreaker[any]
	for range agents {
		breakers = append(breakers, newRecorded())
	}
	calls := map[int]func(error){}
	now := 0
	for _, s := range steps {
		time.Sleep(time.Duration(s.ms-now) * time.Millisecond)
		now = s.ms
		switch s.kind {
		case "admitted", "rejected":
			done, err := breakers[s.agent].Allow()
			checks++
			if (err == nil) != (s.kind == "admitted") {
				differ++
			}
			if err == nil {
				calls[s.call] = done
			}
		default:
			if done := calls[s.call]; done != nil && s.kind == "succeeded" {
				done(nil)
			} else if done != nil {
				done(errCall)
			}
			delete(calls, s.call)
		}
	}
	return checks, differ
}

// TestRecorded replays the output of `bench_closed_loop --steps`.
func TestRecorded(t *testing.T) {
	var steps []step
	agents := 0
	file, err := os.Open(os.Getenv("RECORDED"))
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	for lines := bufio.NewScanner(file); lines.Scan(); {
		var s step
		if _, err := fmt.Sscan(lines.Text(), &s.ms, &s.agent, &s.call, &s.kind); err != nil {
			t.Fatal(err)
		}
		steps = append(steps, s)
		agents = max(agents, s.agent+1)
	}
	synctest.Test(t, func(*testing.T) {
		checks, differ := replay(steps, agents)
		fmt.Printf("checks %d\ndiffer %d\n", checks, differ)
	})
}
