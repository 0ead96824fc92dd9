// Command gobreaker measures the per-call overhead of sony/gobreaker, for comparison
// with bench_circuit_check.
//
//	gobreaker THREADS SECONDS
//
// Each thread repeatedly checks one closed breaker and reports the outcome; one call in
// 128 fails. The output is check_report NS, the time per call and thread.
package main

import (
	"errors"
	"fmt"
	"os"
	"runtime"
	"strconv"
	"sync"
	"time"

	"github.com/sony/gobreaker/v2"
)

const (
	threadsMax = 64
	batch      = 1024 // calls per clock read
	failEach   = 128
)

var errCall = errors.New("the call failed")

// calls makes calls until end and returns their number.
func calls(cb *gobreaker.TwoStepCircuitBreaker[any], end time.Time) (int, error) {
	n := 0
	for time.Now().Before(end) {
		for i := range batch {
			done, err := cb.Allow()
			if err != nil {
				return n, err
			}
			if i%failEach == 0 {
				done(errCall)
			} else {
				done(nil)
			}
		}
		n += batch
	}
	return n, nil
}

func run(threads int, seconds float64) error {
	cb := gobreaker.NewTwoStepCircuitBreaker[any](gobreaker.Settings{Name: "payments"})
	counts, faults := make([]int, threads), make([]error, threads)
	begin := time.Now()
	end := begin.Add(time.Duration(seconds * float64(time.Second)))
	var all sync.WaitGroup
	for i := range threads {
		all.Go(func() {
			runtime.LockOSThread()
			counts[i], faults[i] = calls(cb, end)
		})
	}
	all.Wait()
	elapsed, total := time.Since(begin), 0
	for _, n := range counts {
		total += n
	}
	fmt.Printf("check_report %.2f\n", float64(elapsed.Nanoseconds())*float64(threads)/float64(total))
	return errors.Join(faults...)
}

func main() {
	if len(os.Args) != 3 {
		fmt.Fprintln(os.Stderr, "usage: gobreaker THREADS SECONDS")
		os.Exit(2)
	}
	threads, err := strconv.Atoi(os.Args[1])
	seconds, secondsErr := strconv.ParseFloat(os.Args[2], 64)
	if err = errors.Join(err, secondsErr); err == nil && (threads < 1 || threads > threadsMax) {
		err = fmt.Errorf("THREADS must be between 1 and %d", threadsMax)
	}
	if err == nil {
		err = run(threads, seconds)
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "gobreaker:", err)
		os.Exit(1)
	}
}
