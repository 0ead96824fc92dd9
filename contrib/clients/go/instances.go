package regent

import (
	"context"
	"time"
)

const (
	maxInstances = 256              // Per circuit.
	ejectionTime = 10 * time.Second // Added to a breaker's wait, because others can take the calls.
	isolatedRun  = 3                // Two dead instances then add four failures to a run, which opens nothing.
	inUseTime    = time.Minute      // A host that is no longer called hides an outage from the agent for this long.
)

// Instance returns the instance that was chosen for the attempt that received ctx, or "".
// See Circuit.WithInstances.
func Instance(ctx context.Context) string {
	if a, ok := ctx.Value(attemptKey).(*attempt); ok {
		return a.instance
	}
	return ""
}

// instance returns the breaker of an instance. The caller holds c.mu.
func (c *circuitState) instance(name string) *breaker {
	return c.instances.use(name, maxInstances, func() *breaker { return &breaker{tuning: defaultTuning} })
}

// avoids says whether b is ejected, and the ejection applies among the names in list, or else
// among the remembered instances. The caller holds c.mu.
func (c *circuitState) avoids(b *breaker, list []string) bool {
	if b.closed() || c.forced != "" || c.status.Load().Passive {
		return false
	}
	if len(list) == 0 {
		return c.anyInstance(nil, (*breaker).closed)
	}
	ejected := 0
	for _, name := range list {
		if other := c.instances.index[name].value; other != nil && !other.closed() {
			ejected++
		}
	}
	return 2*ejected <= len(list)
}

// anyInstance tests the names in list, or else the remembered instances. The caller holds c.mu.
func (c *circuitState) anyInstance(list []string, test func(*breaker) bool) bool {
	for _, name := range list {
		if b := c.instances.index[name].value; b == nil || test(b) {
			return true
		}
	}
	if len(list) == 0 {
		for _, entry := range c.instances.index {
			if test(entry.value) {
				return true
			}
		}
	}
	return false
}

// isolated says whether b keeps failing while another instance does not, and whether the agent
// must then not count the attempt's failure. The caller holds c.mu.
func (c *circuitState) isolated(a *attempt, b *breaker) (isolated, hidden bool) {
	list := a.circuit.list
	if b.run < isolatedRun || !c.anyInstance(list, func(other *breaker) bool { return other.run == 0 }) {
		return false, false
	}
	since := c.client.clock() - inUseTime
	return true, len(list) == 0 && a.permit.subject == c &&
		c.anyInstance(nil, func(other *breaker) bool { return other.run == 0 && other.called >= since })
}

// admitHost decides about a call whose caller has chosen the instance.
func (c *circuitState) admitHost(host string) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	b := c.instance(host)
	if b.called = c.client.clock(); c.avoids(b, nil) && !b.admit(c.client.clock) {
		return &RejectedError{c.name, "instance " + host + " is down", b.until - c.client.clock(), ErrOpen}
	}
	return nil
}

// choose sets the attempt's instance, and its permit if the agent tracks that instance.
func (a *attempt) choose() {
	c, list := a.circuit, a.circuit.list
	if len(list) == 0 {
		if a.instance != "" {
			a.askInstance(true)
		}
		return
	}
	first := c.rotation.Add(1) - 1
	for i := uint64(0); i < uint64(len(list)); i++ {
		a.instance = list[(first+i)%uint64(len(list))]
		c.mu.Lock()
		b := c.instance(a.instance)
		usable := !c.avoids(b, list) || c.client.clock() >= b.until+ejectionTime && b.admit(c.client.clock)
		c.mu.Unlock()
		if usable && a.askInstance(false) {
			c.rotation.Add(i)
			return
		}
	}
	a.instance = list[first%uint64(len(list))]
	if tracked, _ := a.tracked(); tracked != nil {
		a.permit = permit{subject: tracked, generation: noGeneration}
	}
}

// tracked returns the agent's circuit for the attempt's instance, or nil if none applies.
func (a *attempt) tracked() (*circuitState, *status) {
	c := a.circuit
	if s := c.status.Load(); !s.Instances || s.Admit < admitAll || a.permit.fromAgent {
		return nil, nil
	}
	c.mu.Lock()
	forced := c.forced
	c.mu.Unlock()
	if forced != "" {
		return nil, nil
	}
	if tracked := c.client.watchInstance(c.name + "@" + a.instance); tracked != nil {
		if s := tracked.status.Load(); s.known {
			return tracked, s
		}
	}
	return nil, nil
}

// askInstance returns false if the agent denies the attempt's instance, unless it is the only one.
func (a *attempt) askInstance(only bool) bool {
	tracked, s := a.tracked()
	if tracked == nil {
		return true
	}
	if a.outer != nil { // It is not reported, so it must not take a probe permit.
		return s.Admit >= admitAll
	}
	p, denial := tracked.decide(a.parent, s)
	if denial == nil {
		a.permit = p
	} else if only {
		a.permit = permit{subject: tracked, generation: noGeneration}
	}
	return denial == nil || only
}
