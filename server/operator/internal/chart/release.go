package chart

import (
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"

	appsv1 "k8s.io/api/apps/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/util/yaml"

	"github.com/holdfast-dev/holdfast/server/operator/api/v1alpha1"
)

// Release is the rendered chart, sorted by how the operator treats each object.
type Release struct {
	// Objects are kept as rendered, and deleted together with the resource. The StatefulSet comes last.
	Objects []*unstructured.Unstructured
	// Servers is the StatefulSet in Objects.
	Servers appsv1.StatefulSet
	// Retained are applied before Objects, and never deleted.
	Retained []*unstructured.Unstructured
	// Certificates are those that the operator issues in place of cert-manager.
	Certificates []*unstructured.Unstructured
	// ConfigCheck is the Job that validates the settings, and BootstrapMarker is the ConfigMap that prevents
	// another bootstrap. Both are nil if Stopped is set.
	ConfigCheck, BootstrapMarker *unstructured.Unstructured
	// RecoveryJob is nil unless the values ask for a restore or a recovery.
	RecoveryJob *unstructured.Unstructured

	// Stopped is set in every step of a disaster recovery.
	Stopped bool
	// GenerateAdminToken is set if the values name no Secret with an admin token.
	GenerateAdminToken bool

	ownCA      bool
	connection v1alpha1.Connection // without endpoints
	peersHost  string
}

// Connection describes how to reach the given number of servers.
func (r *Release) Connection(replicas int32) *v1alpha1.Connection {
	connection := r.connection
	connection.Endpoints = []string{}
	for ordinal := range replicas {
		connection.Endpoints = append(connection.Endpoints, fmt.Sprintf("https://%s-%d.%s:7480", r.Servers.Name, ordinal, r.peersHost))
	}
	return &connection
}

// ClaimName returns the name of a server's claim.
func (r *Release) ClaimName(ordinal int32) string {
	return fmt.Sprintf("%s-%s-%d", r.Servers.Spec.VolumeClaimTemplates[0].Name, r.Servers.Name, ordinal)
}

func (r *Release) parse(files map[string]string, namespace string) error {
	var servers *unstructured.Unstructured
	for _, name := range slices.Sorted(maps.Keys(files)) {
		decoder := yaml.NewYAMLToJSONDecoder(strings.NewReader(files[name]))
		for {
			var object *unstructured.Unstructured
			if err := decoder.Decode(&object); errors.Is(err, io.EOF) {
				break
			} else if err != nil {
				return fmt.Errorf("%s: %w", name, err)
			}
			switch {
			case object == nil:
			case object.GetNamespace() != namespace:
				// The author of the values has no rights there, but the operator has.
				return fmt.Errorf("the %s %s is not in the namespace %s", object.GetKind(), object.GetName(), namespace)
			case object.GetKind() == "StatefulSet":
				servers = object
			default:
				r.add(object)
			}
		}
	}
	r.Objects = append(r.Objects, servers)
	if err := runtime.DefaultUnstructuredConverter.FromUnstructured(servers.Object, &r.Servers); err != nil {
		return err
	}
	pod := r.Servers.Spec.Template.Spec
	for _, volume := range pod.Volumes {
		if volume.Name == "tls" && volume.Secret != nil {
			r.connection.TLSSecret = volume.Secret.SecretName
		}
	}
	for _, arg := range pod.Containers[0].Args {
		if host, ok := strings.CutPrefix(arg, "--advertise=$(POD_NAME)."); ok {
			r.peersHost = host
		}
	}
	return nil
}

func (r *Release) add(object *unstructured.Unstructured) {
	kind, hook := object.GetKind(), object.GetAnnotations()["helm.sh/hook"]
	switch {
	case kind == "Certificate" && r.ownCA:
		r.Certificates = append(r.Certificates, object)
	case kind == "Issuer" && r.ownCA:
	case kind == "Job" && hook == "":
		r.RecoveryJob = object
	case kind == "Job" && strings.Contains(hook, "pre-upgrade"):
		r.ConfigCheck = object
	case kind == "Job": // The operator itself waits for the cluster, and applies no policy.
	case hook != "" && strings.HasSuffix(object.GetName(), "-bootstrapped"):
		r.BootstrapMarker = object
	case strings.Contains(hook, "-upgrade"), kind == "PersistentVolumeClaim":
		r.Retained = append(r.Retained, object)
	case hook == "":
		r.Objects = append(r.Objects, object)
	}
}
