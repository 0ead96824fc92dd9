package regent

import (
	"context"
	"encoding/json"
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
	maxChanges   = 1024 // That wait for a slow listener.

	outageWait = time.Minute // An outage adds this to the wait of a tripped breaker.
)

// State is the state of a circuit.
type State string

// The states of a circuit.
const (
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
	attemptKey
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

// status is the agent's view of a circuit. It is immutable once stored.
type status struct {
	State              State
	Generation         int64
	Admit              float64
	Probe              bool
	Allow              bool         // Set only in the response to a check.
	RetryAfter         Milliseconds `json:"retry_after_ms"`
	Reason             string
	Settings           Settings
	Limit              int64
	Breaker            tuning
	Outage             bool // The circuit is open only because other processes have tripped.
	Passive, Instances bool
	known              bool // It is a snapshot.
}

// UnmarshalJSON keeps an entry without admit from rejecting every call.
func (s *status) UnmarshalJSON(text []byte) error {
	type fields status
	s.State, s.Admit, s.Breaker = Closed, admitAll, defaultTuning
	return json.Unmarshal(text, (*fields)(s))
}

// A decision is the response to a check.
type decision status

// UnmarshalJSON keeps a response without allow from rejecting the call.
func (d *decision) UnmarshalJSON(text []byte) error {
	var required struct{ Allow *bool }
	if json.Unmarshal(text, &required) != nil || required.Allow == nil {
		return errors.New("the response has no decision")
	}
	return (*status)(d).UnmarshalJSON(text)
}

// lapsed returns what remains of s without a snapshot.
func (s *status) lapsed() *status {
	return &status{Generation: noGeneration, Admit: admitAll, Settings: s.Settings, Passive: s.Passive, Breaker: s.Breaker}
}

var noSnapshot = (&status{Breaker: defaultTuning}).lapsed()

// circuitState is shared by the Circuits with one name.
type circuitState struct {
	client             *Client
	name               string
	watched            bool                   // The agent is asked about it, and gets its reports.
	expires            atomic.Int64           // When a host or an instance leaves the watch; 0 if the code has named it.
	status             atomic.Pointer[status] // Stored under mu.
	ready              chan struct{}          // Closed at the first line.
	readyOnce          sync.Once
	waitUntil          atomic.Int64 // For the first line.
	warnedUnknown      atomic.Bool
	warnedUnusable     atomic.Bool
	inFlight, rejected atomic.Int64
	rotation           atomic.Uint64
	credit             atomic.Uint64 // The sum of Admit over all calls, in thousandths of a percent.
	probing            atomic.Bool
	probeDenied        atomic.Pointer[status] // The status under which the agent last denied a probe.
	budget             retryWindow
	reports            buffer

	mu            sync.Mutex
	breaker       breaker
	instances     lru[breaker]
	forced, state State
	counts        Metrics
	listeners     []func(from, to State)
	changes       [][2]State // The first is being announced.
}

func newCircuit(client *Client, name string, watched bool) *Circuit {
	c := &circuitState{client: client, name: name, watched: watched, state: Closed, ready: make(chan struct{})}
	c.store(noSnapshot)
	if !watched {
		c.update(nil)
	}
	return &Circuit{circuitState: c}
}

// update stores a line of the watch. Nil means that the circuit does not exist.
func (c *circuitState) update(s *status) {
	if s == nil {
		s = noSnapshot
	} else {
		s.known = true
	}
	c.store(s)
	c.markReady()
}

// markReady ends the wait for the first line.
func (c *circuitState) markReady() { c.readyOnce.Do(func() { close(c.ready) }) }

func (c *circuitState) store(s *status) {
	c.mu.Lock()
	defer c.unlock()
	if c.status.Store(s); s.Passive || s.Breaker != c.breaker.tuning {
		c.breaker.reset(s.Breaker)
	}
}

// unlock ends a change under c.mu, and announces a new state.
func (c *circuitState) unlock() {
	defer c.mu.Unlock()
	state := Closed
	if s := c.status.Load(); c.forced != "" {
		state = c.forced
	} else if !c.breaker.closed() {
		state = c.breaker.tripped
	} else if s.known {
		state = s.State
	}
	if n := len(c.changes); state != c.state && len(c.listeners) > 0 {
		if n == maxChanges {
			c.changes[n-1][1] = state
		} else if c.changes = append(c.changes, [2]State{c.state, state}); n == 0 {
			go c.announce()
		}
	}
	c.state = state
}

func (c *circuitState) announce() {
	c.mu.Lock()
	defer c.mu.Unlock()
	for ; len(c.changes) > 0; c.changes = c.changes[1:] {
		change, listeners, full := c.changes[0], c.listeners, len(c.changes) == maxChanges
		c.mu.Unlock()
		if full {
			c.client.warn("a listener is slow, so state changes are merged: circuit=%q", c.name)
		}
		for _, listener := range listeners {
			func() {
				defer c.survive("a listener panicked: circuit=%q error=%v")
				listener(change[0], change[1])
			}()
		}
		c.mu.Lock()
	}
}

// OnStateChange adds a listener. Listeners run one at a time, in order, on another goroutine.
func (c *Circuit) OnStateChange(listener func(from, to State)) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.listeners = append(c.listeners, listener)
}

