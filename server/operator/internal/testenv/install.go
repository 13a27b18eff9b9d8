package testenv

import (
	"context"
	"errors"
	"io"
	"os"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/util/yaml"
	"k8s.io/client-go/rest"
	"sigs.k8s.io/controller-runtime/pkg/client"
)

// Install creates the objects of the operator's install manifest, and limits OperatorConfig to the permissions
// of its service account. The Deployment is only validated, because the operator runs in the test's process.
func (e *Env) Install(manifest string) error {
	file, err := os.Open(manifest)
	if err != nil {
		return err
	}
	defer file.Close()
	for decoder := yaml.NewYAMLToJSONDecoder(file); ; {
		var object unstructured.Unstructured
		if err := decoder.Decode(&object); errors.Is(err, io.EOF) {
			return nil
		} else if err != nil {
			return err
		}
		options := []client.CreateOption{client.FieldValidation("Strict")}
		if object.GetKind() == "Deployment" {
			options = append(options, client.DryRunAll)
			account, _, _ := unstructured.NestedString(object.Object, "spec", "template", "spec", "serviceAccountName")
			e.OperatorConfig = rest.CopyConfig(e.Config)
			e.OperatorConfig.Impersonate.UserName = "system:serviceaccount:" + object.GetNamespace() + ":" + account
		}
		if err := e.Client.Create(context.Background(), &object, options...); err != nil {
			return err
		}
	}
}
