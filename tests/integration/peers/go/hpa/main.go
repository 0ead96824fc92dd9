// Runs the HorizontalPodAutoscaler controller of Kubernetes on a simulated clock.
//
// contrib/peers copies the controller's sources into this package, and replaces only their
// calls of time.Now. Each line of standard input is one sync, and is answered with the
// workload's new size. A line with an HPA starts a new controller.
package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log"
	"os"
	"strings"
	"time"

	autoscalingv1 "k8s.io/api/autoscaling/v1"
	autoscalingv2 "k8s.io/api/autoscaling/v2"
	v1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/runtime/schema"
	utilfeature "k8s.io/apiserver/pkg/util/feature"
	autoscalingclient "k8s.io/client-go/kubernetes/typed/autoscaling/v2"
	corelisters "k8s.io/client-go/listers/core/v1"
	"k8s.io/client-go/scale"
	"k8s.io/client-go/tools/record"
	defaults "k8s.io/kubernetes/pkg/apis/autoscaling/v2"
	"k8s.io/kubernetes/pkg/controller/podautoscaler/metrics"
	"k8s.io/kubernetes/pkg/controller/podautoscaler/monitor"
	"k8s.io/kubernetes/pkg/controller/util/selectors"
)

// values are metrics by name, in thousandths. A container's has the name RESOURCE.CONTAINER.
type values map[string]int64

type pod struct {
	Phase          v1.PodPhase
	Ready          v1.ConditionStatus
	Start, Changed int64 // Unix times of the start, and of the last change of Ready
	Values         values
}

type snapshot struct {
	HPA      *autoscalingv2.HorizontalPodAutoscaler
	Time     int64
	Replicas int32
	Pods     []pod
	Values   values
}

var (
	state      snapshot
	clock      time.Time
	errMissing = errors.New("no such metric")
)

// simulatedNow advances at each call, so an event of exactly one period ago has expired,
// as it has in a real controller.
func simulatedNow() time.Time {
	clock = clock.Add(time.Microsecond)
	return clock
}

// The clients below implement only the methods that a sync calls.

type scales struct{ scale.ScaleInterface }

func (s scales) Scales(string) scale.ScaleInterface { return s }

func (scales) Get(context.Context, schema.GroupResource, string,
	metav1.GetOptions) (*autoscalingv1.Scale, error) {
	return &autoscalingv1.Scale{Spec: autoscalingv1.ScaleSpec{Replicas: state.Replicas},
		Status: autoscalingv1.ScaleStatus{Replicas: int32(len(state.Pods)), Selector: "app"}}, nil
}

func (scales) Update(_ context.Context, _ schema.GroupResource, s *autoscalingv1.Scale,
	_ metav1.UpdateOptions) (*autoscalingv1.Scale, error) {
	state.Replicas = s.Spec.Replicas
	return s, nil
}

type hpas struct {
	autoscalingclient.HorizontalPodAutoscalerInterface
}

func (h hpas) HorizontalPodAutoscalers(string) autoscalingclient.HorizontalPodAutoscalerInterface {
	return h
}

func (hpas) UpdateStatus(_ context.Context, hpa *autoscalingv2.HorizontalPodAutoscaler,
	_ metav1.UpdateOptions) (*autoscalingv2.HorizontalPodAutoscaler, error) {
	return hpa, nil
}

type pods struct{ corelisters.PodNamespaceLister }

func (p pods) Pods(string) corelisters.PodNamespaceLister { return p }

