package cluster

import (
	"context"
	"crypto/rand"
	"maps"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/holdfast-dev/holdfast/server/operator/internal/admin"
	"github.com/holdfast-dev/holdfast/server/operator/internal/chart"
	"github.com/holdfast-dev/holdfast/server/operator/internal/issuer"
)

// certificateSpecs returns the certificates that the operator issues, with the CA first.
func certificateSpecs(release *chart.Release) (specs []issuer.Spec, _ error) {
	for _, certificate := range release.Certificates {
		var spec issuer.Spec
		if err := runtime.DefaultUnstructuredConverter.FromUnstructured(certificate.Object["spec"].(map[string]any), &spec); err != nil {
			return nil, stalled("ValuesRejected", "tls.certManager: %v", err)
		}
		if spec.IsCA {
			specs = slices.Insert(specs, 0, spec)
		} else {
			specs = append(specs, spec)
		}
	}
	return specs, nil
}

// checkSecrets verifies that the operator would not overwrite certificates from another source.
func (p *pass) checkSecrets(ctx context.Context, release *chart.Release) error {
	specs, err := certificateSpecs(release)
	for _, spec := range specs {
		if _, err := p.ownSecret(ctx, spec.SecretName); err != nil {
			return err
		}
	}
	return err
}

// maintainSecrets creates the admin token, and issues and renews certificates. The Secrets have no owner,
// so they remain with the volumes when the resource is deleted.
func (p *pass) maintainSecrets(ctx context.Context) error {
	if p.want.GenerateAdminToken {
		secret := p.newSecret(p.want.Connection(0).AdminTokenSecret)
		if err := p.Client.Get(ctx, p.key(secret.Name), secret); client.IgnoreNotFound(err) != nil {
			return err
		} else if err != nil {
			if err := p.writeSecret(ctx, secret, map[string][]byte{admin.TokenKey: []byte(rand.Text() + rand.Text())}); err != nil {
				return err
			}
		}
	}
	specs, err := certificateSpecs(p.want)
	if err != nil {
		return err
	}
	var ca issuer.Data
	for _, spec := range specs {
		secret, err := p.ownSecret(ctx, spec.SecretName)
		if err != nil {
			return err
		}
		if spec.IsCA && secret.Data == nil {
			if nodes, err := p.ownSecret(ctx, p.want.Connection(0).TLSSecret); err != nil {
				return err
			} else if nodes.Data != nil {
				return stalled("CertificateFailed", "the Secret %s is missing, and clients would not trust a new CA: restore it, or delete %s too", secret.Name, nodes.Name)
			}
		}
		data, err := issuer.Renew(spec, secret.Data, ca, time.Now())
		if err != nil {
			return stalled("CertificateFailed", "the Secret %s: %v", secret.Name, err)
		}
		if spec.IsCA {
			ca = data
		}
		secret.Type = corev1.SecretTypeTLS
		if err := p.writeSecret(ctx, secret, data); err != nil {
			return err
		}
	}
	return nil
}

// ownSecret returns one of the operator's Secrets, which is empty if it does not exist yet.
func (p *pass) ownSecret(ctx context.Context, name string) (*corev1.Secret, error) {
	var secret corev1.Secret
	if err := p.Client.Get(ctx, p.key(name), &secret); err != nil {
		return p.newSecret(name), client.IgnoreNotFound(err)
	}
	if secret.Labels[chart.ManagedByLabel] != chart.Operator || secret.Labels[chart.InstanceLabel] != p.cluster.Name {
		return nil, stalled("Conflict", "the operator did not create the Secret %s: set tls.existingSecret or tls.certManager.enabled to use it", name)
	}
	return &secret, nil
}

func (p *pass) newSecret(name string) *corev1.Secret {
	return &corev1.Secret{ObjectMeta: metav1.ObjectMeta{
		Namespace: p.cluster.Namespace, Name: name,
		Labels: map[string]string{chart.NameLabel: "holdfast", chart.InstanceLabel: p.cluster.Name, chart.ManagedByLabel: chart.Operator},
	}}
}

func (p *pass) writeSecret(ctx context.Context, secret *corev1.Secret, data map[string][]byte) error {
	if maps.EqualFunc(secret.Data, data, slices.Equal) {
		return nil
	}
	secret.Data = data
	if secret.ResourceVersion == "" {
		return p.Client.Create(ctx, secret)
	}
	p.event("Renewing", "renewing the certificate in the Secret %s", secret.Name)
	return p.Client.Update(ctx, secret)
}
