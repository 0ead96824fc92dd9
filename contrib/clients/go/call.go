package regent

import (
	"context"
	"errors"
	"net/http"
	"sync/atomic"
	"time"
)

// Do calls fn on this goroutine if the circuit admits it. It returns a *RejectedError or the last
// error of fn. A panic counts as a failure and propagates.
//
// Timeouts take effect through the context that fn receives, which it must also pass to nested
// calls. That context ends when fn returns, with or without a timeout, so that no setting changes
// how long rows or a transaction remain usable.
func (c *Circuit) Do(ctx context.Context, fn func(context.Context) error) error {
	_, err := Call(ctx, c, func(ctx context.Context) (any, error) { return nil, fn(ctx) })
	return err
}

// Call is like Circuit.Do, for a function that returns a value. An *http.Response is classified by
// its status, and keeps the context until its body is closed. A channel or an iterator is refused
// with ErrLazyResult.
func Call[T any](ctx context.Context, c *Circuit, fn func(context.Context) (T, error)) (T, error) {
	return CallWithFallback(ctx, c, fn, nil)
}

// CallWithFallback is like Call. If the call is rejected, or its last attempt fails with an error,
// it returns the result of fallback instead. That does not change the outcome.
func CallWithFallback[T any](ctx context.Context, c *Circuit, fn func(context.Context) (T, error),
	fallback func(error) (T, error)) (value T, err error) {
	if err := c.refuseLazy(value); err != nil { // Unless T is an interface, fn need not run.
		return value, err
	}
	var resp *http.Response
	last, v, refusal := c.run(ctx, "", func(a *attempt) verdict {
		discard(resp)
		value, err = fn(a)
		resp, _ = any(value).(*http.Response)
		if err == nil {
			if err = c.refuseLazy(value); err != nil {
				return verdict{outcome: Neutral}
			}
		}
		v := judge(a, value, err)
		v.final = v.final || !c.retry
		return v
	})
	if refusal != nil {
		err = refusal
	} else if hasBody(resp) {
		resp.Body = &body{ReadCloser: resp.Body, attempt: last, ended: true}
	} else {
		last.cancel()
	}
	if fallback != nil && err != nil && (refusal == nil && v.outcome.failed() ||
		errors.Is(refusal, ErrOpen) || errors.Is(refusal, ErrConcurrencyLimit)) {
		return fallback(err)
	}
	return value, err
}

// An attempt is also the context of its function, through which nested calls find it.
type attempt struct {
	context.Context
	cancel          context.CancelFunc
	timer           *time.Timer // The deadline of what may be a stream.
	flow            *flow       // Set at the first byte of a stream.
	circuit         *Circuit
	parent          context.Context
	outer           *attempt // Set in a nested call.
	permit          permit
	instance        string
	start, deadline time.Duration // A deadline of 0 means none.
	http, retry     bool
	running         atomic.Bool
	nested          atomic.Pointer[verdict] // Of the last nested call.
}

func (a *attempt) Value(key any) any {
	if key == attemptKey || key == a.circuit.circuitState {
		return a
	}
	return a.Context.Value(key)
}

func (a *attempt) late() bool { return a.deadline != 0 && monotonic() >= a.deadline }

// run makes the attempts of one call. An HTTP request has a host. Unless run fails, the caller must
// cancel the last attempt, and finish and leave it if the verdict is pending.
func (c *Circuit) run(ctx context.Context, host string, fn func(*attempt) verdict) (*attempt, verdict, error) {
	a := &attempt{circuit: c, parent: ctx, instance: host, http: host != ""}
	settings, err := a.enter()
	if err != nil {
		return nil, verdict{}, err
	}
	var v verdict
	defer func() {
		if !v.pending {
			a.leave()
		}
	}()
	a.start = monotonic()
	deadline, retries := earlier(0, a.start, settings.Timeout), settings.Retries
	if a.outer != nil {
		deadline = a.outer.deadline
	} else if retries != nil {
		c.budget.addCall(a.start)
	}
	for n := 0; ; n++ {
		if a.deadline = deadline; retries != nil {
			a.deadline = earlier(deadline, a.start, retries.PerTryTimeout)
		}
		if v = a.try(fn); !v.outcome.failed() || !c.awaitRetry(ctx, &settings, v, n, deadline) {
			return a, v, nil
		}
		a.cancel()
		a = &attempt{circuit: c, parent: ctx, instance: host, http: a.http, retry: true, start: monotonic(),
			permit: permit{subject: c.circuitState, generation: c.status.Load().Generation}}
	}
}

