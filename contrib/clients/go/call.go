package regent

import (
	"context"
	"errors"
	"fmt"
	"net"
	"sync"
	"time"
)

// An Outcome classifies an attempt. The failures are also the conditions in Retries.On.
type Outcome string

// The outcomes of an attempt. All but the first two are failures.
const (
	Success        Outcome = "success"
	Neutral        Outcome = "neutral"         // It says nothing about the dependency's health.
	Failure        Outcome = "error"           // A transport error, or an error of a function.
	ConnectFailure Outcome = "connect_failure" // Nothing was sent.
	Timeout        Outcome = "timeout"
	GatewayError   Outcome = "gateway_error" // 502 to 504.
	ServerError    Outcome = "5xx"
	Overload       Outcome = "overload" // 429, or 5xx with Retry-After.
)

func (o Outcome) failed() bool { return o != Success && o != Neutral }

func classifyError(err error) Outcome {
	var netErr net.Error
	if errors.As(err, &netErr) && netErr.Timeout() {
		return Timeout
	}
	return Failure
}

// WithClassifier returns the same circuit with another classification of errors for Do and Call.
// For example, classify may return Success for "not found". It is not called for a nil error.
func (c *Circuit) WithClassifier(classify func(error) Outcome) *Circuit {
	return &Circuit{circuitState: c.circuitState, classify: classify}
}

// Do calls fn if the circuit admits it, and retries as the settings say. It returns a
// *RejectedError or the last error of fn. Timeouts take effect through the context that fn
// receives. A panic counts as a failure and propagates.
func (c *Circuit) Do(ctx context.Context, fn func(context.Context) error) error {
	var last error
	held, err := c.run(ctx, func(ctx context.Context) attemptResult {
		if last = fn(ctx); last != nil {
			return attemptResult{Outcome: c.classify(last)}
		}
		return attemptResult{Outcome: Success}
	})
	if err != nil {
		return err
	}
	held.release()
	return last
}

// Call is like Circuit.Do, for a function that returns a value.
func Call[T any](ctx context.Context, c *Circuit, fn func(context.Context) (T, error)) (T, error) {
	var value T
	err := c.Do(ctx, func(ctx context.Context) (err error) {
		value, err = fn(ctx)
		return err
	})
	return value, err
}

// An attemptResult has what decides about a retry.
type attemptResult struct {
	Outcome       Outcome
	RetryAfter    time.Duration // The least delay before a retry.
	NonIdempotent bool          // A retry needs ConnectFailure or Retries.NonIdempotent.
	Final         bool          // The attempt cannot be repeated.
}

// Allow admits an operation of unbounded length, such as a stream. No settings apply, and the
// operation does not count as hanging. The caller must call report; only the first call counts.
func (c *Circuit) Allow(ctx context.Context) (report func(Outcome, time.Duration), err error) {
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	p, err := c.admit(ctx, c.status.Load())
	if err != nil {
		return nil, err
	}
	var once sync.Once
	return func(outcome Outcome, latency time.Duration) {
		once.Do(func() {
			c.reportStart(p)
			c.reportEnd(p, outcome, latency, false)
		})
	}, nil
}

// resources are what a call holds until its response has been consumed.
type resources struct {
	circuit                   *Circuit
	cancelCall, cancelAttempt context.CancelFunc
}

func (r *resources) release() {
	r.releaseAttempt()
	if r.cancelCall != nil {
		r.cancelCall()
	}
	r.circuit.inFlight.Add(-1)
}

func (r *resources) releaseAttempt() {
	if r.cancelAttempt != nil {
		r.cancelAttempt()
	}
}

// run makes the attempts of one call. Unless it fails, the caller must release the resources.
func (c *Circuit) run(ctx context.Context, fn func(context.Context) attemptResult) (resources, error) {
	// The dependency is not to blame for a deadline that passed before the call.
	if err := ctx.Err(); err != nil {
		return resources{}, err
	}
	s := c.status.Load()
	held, handedOver := resources{circuit: c}, false
	defer func() {
		if !handedOver {
			held.release()
		}
	}()
	// The limit comes first, so that no probe is granted to a call that cannot use it.
	if n, limit := c.inFlight.Add(1), s.Settings.MaxConcurrency; limit > 0 && n > limit {
		return resources{}, c.rejectExcess(s)
	}
	p, err := c.admit(ctx, s)
	if err != nil {
		return resources{}, err
	}
	if timeout := s.Settings.Timeout; timeout > 0 {
		ctx, held.cancelCall = context.WithTimeout(ctx, timeout.Duration())
	}
	start, retries := monotonic(), s.Settings.Retries
	if retries != nil {
		c.budget.addCall(start)
	}
	for n := 0; ; n++ {
		attemptCtx := ctx
		if retries != nil && retries.PerTryTimeout > 0 {
			attemptCtx, held.cancelAttempt = context.WithTimeout(ctx, retries.PerTryTimeout.Duration())
		}
		again := false
		if result := c.attempt(attemptCtx, fn, p, start, n > 0); result.Outcome.failed() {
			p, again = c.awaitRetry(ctx, &s.Settings, result, n)
		}
		if !again {
			handedOver = true
			return held, nil
		}
		held.releaseAttempt()
		start = monotonic()
	}
}

func (c *Circuit) rejectExcess(s *status) error {
	c.reports.addRejected()
	if s.Admit == 0 {
		return c.openError(s)
	}
	reason := fmt.Sprintf("max_concurrency is %d", s.Settings.MaxConcurrency)
	return &RejectedError{Circuit: c.name, Reason: reason, Err: ErrConcurrencyLimit}
}

func (c *Circuit) attempt(ctx context.Context, fn func(context.Context) attemptResult, p permit,
	start time.Duration, retry bool) (result attemptResult) {
	c.reportStart(p)
	result.Outcome = Failure // This remains if fn panics.
	defer func() { c.reportEnd(p, result.Outcome, monotonic()-start, retry) }()
	result = fn(ctx)
	if result.Outcome.failed() {
		if err := ctx.Err(); err == context.Canceled {
			result.Outcome = Neutral
		} else if err != nil && result.Outcome == Failure {
			result.Outcome = Timeout
		}
	}
	return result
}

func (c *Circuit) reportStart(p permit) {
	if !p.fromAgent {
		c.reports.addStarted(p.generation)
	}
}

func (c *Circuit) reportEnd(p permit, outcome Outcome, duration time.Duration, retry bool) {
	c.reports.addOutcome(p.generation, outcome, duration, retry)
	if p.fromAgent || outcome.failed() {
		c.client.urgent.notify()
	}
}
