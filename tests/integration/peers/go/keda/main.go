// Runs one of KEDA's scalers as KEDA's operator would, and prints each result as a line
// of JSON. The arguments are the trigger type (metrics-api, external or external-push)
// and its metadata as KEY=VALUE, or KEY=@FILE for a secret. The scaled object is
// shop/checkout.
//
// The package scalers is KEDA's own, without the other 80 scalers. contrib/peers copies
// it next to this file.
package main

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"strings"
	"time"

	autoscaling "k8s.io/api/autoscaling/v2"

	"github.com/kedacore/keda/v2/pkg/scalers/scalersconfig"
	"regent.test/keda/scalers"
)

const timeout = 10 * time.Second

type line struct {
	Metric string `json:"metric,omitempty"`
	Value  string `json:"value,omitempty"`
	Active bool   `json:"active"`
	Error  string `json:"error,omitempty"`
}

func printLine(result line) {
	text, _ := json.Marshal(result)
	fmt.Println(string(text))
}

func open(kind string, config *scalersconfig.ScalerConfig) (scalers.Scaler, error) {
	switch kind {
	case "metrics-api":
		return scalers.NewMetricsAPIScaler(config, nil)
	case "external":
		return scalers.NewExternalScaler(config)
	case "external-push":
		return scalers.NewExternalPushScaler(config)
	}
	return nil, fmt.Errorf("%s: unknown trigger type", kind)
}

// poll gets the metric spec and then the value, as the operator does in each round.
func poll(ctx context.Context, scaler scalers.Scaler) line {
	specs := scaler.GetMetricSpecForScaling(ctx)
	if len(specs) == 0 {
		return line{Error: "no metric"}
	}
	name := specs[0].External.Metric.Name
	values, active, err := scaler.GetMetricsAndActivity(ctx, name)
	if err != nil {
		return line{Metric: name, Error: err.Error()}
	}
	return line{Metric: name, Value: values[0].Value.String(), Active: active}
}

func main() {
	metadata, secrets := map[string]string{}, map[string]string{}
	for _, arg := range os.Args[2:] {
		key, value, _ := strings.Cut(arg, "=")
		if file, ok := strings.CutPrefix(value, "@"); ok {
			text, err := os.ReadFile(file)
			if err != nil {
				printLine(line{Error: err.Error()})
				return
			}
			secrets[key] = string(text)
		} else {
			metadata[key] = value
		}
	}
	scaler, err := open(os.Args[1], &scalersconfig.ScalerConfig{
		ScalableObjectName:      "checkout",
		ScalableObjectNamespace: "shop",
		MetricType:              autoscaling.AverageValueMetricType,
		GlobalHTTPTimeout:       3 * time.Second,
		TriggerMetadata:         metadata,
		AuthParams:              secrets,
	})
	if err != nil {
		printLine(line{Error: err.Error()})
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	printLine(poll(ctx, scaler))
	if push, ok := scaler.(scalers.PushScaler); ok {
		active := make(chan bool)
		go push.Run(ctx, active)
		printLine(line{Metric: "pushed", Active: <-active})
	}
}
