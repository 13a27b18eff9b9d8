// Package admin connects to a HoldfastCluster as an administrator.
package admin

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"net/http"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"

	holdfast "github.com/holdfast-dev/holdfast/sdk-go"
	"github.com/holdfast-dev/holdfast/server/operator/api/v1alpha1"
)

// The keys of the Secrets that a [v1alpha1.Connection] names.
const (
	CAKey    = "ca.crt"
	TokenKey = "token"
)

// ErrNotInstalled means that the operator has not created the cluster's nodes yet.
var ErrNotInstalled = errors.New("the cluster is not installed yet")

// DialFunc opens a connection to a node.
type DialFunc func(ctx context.Context, network, address string) (net.Conn, error)

// Connector creates clients. It is safe for concurrent use.
type Connector struct {
	// Secrets reads the CA and the admin token.
	Secrets client.Reader
	// Dial replaces the default dialer if it is not nil.
	Dial DialFunc
}

// Client is an administrator's client, for use with [holdfast.Call].
type Client struct {
	*holdfast.RPCClient
	// CA has the PEM certificates that clients must trust.
	CA []byte
}

// Connect returns a client for the endpoints in the cluster's status, which the caller must close. It
// reads the Secrets, and sends nothing to the nodes.
func (c Connector) Connect(ctx context.Context, cluster *v1alpha1.HoldfastCluster) (*Client, error) {
	connection := cluster.Status.Connection
	if connection == nil {
		return nil, ErrNotInstalled
	}
	ca, err := c.read(ctx, cluster.Namespace, connection.TLSSecret, CAKey)
	if err != nil {
		return nil, err
	}
	token, err := c.read(ctx, cluster.Namespace, connection.AdminTokenSecret, TokenKey)
	if err != nil {
		return nil, err
	}
	config := &tls.Config{RootCAs: x509.NewCertPool(), MinVersion: tls.VersionTLS13}
	if !config.RootCAs.AppendCertsFromPEM(ca) {
		return nil, fmt.Errorf("the Secret %s has no certificate in %s", connection.TLSSecret, CAKey)
	}
	rpc, err := holdfast.NewRPCClient(
		holdfast.Endpoints(connection.Endpoints...),
		holdfast.WithAuthToken(strings.TrimSpace(string(token))),
		holdfast.WithTransport(func() http.RoundTripper {
			return &http.Transport{DialContext: c.Dial, TLSClientConfig: config.Clone()}
		}))
	if err != nil {
		return nil, err
	}
	return &Client{RPCClient: rpc, CA: ca}, nil
}

func (c Connector) read(ctx context.Context, namespace, name, key string) ([]byte, error) {
	var secret corev1.Secret
	if err := c.Secrets.Get(ctx, client.ObjectKey{Namespace: namespace, Name: name}, &secret); err != nil {
		return nil, err
	}
	if len(secret.Data[key]) == 0 {
		return nil, fmt.Errorf("the Secret %s has no key %s", name, key)
	}
	return secret.Data[key], nil
}
