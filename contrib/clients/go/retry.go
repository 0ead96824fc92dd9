package regent

import (
	"context"
	"math"
	"math/rand/v2"
	"slices"
	"sync"
	"time"
)

const (
	budgetWindow  = 10 * time.Second
	budgetSlots   = 40
	maxRetryAfter = 10 * time.Second
)

// awaitRetry decides whether to repeat a failed attempt, the nth from 0, and waits for the backoff.
func (c *Circuit) awaitRetry(ctx context.Context, s *Settings, v verdict, n int, deadline time.Duration) bool {
	r := s.Retries
	if r == nil || s.RetryBudget == nil || n >= r.Max || !r.covers(v) || ctx.Err() != nil {
		return false
	}
	delay := v.retryAfter + backoff(r.Backoff.Duration(), r.MaxBackoff.Duration(), n)
	if own, ok := ctx.Deadline(); ok && time.Until(own) <= delay || deadline != 0 && deadline-monotonic() <= delay {
		return false
	}
	return c.mayRetry() && c.budget.addRetry(s.RetryBudget, monotonic()) && sleep(ctx, delay) && c.mayRetry()
}

func (c *circuitState) mayRetry() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	s := c.status.Load()
	return s.Admit >= admitAll && s.Limit == 0 && c.breaker.closed() && c.forced != Open
}

func (r *Retries) covers(v verdict) bool {
	if v.final || v.retryAfter > maxRetryAfter {
		return false
	}
	return slices.Contains(r.On, v.outcome) || v.outcome == GatewayError && slices.Contains(r.On, ServerError)
}

// backoff returns the nth delay, from 0, of an exponential backoff with full jitter.
func backoff(base, limit time.Duration, n int) time.Duration {
	ceiling := min(math.Ldexp(float64(base), n), float64(limit))
	return time.Duration(ceiling * rand.Float64())
}

// retryWindow counts calls and retries in a sliding window.
type retryWindow struct {
	mu    sync.Mutex
	slots [budgetSlots]retrySlot
}

type retrySlot struct{ tick, calls, retries int64 }

func (w *retryWindow) slot(now time.Duration) *retrySlot {
	tick := int64(now / (budgetWindow / budgetSlots))
	slot := &w.slots[tick%budgetSlots]
	if slot.tick < tick {
		*slot = retrySlot{tick: tick}
	}
	return slot
}

func (w *retryWindow) addCall(now time.Duration) {
	w.mu.Lock()
	w.slot(now).calls++
	w.mu.Unlock()
}

// addRetry counts a retry and returns true if the budget allows one.
func (w *retryWindow) addRetry(budget *RetryBudget, now time.Duration) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	current := w.slot(now)
	var calls, retries int64
	for _, slot := range w.slots {
		if current.tick-slot.tick < budgetSlots {
			calls += slot.calls
			retries += slot.retries
		}
	}
	allowed := max(budget.Ratio*float64(calls), budget.MinPerSecond*budgetWindow.Seconds())
	if float64(retries+1) > allowed {
		return false
	}
	current.retries++
	return true
}
