package regent

import (
	"container/list"
	"time"
)

// The constants of the local breaker, from the clients' README.
const (
	noiseUnit = 100
	maxNoise  = 14500
)

// A tuning is the field "breaker" of a snapshot.
type tuning struct {
	Failures int          // The shortest run that opens the breaker. 0 turns it off.
	Wait     Milliseconds `json:"wait_ms"`
	MaxWait  Milliseconds `json:"max_wait_ms"`
}

var defaultTuning = tuning{Failures: 5, Wait: 250, MaxWait: 5000}

// A breaker opens on a run of failures that is improbable after the failures before it.
type breaker struct {
	tuning
	tripped     State // Empty while it is closed.
	run, noise  int
	trips       int  // How often it has opened.
	streams     int  // Those that are open. A reset keeps them.
	breaks      int  // The streams that broke since the last success.
	broken      bool // The last failure was that of a stream, after its first byte.
	wait, until time.Duration
	called      time.Duration // The last call to a host.
}

func (b *breaker) closed() bool { return b.tripped == "" }

// rejects says whether admit would fail. It does not use up the probe.
func (b *breaker) rejects(clock func() time.Duration) bool { return !b.closed() && clock() < b.until }

func (b *breaker) admit(clock func() time.Duration) bool {
	if b.closed() {
		return true
	}
	now := clock()
	if now < b.until {
		return false
	}
	b.tripped, b.wait = HalfOpen, min(2*b.wait, b.MaxWait.Duration())
	b.until = now + b.wait
	return true
}

func (b *breaker) success() {
	b.noise = min(b.noise*31/32+noiseUnit*b.run, maxNoise)
	b.tripped, b.run, b.wait, b.breaks = "", 0, 0, 0
}

func (b *breaker) reset(t tuning) { *b = breaker{tuning: t, streams: b.streams} }

// confirm counts a stream that has begun well. So did those that broke, so their run remains.
func (b *breaker) confirm() {
	if b.tripped = ""; !b.broken {
		b.success()
	}
}

func (b *breaker) failure(now, retryAfter time.Duration, broken bool) {
	if b.broken = broken; b.closed() {
		if b.wait != 0 && now >= b.until+b.MaxWait.Duration() { // The confirmed stream has lasted.
			b.run, b.wait, b.breaks = 0, 0, 0
		}
		if broken {
			if b.breaks++; b.breaks <= b.streams {
				return
			}
		}
		if b.run++; b.run < b.Failures+(b.noise+noiseUnit-1)/noiseUnit {
			return
		}
		if b.trips++; b.wait == 0 {
			b.wait = b.Wait.Duration()
		}
		b.until = now + b.wait
	}
	b.tripped = Open
	b.until = max(b.until, now+min(retryAfter, maxRetryAfter))
}

// An lru keeps the most recently used values. The zero value is empty.
type lru[T any] struct {
	order list.List // Of keys, the most recent first.
	index map[string]lruEntry[T]
}

type lruEntry[T any] struct {
	value *T
	place *list.Element
}

// use returns the value of key. It creates a missing one, and then keeps at most limit.
func (l *lru[T]) use(key string, limit int, create func() *T) *T {
	if entry, ok := l.index[key]; ok {
		l.order.MoveToFront(entry.place)
		return entry.value
	}
	if l.index == nil {
		l.index = map[string]lruEntry[T]{}
	} else if len(l.index) >= limit {
		delete(l.index, l.order.Remove(l.order.Back()).(string))
	}
	l.index[key] = lruEntry[T]{create(), l.order.PushFront(key)}
	return l.index[key].value
}
