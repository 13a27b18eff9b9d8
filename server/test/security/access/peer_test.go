package access

import (
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"connectrpc.com/connect/v2"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"

	peerv1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/peer/v1"
	"github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/peer/v1/peerv1connect"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/rpcclient"
	"github.com/holdfast-dev/holdfast/server/internal/security/pki"
	"github.com/holdfast-dev/holdfast/server/internal/security/pki/pkitest"
	"github.com/holdfast-dev/holdfast/server/internal/serve"
)

// asPeer returns a client that presents cred on the peer port. It performs the handshake itself, because
// package peerport refuses to dial with anything but a node certificate.
func (c *cluster) asPeer(cred *credential, node *serve.Server) *credential {
	const hello = "hfpeer\x01\x02\x00\x00\x01" // version 1, HTTP, no cluster or node ID, authentication enabled
	transport := &http.Transport{Protocols: new(http.Protocols)}
	transport.Protocols.SetUnencryptedHTTP2(true)
	transport.DialContext = func(ctx context.Context, network, address string) (net.Conn, error) {
		conn, err := (&tls.Dialer{Config: c.ca.ClientConfig(cred.cert)}).DialContext(ctx, network, address)
		if err != nil {
			return nil, err
		}
		if _, err = io.WriteString(conn, hello); err == nil {
			_, err = io.ReadFull(conn, make([]byte, len(hello)+len(node.ClusterID())+len(node.NodeID())))
		}
		if err != nil {
			conn.Close()
			return nil, err
		}
		return conn, nil
	}
	c.t.Cleanup(transport.CloseIdleConnections)
	return &credential{cred.name, cred.bearer, cred.cert, &http.Client{Transport: transport, Timeout: testTimeout}}
}

// testPeerPort checks that only a node certificate reaches the peer API, and that neither port serves the
// API of the other.
func (m *matrix) testPeerPort(t *testing.T) {
	outsiders := slices.Concat(m.invalid, m.untrusted, m.byRole["admin"], []*credential{
		m.root,
		m.newCredential("forged node certificate", "", pkitest.NewCA(t).Node("n4")),
		m.newCredential("expired node certificate", "", m.ca.Must(m.ca.IssueNode(pki.Request{Name: "n4", Validity: -time.Hour}))),
	})
	try := func(cred *credential, url string, methods []method, ok func(error) bool) {
		for _, method := range methods {
			for protocol := range protocols {
				if err := method.call(t.Context(), cred, url, protocol, ""); !ok(err) {
					t.Errorf("%s%s, %s, %s: got %v", url, method.path, cred.name, protocol, err)
					break
				}
			}
		}
	}
	unimplemented := func(err error) bool { return connect.CodeOf(err) == connect.CodeUnimplemented }
	peerMethods := append(methodsOf("holdfast.peer.v1"), leaderForward)
	for _, node := range m.nodes {
		url := "http://" + node.PeerAddr()
		for _, cred := range outsiders {
			try(m.asPeer(cred, node), url, peerMethods, isConnectionError)
		}
		peer := m.asPeer(m.newCredential("node certificate", "", m.ca.Node("n4")), node)
		for _, rpc := range peerMethods {
			want := func(err error) bool { return !isConnectionError(err) && !unimplemented(err) }
			if strings.Contains(rpc.path, peerv1connect.PromotionServiceName) {
				want = unimplemented // only standbys serve it
			}
			try(peer, url, []method{rpc}, want)
		}
		try(peer, url, clientMethods(), unimplemented)
		try(m.root, node.ClientURL(), peerMethods, unimplemented)
	}
}

