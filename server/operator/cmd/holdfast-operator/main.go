// Command holdfast-operator runs Holdfast clusters on Kubernetes.
package main

import (
	"errors"
	"flag"
	"log/slog"
	"os"

	"github.com/go-logr/logr"
	"k8s.io/klog/v2"
	"sigs.k8s.io/controller-runtime/pkg/client/config"
	"sigs.k8s.io/controller-runtime/pkg/log"
	"sigs.k8s.io/controller-runtime/pkg/manager/signals"

	"github.com/holdfast-dev/holdfast/server/operator/internal/operator"
)

// version is set by the linker.
var version = "unknown"

func main() {
	handler := slog.NewJSONHandler(os.Stderr, nil)
	slog.SetDefault(slog.New(handler))
	log.SetLogger(logr.FromSlogHandler(handler))
	klog.SetSlogLogger(slog.Default())
	if err := run(); err != nil {
		slog.Error("the operator has stopped", "error", err)
		os.Exit(1)
	}
}

func run() error {
	var options operator.Options
	flag.StringVar(&options.Namespace, "namespace", os.Getenv("POD_NAMESPACE"), "namespace of the operator's pods and Lease (default: $POD_NAMESPACE)")
	flag.BoolVar(&options.LeaderElection, "leader-elect", true, "act only while holding the Lease")
	flag.StringVar(&options.HealthAddress, "health-listen", ":8081", "address of /healthz and /readyz, or 0 for none")
	flag.StringVar(&options.MetricsAddress, "metrics-listen", "0", "address of /metrics, which has no authentication, or 0 for none")
	flag.Parse()
	if options.Namespace == "" {
		return errors.New("--namespace or POD_NAMESPACE is required")
	}
	kubernetes, err := config.GetConfig()
	if err != nil {
		return err
	}
	slog.Info("starting the operator", "version", version)
	return operator.Run(signals.SetupSignalHandler(), kubernetes, options)
}
