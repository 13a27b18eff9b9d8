package chaos

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"time"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1/holdfastv1connect"
	"github.com/holdfast-dev/holdfast/server/internal/dev/devcluster"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/rpcclient"
	"github.com/holdfast-dev/holdfast/server/internal/security/pki"
)

// rotateKeys rotates the data keys and the wrapping key, and destroys the old wrapping keys.
func rotateKeys(r *round) (func() error, error) {
	id, err := r.addWrappingKey()
	if err != nil {
		return nil, err
	}
	status, err := r.requestRotation(r.pickNode(false))
	if err != nil || slices.ContainsFunc(status.GetMembers(), func(m *v1.MemberEncryption) bool { return m.GetWrappingKey() != id }) {
		if r.anyNodeExited() {
			return func() error { return nil }, nil // recoverCluster decides whether the exit was allowed
		}
		return nil, errors.Join(fmt.Errorf("not all members switched to key %s: %v", id, status), err)
	}
	return r.awaitRetirement, r.setWrappingKeys(r.wrappingKeys[:1])
}

func (r *round) requestRotation(node int) (*v1.EncryptionStatus, error) {
	ctx, cancel := context.WithTimeout(context.Background(), recoveryTimeout)
	defer cancel()
	client := holdfastv1connect.NewEncryptionServiceClient(rpcclient.New(r.cluster.AdminClient(), r.node(node).ClientURL))
	resp, err := client.RotateEncryptionKeys(ctx, &v1.RotateEncryptionKeysRequest{})
	return resp.GetStatus(), err
}

func (r *round) anyNodeExited() bool {
	return slices.ContainsFunc(r.cluster.Nodes, func(n *devcluster.Node) bool { return n.PID() == 0 })
}

// awaitRetirement waits until the last node has deleted its old data keys. The nodes that keep their
// whole log cannot do so; see logArgs.
func (r *round) awaitRetirement() error {
	n := r.node(len(r.cluster.Nodes) - 1)
	if !waitFor(recoveryTimeout, func() bool { return n.PID() == 0 || r.metric(n, "holdfast_encryption_data_keys") == 1 }) {
		return fmt.Errorf("%s did not retire its old data keys:\n%s", n.Name, n.LogTail())
	}
	return nil
}

// crashDuringRotation cuts the power of all nodes, or kills them if the host cannot simulate that,
// while they rotate or retire their keys.
func crashDuringRotation(r *round) (func() error, error) {
	if _, err := r.addWrappingKey(); err != nil {
		return nil, err
	}
	node, done := r.pickNode(false), make(chan struct{})
	go func() {
		defer close(done)
		_, _ = r.requestRotation(node) // the crash may interrupt it
	}()
	defer func() { <-done }()
	time.Sleep(r.randomDuration(20 * time.Millisecond << r.rng.IntN(5)))
	if r.testbed.supports(capDisks) {
		return powerLossAll(r)
	}
	return killAll(r)
}

// rotateCertificates replaces the certificate and key of every node, and waits until they are served.
func rotateCertificates(r *round) (func() error, error) {
	var issued []*pki.Certificate
	for _, n := range r.cluster.Nodes {
		host, _, _ := net.SplitHostPort(n.PeerAddr)
		cert, err := r.cluster.Credentials.CA.IssueNode(pki.Request{Name: n.Name, Hosts: []string{host}})
		if err == nil {
			err = cert.Save(n.TLSDir)
		}
		if err != nil {
			return nil, err
		}
		issued = append(issued, cert)
	}
	return func() error {
		for i, n := range r.cluster.Nodes {
			if !waitFor(recoveryTimeout, func() bool { return n.PID() == 0 || r.serves(n, issued[i]) }) {
				return fmt.Errorf("%s did not load its new certificate:\n%s", n.Name, n.LogTail())
			}
		}
		return nil
	}, nil
}

func (r *round) serves(n *devcluster.Node, cert *pki.Certificate) bool {
	resp, err := r.http.Head(n.ClientURL)
	if err != nil {
		return false
	}
	defer resp.Body.Close()
	return resp.TLS.PeerCertificates[0].Equal(cert.Leaf)
}
