package regent

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"
)

const (
	admitAll     = 100 // percent
	noGeneration = -1
	checkTimeout = time.Second
)

// State is the state of a circuit.
type State string

// The states of a circuit.
const (
	Unknown  State = "unknown" // The agent is absent or lacks the circuit. Calls are allowed.
	Closed   State = "closed"
	Open     State = "open"
	HalfOpen State = "half_open"
)

// The causes of a RejectedError, for errors.Is.
var (
	ErrOpen             = errors.New("circuit is open")
	ErrConcurrencyLimit = errors.New("concurrency limit is reached")
)

// A RejectedError reports that a call was not made.
type RejectedError struct {
	Circuit    string
	Reason     string
	RetryAfter time.Duration // Zero if unknown.
	Err        error         // ErrOpen or ErrConcurrencyLimit.
}

func (e *RejectedError) Error() string {
	text := fmt.Sprintf("regent: call to %s rejected: %v", e.Circuit, e.Err)
	if e.Reason != "" {
		text += ": " + e.Reason
	}
	return text
}

func (e *RejectedError) Unwrap() error { return e.Err }

type contextKey int

const (
	metadataKey contextKey = iota
	callerKey
	noRetriesKey
)

// WithMetadata attaches attributes for which the policy may allow a call through an open circuit.
// The policy sees them as input.request.metadata. The caller must not modify the map afterward.
func WithMetadata(ctx context.Context, metadata map[string]any) context.Context {
	return context.WithValue(ctx, metadataKey, metadata)
}

// WithKey attaches a key, such as a user ID. A circuit that admits only a share of the calls
// treats all calls with the same key alike.
func WithKey(ctx context.Context, key string) context.Context {
	return context.WithValue(ctx, callerKey, key)
}

// WithoutRetries disables retries for all calls that use the returned context.
func WithoutRetries(ctx context.Context) context.Context {
	return context.WithValue(ctx, noRetriesKey, true)
}

// status is the agent's view of a circuit. It is immutable once stored.
type status struct {
	State      State
	Generation int64
	Admit      float64
	Probe      bool
	Allow      bool         // Set only in the response to a check.
	RetryAfter Milliseconds `json:"retry_after_ms"`
	Reason     string
	Settings   Settings
}

func unknownStatus(settings Settings) *status {
	return &status{State: Unknown, Generation: noGeneration, Admit: admitAll, Settings: settings}
}

// A Circuit guards the calls to one dependency. It is safe for concurrent use.
type Circuit struct {
	*circuitState
	classify func(error) Outcome
}

// circuitState is shared by the Circuits that differ only in their classifier.
type circuitState struct {
	client        *Client
	name          string
	status        atomic.Pointer[status]
	ready         chan struct{}
	readyOnce     sync.Once
	warnedUnknown atomic.Bool
	inFlight      atomic.Int64
	credit        atomic.Uint64 // The sum of Admit over all calls, in thousandths of a percent.
	probing       atomic.Bool
	probeDenied   atomic.Pointer[status] // The status under which the agent last denied a probe.
	budget        retryWindow
	reports       buffer
}

func newCircuit(client *Client, name string) *Circuit {
	c := &Circuit{
		circuitState: &circuitState{client: client, name: name, ready: make(chan struct{})},
		classify:     classifyError,
	}
	c.status.Store(unknownStatus(Settings{}))
	return c
}

// update stores a line of the watch. Nil means that the circuit does not exist.
func (c *Circuit) update(s *status) {
	if s == nil {
		s = unknownStatus(Settings{})
	}
	c.status.Store(s)
	c.readyOnce.Do(func() { close(c.ready) })
}

// State returns the circuit's current state.
func (c *Circuit) State() State { return c.status.Load().State }

// Settings returns the last settings that the agent sent. The caller must not modify them.
func (c *Circuit) Settings() Settings { return c.status.Load().Settings }

// Ready waits until the agent has answered for this circuit, or ctx ends. Calls before that are
// allowed and have no settings.
func (c *Circuit) Ready(ctx context.Context) error {
	select {
	case <-c.ready:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// A permit allows one attempt.
type permit struct {
	generation int64
	fromAgent  bool // The agent has counted the attempt, and waits for its outcome.
}

func (c *Circuit) admit(ctx context.Context, s *status) (permit, error) {
	if s.Admit >= admitAll {
		return permit{generation: s.Generation}, nil
	}
	if answer := c.check(ctx, s); answer != nil {
		if answer.Allow {
			return permit{generation: answer.Generation, fromAgent: true}, nil
		}
		return permit{}, c.openError(answer)
	}
	// Admitting a call whenever the sum passes a multiple of 100% spaces the calls evenly.
	if share := uint64(s.Admit * 1000); c.credit.Add(share)%(admitAll*1000) < share {
		return permit{generation: s.Generation}, nil
	}
	c.reports.addRejected()
	return permit{}, c.openError(s)
}

func (c *Circuit) openError(s *status) error {
	return &RejectedError{Circuit: c.name, Reason: s.Reason, RetryAfter: s.RetryAfter.Duration(), Err: ErrOpen}
}

// check returns the agent's decision on a call, or nil if the client has to decide.
func (c *Circuit) check(ctx context.Context, s *status) *status {
	metadata, _ := ctx.Value(metadataKey).(map[string]any)
	key, _ := ctx.Value(callerKey).(string)
	if len(metadata) > 0 || key != "" && s.Admit > 0 {
		return c.requestCheck(ctx, metadata, key)
	}
	if !s.Probe || c.probeDenied.Load() == s || c.probing.Swap(true) {
		return nil
	}
	defer c.probing.Store(false)
	answer := c.requestCheck(ctx, nil, key)
	if answer == nil || !answer.Allow {
		c.probeDenied.Store(s)
	}
	return answer
}

func (c *Circuit) requestCheck(ctx context.Context, metadata map[string]any, key string) *status {
	path := "/v1/circuits/" + escape(c.name)
	var body any
	if len(metadata) > 0 {
		fields := map[string]any{"request": map[string]any{"metadata": metadata}}
		if key != "" {
			fields["key"] = key
		}
		path, body = path+"/check", fields
	} else if key != "" {
		path += "?key=" + escape(key)
	}
	answer := &status{Generation: noGeneration}
	if err := c.client.request(ctx, checkTimeout, path, body, answer); err != nil {
		c.client.warn("cannot check a call with the agent: circuit=%q error=%v", c.name, err)
		return nil
	}
	return answer
}
