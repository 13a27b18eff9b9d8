package inspect

import (
	"context"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protopath"
	"google.golang.org/protobuf/reflect/protorange"
	"google.golang.org/protobuf/types/known/durationpb"

	holdfastv1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/server/internal/cli/internal/cmdutil"
	"github.com/holdfast-dev/holdfast/server/internal/cli/internal/output"
)

const outagesTimeout = 2 * time.Second

type stamped interface {
	proto.Message
	GetStamp() *holdfastv1.Stamp
}

// countOutages turns the ages in a response from cluster time into real time, unless it is printed as JSON
// (HF-20.8). They stay as they are if the node has no history.
func countOutages(ctx context.Context, env *cmdutil.Env, namespace string, res stamped) {
	if env.Format != output.Text || res.GetStamp() == nil {
		return
	}
	request := &holdfastv1.ListOutagesRequest{Namespace: namespace, Stale: true}
	switch namespace {
	case "":
		request.Namespace = "default"
	case "*":
		request.Namespace = ""
	}
	ctx, cancel := context.WithTimeout(ctx, outagesTimeout)
	defer cancel()
	list, err := cmdutil.Invoke(ctx, env, true, (*cmdutil.Node).ListOutages, request)
	if err == nil && len(list.GetOutages()) > 0 {
		addOutages(res, list.GetOutages())
	}
}

func addOutages(res stamped, outages []*holdfastv1.Outage) {
	now := res.GetStamp().GetTimeMs()
	_ = protorange.Range(res.ProtoReflect(), func(path protopath.Values) error { // fails only if this function does
		last := path.Index(-1)
		field := last.Step.FieldDescriptor()
		if field == nil || field.Name() != "age" && field.Name() != "held_for" && field.Name() != "waited" {
			return nil
		}
		if age, ok := last.Value.Message().Interface().(*durationpb.Duration); ok {
			total := age.AsDuration()
			start := now - total.Milliseconds()
			for _, outage := range outages {
				if start <= outage.GetTimeMs() && outage.GetTimeMs() < now {
					total += outage.GetDuration().AsDuration()
				}
			}
			age.Seconds, age.Nanos = int64(total/time.Second), int32(total%time.Second)
		}
		return nil
	})
}
