// Command driver connects the Go client to the conformance suite. See ../../harness.py.
package main

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"log"
	"net"
	"net/http"
	"os"
	"reflect"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"regent.example/regent"
)

type object = map[string]any

type command struct {
	Op, Circuit, URL, Via, Method, Key, Target string
	Count, Concurrency                         int
	Metadata                                   object
}

func (c *command) send(ctx context.Context, transport http.RoundTripper) (int, error) {
	req, err := http.NewRequestWithContext(ctx, c.Method, c.URL, nil)
	if err != nil {
		return 0, err
	}
	resp, err := (&http.Client{Transport: transport}).Do(req)
	if err != nil {
		return 0, err
	}
	defer resp.Body.Close()
	_, err = io.Copy(io.Discard, resp.Body)
	return resp.StatusCode, err
}

func (c *command) call() (int, error) {
	ctx := regent.WithKey(regent.WithMetadata(context.Background(), c.Metadata), c.Key)
	if c.Via != "function" {
		return c.send(ctx, regent.Transport(c.Circuit, nil))
	}
	return regent.Call(ctx, regent.For(c.Circuit), func(ctx context.Context) (int, error) {
		status, err := c.send(ctx, nil)
		if status >= 400 {
			err = errors.New(http.StatusText(status))
		}
		return status, err
	})
}

func result(status int, err error) any {
	switch {
	case err == nil:
		return status
	case errors.Is(err, regent.ErrOpen):
		return "open"
	case errors.Is(err, regent.ErrConcurrencyLimit):
		return "limit"
	case errors.Is(err, context.DeadlineExceeded):
		return "timeout"
	}
	return "error"
}

func (c *command) callAll() []any {
	results := make([]any, c.Count)
	var taken atomic.Int64
	var workers sync.WaitGroup
	for i := 0; i < c.Concurrency; i++ {
		workers.Add(1)
		go func() {
			defer workers.Done()
			for n := taken.Add(1); n <= int64(c.Count); n = taken.Add(1) {
				results[n-1] = result(c.call())
			}
		}()
	}
	workers.Wait()
	return results
}

func respond(w http.ResponseWriter, req *http.Request) {
	ms, _ := strconv.Atoi(req.FormValue("sleep_ms"))
	time.Sleep(time.Duration(ms) * time.Millisecond)
	if status, err := strconv.Atoi(req.FormValue("status")); err == nil {
		w.WriteHeader(status)
	}
}

func (c *command) run() object {
	switch c.Op {
	case "state":
		circuit := regent.For(c.Circuit)
		response := object{"state": circuit.State(), "settings": nil}
		if settings := circuit.Settings(); !reflect.ValueOf(settings).IsZero() {
			response["settings"] = settings
		}
		return response
	case "call":
		return object{"results": c.callAll()}
	case "serve":
		listener, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			log.Fatal(err)
		}
		go http.Serve(listener, regent.Middleware(c.Target, http.HandlerFunc(respond)))
		return object{"port": listener.Addr().(*net.TCPAddr).Port}
	}
	return object{"unsupported": true}
}

func main() {
	defer regent.Close()
	for input := json.NewDecoder(os.Stdin); input.More(); {
		c := command{Count: 1, Concurrency: 1}
		if err := input.Decode(&c); err != nil {
			log.Fatal(err)
		}
		json.NewEncoder(os.Stdout).Encode(c.run())
	}
}
