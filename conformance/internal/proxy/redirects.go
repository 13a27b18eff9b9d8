package proxy

import (
	"encoding/base64"
	"encoding/binary"
	"net/http"
	"slices"
	"strings"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/anypb"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
)

const statusDetailsHeader = "Grpc-Status-Details-Bin"

// RedirectTo replaces the scheme and host, such as "http://localhost", under which redirects name the
// link's endpoints. The ports stay the same, so the link sees whether the client connects.
func (l *Link) RedirectTo(base string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.redirectBase = base
}

// Connections returns how many TCP connections the client has made to the nodes. Nil means all nodes.
func (l *Link) Connections(nodes []string) (n int) {
	for _, ep := range l.endpoints {
		if nodes == nil || slices.Contains(nodes, ep.node) {
			n += int(ep.gate.accepted.Load())
		}
	}
	return n
}

// redirectURL returns the URL under which a redirect names the proxy of a node.
func (l *Link) redirectURL(node string) string {
	l.mu.Lock()
	defer l.mu.Unlock()
	url := l.URL(node)
	if l.redirectBase == "" || url == "" {
		return url
	}
	return l.redirectBase + url[strings.LastIndex(url, ":"):]
}

// rewriteRedirect makes a WRONG_CLUSTER error name the proxies of the home instead of its nodes. The
// error is in the headers, the trailers or body, which is a unary body, the last frame of a stream or nil.
func (l *Link) rewriteRedirect(response *http.Response, body []byte) (_ []byte, found bool) {
	for _, header := range []http.Header{response.Header, response.Trailer} {
		if encoded := l.rewriteEncoded(header.Get(statusDetailsHeader)); encoded != "" {
			header.Set(statusDetailsHeader, encoded)
			return body, true
		}
	}
	at := encodedDetail.FindSubmatchIndex(body)
	if at == nil {
		return body, false
	}
	encoded := l.rewriteEncoded(string(body[at[2]:at[3]]))
	if encoded == "" {
		return body, false
	}
	body = slices.Concat(body[:at[2]], []byte(encoded), body[at[3]:])
	if body[0] != '{' {
		binary.BigEndian.PutUint32(body[1:], uint32(len(body)-5)) // the length of the frame
	}
	return body, true
}

// rewriteEncoded rewrites the base64 form of an Error, or of a google.rpc.Status whose last field
// contains one. It returns "" unless that is a redirect.
func (l *Link) rewriteEncoded(encoded string) string {
	raw, _ := base64.RawStdEncoding.DecodeString(encoded) // the server does not pad
	rewritten := l.rewriteError(raw)
	for rest := raw; rewritten == nil; {
		number, _, length := protowire.ConsumeField(rest)
		if length < 0 {
			return ""
		}
		value, _ := protowire.ConsumeBytes(rest[1:])
		if detail := (&anypb.Any{}); number == 3 && proto.Unmarshal(value, detail) == nil {
			detail.Value = l.rewriteError(detail.GetValue())
			if detail.Value != nil {
				value, _ = proto.Marshal(detail) // it was just decoded
				rewritten = protowire.AppendBytes(raw[:len(raw)-len(rest)+1], value)
			}
		}
		rest = rest[length:]
	}
	return base64.RawStdEncoding.EncodeToString(rewritten)
}

func (l *Link) rewriteError(raw []byte) []byte {
	e := &v1.Error{}
	if proto.Unmarshal(raw, e) != nil || e.GetReason() != v1.ErrorReason_ERROR_REASON_WRONG_CLUSTER {
		return nil
	}
	for _, ep := range l.endpoints {
		if i := slices.Index(e.GetHome().GetEndpoints(), ep.backend); i >= 0 {
			e.Home.Endpoints[i] = l.redirectURL(ep.node)
		}
	}
	raw, _ = proto.Marshal(e) // it was just decoded
	return raw
}
