package regent

import "time"

// maxMilliseconds is about 30 years. An overflow would put a deadline into the past.
const maxMilliseconds = 1e12

// Milliseconds is a duration in the unit that policies use.
type Milliseconds float64

// Duration converts m.
func (m Milliseconds) Duration() time.Duration {
	return time.Duration(min(m, maxMilliseconds) * 1e6)
}

// Settings are a circuit's call settings. A zero field is off.
type Settings struct {
	Timeout        Milliseconds   `json:"timeout_ms,omitempty"` // Includes retries and backoff.
	Retries        *Retries       `json:"retries,omitempty"`
	RetryBudget    *RetryBudget   `json:"retry_budget,omitempty"`
	MaxConcurrency int64          `json:"max_concurrency,omitempty"` // Per Client.
	Custom         map[string]any `json:"custom,omitempty"`          // Defined by the application.
}

// Retries defines when and how often a failed attempt is repeated.
type Retries struct {
	Max           int          `json:"max"`
	Backoff       Milliseconds `json:"backoff_ms"`
	MaxBackoff    Milliseconds `json:"max_backoff_ms"`
	PerTryTimeout Milliseconds `json:"per_try_timeout_ms"`
	On            []Outcome    `json:"on"`
}

// RetryBudget limits retries to a share of the calls, or to a minimum rate if that is more.
type RetryBudget struct {
	Ratio        float64 `json:"ratio"`
	MinPerSecond float64 `json:"min_per_second"`
}
