package rpc

import (
	"net/http"

	"connectrpc.com/connect"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/apierror"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/guard"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/router"
)

// WriteNoCluster rejects a client request, in the protocol it uses, on a node that has no cluster
// yet. The reason may name other nodes, so only an authenticated caller receives it.
func WriteNoCluster(w http.ResponseWriter, r *http.Request, g *guard.Guard, reason string) {
	detail := router.NoQuorumError()
	detail.Message = "this node has no cluster yet"
	detail.Hint = "the request had no effect; start the other nodes, and check --join and --bootstrap-expect"
	if required, declared := permissions[r.URL.Path]; declared && !required.public || !g.Enabled() {
		if _, err := g.Authenticate(r); err == nil {
			detail.Message += ": " + reason
		} else if err.GetReason() == apierror.Unauthenticated {
			detail = err
		}
	}
	w.Header().Set("Connection", "close") // behind a load balancer, the retry may reach another node
	writeError(connect.NewErrorWriter(), w, r, detail)
}

// writeError responds with an API error in the protocol of the request.
func writeError(writer *connect.ErrorWriter, w http.ResponseWriter, r *http.Request, detail *v1.Error) {
	// Connect sends the challenge as error metadata, which gRPC puts in trailers, where HTTP forbids it.
	if detail.GetReason() == apierror.Unauthenticated && isEnveloped(r.Header.Get("Content-Type")) {
		w.Header().Set("WWW-Authenticate", apierror.Challenge)
	}
	_ = writer.Write(w, r, apierror.ToConnect(detail)) // fails only if the client disconnected
}
