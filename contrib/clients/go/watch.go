package regent

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"io"
	"net/url"
	"strings"
	"time"
)

const (
	reconnectDelay    = 100 * time.Millisecond
	maxReconnectDelay = time.Second
)

// The agent sends a line every second. Tests raise the timeout.
var watchTimeout = 5 * time.Second

var (
	errCircuitAdded = errors.New("a circuit was added")
	errWatchTimeout = errors.New("the agent sent nothing for " + watchTimeout.String())
)

// watchLoop keeps the circuits up to date until Close. They fail open while it is disconnected.
func (c *Client) watchLoop() {
	select {
	case <-c.added:
	case <-c.ctx.Done():
		return
	}
	for failures := 0; ; failures++ {
		circuits := snapshot(c, c.circuits)
		err := c.watch(circuits, func() { failures = 0 })
		if err == errCircuitAdded {
			continue
		}
		for _, circuit := range circuits {
			circuit.status.Store(unknownStatus(circuit.status.Load().Settings))
		}
		if !sleep(c.ctx, backoff(reconnectDelay, maxReconnectDelay, failures)) {
			return
		}
		c.warn("cannot watch the agent, so all calls are allowed: url=%s error=%v", c.config.URL, err)
	}
}

// watch supervises one connection, and returns the reason for its end.
func (c *Client) watch(circuits []*Circuit, onLine func()) error {
	ctx, cancel := context.WithCancel(c.ctx)
	defer cancel()
	timer := time.AfterFunc(watchTimeout, cancel)
	defer timer.Stop()
	ended := make(chan error)
	go func() {
		ended <- c.readWatch(ctx, circuits, func() {
			timer.Reset(watchTimeout)
			onLine()
		})
	}()
	select {
	case <-c.added:
		cancel()
		<-ended
		return errCircuitAdded
	case err := <-ended:
		if ctx.Err() != nil {
			return errWatchTimeout
		}
		return err
	}
}

func (c *Client) readWatch(ctx context.Context, circuits []*Circuit, onLine func()) error {
	names := make([]string, len(circuits))
	for i, circuit := range circuits {
		names[i] = escape(circuit.name)
	}
	stream, err := c.open(ctx, "/v1/watch?circuits="+strings.Join(names, ","), nil)
	if err != nil {
		return err
	}
	defer stream.Close()
	lines := bufio.NewScanner(stream)
	lines.Buffer(nil, maxResponseBytes)
	for lines.Scan() {
		if err := c.applyLine(circuits, lines.Bytes()); err != nil {
			return err
		}
		onLine()
	}
	if err := lines.Err(); err != nil {
		return err
	}
	return io.EOF
}

func (c *Client) applyLine(circuits []*Circuit, text []byte) error {
	var line struct{ Circuits map[string]*status }
	if err := json.Unmarshal(text, &line); err != nil {
		return err
	}
	for _, circuit := range circuits {
		status := line.Circuits[circuit.name]
		if status == nil && !circuit.warnedUnknown.Swap(true) {
			c.config.Logf("regent: unknown circuit, so its calls are allowed: circuit=%q", circuit.name)
		}
		circuit.update(status)
	}
	return nil
}

// escape encodes text for a path segment or a query.
func escape(text string) string { return strings.ReplaceAll(url.QueryEscape(text), "+", "%20") }
