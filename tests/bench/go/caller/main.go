// Command caller plays a plan of bench_breakers.py, which describes its input and output, through
// Regent's client, gobreaker or no breaker.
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
	"time"

	"github.com/sony/gobreaker/v2"
	"regent.example/regent"
)

type plan struct {
	Contender, URL               string
	Agents                       []string
	Clients, Tries               int
	Start, Timeout, Pause, Reset float64
	Calls                        []struct {
		At, Draw float64
		Client   int
	}
}

func seconds(s float64) time.Duration { return time.Duration(s * 1e9) }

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
	case "regent":
		circuit := regent.New(regent.Config{URL: p.Agents[index]}).Circuit("payments")
		// A client that failed open would pass the scenarios in which a breaker can only do harm.
		time.AfterFunc(seconds(-p.now()), func() {
			if circuit.Metrics().Source != "agent" {
				log.Fatalf("no state from the agent at %s", p.Agents[index])
			}
		})
		client.Transport = circuit.Transport(client.Transport)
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
	case errors.Is(err, regent.ErrOpen), err == gobreaker.ErrOpenState, err == gobreaker.ErrTooManyRequests:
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
	for _, call := range p.Calls {
		time.Sleep(seconds(call.At - p.now()))
		calls.Go(func() {
			start, url := p.now(), fmt.Sprintf("%s?%f", p.URL, call.Draw)
			err := clients[call.Client](url)
			for try := 1; err != nil && try < p.Tries; try++ {
				time.Sleep(seconds(p.Pause))
				err = clients[call.Client](url)
			}
			fmt.Printf("%f %f %f %s\n", call.At, start, p.now(), result(err))
		})
	}
	calls.Wait()
}