// List gives each pod two containers that request one unit of each resource.
func (pods) List(labels.Selector) (list []*v1.Pod, _ error) {
	one := v1.ResourceRequirements{Requests: v1.ResourceList{
		"cpu": resource.MustParse("1"), "memory": resource.MustParse("1")}}
	for i, p := range state.Pods {
		start := metav1.Unix(p.Start, 0)
		list = append(list, &v1.Pod{
			ObjectMeta: metav1.ObjectMeta{Name: fmt.Sprint(i)},
			Spec: v1.PodSpec{Containers: []v1.Container{
				{Name: "app", Resources: one}, {Name: "proxy", Resources: one}}},
			Status: v1.PodStatus{Phase: p.Phase, StartTime: &start, Conditions: []v1.PodCondition{
				{Type: v1.PodReady, Status: p.Ready, LastTransitionTime: metav1.Unix(p.Changed, 0)}}},
		})
	}
	return list, nil
}

type metricsAPIs struct{}

func (m metricsAPIs) GetResourceMetric(_ context.Context, name v1.ResourceName, _ string,
	_ labels.Selector, container string) (metrics.PodMetricsInfo, time.Time, error) {
	return m.GetRawMetric(strings.TrimSuffix(string(name)+"."+container, "."), "", nil, nil)
}

func (metricsAPIs) GetRawMetric(name, _ string, _,
	_ labels.Selector) (metrics.PodMetricsInfo, time.Time, error) {
	info := metrics.PodMetricsInfo{}
	for i, p := range state.Pods {
		if value, ok := p.Values[name]; ok {
			info[fmt.Sprint(i)] = metrics.PodMetric{Value: value, Timestamp: clock,
				Window: 30 * time.Second}
		}
	}
	return info, clock, nil
}

func (metricsAPIs) GetObjectMetric(name, _ string, _ *autoscalingv2.CrossVersionObjectReference,
	_ labels.Selector) (int64, time.Time, error) {
	if value, ok := state.Values[name]; ok {
		return value, clock, nil
	}
	return 0, clock, errMissing
}

func (m metricsAPIs) GetExternalMetric(name, _ string,
	_ labels.Selector) ([]int64, time.Time, error) {
	value, _, err := m.GetObjectMetric(name, "", nil, nil)
	return []int64{value}, clock, err
}

// newController uses the default flags of kube-controller-manager.
func newController() *HorizontalController {
	apps := schema.GroupVersion{Group: "apps", Version: "v1"}
	mapper := meta.NewDefaultRESTMapper([]schema.GroupVersion{apps})
	mapper.Add(apps.WithKind("Deployment"), meta.RESTScopeNamespace)
	return &HorizontalController{
		scaleNamespacer: scales{}, hpaNamespacer: hpas{}, podLister: pods{}, mapper: mapper,
		eventRecorder: &record.FakeRecorder{}, monitor: monitor.New(),
		tolerance: 0.1, downscaleStabilisationWindow: 5 * time.Minute,
		replicaCalc:     NewReplicaCalculator(metricsAPIs{}, pods{}, 5*time.Minute, 30*time.Second),
		recommendations: map[string][]timestampedRecommendation{},
		scaleUpEvents:   map[string][]timestampedScaleEvent{},
		scaleDownEvents: map[string][]timestampedScaleEvent{},
		hpaSelectors:    selectors.NewBiMultimap(),
	}
}

func main() {
	var controller *HorizontalController
	var hpa *autoscalingv2.HorizontalPodAutoscaler

	if err := utilfeature.DefaultMutableFeatureGate.Set("HPAConfigurableTolerance=true"); err != nil {
		log.Fatal(err)
	}
	for input, n := json.NewDecoder(os.Stdin), 0; ; n++ {
		state = snapshot{}
		if err := input.Decode(&state); err == io.EOF {
			return
		} else if err != nil {
			log.Fatal(err)
		}
		if state.HPA != nil {
			controller, hpa, n = newController(), state.HPA, 0
			defaults.SetObjectDefaults_HorizontalPodAutoscaler(hpa)
		}
		clock = time.Unix(state.Time, int64(n)*int64(100*time.Microsecond))
		// A sync fails if a metric is missing, and then usually keeps the size.
		_ = controller.reconcileAutoscaler(context.Background(), hpa, hpa.Name)
		fmt.Println(state.Replicas)
	}
}