// forwardedCalls has a request for each case of the oneofs named "call" in peer.proto.
var forwardedCalls = map[string]string{
	"execute":             methodCases["LockService/Execute"].request,
	"operation":           `{"release":` + ofGrant + `}`,
	"open_session":        `{}`,
	"renew_session":       ofSession,
	"close_session":       ofSession,
	"revoke_grant":        ofGrant,
	"revoke_session":      ofSession,
	"request_release":     methodCases["AdminService/RequestRelease"].request,
	"clear_tombstone":     methodCases["AdminService/ClearTombstone"].request,
	"freeze":              methodCases["AdminService/Freeze"].request,
	"thaw":                methodCases["AdminService/Thaw"].request,
	"end_grace_period":    `{}`,
	"abandon":             `{"namespace":"default","nonce":"n"}`,
	"set_policy":          `{"policy":{}}`,
	"create_token":        `{"id":"0123456789abcdef","name":"admin","hash":"` + strings.Repeat("A", 43) + `"}`,
	"revoke_token":        `{"id":"$token"}`,
	"record_action":       `{"action":"member.add","result":"done"}`,
	"acquire":             methodCases["LockService/Acquire"].request,
	"convert":             methodCases["LockService/Convert"].request,
	"add_member":          methodCases["ClusterService/AddMember"].request,
	"move_member":         methodCases["ClusterService/AddMember"].request,
	"promote_member":      `{"nodeId":"$third"}`,
	"readmit_member":      `{"nodeId":"absent"}`,
	"remove_member":       `{"nodeId":"$third"}`,
	"transfer_leadership": `{"nodeId":"$third"}`,
}

// testForwardedIdentities acts as a follower that forwards calls that it should have refused.
func (m *matrix) testForwardedIdentities(t *testing.T) {
	node := m.asPeer(m.newCredential("node certificate", "", m.ca.Node("n4")), m.leader)
	for identity, want := range map[string]string{
		`null`:                         "UNAUTHENTICATED",
		`{"groups":["system:admins"]}`: "UNAUTHENTICATED",
		`{"principal":"token:admin","tokenId":"ffffffffffffffff"}`: "UNAUTHENTICATED",
		`{"principal":"cert:monitor"}`:                             "PERMISSION_DENIED",
		`{"principal":"node:n4"}`:                                  "PERMISSION_DENIED",
	} {
		for _, request := range m.forwardedRequests(t, identity) {
			if call, _ := request.(*peerv1.Call); call.GetRecordAction() != nil && want == "PERMISSION_DENIED" {
				continue // No client can send this call, so it has no action.
			}
			for protocol, options := range protocols {
				leader := peerv1connect.NewPeerServiceClient(rpcclient.New(node, "http://"+m.leader.PeerAddr(), options...))
				if got := fmt.Sprint(forward(t.Context(), leader, request)); !strings.Contains(got, "ERROR_REASON_"+want) {
					t.Errorf("%v, %s: got %s, want %s", request, protocol, got, want)
					break
				}
			}
		}
	}
}

func (m *matrix) forwardedRequests(t *testing.T, identity string) (requests []proto.Message) {
	for _, empty := range []proto.Message{&peerv1.Call{}, &peerv1.AwaitRequest{}, &peerv1.AdminRequest{}} {
		cases := empty.ProtoReflect().Descriptor().Oneofs().ByName("call").Fields()
		for i := range cases.Len() {
			name, request := string(cases.Get(i).Name()), proto.Clone(empty)
			body := fmt.Appendf(nil, `{"identity":%s,%q:%s}`, identity, name, m.victim.expand(forwardedCalls[name]))
			if err := protojson.Unmarshal(body, request); err != nil {
				t.Fatalf("forwardedCalls needs a valid entry for %s: %v", name, err)
			}
			requests = append(requests, request)
		}
	}
	return requests
}

func forward(ctx context.Context, leader peerv1connect.PeerServiceClient, request proto.Message) (proto.Message, error) {
	switch r := request.(type) {
	case *peerv1.AwaitRequest:
		return leader.Await(ctx, r)
	case *peerv1.AdminRequest:
		return leader.Admin(ctx, r)
	}
	return leader.Forward(ctx, &peerv1.ForwardRequest{Calls: []*peerv1.Call{request.(*peerv1.Call)}})
}
