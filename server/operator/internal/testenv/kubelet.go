package testenv

import (
	"context"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"sync"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/rest"
	"sigs.k8s.io/controller-runtime/pkg/cache"
	"sigs.k8s.io/controller-runtime/pkg/client"
)

// Images with these tags do not work. Every other image is the executable in HOLDFAST_BIN.
const (
	// MissingTag is an image that cannot be pulled.
	MissingTag = "missing"
	// CrashingTag is an image whose `holdfast server` exits at once. Its other commands work.
	CrashingTag = "crashing"
)

// Fault is a condition of the machine that runs a pod. It also applies to later pods of the same name.
type Fault int

// The faults.
const (
	Healthy Fault = iota
	// Down kills the process, and does not restart it.
	Down
	// Unschedulable keeps new pods pending.
	Unschedulable
)

// Stop records the deletion of a pod that was not a Job's.
type Stop struct {
	Pod string
	// Ready names the other pods of the namespace whose process was running and had become ready. Unlike
	// their status, this does not change with an election on an overloaded machine.
	Ready []string
}

// Kubelet runs the first container of each pod as a process. Every pod name has its own loopback address, and
// every claim a directory. It is safe for concurrent use.
type Kubelet struct {
	config   *rest.Config
	client   client.Client
	cache    cache.Cache
	holdfast string
	dir      string
	running  sync.WaitGroup

	mu        sync.Mutex // guards the remaining fields
	addresses map[client.ObjectKey]string
	faults    map[client.ObjectKey]Fault
	ready     map[client.ObjectKey]bool
	stops     map[string][]Stop // by namespace
	abandoned map[string]bool   // by namespace
}

func newKubelet(config *rest.Config, c client.Client, holdfast, dir string) *Kubelet {
	return &Kubelet{
		config: config, client: c, holdfast: holdfast, dir: dir,
		addresses: map[client.ObjectKey]string{}, faults: map[client.ObjectKey]Fault{}, ready: map[client.ObjectKey]bool{},
		stops: map[string][]Stop{}, abandoned: map[string]bool{},
	}
}

// SetFault sets or clears a pod's fault.
func (k *Kubelet) SetFault(namespace, pod string, fault Fault) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.faults[client.ObjectKey{Namespace: namespace, Name: pod}] = fault
}

// Stops returns the pods that have been deleted in a namespace, in order.
func (k *Kubelet) Stops(namespace string) []Stop {
	k.mu.Lock()
	defer k.mu.Unlock()
	return slices.Clone(k.stops[namespace])
}

// VolumeDir returns the directory with a claim's files.
func (k *Kubelet) VolumeDir(claim *corev1.PersistentVolumeClaim) string {
	return filepath.Join(k.dir, claim.Namespace, string(claim.UID))
}

// serverHost matches the DNS name of a server's pod, or that of the servers' headless Service.
var serverHost = regexp.MustCompile(`(?:([a-z0-9-]+)\.)?([a-z0-9-]+)-peers\.([a-z0-9-]+)\.svc\.cluster\.local`)

// resolve replaces the servers' DNS names in a text with addresses. The headless Service leads to the first server.
func (k *Kubelet) resolve(text string) string {
	return serverHost.ReplaceAllStringFunc(text, func(host string) string {
		match := serverHost.FindStringSubmatch(host)
		if match[1] == "" {
			match[1] = match[2] + "-0"
		}
		return k.address(client.ObjectKey{Namespace: match[3], Name: match[1]})
	})
}

// Dial connects to a server by its DNS name, and refuses any other host.
func (k *Kubelet) Dial(ctx context.Context, network, address string) (net.Conn, error) {
	resolved := k.resolve(address)
	if resolved == address {
		return nil, fmt.Errorf("%s is not the address of a server", address)
	}
	return new(net.Dialer).DialContext(ctx, network, resolved)
}

// address returns a pod's address. The process ID separates test runs on one machine.
func (k *Kubelet) address(pod client.ObjectKey) string {
	k.mu.Lock()
	defer k.mu.Unlock()
	if n := len(k.addresses); k.addresses[pod] == "" {
		k.addresses[pod] = fmt.Sprintf("127.%d.%d.%d", 2+os.Getpid()%251, os.Getpid()/251%64*4+n/250, 1+n%250)
	}
	return k.addresses[pod]
}

func (k *Kubelet) abandon(namespace string) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.abandoned[namespace] = true
}

func (k *Kubelet) state(pod client.ObjectKey) (fault Fault, abandoned bool) {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.faults[pod], k.abandoned[pod.Namespace]
}

func (k *Kubelet) setReady(pod client.ObjectKey, ready bool) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.ready[pod] = ready
}

func (k *Kubelet) recordStop(pod client.ObjectKey) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.ready[pod] = false
	stop := Stop{Pod: pod.Name}
	for other, ready := range k.ready {
		if ready && other.Namespace == pod.Namespace {
			stop.Ready = append(stop.Ready, other.Name)
		}
	}
	slices.Sort(stop.Ready)
	k.stops[pod.Namespace] = append(k.stops[pod.Namespace], stop)
}

func (k *Kubelet) start(ctx context.Context) (err error) {
	if k.cache, err = cache.New(k.config, cache.Options{Scheme: k.client.Scheme()}); err != nil {
		return err
	}
	k.running.Go(func() { _ = k.cache.Start(ctx) }) // It fails only if it is started twice.
	k.running.Go(func() {
		started := map[types.UID]bool{}
		for sleep(ctx) {
			// The next round repeats whatever fails.
			var claims corev1.PersistentVolumeClaimList
			_ = k.cache.List(ctx, &claims, client.UnsafeDisableDeepCopy)
			for _, claim := range claims.Items {
				_ = k.provision(ctx, claim.DeepCopy())
			}
			var pods corev1.PodList
			_ = k.cache.List(ctx, &pods, client.UnsafeDisableDeepCopy)
			for _, pod := range pods.Items {
				if !started[pod.UID] {
					started[pod.UID] = true
					k.running.Go(func() { (&sandbox{Kubelet: k, pod: pod.DeepCopy(), key: client.ObjectKeyFromObject(&pod)}).run(ctx) })
				}
			}
		}
	})
	return nil
}

// provision binds a new claim, and grows a bound one.
func (k *Kubelet) provision(ctx context.Context, claim *corev1.PersistentVolumeClaim) error {
	switch {
	case claim.Spec.VolumeName == "":
		claim.Spec.VolumeName = "pvc-" + string(claim.UID)
		return k.client.Update(ctx, claim)
	case claim.Status.Phase == corev1.ClaimLost, claim.Status.Capacity.Storage().Equal(*claim.Spec.Resources.Requests.Storage()):
		return nil
	}
	claim.Status.Phase, claim.Status.Capacity = corev1.ClaimBound, claim.Spec.Resources.Requests
	return k.client.Status().Update(ctx, claim)
}
