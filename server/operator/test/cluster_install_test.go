package test

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/discovery"
	"sigs.k8s.io/controller-runtime/pkg/client"

	holdfast "github.com/holdfast-dev/holdfast/sdk-go"
	"github.com/holdfast-dev/holdfast/server/operator/api/v1alpha1"
	"github.com/holdfast-dev/holdfast/server/operator/internal/issuer"
	"github.com/holdfast-dev/holdfast/server/operator/internal/testenv"
)

func TestInstallGivesASecuredCluster(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.crashAfterWrites()
	f.create("")
	f.awaitUpToDate()
	checkLock := f.holdLock(f.adminToken())

	status := f.cluster.Status
	f.must(errors.Join(
		absent[batchv1.Job](f, "holdfast-config-check"),
		f.hasCondition(v1alpha1.ConditionReady, metav1.ConditionTrue, "Quorum", ""),
		f.hasCondition(v1alpha1.ConditionStalled, metav1.ConditionFalse, "UpToDate", "")))
	if actual := f.clusterStatus(); actual.GetInsecure() || status.ClusterID != actual.GetCluster().GetClusterId() || len(status.Voters) != 3 {
		t.Errorf("the status is %+v, want three voters of the secured cluster %v", status, actual)
	}
	if _, err := f.newClient(strings.Repeat("x", 40), holdfast.WithCallTimeout(time.Minute)).GetLock(t.Context(), "held"); !errors.Is(err, holdfast.ErrUnauthenticated) {
		t.Errorf("a wrong token gets %v, want ErrUnauthenticated", err)
	}
	testenv.Await(t, func() error {
		f.refresh()
		d, row := f.cluster.Status.Diagnosis, f.row()
		if d == nil || !slices.ContainsFunc(d.Findings, func(f v1alpha1.Finding) bool { return f.Check == "backups" && f.Severity == "note" }) {
			return fmt.Errorf("the diagnosis is %+v, want a note on backups", d)
		}
		if row["Ready"] != "True" || row["Voters"] != "3/3" || row["Status"] != "UpToDate" || row["Doctor"] != d.Summary || !strings.HasPrefix(row["Leader"], "holdfast-") {
			return fmt.Errorf("kubectl get shows %v, want a ready cluster with its leader and %q", row, d.Summary)
		}
		return nil
	})

	// The operator admits itself and the teams, reissues a certificate, and repairs what has been deleted.
	ca := get[corev1.Secret](f, "holdfast-ca")
	f.must(env.Client.Delete(t.Context(), get[corev1.Service](f, "holdfast")))
	f.update(func(spec *v1alpha1.HoldfastClusterSpec) {
		spec.Access = []v1alpha1.Allowance{{KubernetesNamespaces: []string{"billing"}, Namespace: "default", WholeNamespace: true}}
	})
	f.set("tls: {certManager: {dnsNames: [locks.example.com]}}")
	f.awaitUpToDate()
	get[corev1.Service](f, "holdfast")
	var admitted []string
	for _, peer := range get[networkingv1.NetworkPolicy](f, "holdfast").Spec.Ingress[0].From {
		if peer.NamespaceSelector != nil {
			admitted = append(admitted, peer.NamespaceSelector.MatchLabels[corev1.LabelMetadataName])
		}
	}
	if want := []string{testenv.OperatorNamespace, "billing"}; !slices.Equal(admitted, want) {
		t.Errorf("the network policy admits the namespaces %v, want %v", admitted, want)
	}
	certificate, err := issuer.Parse(get[corev1.Secret](f, "holdfast-tls").Data)
	f.must(errors.Join(err, certificate.Leaf.VerifyHostname("locks.example.com")))
	f.wantStopped()

	// A new CA would lock out every client.
	f.must(env.Client.Delete(t.Context(), ca))
	f.setDeadline(601)
	f.awaitStalled("CertificateFailed", "holdfast-ca is missing")
	ca.ResourceVersion = ""
	f.must(env.Client.Create(t.Context(), ca))

	// A new resource continues the cluster.
	f.deleteCluster()
	f.create("fullnameOverride: other")
	f.awaitStalled("ValuesRejected", "would create an empty cluster")
	f.set(`fullnameOverride: ""`)
	f.awaitUpToDate()
	if got := f.cluster.Status.ClusterID; got != status.ClusterID {
		t.Errorf("the cluster is %s, want %s", got, status.ClusterID)
	}
	checkLock()
}

