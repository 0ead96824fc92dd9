// Package regentotel publishes the metrics of a Regent client through OpenTelemetry:
//
//	err := regentotel.Publish(regent.Default(), otel.GetMeterProvider())
//
// `regent help client-library` lists the metrics, which are the same in every language.
package regentotel

import (
	"context"
	"errors"
	"sync"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"

	"regent.example/regent"
)

const (
	maxNames = 500 // With one circuit per host, there is no other bound.

	nameKey    = attribute.Key("regent.circuit.name")
	stateKey   = attribute.Key("regent.circuit.state")
	outcomeKey = attribute.Key("regent.call.outcome")
	reasonKey  = attribute.Key("regent.rejection.reason")
)

// These are the boundaries of OpenTelemetry's http.client.request.duration, in seconds.
var buckets = []float64{0.005, 0.01, 0.025, 0.05, 0.075, 0.1, 0.25, 0.5, 0.75, 1, 2.5, 5, 7.5, 10}

type publisher struct {
	client            *regent.Client
	calls, rejections metric.Int64Counter
	duration          metric.Float64Histogram
	active, state     metric.Int64ObservableUpDownCounter

	mu    sync.Mutex
	names map[string]bool
}

// Publish records the calls of all circuits of client from now on. It replaces an earlier provider.
func Publish(client *regent.Client, provider metric.MeterProvider) error {
	meter, p := provider.Meter("regent"), &publisher{client: client, names: map[string]bool{}}
	var errs [5]error
	p.calls, errs[0] = meter.Int64Counter("regent.client.calls", metric.WithUnit("{call}"),
		metric.WithDescription("Attempts that have ended."))
	p.duration, errs[1] = meter.Float64Histogram("regent.client.call.duration", metric.WithUnit("s"),
		metric.WithDescription("Duration of attempts."), metric.WithExplicitBucketBoundaries(buckets...))
	p.rejections, errs[2] = meter.Int64Counter("regent.client.rejections", metric.WithUnit("{call}"),
		metric.WithDescription("Calls that were not made."))
	p.active, errs[3] = meter.Int64ObservableUpDownCounter("regent.client.active_calls", metric.WithUnit("{call}"),
		metric.WithDescription("Calls in flight."))
	p.state, errs[4] = meter.Int64ObservableUpDownCounter("regent.client.circuit.status", metric.WithUnit("{circuit}"),
		metric.WithDescription("1 for the current state, and 0 for the others."))
	if err := errors.Join(errs[:]...); err != nil {
		return err
	}
	if _, err := meter.RegisterCallback(p.collect, p.active, p.state); err != nil {
		return err
	}
	client.SetObserver(p)
	return nil
}

func (p *publisher) name(circuit string) attribute.KeyValue {
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(p.names) >= maxNames && !p.names[circuit] {
		return nameKey.String("_OTHER")
	}
	p.names[circuit] = true
	return nameKey.String(circuit)
}

func (p *publisher) Attempted(ctx context.Context, circuit, outcome string, duration time.Duration) {
	attributes := metric.WithAttributes(p.name(circuit), outcomeKey.String(outcome))
	p.calls.Add(ctx, 1, attributes)
	p.duration.Record(ctx, duration.Seconds(), attributes)
}

func (p *publisher) Rejected(ctx context.Context, circuit, reason string) {
	p.rejections.Add(ctx, 1, metric.WithAttributes(p.name(circuit), reasonKey.String(reason)))
}

func (p *publisher) collect(_ context.Context, o metric.Observer) error {
	if p.client.Observer() != p {
		return nil
	}
	for circuit, current := range p.client.Metrics() {
		name := p.name(circuit)
		if name.Value.AsString() != circuit {
			continue
		}
		o.ObserveInt64(p.active, current.InFlight, metric.WithAttributes(name))
		for _, state := range []regent.State{regent.Closed, regent.Open, regent.HalfOpen} {
			var value int64
			if state == current.State {
				value = 1
			}
			o.ObserveInt64(p.state, value, metric.WithAttributes(name, stateKey.String(string(state))))
		}
	}
	return nil
}
