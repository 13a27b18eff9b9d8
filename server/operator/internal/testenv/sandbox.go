package testenv

import (
	"context"
	"crypto/tls"
	"errors"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"
)

const (
	restartDelay = time.Second
	// unreadyDelay is the time for which the chart's readiness probe must fail.
	unreadyDelay = 6 * time.Second
)

// sandbox runs one pod. It skips the preStop hook and the liveness probe.
type sandbox struct {
	*Kubelet
	pod *corev1.Pod
	key client.ObjectKey

	process   *exec.Cmd     // nil unless the container is running
	exited    chan struct{} // closed when the process has exited
	container corev1.ContainerStatus
	lastReady time.Time // zero until the process passes the probe
	stopping  bool
	probe     http.Client
}

func (s *sandbox) run(ctx context.Context) {
	// Like the kubelet, the probe does not verify certificates.
	s.probe = http.Client{Timeout: 10 * time.Second, Transport: &http.Transport{TLSClientConfig: &tls.Config{InsecureSkipVerify: true}}}
	defer s.probe.CloseIdleConnections()
	defer s.kill()
	s.container = corev1.ContainerStatus{Name: s.pod.Spec.Containers[0].Name, Image: s.pod.Spec.Containers[0].Image}
	for sleep(ctx) {
		var pod corev1.Pod
		err := s.cache.Get(ctx, s.key, &pod)
		fault, abandoned := s.state(s.key)
		if err != nil || pod.UID != s.pod.UID || abandoned {
			return
		}
		s.pod = &pod
		_ = s.step(ctx, fault) // The next round repeats whatever fails.
	}
}

func (s *sandbox) step(ctx context.Context, fault Fault) error {
	if s.pod.Spec.NodeName == "" {
		return s.schedule(ctx, fault)
	}
	if fault == Down {
		s.kill()
	}
	select {
	case <-s.exited:
		s.terminated(int32(s.process.ProcessState.ExitCode()), tail(s.logPath(), 1000))
	default:
	}
	switch last := s.container.State.Terminated; {
	case s.pod.DeletionTimestamp != nil:
		return s.stop(ctx)
	case s.process != nil:
		if _, err := s.mount(ctx); err != nil {
			return err
		}
	case fault != Down && (last == nil || s.pod.Spec.RestartPolicy == corev1.RestartPolicyAlways && time.Since(last.FinishedAt.Time) > restartDelay):
		if err := s.startContainer(ctx); err != nil {
			s.container.State = corev1.ContainerState{Waiting: &corev1.ContainerStateWaiting{Reason: "CreateContainerError", Message: err.Error()}}
		}
	}
	return s.report(ctx)
}

func (s *sandbox) schedule(ctx context.Context, fault Fault) error {
	if fault != Unschedulable {
		return s.client.SubResource("binding").Create(ctx, s.pod, &corev1.Binding{
			ObjectMeta: metav1.ObjectMeta{Name: s.pod.Name, UID: s.pod.UID}, Target: corev1.ObjectReference{Kind: "Node", Name: "worker"},
		})
	}
	if len(s.pod.Status.Conditions) > 0 {
		return nil
	}
	s.pod.Status.Conditions = []corev1.PodCondition{{Type: corev1.PodScheduled, Status: corev1.ConditionFalse, Message: "0/3 nodes are available"}}
	return s.client.Status().Update(ctx, s.pod)
}

func (s *sandbox) logPath() string { return filepath.Join(s.dir, s.key.Namespace, s.key.Name+".log") }

func (s *sandbox) startContainer(ctx context.Context) error {
	container := s.pod.Spec.Containers[0]
	if strings.HasSuffix(container.Image, ":"+MissingTag) {
		return errors.New("the image cannot be pulled")
	}
	args, env, err := s.command(ctx)
	if err != nil {
		return err
	}
	if last := s.container.State.Terminated; last != nil {
		s.container.RestartCount++
		s.container.LastTerminationState.Terminated = last
	}
	if strings.HasSuffix(container.Image, ":"+CrashingTag) && args[0] == "server" {
		s.terminated(2, "this image cannot run a server")
		return nil
	}
	log, err := os.OpenFile(s.logPath(), os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o600)
	if err != nil {
		return err
	}
	defer log.Close()
	process, exited := exec.Command(s.holdfast, args...), make(chan struct{})
	process.Env, process.Stdout, process.Stderr = env, log, log
	process.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	if err := process.Start(); err != nil {
		return err
	}
	go func() {
		_ = process.Wait() // ProcessState has the result.
		close(exited)
	}()
	s.process, s.exited = process, exited
	s.container.State = corev1.ContainerState{Running: &corev1.ContainerStateRunning{StartedAt: metav1.Now().Rfc3339Copy()}}
	return nil
}

func (s *sandbox) terminated(code int32, message string) {
	s.process, s.exited, s.lastReady = nil, nil, time.Time{}
	s.container.State = corev1.ContainerState{Terminated: &corev1.ContainerStateTerminated{ExitCode: code, Message: message, FinishedAt: metav1.Now().Rfc3339Copy()}}
}

func (s *sandbox) kill() {
	if s.process != nil {
		_ = s.process.Process.Kill() // It may have exited.
		<-s.exited
	}
}

func (s *sandbox) stop(ctx context.Context) error {
	if !s.stopping {
		s.stopping = true
		if s.pod.Spec.RestartPolicy == corev1.RestartPolicyAlways {
			s.recordStop(s.key)
		}
		if s.process != nil {
			return s.process.Process.Signal(syscall.SIGTERM)
		}
	}
	if s.process != nil {
		return nil
	}
	return s.client.Delete(ctx, s.pod, client.GracePeriodSeconds(0), client.Preconditions{UID: &s.pod.UID})
}

func (s *sandbox) isReady() bool {
	if s.process == nil || s.pod.Spec.Containers[0].ReadinessProbe == nil {
		return false
	}
	response, err := s.probe.Get("https://" + net.JoinHostPort(s.address(s.key), "7482") + "/readyz")
	if err != nil {
		return false
	}
	defer response.Body.Close()
	return response.StatusCode == http.StatusOK
}

// report updates the pod's status.
func (s *sandbox) report(ctx context.Context) error {
	if s.isReady() {
		s.lastReady = time.Now()
	}
	s.container.Ready = time.Since(s.lastReady) < unreadyDelay
	s.setReady(s.key, !s.lastReady.IsZero())
	status := s.pod.Status.DeepCopy()
	status.Phase, status.ContainerStatuses = corev1.PodRunning, []corev1.ContainerStatus{s.container}
	switch state := s.container.State; {
	case state.Running == nil && state.Terminated == nil:
		status.Phase = corev1.PodPending
	case state.Terminated != nil && s.pod.Spec.RestartPolicy == corev1.RestartPolicyNever:
		status.Phase = map[bool]corev1.PodPhase{true: corev1.PodSucceeded, false: corev1.PodFailed}[state.Terminated.ExitCode == 0]
	}
	ready := map[bool]corev1.ConditionStatus{true: corev1.ConditionTrue, false: corev1.ConditionFalse}[s.container.Ready]
	if len(status.Conditions) != 1 || status.Conditions[0].Type != corev1.PodReady || status.Conditions[0].Status != ready {
		status.Conditions = []corev1.PodCondition{{Type: corev1.PodReady, Status: ready, LastTransitionTime: metav1.Now()}}
	}
	if equality.Semantic.DeepEqual(status, &s.pod.Status) {
		return nil
	}
	s.pod.Status = *status
	return s.client.Status().Update(ctx, s.pod)
}
