// Command caller plays a plan of bench_breakers.py, which describes its input and output, through
// Regent's client with or without an agent, gobreaker, a Vegas limiter or no breaker.
package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log"
	"net/http"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"github.com/platinummonkey/go-concurrency-limits/limit"
	"github.com/sony/gobreaker/v2"
	"regent.example/regent"
)

type plan struct {
	Contender                    string
	Agents, URLs                 []string
	Clients, Tries, Workers      int
	Start, Timeout, Pause, Reset float64
	Calls                        []struct {
		At, Draw float64
		Client   int
	}
}

func seconds(s float64) time.Duration { return time.Duration(s * 1e9) }

var errLimit = errors.New("limit reached")

// withVegas limits the calls of get as Netflix's SimpleLimiter does, which samples every call.
func withVegas(get func(string) error) func(string) error {
	vegas := limit.NewDefaultVegasLimit("payments", nil, nil)
	var inFlight atomic.Int64
	return func(url string) error {
		n, start := int(inFlight.Add(1)), time.Now()
		defer inFlight.Add(-1)
		if n > vegas.EstimatedLimit() {
			return errLimit
		}
		err := get(url)
		if dropped := errors.Is(err, context.DeadlineExceeded); err == nil || dropped {
			vegas.OnSample(start.UnixNano(), time.Since(start).Nanoseconds(), n, dropped)
		}
		return err
	}
}

// newClient returns a function that makes one attempt, with its own breaker and connections.
func (p *plan) newClient(index int) func(url string) error {
	var protocols http.Protocols
	protocols.SetUnencryptedHTTP2(true)
	client := &http.Client{Transport: &http.Transport{Protocols: &protocols}}
	get := func(url string) error {
		ctx, cancel := context.WithTimeout(context.Background(), seconds(p.Timeout))
		defer cancel()
		req, err := http.NewRequestWithContext(ctx, "GET", url, nil)
		if err != nil {
			log.Fatal(err)
		}
		resp, err := client.Do(req)
		if err != nil {
			return err
		}
		resp.Body.Close()
		if resp.StatusCode != http.StatusOK {
			return errors.New(resp.Status)
		}
		return nil
	}
	switch p.Contender {
	case "client":
		client.Transport = regent.NewLocal(nil).Circuit("payments").Transport(client.Transport)
	case "regent":
		circuit := regent.New(regent.Config{URL: p.Agents[index]}).Circuit("payments")
		// A client that failed open would pass the scenarios in which a breaker can only do harm.
		time.AfterFunc(seconds(-p.now()), func() {
			if circuit.Metrics().Source != "agent" {
				log.Fatalf("no state from the agent at %s", p.Agents[index])
			}
		})
		client.Transport = circuit.Transport(client.Transport)
	case "vegas":
		return withVegas(get)
	case "gobreaker":
		breaker := gobreaker.NewCircuitBreaker[any](gobreaker.Settings{Timeout: seconds(p.Reset)})
		return func(url string) error {
			_, err := breaker.Execute(func() (any, error) { return nil, get(url) })
			return err
		}
	}
	return get
}

func (p *plan) now() float64 { return float64(time.Now().UnixMicro())/1e6 - p.Start }

func result(err error) string {
	switch {
	case err == nil:
		return "ok"
	case errors.Is(err, regent.ErrOpen), errors.Is(err, regent.ErrConcurrencyLimit), err == errLimit,
		err == gobreaker.ErrOpenState, err == gobreaker.ErrTooManyRequests:
		return "rejected"
	}
	return "failed"
}

func main() {
	fmt.Println("ready")
	var p plan
	if err := json.NewDecoder(os.Stdin).Decode(&p); err != nil {
		log.Fatal(err)
	}
	var clients []func(string) error
	for i := range p.Clients {
		clients = append(clients, p.newClient(i))
	}
	var calls sync.WaitGroup
	if p.Workers == 0 {
		p.Workers = len(p.Calls)
	}
	busy := make(chan struct{}, p.Workers)
	for i, call := range p.Calls {
		time.Sleep(seconds(call.At - p.now()))
		busy <- struct{}{}
		calls.Go(func() {
			defer func() { <-busy }()
			// A caller that can choose takes the instances in turn, and skips a rejected one.
			attempt := func() (err error) {
				for k := range p.URLs {
					err = clients[call.Client](fmt.Sprintf("%s?%f,%d", p.URLs[(i+k)%len(p.URLs)], call.Draw, call.Client))
					if result(err) != "rejected" {
						break
					}
				}
				return err
			}
			start := p.now()
			last, err := start, attempt()
			for try := 1; err != nil && try < p.Tries; try++ {
				time.Sleep(seconds(p.Pause))
				last = p.now()
				err = attempt()
			}
			fmt.Printf("%f %f %f %s %f %d\n", call.At, start, p.now(), result(err), last, call.Client)
		})
	}
	calls.Wait()
}
