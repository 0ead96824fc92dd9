// What gobreaker answers where the rule of src/decision/sim/baseline_breakers.c was asked: a closed
// loop would have gone the same way with the library in it, if all are the same.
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
	did             string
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

// replay returns how many questions there were, and how many answers differ.
func replay(steps []step, agents int) (asked, differ int) {
	var breakers []*gobreaker.TwoStepCircuitBreaker[any]
	for range agents {
		breakers = append(breakers, newRecorded())
	}
	calls := map[int]func(error){}
	now := 0
	for _, s := range steps {
		time.Sleep(time.Duration(s.ms-now) * time.Millisecond)
		now = s.ms
		switch s.did {
		case "let", "denied":
			done, err := breakers[s.agent].Allow()
			asked++
			if (err == nil) != (s.did == "let") {
				differ++
			}
			if err == nil {
				calls[s.call] = done
			}
		default:
			if done := calls[s.call]; done != nil && s.did == "well" {
				done(nil)
			} else if done != nil {
				done(errCall)
			}
			delete(calls, s.call)
		}
	}
	return asked, differ
}

// TestRecorded reads what `bench_loop --steps` wrote.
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
		if _, err := fmt.Sscan(lines.Text(), &s.ms, &s.agent, &s.call, &s.did); err != nil {
			t.Fatal(err)
		}
		steps = append(steps, s)
		agents = max(agents, s.agent+1)
	}
	synctest.Test(t, func(*testing.T) {
		asked, differ := replay(steps, agents)
		fmt.Printf("asked %d\ndiffer %d\n", asked, differ)
	})
}