// Force holds the circuit Open or Closed in this process, whatever the outcomes and the agent say.
// The empty state releases it.
func (c *Circuit) Force(state State) {
	if state != Open && state != Closed && state != "" {
		panic("regent: cannot force the state " + state)
	}
	c.mu.Lock()
	defer c.unlock()
	c.forced = state
	c.breaker.reset(c.breaker.tuning)
}

// Metrics describe a circuit in this process.
type Metrics struct {
	State                        State
	Source                       string // "agent" while the agent supplies the state, or else "local".
	InFlight                     int64  // Calls that have not ended.
	Successes, Failures, Neutral int64  // Attempts.
	Retries                      int64  // Attempts that were not the first of their call.
	Rejected                     int64  // Calls that were not made.
}

// Metrics returns the current values.
func (c *Circuit) Metrics() Metrics {
	c.mu.Lock()
	defer c.mu.Unlock()
	m := c.counts
	m.State, m.Source, m.InFlight, m.Rejected = c.state, "local", c.inFlight.Load(), c.rejected.Load()
	if c.status.Load().known {
		m.Source = "agent"
	}
	return m
}

// State returns the circuit's current state.
func (c *Circuit) State() State { return c.Metrics().State }

// Settings returns the last settings that the agent sent. The caller must not modify them.
func (c *Circuit) Settings() Settings { return c.status.Load().Settings }

