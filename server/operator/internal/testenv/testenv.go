// Package testenv runs a Kubernetes control plane whose pods are real Holdfast processes on loopback. It
// needs Linux, but neither root nor a container runtime.
//
// The API server and the controllers for StatefulSets, Deployments, Jobs and garbage collection are the
// real ones. [Kubelet] stands in for the scheduler, the kubelet, the volume driver and DNS.
package testenv

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/go-logr/logr"
	corev1 "k8s.io/api/core/v1"
	storagev1 "k8s.io/api/storage/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/rest"
	"k8s.io/klog/v2"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/envtest"
	"sigs.k8s.io/controller-runtime/pkg/log"

	"github.com/holdfast-dev/holdfast/server/operator/internal/admin"
	"github.com/holdfast-dev/holdfast/server/operator/internal/operator"
)

const (
	// TokenIssuer differs from the chart's default, so that the operator must discover it.
	TokenIssuer = "https://issuer.holdfast.test"
	// FixedClass is a storage class that cannot grow volumes. The default class can.
	FixedClass = "fixed"

	// awaitTimeout allows for a heavily loaded machine.
	awaitTimeout = 5 * time.Minute
	pollInterval = 200 * time.Millisecond
)

// Env is a control plane, which all tests of a package share.
type Env struct {
	// Config and Client are an administrator's.
	Config *rest.Config
	Client client.Client
	// OperatorConfig has the operator's credentials.
	OperatorConfig *rest.Config
	// Connector reaches Holdfast clusters as an administrator.
	Connector admin.Connector
	Kubelet   *Kubelet

	stops []func()
}

// Start starts a control plane with the CRDs in a directory. The caller must call Stop, even after an error.
func (e *Env) Start(crds string) error {
	log.SetLogger(logr.Discard())
	klog.SetSlogLogger(slog.New(slog.DiscardHandler))
	var etcd, apiServer, controllers, holdfast string
	for name, path := range map[string]*string{"etcd": &etcd, "kube-apiserver": &apiServer, "kube-controller-manager": &controllers, os.Getenv("HOLDFAST_BIN"): &holdfast} {
		var err error
		if *path, err = exec.LookPath(name); err != nil {
			return fmt.Errorf("%w; run `make operator-e2e`", err)
		}
	}
	dir, err := os.MkdirTemp("", "holdfast-operator")
	if err != nil {
		return err
	}
	e.stops = append(e.stops, func() { os.RemoveAll(dir) })

	plane := &envtest.Environment{
		CRDInstallOptions:        envtest.CRDInstallOptions{Paths: []string{crds}, ErrorIfPathMissing: true, MaxTime: awaitTimeout},
		ControlPlaneStartTimeout: awaitTimeout,
		UseExistingCluster:       new(false),
		ControlPlane:             envtest.ControlPlane{Etcd: &envtest.Etcd{Path: etcd}, APIServer: &envtest.APIServer{Path: apiServer}},
	}
	plane.ControlPlane.APIServer.Configure().Set("service-account-issuer", TokenIssuer).Set("feature-gates", "SizeBasedListCostEstimate=false")
	e.stops = append(e.stops, func() { _ = plane.Stop() })
	if e.Config, err = plane.Start(); err != nil {
		return err
	}
	e.OperatorConfig = e.Config
	scheme, err := operator.NewScheme()
	if err != nil {
		return err
	}
	if e.Client, err = client.New(e.Config, client.Options{Scheme: scheme}); err != nil {
		return err
	}

	ctx, cancel := context.WithCancel(context.Background())
	kubeconfig := filepath.Join(dir, "kubeconfig")
	manager := exec.CommandContext(ctx, controllers, "--kubeconfig="+kubeconfig, "--leader-elect=false", "--secure-port=0", "--kube-api-qps=200",
		"--controllers=statefulset,deployment,replicaset,job,garbagecollector,pvc-protection")
	manager.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	e.Kubelet = newKubelet(e.Config, e.Client, holdfast, dir)
	e.Connector = admin.Connector{Secrets: e.Client, Dial: e.Kubelet.Dial}
	e.stops = append(e.stops, func() {
		cancel()
		_ = manager.Wait() // It is killed.
		e.Kubelet.running.Wait()
	})
	expandable := metav1.ObjectMeta{Name: "expandable", Annotations: map[string]string{"storageclass.kubernetes.io/is-default-class": "true"}}
	return errors.Join(
		e.Client.Create(ctx, &storagev1.StorageClass{ObjectMeta: expandable, Provisioner: "holdfast.test/directory", AllowVolumeExpansion: new(true)}),
		e.Client.Create(ctx, &storagev1.StorageClass{ObjectMeta: metav1.ObjectMeta{Name: FixedClass}, Provisioner: "holdfast.test/directory"}),
		os.WriteFile(kubeconfig, plane.KubeConfig, 0o600),
		manager.Start(),
		e.Kubelet.start(ctx),
	)
}

// Stop ends all processes, and removes their files.
func (e *Env) Stop() {
	for i := range e.stops {
		e.stops[len(e.stops)-1-i]()
	}
}

// Namespace creates a namespace, whose processes are killed when the test ends. A test that fails logs their output.
func (e *Env) Namespace(t *testing.T) string {
	t.Helper()
	namespace := &corev1.Namespace{ObjectMeta: metav1.ObjectMeta{GenerateName: "test-"}}
	if err := e.Client.Create(t.Context(), namespace); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		e.Kubelet.abandon(namespace.Name)
		logs, _ := filepath.Glob(filepath.Join(e.Kubelet.dir, namespace.Name, "*.log"))
		for _, path := range logs {
			if t.Failed() {
				t.Logf("%s:\n%s", strings.TrimSuffix(filepath.Base(path), ".log"), tail(path, 3000))
			}
		}
	})
	return namespace.Name
}

// Await polls until check returns nil, and otherwise fails the test with its last error.
func Await(t *testing.T, check func() error) {
	t.Helper()
	deadline := time.Now().Add(awaitTimeout)
	for err := check(); err != nil; err = check() {
		if time.Now().After(deadline) {
			t.Fatalf("after %v: %v", awaitTimeout, err)
		}
		time.Sleep(pollInterval)
	}
}

func tail(path string, bytes int) string {
	data, _ := os.ReadFile(path)
	return strings.ToValidUTF8(string(data[max(0, len(data)-bytes):]), "")
}

// sleep waits for the polling interval, and reports whether ctx is still active.
func sleep(ctx context.Context) bool {
	select {
	case <-ctx.Done():
		return false
	case <-time.After(pollInterval):
		return true
	}
}
