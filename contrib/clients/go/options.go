package regent

import "time"

// A Circuit is a handle that guards the calls to one dependency. Its With methods return another
// handle with other options. All handles with one name share their state, calls in flight, retry
// budget, metrics and listeners. It is safe for concurrent use.
type Circuit struct {
	*circuitState
	retry, noRetry bool
	opensStream    bool
	defaults       Settings
	classifiers    []Classifier
	list           []string
}

// WithRetry declares whether calls are safe to repeat, as far as the settings and the budget allow.
// Without it, functions are never retried, and HTTP requests only if they are idempotent or unsent.
func (c Circuit) WithRetry(safe bool) *Circuit {
	c.retry, c.noRetry = safe, !safe
	return &c
}

// Defaults are settings that apply unless the agent supplies them. A zero field is off.
type Defaults struct {
	Timeout        time.Duration // Includes retries and backoff.
	Retries        int           // See also Circuit.WithRetry.
	MaxConcurrency int
}

// WithDefaults sets the defaults. There is no other timeout or concurrency limit without an agent.
func (c Circuit) WithDefaults(d Defaults) *Circuit {
	c.defaults = Settings{Timeout: Milliseconds(d.Timeout) / 1e6, MaxConcurrency: int64(d.MaxConcurrency)}
	if d.Retries > 0 {
		c.defaults.Retries = &Retries{Max: d.Retries, Backoff: 25, MaxBackoff: 250,
			On: []Outcome{ConnectFailure, Failure, Timeout, GatewayError}}
		c.defaults.RetryBudget = &RetryBudget{Ratio: 0.2, MinPerSecond: 0.5}
	}
	return &c
}

// A Classifier returns the outcome of an attempt, or Undecided. The result is that of Call's
// function, or a Transport's *http.Response, whose body it must not read. It is not asked about
// deadlines and cancellations. If it panics, the attempt is neutral.
type Classifier func(result any, err error) Outcome

// WithClassifier adds a classifier, which is asked if the earlier ones are undecided.
func (c Circuit) WithClassifier(classify Classifier) *Circuit {
	c.classifiers = append(append([]Classifier(nil), c.classifiers...), classify)
	return &c
}

// WithInstances gives each attempt one of the instances, in turn, and avoids those that are down.
// A function reads it with Instance. A Transport puts it in place of the URL's host and port.
func (c Circuit) WithInstances(instances ...string) *Circuit {
	c.list = append([]string(nil), instances...)
	return &c
}

// effective returns the agent's settings, completed with the defaults.
func (c *Circuit) effective(s Settings) Settings {
	if s.Timeout == 0 {
		s.Timeout = c.defaults.Timeout
	}
	if s.MaxConcurrency == 0 {
		s.MaxConcurrency = c.defaults.MaxConcurrency
	}
	if s.Retries == nil {
		s.Retries = c.defaults.Retries
	}
	if s.RetryBudget == nil {
		s.RetryBudget = c.defaults.RetryBudget
	}
	return s
}
