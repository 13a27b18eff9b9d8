package scripted

import (
	"fmt"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"

	"github.com/holdfast-dev/holdfast/conformance/internal/operation"
	pb "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/conformance/v1"
	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
)

// call is one attempt of an RPC. Only this file knows how messages travel in calls.
type call struct {
	sent     *pb.Sent
	node     *node
	method   protoreflect.MethodDescriptor
	request  proto.Message
	messages []*Message
	batch    *v1.ExecuteResponse // collects the results of an Execute call

	served    bool        // the node has seen the request
	polling   bool        // an AwaitLeader call waits for an election
	streaming bool        // the stream has sent its first message
	outbox    []*pb.Reply // replies that a frozen node holds back
	finished  bool        // the node has produced its last reply
	ended     bool        // the SDK gets that reply, or has cancelled the call
	cancelled bool
}

// Receive records the messages of a call, and responds to them.
func (c *Cluster) Receive(sent *pb.Sent) error {
	k := &call{sent: sent}
	var err error
	if k.node, err = c.node(sent.GetNode()); err != nil {
		return err
	}
	name := strings.ReplaceAll(strings.TrimPrefix(sent.GetMethod(), "/"), "/", ".")
	found, _ := protoregistry.GlobalFiles.FindDescriptorByName(protoreflect.FullName(name))
	var ok bool
	if k.method, ok = found.(protoreflect.MethodDescriptor); !ok {
		return fmt.Errorf("the SDK called the unknown method %q", sent.GetMethod())
	}
	k.request = newMessage(k.method.Input())
	if err := proto.Unmarshal(sent.GetRequest(), k.request); err != nil {
		return fmt.Errorf("request of %s: %w", name, err)
	}
	for _, op := range operation.Split(string(k.method.Name()), k.request) {
		k.messages = append(k.messages, &Message{Kind: op.Kind, At: c.now, request: op.Request, call: k, cluster: c})
	}
	if _, ok := k.request.(*v1.ExecuteRequest); ok {
		k.batch = &v1.ExecuteResponse{Results: make([]*v1.OperationResult, len(k.messages))}
	}
	c.calls = append(c.calls, k)
	c.Messages = append(c.Messages, k.messages...)
	if k.node.cut {
		c.finish(k, disconnect(pb.Disconnect_DISCONNECT_REFUSED))
	}
	return c.serve(k)
}

// Cancel records that the SDK has given up a call.
func (c *Cluster) Cancel(id uint64) {
	for _, k := range c.calls {
		if k.sent.GetCall() == id && !k.ended {
			k.cancelled, k.ended, k.finished, k.outbox = true, true, true, nil
			for _, m := range k.messages {
				m.CancelledAt = c.now
			}
		}
	}
}

// serve applies the rules to the messages of a call. If one of them fails the whole call, the others have no effect.
func (c *Cluster) serve(k *call) error {
	if k.served || k.finished || k.node.frozen {
		return nil
	}
	k.served = true
	responses := make([]Response, len(k.messages))
	for i, m := range k.messages {
		responses[i] = c.responseTo(m)
		if responses[i].failsCall(m) {
			return c.Respond(m, responses[i])
		}
	}
	for i, m := range k.messages {
		if err := c.Respond(m, responses[i]); err != nil {
			return err
		}
	}
	return nil
}

// complete sends the result of a message, which is its response or a *v1.Error. A batch waits for all its results.
func (c *Cluster) complete(m *Message, result proto.Message) {
	k := m.call
	if k.batch != nil {
		wrapped := &v1.OperationResult{}
		name := protoreflect.Name(m.Kind)
		if _, failed := result.(*v1.Error); failed {
			name = "error"
		}
		wrapped.ProtoReflect().Set(wrapped.ProtoReflect().Descriptor().Fields().ByName(name), protoreflect.ValueOfMessage(result.ProtoReflect()))
		k.batch.Results[slices.Index(k.messages, m)] = wrapped
		if slices.Contains(k.batch.GetResults(), nil) {
			return
		}
		result = k.batch
	}
	if k.method.IsStreamingServer() {
		k.streaming = true
		c.push(k, encoded(result))
		return
	}
	c.finish(k, encoded(result))
}

func (c *Cluster) finish(k *call, r *pb.Reply) {
	if !k.finished {
		k.outbox, k.finished = append(k.outbox, r), true
		c.flush(k)
	}
}

func (c *Cluster) push(k *call, r *pb.Reply) {
	if !k.finished {
		k.outbox = append(k.outbox, r)
		c.flush(k)
	}
}

func (c *Cluster) flush(k *call) {
	if k.node.frozen || k.node.streamsFrozen && k.method.IsStreamingServer() {
		return
	}
	for _, r := range k.outbox {
		r.Call = k.sent.GetCall()
		c.replies = append(c.replies, r)
	}
	k.outbox, k.ended = nil, k.finished
}

// Describe formats a reply for the log of a transcript.
func (c *Cluster) Describe(r *pb.Reply) string {
	k := c.calls[slices.IndexFunc(c.calls, func(k *call) bool { return k.sent.GetCall() == r.GetCall() })]
	text := fmt.Sprintf("call %d: ", r.GetCall())
	var body proto.Message = &v1.Error{}
	switch reply := r.GetReply().(type) {
	case *pb.Reply_Disconnect:
		return text + reply.Disconnect.String()
	case *pb.Reply_Status:
		text += fmt.Sprintf("status %d ", reply.Status.GetCode())
		_ = proto.Unmarshal(reply.Status.GetError(), body) // this package encoded it
	case *pb.Reply_Message:
		body = newMessage(k.method.Output())
		_ = proto.Unmarshal(reply.Message, body)
	}
	return text + describe(body.ProtoReflect())
}

func newMessage(d protoreflect.MessageDescriptor) proto.Message {
	kind, err := protoregistry.GlobalTypes.FindMessageByName(d.FullName())
	if err != nil {
		panic(err) // unreachable: generated code registers a file together with its types
	}
	return kind.New().Interface()
}

func marshal(m proto.Message) []byte {
	raw, err := proto.Marshal(m)
	if err != nil {
		panic(err) // unreachable: the strings come from YAML or from decoded messages, so they are UTF-8
	}
	return raw
}

func encoded(m proto.Message) *pb.Reply {
	return &pb.Reply{Reply: &pb.Reply_Message{Message: marshal(m)}}
}

func disconnect(d pb.Disconnect) *pb.Reply {
	return &pb.Reply{Reply: &pb.Reply_Disconnect{Disconnect: d}}
}

func status(s *pb.Status) *pb.Reply { return &pb.Reply{Reply: &pb.Reply_Status{Status: s}} }