func TestRejectedValuesChangeNothing(t *testing.T) {
	t.Parallel()
	f := startCluster(t, "")
	valid := f.cluster.Spec.Values.Raw
	generation, config := get[appsv1.StatefulSet](f, "holdfast").Generation, get[corev1.ConfigMap](f, "holdfast").ResourceVersion
	for _, c := range []struct{ values, kind, reason, text string }{
		{"replicas: 4", v1alpha1.ConditionStalled, "ValuesRejected", "replicas"},
		{"config: {dir: /data}", v1alpha1.ConditionStalled, "ValuesRejected", "config.dir is managed by the chart"},
		{"policy: {roles: []}", v1alpha1.ConditionStalled, "ValuesRejected", "policy is not allowed"},
		{"fullnameOverride: other", v1alpha1.ConditionStalled, "ValuesRejected", "would create an empty cluster"},
		{"persistence: {size: 1Gi}", v1alpha1.ConditionStalled, "ValuesRejected", "cannot shrink from 20Gi to 1Gi"},
		{"tolerations: [{operator: Sometimes}]", v1alpha1.ConditionStalled, "ValuesRejected", "Sometimes"},
		{"tls: {certManager: {enabled: true}}", v1alpha1.ConditionStalled, "ValuesRejected", "cert-manager.io"},
		{"clusterDomain: cluster.invalid", v1alpha1.ConditionStalled, "ValuesRejected", "svc.cluster.invalid"},
		{"tls: {existingSecret: no-such-tls}", v1alpha1.ConditionStalled, "ValuesRejected", "no-such-tls"},
		{"auth: {adminTokenSecret: no-such-token}", v1alpha1.ConditionStalled, "ValuesRejected", "no-such-token"},
		{"recovery: {step: recover}", v1alpha1.ConditionStalled, "ValuesRejected", "recovery.step=stop first"},
		{"config: {grace_perod: 1s}", v1alpha1.ConditionStalled, "ConfigCheckFailed", "grace_perod"},
		{"image: {tag: " + testenv.MissingTag + "}", v1alpha1.ConditionProgressing, "CheckingConfig", "cannot be pulled"},
	} {
		// A valid change shows whether any part of the values is applied.
		f.update(func(spec *v1alpha1.HoldfastClusterSpec) {
			spec.Values.Raw = f.merge(string(valid), "config: {log: {level: debug}}", c.values)
		})
		f.awaitCondition(c.kind, metav1.ConditionTrue, c.reason, c.text)
	}

	// The previous values stay in force.
	f.must(env.Client.Delete(t.Context(), get[corev1.Service](f, "holdfast")))
	testenv.Await(t, func() error {
		return env.Client.Get(t.Context(), client.ObjectKey{Namespace: f.namespace, Name: "holdfast"}, &corev1.Service{})
	})
	f.update(func(spec *v1alpha1.HoldfastClusterSpec) { spec.Values.Raw = valid })
	f.awaitUpToDate()
	f.wantStopped()
	if get[appsv1.StatefulSet](f, "holdfast").Generation != generation || get[corev1.ConfigMap](f, "holdfast").ResourceVersion != config {
		t.Error("the StatefulSet or the settings have changed")
	}
}

func TestAdminTokenCanMoveToAnotherSecret(t *testing.T) {
	t.Parallel()
	f := startCluster(t, "")
	token := strings.Repeat("secret", 8)
	f.must(env.Client.Create(t.Context(), &corev1.Secret{ObjectMeta: f.meta("admin"), StringData: map[string]string{"token": token}}))
	f.set("auth: {adminTokenSecret: admin}")
	f.awaitUpToDate()
	f.wantOneAtATime(0)
	f.holdLock(token)()
}

