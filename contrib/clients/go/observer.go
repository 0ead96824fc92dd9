package regent

import (
	"context"
	"errors"
	"strings"
	"time"
)

// An Observer publishes the calls of a Client as metrics. The module regentotel has one for
// OpenTelemetry. Its methods run concurrently, within the calls, and must not block.
type Observer interface {
	// Attempted receives an attempt that has ended as a "success", a "failure" or "neutral".
	Attempted(ctx context.Context, circuit, outcome string, duration time.Duration)
	// Rejected receives a call that was not made, for the reason "open" or "concurrency_limit".
	Rejected(ctx context.Context, circuit, reason string)
}

// SetObserver replaces the client's observer. Nil removes it.
func (c *Client) SetObserver(observer Observer) { c.observer.Store(&observer) }

// Observer returns the client's observer, or nil.
func (c *Client) Observer() Observer {
	if observer := c.observer.Load(); observer != nil {
		return *observer
	}
	return nil
}

// Metrics returns the current values of the watched circuits by name, without their instances.
func (c *Client) Metrics() map[string]Metrics {
	all := map[string]Metrics{}
	for _, circuit := range snapshot(c, c.circuits) {
		if circuit.expires.Load() == 0 || !strings.Contains(circuit.name, "@") {
			all[circuit.name] = circuit.Metrics()
		}
	}
	return all
}

func (c *circuitState) observeAttempt(ctx context.Context, outcome Outcome, duration time.Duration) {
	if observer := c.client.Observer(); observer != nil {
		defer c.survive("an observer panicked: circuit=%q error=%v")
		if outcome.failed() {
			outcome = "failure"
		}
		observer.Attempted(ctx, c.name, string(outcome), duration)
	}
}

func (c *circuitState) observeRejection(ctx context.Context, err error) {
	if observer := c.client.Observer(); observer != nil {
		defer c.survive("an observer panicked: circuit=%q error=%v")
		reason := "open"
		if errors.Is(err, ErrConcurrencyLimit) {
			reason = "concurrency_limit"
		}
		observer.Rejected(ctx, c.name, reason)
	}
}
