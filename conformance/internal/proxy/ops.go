package proxy

import (
	"bytes"
	"compress/gzip"
	"encoding/binary"
	"fmt"
	"io"
	"strings"

	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"

	"github.com/holdfast-dev/holdfast/conformance/internal/operation"
	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
)

// Op is one operation in an RPC. An Execute call can contain several.
type Op struct {
	Kind    string // operation name as used in cases, such as acquire or keep-alive
	Request uint64 // request ID, or 0
	Nonce   string
	Names   string // comma-separated lock names of an acquire
	Grant   int64
}

func (o Op) String() string {
	text := o.Kind
	if o.Names != "" {
		text += " " + o.Names
	}
	if o.Grant != 0 {
		text += fmt.Sprintf(" grant %d", o.Grant)
	}
	if o.Request != 0 {
		text += fmt.Sprintf(" (request %d)", o.Request)
	}
	return text
}

// bodyCodec describes how messages are encoded in an HTTP body.
type bodyCodec struct {
	enveloped bool // each message has a 5-byte prefix
	json      bool
	gzip      bool
}

func codecFor(contentType, encoding string) bodyCodec {
	return bodyCodec{
		enveloped: strings.HasPrefix(contentType, "application/grpc") || strings.HasPrefix(contentType, "application/connect+"),
		json:      strings.HasSuffix(contentType, "json"),
		gzip:      encoding == "gzip",
	}
}

// decode returns the first message in a body, or nil if it cannot be decoded.
func (b bodyCodec) decode(raw []byte, name protoreflect.FullName) proto.Message {
	kind, err := protoregistry.GlobalTypes.FindMessageByName(name)
	if err != nil {
		return nil
	}
	compressed := b.gzip
	if b.enveloped {
		if len(raw) < 5 {
			return nil
		}
		compressed = raw[0]&1 != 0
		length := binary.BigEndian.Uint32(raw[1:5])
		if raw[0]&2 != 0 || int(length) > len(raw)-5 {
			return nil
		}
		raw = raw[5 : 5+length]
	}
	if compressed {
		if raw, err = unzip(raw); err != nil {
			return nil
		}
	}
	m := kind.New().Interface()
	if b.json {
		err = protojson.UnmarshalOptions{DiscardUnknown: true}.Unmarshal(raw, m)
	} else {
		err = proto.Unmarshal(raw, m)
	}
	if err != nil {
		return nil
	}
	return m
}

// encode is the inverse of decode, but never compresses.
func (b bodyCodec) encode(m proto.Message) ([]byte, error) {
	raw, err := proto.Marshal(m)
	if b.json {
		raw, err = protojson.Marshal(m)
	}
	if err != nil || !b.enveloped {
		return raw, err
	}
	framed := make([]byte, 5, 5+len(raw))
	binary.BigEndian.PutUint32(framed[1:], uint32(len(raw)))
	return append(framed, raw...), nil
}

func unzip(raw []byte) ([]byte, error) {
	r, err := gzip.NewReader(bytes.NewReader(raw))
	if err != nil {
		return nil, err
	}
	return io.ReadAll(r)
}

// opsOf lists the operations of a request.
func opsOf(method string, request proto.Message) []Op {
	var ops []Op
	for _, o := range operation.Split(method, request) {
		ops = append(ops, opOf(o.Kind, o.Request))
	}
	return ops
}

func opOf(kind string, m any) Op {
	o := Op{Kind: kind}
	if r, ok := m.(interface{ GetRequestId() uint64 }); ok {
		o.Request = r.GetRequestId()
	}
	if r, ok := m.(interface{ GetGrantId() int64 }); ok {
		o.Grant = r.GetGrantId()
	}
	if r, ok := m.(interface{ GetNonce() string }); ok {
		o.Nonce = r.GetNonce()
	}
	if a, ok := m.(*v1.AcquireRequest); ok {
		names := []string{}
		if a.GetName() != "" {
			names = append(names, a.GetName())
		}
		for _, c := range a.GetClaims() {
			names = append(names, c.GetName())
		}
		o.Names = strings.Join(names, ",")
	}
	return o
}

// summarize formats a response for the trace.
func summarize(m proto.Message) string {
	switch a := m.(type) {
	case nil:
		return ""
	case *v1.ExecuteResponse:
		var parts []string
		for _, r := range a.GetResults() {
			rm := r.ProtoReflect()
			if f := rm.WhichOneof(rm.Descriptor().Oneofs().Get(0)); f != nil {
				parts = append(parts, summarize(rm.Get(f).Message().Interface()))
			}
		}
		return strings.Join(parts, "; ")
	case *v1.Error:
		return strings.TrimPrefix(a.GetReason().String(), "ERROR_REASON_")
	case *v1.EventsResponse:
		text := strings.ToLower(strings.TrimPrefix(a.GetKind().String(), "SESSION_EVENT_KIND_"))
		if a.GetRequestId() != 0 {
			text += fmt.Sprintf(" of request %d: %s", a.GetRequestId(), outcomeText(a.GetOutcome()))
		}
		return text
	case interface{ GetOutcome() v1.Outcome }:
		text := outcomeText(a.GetOutcome())
		if g, ok := m.(interface{ GetGrant() *v1.Grant }); ok && g.GetGrant() != nil {
			text += fmt.Sprintf(" #%d", g.GetGrant().GetToken())
		}
		return text
	}
	return "ok"
}

func outcomeText(o v1.Outcome) string { return strings.TrimPrefix(o.String(), "OUTCOME_") }