// earlier returns the earlier of deadline and start+timeout. Either of them can be 0 for none.
func earlier(deadline, start time.Duration, timeout Milliseconds) time.Duration {
	if end := start + timeout.Duration(); timeout > 0 && (deadline == 0 || end < deadline) {
		return end
	}
	return deadline
}

// enter admits the call whose first attempt is a, and returns its settings.
func (a *attempt) enter() (settings Settings, err error) {
	c, ctx := a.circuit, a.parent
	if outer, ok := ctx.Value(c.circuitState).(*attempt); ok && outer.running.Load() {
		if a.outer = outer; a.instance == "" {
			a.instance = outer.instance
		}
		return settings, ctx.Err()
	}
	c.awaitState(ctx)
	if err := ctx.Err(); err != nil { // The dependency is not to blame for that.
		return settings, err
	}
	if a.http && len(c.list) == 0 {
		err = c.admitHost(a.instance)
	}
	for again := err == nil; again; again = err == errOvertaken {
		if a.permit, err = c.admit(ctx); err != nil {
			break
		}
		s := c.status.Load()
		settings = c.effective(s.Settings)
		limit := settings.MaxConcurrency
		if s.Limit > 0 && (limit == 0 || s.Limit < limit) {
			limit = s.Limit
		}
		err = c.acquire(a.permit, limit)
	}
	if err != nil {
		c.rejected.Add(1)
		c.observeRejection(ctx, err)
	}
	return settings, err
}

// leave ends the call whose last attempt is a.
func (a *attempt) leave() {
	if a.outer == nil {
		a.circuit.inFlight.Add(-1)
	}
}

func (a *attempt) try(fn func(*attempt) verdict) (v verdict) {
	a.choose()
	a.reportStart()
	if a.deadline != 0 && !a.http && !a.circuit.opensStream {
		a.Context, a.cancel = context.WithDeadline(a.parent, epoch.Add(a.deadline))
	} else if a.Context, a.cancel = context.WithCancel(a.parent); a.deadline != 0 {
		timer, cancel := time.AfterFunc(a.deadline-monotonic(), a.cancel), a.cancel
		a.timer, a.cancel = timer, func() { timer.Stop(); cancel() }
	}
	a.running.Store(true)
	defer func() {
		a.running.Store(false)
		if v.outcome == Undecided { // fn panicked.
			v.outcome = Failure
			a.cancel()
		}
		if !v.pending {
			a.finish(v, monotonic()-a.start)
		}
	}()
	return fn(a)
}

func (a *attempt) reportStart() {
	if p := a.permit; a.outer == nil && !p.fromAgent && p.subject.watched {
		p.subject.reports.addStarted(p.generation, a.allowed())
	}
}

// allowed returns the time from the attempt's start to its earliest deadline, or 0 without one.
func (a *attempt) allowed() time.Duration {
	deadline := a.deadline
	if own, ok := a.parent.Deadline(); ok && (deadline == 0 || own.Sub(epoch) < deadline) {
		deadline = own.Sub(epoch)
	}
	return max(deadline-a.start, 0)
}

// finish counts and reports the attempt.
func (a *attempt) finish(v verdict, duration time.Duration) {
	if a.outer == nil {
		a.circuit.observeAttempt(a.parent, v.outcome, duration)
	}
	if a.circuit.record(a, v) {
		v.outcome = Neutral
	}
	if a.outer != nil {
		a.outer.nested.Store(new(v))
	} else if a.flow.isNews(v.outcome) {
		a.permit.report(v, duration, a.retry)
	}
}
