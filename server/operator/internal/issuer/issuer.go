// Package issuer issues the chart's certificates where cert-manager is not used. It reads the same
// Certificate objects, and writes Secrets of the same form.
package issuer

import (
	"bytes"
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holdfast-dev/holdfast/server/operator/internal/admin"
)

// backdate allows for nodes whose clocks are behind the operator's.
const backdate = 5 * time.Minute

// Spec has the fields that the chart sets in the spec of a Certificate.
type Spec struct {
	SecretName string          `json:"secretName"`
	CommonName string          `json:"commonName"`
	Duration   metav1.Duration `json:"duration"`
	IsCA       bool            `json:"isCA"`
	Usages     []string        `json:"usages"`
	DNSNames   []string        `json:"dnsNames"`
	URIs       []string        `json:"uris"`
}

// Data is the content of a Secret, with the keys tls.crt, tls.key and ca.crt.
type Data = map[string][]byte

var extendedUsages = map[string]x509.ExtKeyUsage{"server auth": x509.ExtKeyUsageServerAuth, "client auth": x509.ExtKeyUsageClientAuth}

// Renew returns current if it matches the spec and the CA, and has over a third of its lifetime left.
// Otherwise it issues a certificate. current is nil for the first one, and ca is ignored if the spec is a CA's.
//
// A CA keeps its key, so that the copies of ca.crt that nodes and clients have remain valid.
func Renew(spec Spec, current, ca Data, now time.Time) (Data, error) {
	template := &x509.Certificate{
		Subject: pkix.Name{CommonName: spec.CommonName}, DNSNames: spec.DNSNames,
		NotBefore: now.Add(-backdate), NotAfter: now.Add(spec.Duration.Duration),
		KeyUsage: x509.KeyUsageDigitalSignature, BasicConstraintsValid: true, IsCA: spec.IsCA,
	}
	for _, usage := range spec.Usages {
		if extended, ok := extendedUsages[usage]; ok {
			template.ExtKeyUsage = append(template.ExtKeyUsage, extended)
		}
	}
	for _, uri := range spec.URIs {
		parsed, err := url.Parse(uri)
		if err != nil {
			return nil, err
		}
		template.URIs = append(template.URIs, parsed)
	}

	old, err := Parse(current)
	if err == nil && (spec.IsCA || bytes.Equal(current[admin.CAKey], ca[corev1.TLSCertKey])) && isCurrent(old.Leaf, template, now) {
		return current, nil
	}
	if spec.IsCA && current != nil {
		if err != nil {
			return nil, fmt.Errorf("the CA is unusable: %w", err)
		}
		return sign(template, old.PrivateKey.(crypto.Signer), nil)
	}
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, err
	}
	return sign(template, key, ca)
}

// Parse returns the certificate and key of a Secret.
func Parse(data Data) (tls.Certificate, error) {
	return tls.X509KeyPair(data[corev1.TLSCertKey], data[corev1.TLSPrivateKeyKey])
}

func isCurrent(certificate, template *x509.Certificate, now time.Time) bool {
	lifetime := certificate.NotAfter.Sub(certificate.NotBefore) - backdate
	return certificate.NotAfter.Sub(now) > lifetime/3 &&
		slices.Equal(certificate.DNSNames, template.DNSNames) &&
		slices.EqualFunc(certificate.URIs, template.URIs, func(a, b *url.URL) bool { return a.String() == b.String() })
}

func sign(template *x509.Certificate, key crypto.Signer, ca Data) (Data, error) {
	parent := tls.Certificate{Leaf: template, PrivateKey: key}
	if template.IsCA {
		template.KeyUsage |= x509.KeyUsageCertSign
	} else {
		var err error
		if parent, err = Parse(ca); err != nil {
			return nil, fmt.Errorf("the CA is unusable: %w", err)
		}
	}
	certificate, certificateErr := x509.CreateCertificate(rand.Reader, template, parent.Leaf, key.Public(), parent.PrivateKey)
	private, keyErr := x509.MarshalPKCS8PrivateKey(key)
	data := Data{
		corev1.TLSCertKey:       pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: certificate}),
		corev1.TLSPrivateKeyKey: pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: private}),
		admin.CAKey:             ca[corev1.TLSCertKey],
	}
	if template.IsCA {
		data[admin.CAKey] = data[corev1.TLSCertKey]
	}
	return data, errors.Join(certificateErr, keyErr)
}
