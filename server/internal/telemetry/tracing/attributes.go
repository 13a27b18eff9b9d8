package tracing

import (
	"strconv"
	"strings"

	"go.opentelemetry.io/otel/attribute"

	"github.com/holdfast-dev/holdfast/server/internal/journal/activity"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
)

func (t *Tracer) commandAttributes(command lockcmd.Command) []attribute.KeyValue {
	out := []attribute.KeyValue{attribute.String("holdfast.command", command.Kind())}
	if principal, _ := command.Sender(); principal != "" {
		out = append(out, attribute.String("holdfast.principal", principal))
	}
	name := command.Subject().Name
	if acquire, ok := command.(*lockcmd.Acquire); ok && len(acquire.Claims) > 0 {
		name = acquire.Claims[0].Name
	}
	return t.appendName(out, "holdfast.lock", name)
}

// appendName appends a lock name or owner key, unless it is empty or names are disabled (HF-22.5).
func (t *Tracer) appendName(out []attribute.KeyValue, key, name string) []attribute.KeyValue {
	if !t.config.LockNames || name == "" {
		return out
	}
	return append(out, attribute.String(key, strings.Clone(name))) // A substring could retain a log entry.
}

func requestAttributes(result *lockcmd.Result) []attribute.KeyValue {
	var out []attribute.KeyValue
	if result.Session != 0 {
		out = append(out, session("holdfast.session", result.Session), attribute.String("holdfast.namespace", result.Namespace))
	}
	if result.First != 0 || result.Outcome == lockcmd.Queued && result.Arrival != result.At {
		out = append(out, attribute.Bool("holdfast.replayed", true))
	}
	return out
}

func outcomeAttributes(result *lockcmd.Result) []attribute.KeyValue {
	out := []attribute.KeyValue{outcome(activity.ResultName(result)), logIndex(result.At.Entry)}
	if grant := result.Grant; grant.ID != 0 {
		out = append(out, attribute.Int64("holdfast.grant", int64(grant.ID)), attribute.Int64("holdfast.token", int64(grant.Token)))
	}
	return out
}

// queueAttributes describes the queue and the first blocker at the start of a wait.
func (t *Tracer) queueAttributes(result *lockcmd.Result) []attribute.KeyValue {
	out := []attribute.KeyValue{
		attribute.Int("holdfast.queue.position", result.Position), attribute.Int("holdfast.blockers", result.BlockersTotal),
	}
	if len(result.Blockers) == 0 {
		return out
	}
	blocker := result.Blockers[0]
	if blocker.Session != 0 {
		out = append(out, session("holdfast.blocker.session", blocker.Session))
	}
	if blocker.Grant != 0 {
		out = append(out, attribute.Int64("holdfast.blocker.grant", int64(blocker.Grant)))
	}
	out = t.appendName(out, "holdfast.blocker.lock", blocker.Name)
	return t.appendName(out, "holdfast.blocker.owner", blocker.Owner)
}

// session uses a string, because OpenTelemetry has no unsigned integers.
func session(key string, id lockcmd.SessionID) attribute.KeyValue {
	return attribute.String(key, strconv.FormatUint(uint64(id), 10))
}

func logIndex(index uint64) attribute.KeyValue {
	return attribute.Int64("holdfast.log.index", int64(index))
}
