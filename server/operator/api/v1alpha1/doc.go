// Package v1alpha1 defines the operator's custom resources. Run `make operator-generate` after a change.
//
// +kubebuilder:object:generate=true
// +groupName=holdfast.dev
package v1alpha1

import (
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
)

// GroupVersion is the API version of the resources.
var GroupVersion = schema.GroupVersion{Group: "holdfast.dev", Version: "v1alpha1"}

// AddToScheme registers the resources.
func AddToScheme(scheme *runtime.Scheme) error {
	scheme.AddKnownTypes(GroupVersion, &HoldfastCluster{}, &HoldfastClusterList{}, &HoldfastAccess{}, &HoldfastAccessList{})
	metav1.AddToGroupVersion(scheme, GroupVersion)
	return nil
}
