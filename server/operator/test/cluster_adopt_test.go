package test

import (
	"bytes"
	"errors"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"helm.sh/helm/v4/pkg/chart/common"
	"helm.sh/helm/v4/pkg/chart/common/util"
	"helm.sh/helm/v4/pkg/chart/v2/loader"
	"helm.sh/helm/v4/pkg/engine"
	appsv1 "k8s.io/api/apps/v1"
	authenticationv1 "k8s.io/api/authentication/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/util/yaml"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/holdfast-dev/holdfast/server/operator/api/v1alpha1"
	"github.com/holdfast-dev/holdfast/server/operator/internal/testenv"
)

const releaseValues = `
tls: {existingSecret: holdfast-tls}
auth: {serviceAccounts: {issuer: "` + testenv.TokenIssuer + `"}}
`

func TestAdoptionRestartsNoServerThatHasAnAdminToken(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	token := strings.Repeat("secret", 8)
	f.must(env.Client.Create(t.Context(), &corev1.Secret{ObjectMeta: f.meta("admin"), StringData: map[string]string{"token": token + "\n"}}))
	values := string(f.merge(releaseValues, "auth: {adminTokenSecret: admin}"))
	f.installRelease(string(f.merge(values, "service: {annotations: {example.com/old: x}}")), false)
	checkLock := f.holdLock(token)
	f.crashAfterWrites()

	f.create(string(f.merge(values, `tls: {existingSecret: ""}`)))
	f.awaitStalled("Conflict", "set spec.adopt")
	f.update(func(spec *v1alpha1.HoldfastClusterSpec) { spec.Adopt = true })
	f.awaitStalled("Conflict", "did not create the Secret holdfast-tls")
	if owners := get[appsv1.StatefulSet](f, "holdfast").OwnerReferences; len(owners) > 0 {
		t.Fatalf("the StatefulSet has the owners %v, want none yet", owners)
	}

	f.set(values)
	f.awaitUpToDate()
	f.wantStopped()
	if service := get[corev1.Service](f, "holdfast"); !metav1.IsControlledBy(service, f.cluster) || len(service.Annotations) > 0 {
		t.Errorf("the Service has %+v, want the resource as its owner and no annotations", service.ObjectMeta)
	}
	checkLock()
}

func TestAdoptionGivesServersAnAdminToken(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.installRelease(releaseValues, true)
	request := &authenticationv1.TokenRequest{Spec: authenticationv1.TokenRequestSpec{Audiences: []string{"holdfast"}}}
	f.must(env.Client.SubResource("token").Create(t.Context(), get[corev1.ServiceAccount](f, "holdfast-admin"), request))
	checkLock := f.holdLock(request.Status.Token)
	f.crashAfterWrites()

	// The operator discovers the issuer of the client's token.
	f.create("tls: {existingSecret: holdfast-tls}")
	f.update(func(spec *v1alpha1.HoldfastClusterSpec) { spec.Adopt = true })
	f.awaitUpToDate()
	if stopped := f.stopped(); len(stopped) != 3 {
		t.Errorf("the stopped pods are %v, want each once", stopped)
	}
	f.wantOneAtATime(0)
	checkLock()
}

// installRelease installs the chart without its hooks. Helm 3 creates the objects, and Helm 4 applies them.
func (f *fixture) installRelease(values string, helm3 bool) {
	f.t.Helper()
	ctx, dir := f.t.Context(), f.t.TempDir()
	peers := "holdfast-peers." + f.namespace + ".svc.cluster.local"
	for _, args := range []string{"cert ca", "cert node holdfast --out tls --host *." + peers} {
		command := exec.Command(os.Getenv("HOLDFAST_BIN"), strings.Fields(args)...)
		command.Dir = dir
		if out, err := command.CombinedOutput(); err != nil {
			f.t.Fatalf("holdfast %s: %v\n%s", args, err, out)
		}
	}
	secret := &corev1.Secret{ObjectMeta: f.meta("holdfast-tls"), Data: map[string][]byte{}}
	for _, name := range []string{"ca.crt", "tls.crt", "tls.key"} {
		data, err := os.ReadFile(filepath.Join(dir, "tls", name))
		f.must(err)
		secret.Data[name] = data
	}
	f.must(env.Client.Create(ctx, secret))

	chart, err := loader.Load("../../deploy/helm/holdfast")
	f.must(err)
	overrides, err := loader.LoadValues(bytes.NewReader(f.merge(baseValues, values)))
	f.must(err)
	top, err := util.ToRenderValues(chart, overrides, common.ReleaseOptions{Name: "holdfast", Namespace: f.namespace, IsInstall: true}, nil)
	f.must(err)
	files, err := engine.Render(chart, top)
	f.must(err)
	delete(files, "holdfast/templates/NOTES.txt")
	for _, text := range files {
		for decoder := yaml.NewYAMLToJSONDecoder(strings.NewReader(text)); ; {
			var object *unstructured.Unstructured
			err := decoder.Decode(&object)
			if errors.Is(err, io.EOF) {
				break
			}
			f.must(err)
			switch {
			case object == nil || object.GetAnnotations()["helm.sh/hook"] != "":
			case helm3:
				f.must(env.Client.Create(ctx, object, client.FieldOwner("helm")))
			default:
				f.must(env.Client.Apply(ctx, client.ApplyConfigurationFromUnstructured(object), client.FieldOwner("helm")))
			}
		}
	}
	testenv.Await(f.t, func() error {
		if get[appsv1.StatefulSet](f, "holdfast").Status.ReadyReplicas != 3 {
			return errors.New("the release is not ready")
		}
		return nil
	})
	// For newClient.
	f.cluster = &v1alpha1.HoldfastCluster{Status: v1alpha1.HoldfastClusterStatus{Connection: &v1alpha1.Connection{TLSSecret: secret.Name}}}
	for _, pod := range []string{"holdfast-0", "holdfast-1", "holdfast-2"} {
		f.cluster.Status.Connection.Endpoints = append(f.cluster.Status.Connection.Endpoints, "https://"+pod+"."+peers+":7480")
	}
}
