package regentotel

import (
	"context"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"testing"

	"go.opentelemetry.io/otel/attribute"
	sdk "go.opentelemetry.io/otel/sdk/metric"
	"go.opentelemetry.io/otel/sdk/metric/metricdata"

	"regent.example/regent"
)

func succeed(context.Context) error { return nil }

// published runs use, and returns the metrics in the format of metrics.txt.
func published(t *testing.T, use func(*regent.Client)) (lines []string) {
	client, reader := regent.NewLocal(nil), sdk.NewManualReader()
	provider := sdk.NewMeterProvider(sdk.WithReader(reader))
	for range 2 { // Nothing is counted twice.
		if err := Publish(client, provider); err != nil {
			t.Fatal(err)
		}
	}
	use(client)
	var all metricdata.ResourceMetrics
	reader.Collect(t.Context(), &all)
	for _, m := range all.ScopeMetrics[0].Metrics {
		add := func(set attribute.Set, value any) {
			lines = append(lines, fmt.Sprintf("%s %s %d", m.Name, set.Encoded(attribute.DefaultEncoder()), value))
		}
		switch data := m.Data.(type) {
		case metricdata.Sum[int64]:
			for _, point := range data.DataPoints {
				add(point.Attributes, point.Value)
			}
		case metricdata.Histogram[float64]:
			for _, point := range data.DataPoints {
				add(point.Attributes, point.Count)
			}
		}
	}
	slices.Sort(lines)
	return lines
}

func TestMetricsAreThoseOfEveryClient(t *testing.T) {
	text, err := os.ReadFile("../../../../tests/integration/clients/metrics.txt")
	if err != nil {
		t.Skip(err)
	}
	want := slices.DeleteFunc(strings.Split(string(text), "\n"), func(line string) bool { return line == "" || line[0] == '#' })
	got := published(t, func(client *regent.Client) {
		c := client.Circuit("payments").WithDefaults(regent.Defaults{MaxConcurrency: 1})
		c.Do(t.Context(), func(ctx context.Context) error { return c.Do(ctx, succeed) })
		c.Do(t.Context(), func(context.Context) error { c.Do(t.Context(), succeed); return io.EOF })
		c.Force(regent.Open)
		c.Do(t.Context(), succeed)
	})
	if !slices.Equal(got, want) {
		t.Error(strings.Join(got, "\n"))
	}
}

func TestNamesAreBounded(t *testing.T) {
	got := published(t, func(client *regent.Client) {
		for i := range maxNames + 2 {
			client.Circuit(fmt.Sprint(i)).Do(t.Context(), succeed)
		}
	})
	if !slices.Contains(got, "regent.client.calls regent.call.outcome=success,regent.circuit.name=_OTHER 2") {
		t.Error("the last two circuits have names of their own")
	}
}
