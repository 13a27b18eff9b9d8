package issuer

import (
	"bytes"
	"crypto/x509"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

const day = 24 * time.Hour

var (
	start    = time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC)
	caSpec   = Spec{CommonName: "CA", IsCA: true, Duration: metav1.Duration{Duration: 300 * day}}
	nodeSpec = Spec{
		CommonName: "node", Duration: metav1.Duration{Duration: 90 * day}, Usages: []string{"digital signature", "server auth"},
		DNSNames: []string{"node.example.com"}, URIs: []string{"holdfast://node/a"},
	}
)

func renew(t *testing.T, spec Spec, current, ca Data, age time.Duration) Data {
	t.Helper()
	data, err := Renew(spec, current, ca, start.Add(age))
	if err != nil {
		t.Fatal(err)
	}
	return data
}

func verify(data Data, trusted []byte, usage x509.ExtKeyUsage, age time.Duration) error {
	certificate, err := Parse(data)
	if err != nil {
		return err
	}
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(trusted)
	_, err = certificate.Leaf.Verify(x509.VerifyOptions{Roots: roots, CurrentTime: start.Add(age), KeyUsages: []x509.ExtKeyUsage{usage}})
	return err
}

func TestRenewIssuesOnlyWhenNeeded(t *testing.T) {
	ca := renew(t, caSpec, nil, nil, 0)
	node := renew(t, nodeSpec, nil, ca, 0)
	otherName, otherIdentity := nodeSpec, nodeSpec
	otherName.DNSNames, otherIdentity.URIs = []string{"other.example.com"}, []string{"holdfast://node/b"}
	for name, c := range map[string]struct {
		spec        Spec
		current, ca Data
		age         time.Duration
		want        bool
	}{
		"over a third left":  {nodeSpec, node, ca, 59 * day, false},
		"under a third left": {nodeSpec, node, ca, 61 * day, true},
		"expired":            {nodeSpec, node, ca, 100 * day, true},
		"other name":         {otherName, node, ca, 0, true},
		"other identity":     {otherIdentity, node, ca, 0, true},
		"other CA":           {nodeSpec, node, renew(t, caSpec, nil, nil, 0), 0, true},
		"corrupt":            {nodeSpec, Data{"tls.crt": []byte("x")}, ca, 0, true},
	} {
		data := renew(t, c.spec, c.current, c.ca, c.age)
		if got := !bytes.Equal(data["tls.key"], c.current["tls.key"]); got != c.want {
			t.Errorf("%s: a new key is %v, want %v", name, got, c.want)
		}
		if err := verify(data, data["ca.crt"], x509.ExtKeyUsageServerAuth, c.age); err != nil {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestCertificateHasOnlyTheRequestedUsages(t *testing.T) {
	ca := renew(t, caSpec, nil, nil, 0)
	if verify(renew(t, nodeSpec, nil, ca, 0), ca["ca.crt"], x509.ExtKeyUsageClientAuth, 0) == nil {
		t.Error("a server's certificate is valid for a client")
	}
}

func TestRenewedCAIsTrustedThroughTheOldCopy(t *testing.T) {
	old := renew(t, caSpec, nil, nil, 0)
	ca := renew(t, caSpec, old, nil, 201*day)
	if bytes.Equal(ca["tls.crt"], old["tls.crt"]) {
		t.Fatal("the CA was not renewed")
	}
	if err := verify(renew(t, nodeSpec, nil, ca, 201*day), old["ca.crt"], x509.ExtKeyUsageServerAuth, 201*day); err != nil {
		t.Error(err)
	}
}

func TestCorruptCAIsNotReplaced(t *testing.T) {
	if _, err := Renew(caSpec, Data{"tls.crt": []byte("x")}, nil, start); err == nil {
		t.Error("Renew succeeded, want an error")
	}
}