func TestRefusedConfigCheckKeepsThePreviousValues(t *testing.T) {
	t.Parallel()
	f := startCluster(t, "")
	// The test stands in for the controller of quotas.
	noJobs := corev1.ResourceList{"count/jobs.batch": resource.MustParse("0")}
	quota := &corev1.ResourceQuota{ObjectMeta: f.meta("no-jobs"), Spec: corev1.ResourceQuotaSpec{Hard: noJobs}}
	f.must(env.Client.Create(t.Context(), quota))
	quota.Status = corev1.ResourceQuotaStatus{Hard: noJobs, Used: noJobs}
	f.must(env.Client.Status().Update(t.Context(), quota))

	f.must(env.Client.Delete(t.Context(), get[corev1.Service](f, "holdfast")))
	f.set("image: {tag: next}")
	f.awaitStalled("ConfigCheckFailed", "exceeded quota")
	get[corev1.Service](f, "holdfast")
	f.wantStopped()
}

func TestFirstInstallCanBeCorrected(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	env.Kubelet.SetFault(f.namespace, "holdfast-3", testenv.Unschedulable)
	env.Kubelet.SetFault(f.namespace, "holdfast-4", testenv.Unschedulable)
	f.create("{replicas: 5, image: {tag: " + testenv.CrashingTag + "}}")
	f.awaitCondition(v1alpha1.ConditionProgressing, metav1.ConditionTrue, "WaitingForServer", "this image cannot run a server")
	f.crashAfterWrites()
	f.set("image: {tag: working}")
	testenv.Await(t, func() error {
		for _, name := range []string{"holdfast-0", "holdfast-1", "holdfast-2"} {
			if err := f.runs(name, "holdfast:working"); err != nil {
				return err
			}
		}
		return nil
	})
	f.awaitCondition(v1alpha1.ConditionReady, metav1.ConditionFalse, "NotBootstrapped", "")
	f.set("replicas: 3")
	f.awaitUpToDate()
}

// runs returns an error unless a pod's container is running an image.
func (f *fixture) runs(name, image string) error {
	var pod corev1.Pod
	if err := env.Client.Get(f.t.Context(), client.ObjectKey{Namespace: f.namespace, Name: name}, &pod); err != nil {
		return err
	}
	if s := pod.Status.ContainerStatuses; pod.DeletionTimestamp != nil || len(s) == 0 || s[0].State.Running == nil || s[0].Image != image {
		return fmt.Errorf("the containers of %s are %+v, want one that runs %s", name, s, image)
	}
	return nil
}

// deleteCluster deletes the resource, waits until its pods are gone, and checks what must remain.
func (f *fixture) deleteCluster() {
	f.t.Helper()
	f.must(env.Client.Delete(f.t.Context(), f.cluster))
	testenv.Await(f.t, func() error {
		return errors.Join(absent[appsv1.StatefulSet](f, "holdfast"), absent[corev1.Service](f, "holdfast"), absent[corev1.ConfigMap](f, "holdfast"),
			absent[corev1.Pod](f, "holdfast-0"), absent[corev1.Pod](f, "holdfast-1"), absent[corev1.Pod](f, "holdfast-2"))
	})
	kept := []client.Object{get[corev1.ConfigMap](f, "holdfast-bootstrapped")}
	for _, name := range []string{"holdfast-ca", "holdfast-tls", "holdfast-admin-token"} {
		kept = append(kept, get[corev1.Secret](f, name))
	}
	for ordinal := range 3 {
		kept = append(kept, f.claim(ordinal))
	}
	for _, object := range kept {
		if object.GetDeletionTimestamp() != nil || len(object.GetOwnerReferences()) > 0 {
			f.t.Errorf("the %T %s will be deleted", object, object.GetName())
		}
	}
}

// row returns what `kubectl get` shows, by column.
func (f *fixture) row() map[string]string {
	f.t.Helper()
	body, err := discovery.NewDiscoveryClientForConfigOrDie(env.Config).RESTClient().Get().
		AbsPath("/apis", v1alpha1.GroupVersion.String(), "namespaces", f.namespace, "holdfastclusters").
		SetHeader("Accept", "application/json;as=Table;v=v1;g=meta.k8s.io").DoRaw(f.t.Context())
	var table metav1.Table
	f.must(errors.Join(err, json.Unmarshal(body, &table)))
	row := map[string]string{}
	for i, column := range table.ColumnDefinitions {
		row[column.Name] = fmt.Sprint(table.Rows[0].Cells[i])
	}
	return row
}
