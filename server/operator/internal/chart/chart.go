// Package chart renders the Helm chart for a HoldfastCluster.
package chart

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"regexp"
	"slices"
	"strings"
	"sync"
	"text/template"

	"helm.sh/helm/v4/pkg/chart/common"
	"helm.sh/helm/v4/pkg/chart/common/util"
	"helm.sh/helm/v4/pkg/chart/loader/archive"
	helmchart "helm.sh/helm/v4/pkg/chart/v2"
	"helm.sh/helm/v4/pkg/chart/v2/loader"
	"helm.sh/helm/v4/pkg/engine"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/holdfast-dev/holdfast/server/deploy/helm"
	"github.com/holdfast-dev/holdfast/server/operator/api/v1alpha1"
)

// Operator is the operator's name in labels and managed fields. The chart sees it as .Release.Service.
const Operator = "holdfast-operator"

// The labels that the chart puts on its objects.
const (
	NameLabel      = "app.kubernetes.io/name"
	InstanceLabel  = "app.kubernetes.io/instance"
	ComponentLabel = "app.kubernetes.io/component"
	ManagedByLabel = "app.kubernetes.io/managed-by"
)

// Environment describes the Kubernetes cluster.
type Environment struct {
	// OperatorNamespace is where the operator's pods run.
	OperatorNamespace string
	// TokenIssuer is the issuer of service account tokens.
	TokenIssuer string
}

// RejectedError means that the values are invalid, or cannot be applied in the cluster's current state.
type RejectedError struct{ error }

// templatePosition precedes the messages of the chart's own checks.
var templatePosition = regexp.MustCompile(`^execution error at \(\S+\): `)

var load = sync.OnceValues(func() (*helmchart.Chart, error) {
	var files []*archive.BufferedFile
	err := fs.WalkDir(helm.Files, "holdfast", func(name string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() || path.Base(name) == "NOTES.txt" {
			return err
		}
		data, err := helm.Files.ReadFile(name)
		files = append(files, &archive.BufferedFile{Name: strings.TrimPrefix(name, "holdfast/"), Data: data})
		return err
	})
	if err != nil {
		return nil, err
	}
	return loader.LoadFiles(files)
})

// Render renders the chart with the given values, which replace those in the cluster's spec. The chart's
// checks read the cluster's current objects from reader.
func (e Environment) Render(ctx context.Context, reader client.Reader, cluster *v1alpha1.HoldfastCluster, valuesJSON []byte) (*Release, error) {
	chart, err := load()
	if err != nil {
		return nil, err
	}
	overrides, err := loader.LoadValues(bytes.NewReader(valuesJSON))
	if err != nil {
		return nil, RejectedError{err}
	}
	defaults := map[string]any{"auth": map[string]any{"serviceAccounts": map[string]any{"issuer": e.TokenIssuer}}}
	options := common.ReleaseOptions{Name: cluster.Name, Namespace: cluster.Namespace, IsInstall: cluster.Status.Applied == nil}
	top, err := util.ToRenderValues(chart, loader.MergeMaps(defaults, overrides), options, nil)
	if err != nil {
		return nil, RejectedError{err}
	}
	top["Release"].(map[string]any)["Service"] = Operator
	values := top["Values"].(common.Values)
	if len(table(values, "policy")) > 0 {
		return nil, RejectedError{errors.New("policy is not allowed, because it would replace the entries of HoldfastAccess resources: remove it, and use the CLI for other entries")}
	}
	release := e.complete(values, cluster)

	var lookupErr error
	renderer := engine.Engine{CustomTemplateFuncs: template.FuncMap{
		"lookup": func(apiVersion, kind, namespace, name string) (found map[string]any, _ error) {
			found, lookupErr = lookup(ctx, reader, apiVersion, kind, client.ObjectKey{Namespace: namespace, Name: name})
			return found, lookupErr
		},
	}}
	files, err := renderer.RenderWithContext(ctx, chart, top)
	if lookupErr != nil {
		return nil, lookupErr
	} else if err != nil {
		return nil, RejectedError{errors.New(templatePosition.ReplaceAllString(err.Error(), ""))}
	}
	if err := release.parse(files, cluster.Namespace); err != nil {
		return nil, RejectedError{fmt.Errorf("the values produce an invalid manifest: %w", err)}
	}
	return release, nil
}

// complete adds what the operator supplies to values, which match the chart's schema. It returns a release
// without objects.
func (e Environment) complete(values map[string]any, cluster *v1alpha1.HoldfastCluster) *Release {
	release := &Release{Stopped: table(values, "recovery")["step"] != "none"}

	if tls, certManager := table(values, "tls"), table(values, "tls", "certManager"); tls["existingSecret"] == "" && certManager["enabled"] == false {
		certManager["enabled"], certManager["issuerRef"] = true, nil
		release.ownCA = true
	}
	auth := table(values, "auth")
	if auth["adminTokenSecret"] == "" {
		auth["adminTokenSecret"] = cluster.Name + "-admin-token"
		release.GenerateAdminToken = true
	}
	release.connection.AdminTokenSecret, _ = auth["adminTokenSecret"].(string)
	if accounts := table(auth, "serviceAccounts"); accounts["enabled"] == true {
		release.connection.ServiceAccountAudience, _ = accounts["audience"].(string)
	}

	inNamespace := func(name string) map[string]any {
		return map[string]any{"namespaceSelector": map[string]any{"matchLabels": map[string]any{corev1.LabelMetadataName: name}}}
	}
	operator := inNamespace(e.OperatorNamespace)
	operator["podSelector"] = map[string]any{"matchLabels": map[string]any{NameLabel: Operator}}
	clients, _ := table(values, "networkPolicy")["clients"].([]any)
	clients = append(slices.Clone(clients), operator)
	var teams []string
	for _, allowance := range cluster.Spec.Access {
		teams = append(teams, allowance.KubernetesNamespaces...)
	}
	slices.Sort(teams)
	for _, name := range slices.Compact(teams) {
		clients = append(clients, inNamespace(name))
	}
	table(values, "networkPolicy")["clients"] = clients
	return release
}

// table returns the map at a path, or nil.
func table(values map[string]any, path ...string) map[string]any {
	for _, key := range path {
		values, _ = values[key].(map[string]any)
	}
	return values
}

// lookup implements Helm's function of that name. It returns a list if the key has no name, and an empty
// map if the object does not exist.
func lookup(ctx context.Context, reader client.Reader, apiVersion, kind string, key client.ObjectKey) (map[string]any, error) {
	if key.Name == "" {
		list := &unstructured.UnstructuredList{Object: map[string]any{"apiVersion": apiVersion, "kind": kind + "List"}}
		err := reader.List(ctx, list, client.InNamespace(key.Namespace))
		return list.UnstructuredContent(), err
	}
	object := &unstructured.Unstructured{Object: map[string]any{"apiVersion": apiVersion, "kind": kind}}
	if err := reader.Get(ctx, key, object); err != nil {
		return map[string]any{}, client.IgnoreNotFound(err)
	}
	return object.Object, nil
}
