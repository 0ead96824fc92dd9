// Runs scripted failure sequences through ten clients with one gobreaker each.
// tests/bench/circuits/bench_breaker_sequences.c describes the input and output. Time is virtual
// (testing/synctest).
package sequences

import (
	"bufio"
	"errors"
	"fmt"
	"os"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/sony/gobreaker/v2"
)

const (
	clients  = 10
	badShare = 0.1
	// These match Regent's defaults, scaled to one of ten clients.
	window   = 30 * time.Second
	bucket   = time.Second
	openTime = 5 * time.Second
	minCalls = 10
	probes   = 5 // successes needed to close
)

var errCall = errors.New("failed")

type segment struct {
	seconds                      int
	rate, failing, slow, outlier float64
}

type client struct {
	breaker                *gobreaker.TwoStepCircuitBreaker[any]
	pending, failing, slow float64
}

type stats struct{ opened, probes, bad, rejected int }

func newClient(i int) *client {
	return &client{
		pending: float64(i) / clients,
		breaker: gobreaker.NewTwoStepCircuitBreaker[any](gobreaker.Settings{
			MaxRequests:  probes,
			Interval:     window,
			BucketPeriod: bucket,
			Timeout:      openTime,
			ReadyToTrip: func(c gobreaker.Counts) bool {
				return c.Requests >= minCalls &&
					float64(c.TotalFailures) >= badShare*float64(c.Requests)
			},
		}),
	}
}

func accumulate(pending *float64, share float64) bool {
	*pending += share
	if *pending < 1 {
		return false
	}
	*pending--
	return true
}

// second makes one second's calls and reports whether any was rejected.
func (c *client) second(s segment, failing float64, f *stats) bool {
	anyRejected := false
	for c.pending += s.rate / clients; c.pending >= 1; c.pending-- {
		fails, slow := accumulate(&c.failing, failing), accumulate(&c.slow, s.slow)
		half := c.breaker.State() == gobreaker.StateHalfOpen
		done, err := c.breaker.Allow()
		if err != nil {
			anyRejected = true
			if !fails && !slow {
				f.rejected++
			}
			continue
		}
		if half {
			f.probes++
		}
		if fails || slow {
			f.bad++
		}
		if fails {
			done(errCall)
		} else {
			done(nil)
		}
	}
	return anyRejected
}

func simulate(segments []segment) stats {
	f := stats{opened: -1}
	var all []*client
	for i := range clients {
		all = append(all, newClient(i))
	}
	now, bad := 0, -1
	for _, s := range segments {
		if bad < 0 && (s.failing > badShare || s.slow > badShare ||
			s.outlier > badShare) {
			bad = now
		}
		for range s.seconds {
			rejecting := 0
			for i, c := range all {
				failing := s.failing
				if i == 0 && s.outlier > 0 {
					failing = s.outlier
				}
				if c.second(s, failing, &f) {
					rejecting++
				}
			}
			if f.opened < 0 && rejecting*2 >= clients {
				f.opened = now - max(bad, 0)
			}
			now++
			time.Sleep(time.Second)
		}
	}
	return f
}

func parse(words []string) (segments []segment, err error) {
	for _, word := range words {
		parts := append(strings.Split(word, ":"), "0")
		var n [5]float64
		for i := range n {
			if n[i], err = strconv.ParseFloat(parts[i], 64); err != nil {
				return nil, err
			}
		}
		segments = append(segments, segment{int(n[0]), n[1], n[2], n[3], n[4]})
	}
	return segments, nil
}

func TestSequences(t *testing.T) {
	file, err := os.Open(os.Getenv("SEQUENCES"))
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	for lines := bufio.NewScanner(file); lines.Scan(); {
		words := strings.Fields(lines.Text())
		if len(words) < 2 || strings.HasPrefix(words[0], "#") {
			continue
		}
		segments, err := parse(words[1:])
		if err != nil {
			t.Fatal(err)
		}
		synctest.Test(t, func(*testing.T) {
			f := simulate(segments)
			fmt.Printf("%s opened %d probes %d bad %d rejected %d\n",
				words[0], f.opened, f.probes, f.bad, f.rejected)
		})
	}
}
