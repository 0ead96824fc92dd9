// Runs only the HorizontalPodAutoscaler controller of Kubernetes. It is set up as in
// kube-controller-manager, but with a sync period of one second. The argument is the URL
// of a real or fake API server.
package main

import (
	"context"
	"os"
	"time"

	"k8s.io/client-go/discovery/cached/memory"
	"k8s.io/client-go/dynamic"
	"k8s.io/client-go/informers"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/restmapper"
	"k8s.io/client-go/scale"
	"k8s.io/klog/v2"
	"k8s.io/kubernetes/pkg/controller/podautoscaler"
	"k8s.io/kubernetes/pkg/controller/podautoscaler/metrics"
	resource "k8s.io/metrics/pkg/client/clientset/versioned/typed/metrics/v1beta1"
	"k8s.io/metrics/pkg/client/custom_metrics"
	"k8s.io/metrics/pkg/client/external_metrics"
)

const (
	syncPeriod = time.Second
	downWindow = 0 // no scale-down stabilization
	tolerance  = 0.1
	workers    = 1
)

func must[T any](value T, err error) T {
	if err != nil {
		klog.Fatal(err)
	}
	return value
}

func main() {
	ctx := context.Background()
	config := &rest.Config{Host: os.Args[1]}
	client := must(kubernetes.NewForConfig(config))
	discovery := client.Discovery()
	mapper := restmapper.NewDeferredDiscoveryRESTMapper(
		memory.NewMemCacheClient(discovery))
	scales := must(scale.NewForConfig(config, mapper,
		dynamic.LegacyAPIPathResolverFunc,
		scale.NewDiscoveryScaleKindResolver(discovery)))
	metricsClient := metrics.NewRESTMetricsClient(
		must(resource.NewForConfig(config)),
		custom_metrics.NewForConfig(config, mapper,
			custom_metrics.NewAvailableAPIsGetter(discovery)),
		must(external_metrics.NewForConfig(config)))
	factory := informers.NewSharedInformerFactory(client, 0)
	controller := podautoscaler.NewHorizontalController(ctx,
		client.CoreV1(), scales, client.AutoscalingV2(), mapper, metricsClient,
		factory.Autoscaling().V2().HorizontalPodAutoscalers(),
		factory.Core().V1().Pods(), syncPeriod, downWindow, tolerance, 0, 0)
	factory.Start(ctx.Done())
	controller.Run(ctx, workers)
}
