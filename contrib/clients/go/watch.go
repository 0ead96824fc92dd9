package regent

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/url"
	"strings"
	"time"
)

const (
	reconnectDelay    = 100 * time.Millisecond
	maxReconnectDelay = time.Second
	firstLineWait     = time.Second
)

// The agent sends a line every second. Tests raise the timeout.
var watchTimeout = 5 * time.Second

var (
	errCircuitAdded = errors.New("a circuit was added")
	errWatchTimeout = errors.New("the agent sent nothing for " + watchTimeout.String())
)

// awaitState lets a circuit's first calls wait for its first line.
func (c *circuitState) awaitState(ctx context.Context) {
	select {
	case <-c.ready:
		return
	default:
	}
	absent := *c.client.absent.Load()
	select {
	case <-absent:
		return
	default:
	}
	c.waitUntil.CompareAndSwap(0, int64(monotonic()+firstLineWait))
	until := time.Duration(c.waitUntil.Load())
	wait := until - monotonic()
	if wait <= 0 {
		return
	}
	if deadline, ok := ctx.Deadline(); ok {
		wait = min(wait, time.Until(deadline)/2)
	}
	select {
	case <-c.ready:
	case <-absent:
	case <-ctx.Done():
	case <-time.After(wait):
		if monotonic() >= until {
			c.client.setAbsent(true)
		}
	}
}

// setAbsent ends and prevents waits for the agent, or allows them again.
func (c *Client) setAbsent(absent bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	current := *c.absent.Load()
	select {
	case <-current:
		if !absent {
			next := make(signal)
			c.absent.Store(&next)
		}
	default:
		if absent {
			close(current)
		}
	}
}

// watchLoop keeps the circuits up to date until Close.
func (c *Client) watchLoop() {
	defer c.setAbsent(true)
	select {
	case <-c.added:
	case <-c.ctx.Done():
		return
	}
	for failures := 0; ; failures++ {
		circuits := snapshot(c, c.circuits)
		err := c.watch(circuits, func() { failures = 0; c.setAbsent(false) })
		if err == errCircuitAdded {
			continue
		}
		for _, circuit := range snapshot(c, c.circuits) {
			circuit.store(circuit.status.Load().lapsed())
		}
		c.setAbsent(true)
		if !sleep(c.ctx, backoff(reconnectDelay, maxReconnectDelay, failures)) {
			return
		}
		c.warn("cannot watch the agent, so local breakers decide: url=%s error=%v", c.config.URL, err)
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
		if isSnapshot, err := c.applyLine(circuits, lines.Bytes()); err != nil {
			return err
		} else if isSnapshot {
			onLine()
		}
	}
	if err := lines.Err(); err != nil {
		return err
	}
	return io.EOF
}

// applyLine stores a snapshot. Any other line is a notification of a later agent, and is ignored.
func (c *Client) applyLine(circuits []*Circuit, text []byte) (isSnapshot bool, err error) {
	var line struct{ Circuits map[string]json.RawMessage }
	if err := json.Unmarshal(text, &line); err != nil || line.Circuits == nil {
		return false, err
	}
	for _, circuit := range circuits {
		status, err := parseEntry(line.Circuits[circuit.name])
		if err != nil {
			if !circuit.warnedUnusable.Swap(true) {
				c.config.Logf("regent: cannot use the agent's entry, so the local breaker decides; "+
					"upgrade this library: circuit=%q error=%v", circuit.name, err)
			}
			circuit.store(circuit.status.Load().lapsed())
			circuit.markReady()
			continue
		}
		if status == nil && circuit.expires.Load() == 0 && !circuit.warnedUnknown.Swap(true) {
			c.config.Logf("regent: unknown circuit, so its local breaker decides: circuit=%q", circuit.name)
		}
		circuit.update(status)
	}
	return true, nil
}

// parseEntry returns nil for an unknown circuit, and an error if this version cannot use the entry.
func parseEntry(text json.RawMessage) (s *status, err error) {
	if text != nil {
		err = json.Unmarshal(text, &s)
	}
	if err == nil && s != nil && s.State != Closed && s.State != Open && s.State != HalfOpen {
		err = fmt.Errorf("unknown state %q", s.State)
	}
	return s, err
}

// escape encodes text for a path segment or a query.
func escape(text string) string { return strings.ReplaceAll(url.QueryEscape(text), "+", "%20") }
