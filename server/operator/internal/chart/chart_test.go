package chart

import (
	"context"
	"errors"
	"os"
	"slices"
	"strings"
	"testing"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/holdfast-dev/holdfast/server/operator/api/v1alpha1"
)

// emptyCluster has no objects. If err is set, it fails instead.
type emptyCluster struct{ err error }

func (c emptyCluster) Get(_ context.Context, key client.ObjectKey, _ client.Object, _ ...client.GetOption) error {
	if c.err != nil {
		return c.err
	}
	return apierrors.NewNotFound(schema.GroupResource{}, key.Name)
}

func (c emptyCluster) List(context.Context, client.ObjectList, ...client.ListOption) error {
	return c.err
}

func render(t *testing.T, reader client.Reader, values string) (*Release, error) {
	cluster := &v1alpha1.HoldfastCluster{ObjectMeta: metav1.ObjectMeta{Namespace: "locks", Name: "prod"}}
	environment := Environment{OperatorNamespace: "system", TokenIssuer: "https://issuer.example.com"}
	return environment.Render(t.Context(), reader, cluster, []byte("image: {repository: holdfast}\n---\n"+values))
}

func mustRender(t *testing.T, values string) *Release {
	t.Helper()
	release, err := render(t, emptyCluster{}, values)
	if err != nil {
		t.Fatal(err)
	}
	return release
}

func names(objects []*unstructured.Unstructured, kind string) (found []string) {
	for _, object := range objects {
		if object.GetKind() == kind {
			found = append(found, object.GetName())
		}
	}
	return found
}

func TestConnectionFollowsTheValues(t *testing.T) {
	got := mustRender(t, "{clusterDomain: example.com, tls: {existingSecret: own}, auth: {serviceAccounts: {audience: prod}}}").Connection(3)
	if got.Endpoints[2] != "https://prod-holdfast-2.prod-holdfast-peers.locks.svc.example.com:7480" ||
		got.TLSSecret != "own" || got.AdminTokenSecret != "prod-admin-token" || got.ServiceAccountAudience != "prod" {
		t.Errorf("the connection is %+v", got)
	}
	if got := mustRender(t, "auth: {serviceAccounts: {enabled: false}}").Connection(3).ServiceAccountAudience; got != "" {
		t.Errorf("the audience is %q without service accounts, want none", got)
	}
}

func TestOperatorIssuesCertificatesOnlyByDefault(t *testing.T) {
	const proxy = "redisProxy: {enabled: true}\n"
	all := []string{"prod-holdfast", "prod-holdfast-redis-proxy", "prod-holdfast-ca"}
	for values, want := range map[string]struct{ issued, applied []string }{
		proxy: {issued: all},
		proxy + "tls: {certManager: {enabled: true}}": {applied: all},
		"tls: {existingSecret: own}":                  {},
	} {
		release := mustRender(t, values)
		issued, applied := names(release.Certificates, "Certificate"), names(release.Objects, "Certificate")
		if !slices.Equal(issued, want.issued) || !slices.Equal(applied, want.applied) || len(names(release.Objects, "Issuer")) > 0 != (applied != nil) {
			t.Errorf("%s: the operator issues %v and applies %v, want %+v", values, issued, applied, want)
		}
	}
}

func TestNullRemovesADefault(t *testing.T) {
	if user := mustRender(t, "podSecurityContext: {runAsUser: null}").Servers.Spec.Template.Spec.SecurityContext.RunAsUser; user != nil {
		t.Errorf("runAsUser is %d, want none", *user)
	}
}

func TestValuesForEKSRender(t *testing.T) {
	values, err := os.ReadFile("../../../deploy/helm/holdfast/values-eks.yaml")
	if err != nil {
		t.Fatal(err)
	}
	if jobs := names(mustRender(t, string(values)+"\n---\n{image: {repository: holdfast}, policy: null, auth: {serviceAccounts: {issuer: https://eks.example.com}}}").Objects, "CronJob"); len(jobs) != 1 {
		t.Errorf("the CronJobs are %v, want the restore check", jobs)
	}
}

func TestRejectionHasTheMessageOfTheChart(t *testing.T) {
	_, err := render(t, emptyCluster{}, "config: {dir: /data}")
	if _, ok := errors.AsType[RejectedError](err); !ok || !strings.HasPrefix(err.Error(), "config.dir is managed by the chart") {
		t.Errorf("the error is %v, want a rejection of config.dir", err)
	}
}

func TestFailedLookupDoesNotRejectTheValues(t *testing.T) {
	outage := errors.New("the API server is down")
	if _, err := render(t, emptyCluster{outage}, ""); err != outage { //nolint:errorlint // It must not be wrapped in a RejectedError.
		t.Errorf("the error is %v, want %v", err, outage)
	}
}

func TestObjectsInOtherNamespacesAreRefused(t *testing.T) {
	err := new(Release).parse(map[string]string{"a.yaml": "{apiVersion: v1, kind: ConfigMap, metadata: {name: a, namespace: other}}"}, "locks")
	if err == nil || !strings.Contains(err.Error(), "not in the namespace locks") {
		t.Errorf("the error is %v, want one about the namespace", err)
	}
}
