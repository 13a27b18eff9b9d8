// Package operator assembles the controllers.
package operator

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"

	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/client-go/discovery"
	clientgoscheme "k8s.io/client-go/kubernetes/scheme"
	"k8s.io/client-go/rest"
	"sigs.k8s.io/controller-runtime/pkg/cache"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/config"
	"sigs.k8s.io/controller-runtime/pkg/healthz"
	"sigs.k8s.io/controller-runtime/pkg/manager"
	metrics "sigs.k8s.io/controller-runtime/pkg/metrics/server"

	"github.com/holdfast-dev/holdfast/server/operator/api/v1alpha1"
	"github.com/holdfast-dev/holdfast/server/operator/internal/access"
	"github.com/holdfast-dev/holdfast/server/operator/internal/admin"
	"github.com/holdfast-dev/holdfast/server/operator/internal/chart"
	"github.com/holdfast-dev/holdfast/server/operator/internal/cluster"
)

// Options configures the operator.
type Options struct {
	// Namespace is that of the operator's pods and of its Lease.
	Namespace string
	// WatchNamespaces gives each test its own operator. By default, it serves all namespaces.
	WatchNamespaces []string
	// LeaderElection makes the operator wait for the Lease before it acts.
	LeaderElection bool
	// HealthAddress serves /healthz and /readyz, and MetricsAddress serves /metrics. "0" disables either.
	HealthAddress, MetricsAddress string
	// Dial replaces the dialer for Holdfast nodes if it is not nil.
	Dial admin.DialFunc
}

// NewScheme returns the built-in types and the operator's.
func NewScheme() (*runtime.Scheme, error) {
	scheme := runtime.NewScheme()
	return scheme, errors.Join(clientgoscheme.AddToScheme(scheme), v1alpha1.AddToScheme(scheme))
}

// Run runs the controllers until ctx is done.
func Run(ctx context.Context, kubernetes *rest.Config, options Options) error {
	scheme, err := NewScheme()
	if err != nil {
		return err
	}
	caches := cache.Options{ByObject: cluster.CacheFilters()}
	if len(options.WatchNamespaces) > 0 {
		caches.DefaultNamespaces = map[string]cache.Config{}
		for _, namespace := range options.WatchNamespaces {
			caches.DefaultNamespaces[namespace] = cache.Config{}
		}
	}
	mgr, err := manager.New(kubernetes, manager.Options{
		Scheme:                        scheme,
		Cache:                         caches,
		LeaderElection:                options.LeaderElection,
		LeaderElectionID:              chart.Operator,
		LeaderElectionNamespace:       options.Namespace,
		LeaderElectionReleaseOnCancel: true,
		HealthProbeBindAddress:        options.HealthAddress,
		Metrics:                       metrics.Options{BindAddress: options.MetricsAddress},
		// Tests call Run more than once.
		Controller: config.Controller{SkipNameValidation: new(true), MaxConcurrentReconciles: 8},
	})
	if err != nil {
		return err
	}
	// The controllers read without a cache. A stale view could make them stop a second server, and a cache
	// of Secrets would need permission to list them all.
	direct, err := client.New(kubernetes, client.Options{
		Scheme: scheme, Mapper: mgr.GetRESTMapper(), HTTPClient: mgr.GetHTTPClient(), FieldOwner: chart.Operator,
	})
	if err != nil {
		return err
	}
	issuer, err := discoverIssuer(ctx, kubernetes)
	if err != nil {
		return fmt.Errorf("discover the issuer of service account tokens: %w", err)
	}
	connector := admin.Connector{Secrets: direct, Dial: options.Dial}
	clusters := &cluster.Reconciler{
		Client: direct, Connector: connector, Events: mgr.GetEventRecorder(chart.Operator),
		Environment: chart.Environment{OperatorNamespace: options.Namespace, TokenIssuer: issuer},
	}
	err = errors.Join(
		mgr.AddHealthzCheck("ping", healthz.Ping),
		mgr.AddReadyzCheck("ping", healthz.Ping),
		clusters.Register(mgr),
		(&access.Reconciler{Client: direct, Connector: connector}).Register(ctx, mgr),
	)
	if err != nil {
		return err
	}
	return mgr.Start(ctx)
}

func discoverIssuer(ctx context.Context, kubernetes *rest.Config) (string, error) {
	api, err := discovery.NewDiscoveryClientForConfig(kubernetes)
	if err != nil {
		return "", err
	}
	body, err := api.RESTClient().Get().AbsPath("/.well-known/openid-configuration").DoRaw(ctx)
	if err != nil {
		return "", err
	}
	var document struct{ Issuer string }
	err = json.Unmarshal(body, &document)
	return document.Issuer, err
}