// Ready waits until the agent has answered for this circuit, or ctx ends. Without it, the first
// calls wait for up to a second.
func (c *Circuit) Ready(ctx context.Context) error {
	select {
	case <-c.ready:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// record feeds an attempt to the metrics and the local breakers. It returns true if the agent must
// get a neutral outcome instead.
func (c *circuitState) record(a *attempt, v verdict) (hidden bool) {
	ignored := v.outcome == Neutral
	feed := func(b *breaker, failed bool) {
		if failed {
			b.failure(c.client.clock(), v.retryAfter, a.flow != nil)
		} else {
			b.success()
		}
	}
	c.mu.Lock()
	defer c.unlock()
	if a.flow != nil {
		for _, b := range a.flow.breakers {
			b.streams--
		}
	}
	if v.outcome.failed() && a.flow.isOutdated(&c.breaker) {
		ignored, hidden = true, true
	}
	if !ignored && a.instance != "" && (a.outer == nil || a.outer.instance != a.instance) {
		b := c.instance(a.instance)
		// Without a list, an ejection rejects calls, which one caller's answers must not cause.
		feed(b, v.outcome.failed() && (len(a.circuit.list) != 0 || !v.answered()))
		ignored, hidden = c.isolated(a, b)
		ignored = ignored && !v.answered()
	}
	if a.outer != nil {
		return false
	}
	if s := c.status.Load(); !ignored && c.forced == "" && !s.Passive && s.Breaker.Failures > 0 {
		a.permit.urgent = a.permit.urgent || !c.breaker.closed()
		feed(&c.breaker, v.outcome.failed() && !v.answered())
	}
	switch v.outcome {
	case Success:
		c.counts.Successes++
	case Neutral:
		c.counts.Neutral++
	default:
		c.counts.Failures++
	}
	if a.retry {
		c.counts.Retries++
	}
	return hidden
}

// A permit allows one attempt.
type permit struct {
	subject    *circuitState // Under whose name it is reported.
	generation int64
	fromAgent  bool // The agent has counted the attempt, and waits for its outcome.
	exception  bool // The policy lets it pass the local breaker.
	urgent     bool // Its outcome can end an outage or close the local breaker.
}

func (p permit) report(v verdict, duration time.Duration, retry bool) {
	if p.subject.watched {
		p.subject.reports.addOutcome(p.generation, v, duration, retry)
		if p.fromAgent || p.urgent || v.outcome.failed() {
			p.subject.client.urgent.notify()
		}
	}
}

// tripped says whether failures have opened the local breaker.
func (c *circuitState) tripped() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return !c.breaker.closed()
}

// admit decides about a call, apart from the concurrency limit. See also acquire.
func (c *circuitState) admit(ctx context.Context) (permit, error) {
	var denial *status
	c.mu.Lock()
	s, forced, b := c.status.Load(), c.forced, c.breaker
	c.mu.Unlock()
	p := permit{subject: c, generation: s.Generation}
	switch {
	case forced == Open:
		denial = &status{Reason: "forced open by the program"}
	case forced == Closed:
	case b.rejects(c.client.clock):
		denial = &status{Reason: "recent calls of this process failed",
			RetryAfter: Milliseconds(b.until-c.client.clock()) / 1e6}
		if metadata, key := describe(ctx); len(metadata) > 0 && s.known {
			if answer := c.requestCheck(ctx, metadata, key, true); answer != nil {
				if p.generation, p.fromAgent = answer.Generation, true; answer.Allow {
					p.exception, denial = true, nil
				}
			}
		}
	case s.Outage && s.Admit < admitAll && (b.closed() || c.client.clock() >= b.until+outageWait):
		p.generation, p.urgent = noGeneration, true
	default:
		p, denial = c.decide(ctx, s)
	}
	if denial == nil {
		return p, nil
	}
	if !p.fromAgent {
		c.reports.addRejected()
	}
	return p, &RejectedError{c.name, denial.Reason, denial.RetryAfter.Duration(), ErrOpen}
}

// decide applies a snapshot. It returns a status only for a denial.
func (c *circuitState) decide(ctx context.Context, s *status) (permit, *status) {
	p := permit{subject: c, generation: s.Generation}
	if s.Admit >= admitAll {
		return p, nil
	}
	if answer := c.check(ctx, s); answer != nil {
		if p.generation, p.fromAgent = answer.Generation, true; answer.Allow {
			return p, nil
		}
		return p, answer
	}
	// Admitting a call whenever the sum passes a multiple of 100% spaces the calls evenly.
	if share := uint64(s.Admit * 1000); c.credit.Add(share)%(admitAll*1000) < share {
		return p, nil
	}
	return p, s
}

// errOvertaken means that concurrent calls have taken what admit saw, so that it must decide again.
var errOvertaken = errors.New("another call was admitted first")

// acquire counts an admitted call as in flight, unless that exceeds a limit above 0. Only such a
// call uses up the local breaker's probe.
func (c *circuitState) acquire(p permit, limit int64) error {
	c.mu.Lock()
	defer c.unlock()
	fits := limit <= 0 || c.inFlight.Load() < limit
	if fits && (p.exception || c.breaker.admit(c.client.clock)) {
		c.inFlight.Add(1)
		return nil
	}
	if p.fromAgent {
		p.report(verdict{outcome: Neutral}, 0, false) // This frees a probe permit.
	}
	if fits {
		return errOvertaken
	}
	c.reports.addRejected()
	return &RejectedError{Circuit: c.name, Reason: fmt.Sprintf("the limit is %d", limit), Err: ErrConcurrencyLimit}
}

// describe returns the values of WithMetadata and WithKey.
func describe(ctx context.Context) (metadata map[string]any, key string) {
	metadata, _ = ctx.Value(metadataKey).(map[string]any)
	key, _ = ctx.Value(callerKey).(string)
	return metadata, key
}

// check returns the agent's decision on a call, or nil if the client has to decide.
func (c *circuitState) check(ctx context.Context, s *status) *status {
	metadata, key := describe(ctx)
	if len(metadata) > 0 || key != "" && s.Admit > 0 {
		return c.requestCheck(ctx, metadata, key, false)
	}
	if !s.Probe || c.probeDenied.Load() == s || c.probing.Swap(true) {
		return nil
	}
	defer c.probing.Store(false)
	answer := c.requestCheck(ctx, nil, key, false)
	if answer == nil || !answer.Allow {
		c.probeDenied.Store(s)
	}
	return answer
}

func (c *circuitState) requestCheck(ctx context.Context, metadata map[string]any, key string, tripped bool) *status {
	path := "/v1/circuits/" + escape(c.name)
	var body any
	if len(metadata) > 0 {
		fields := map[string]any{"request": map[string]any{"metadata": metadata}}
		if key != "" {
			fields["key"] = key
		}
		if tripped {
			fields["tripped"] = true
		}
		path, body = path+"/check", fields
	} else if key != "" {
		path += "?key=" + escape(key)
	}
	answer := &status{Generation: noGeneration}
	if err := c.client.request(ctx, checkTimeout, path, body, (*decision)(answer)); err != nil {
		if ctx.Err() == nil {
			c.client.warn("cannot check a call with the agent: circuit=%q error=%v", c.name, err)
		}
		return nil
	}
	return answer
}
