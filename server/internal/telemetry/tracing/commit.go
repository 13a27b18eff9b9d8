package tracing

import (
	"context"
	"slices"
	"strings"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/trace"

	"github.com/holdfast-dev/holdfast/server/internal/journal"
	"github.com/holdfast-dev/holdfast/server/internal/journal/activity"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
	"github.com/holdfast-dev/holdfast/server/internal/replication/proposer"
)

// maxWaits bounds the open wait spans, each of which can last for 24 hours.
const maxWaits = 4096

// Bind associates the traced operations in ctx with the commands of their call. The Proposer can
// then find them even after a rate limit has removed other commands.
func (t *Tracer) Bind(ctx context.Context, commands ...lockcmd.Command) context.Context {
	ops := slices.Clone(t.operations(ctx))
	if len(ops) == 0 {
		return ctx
	}
	for i, op := range ops {
		if op.index < len(commands) {
			ops[i].command = commands[op.index]
		}
	}
	return withOperations(ctx, ops)
}

// Proposer adds commit and wait spans to a proposer. Tracer may be nil.
type Proposer struct {
	*proposer.Proposer
	Tracer *Tracer
}

// commit is a traced command in a batch.
type commit struct {
	index  int
	parent trace.SpanContext
	span   trace.Span
}

// grantChange matches a command with its event. The position alone is ambiguous, because an entry's
// expirations share the position of its first command.
type grantChange struct {
	at    lockcmd.Index
	grant lockcmd.GrantID
}

// Submit is proposer.Proposer.Submit. It traces the commands that Bind has recorded in ctx.
func (p Proposer) Submit(ctx context.Context, batch proposer.Batch) (proposer.Response, error) {
	if ops := p.Tracer.operations(ctx); len(ops) > 0 {
		return p.submitTraced(ctx, batch, ops)
	}
	return p.Proposer.Submit(ctx, batch)
}

func (p Proposer) submitTraced(ctx context.Context, batch proposer.Batch, ops []operation) (proposer.Response, error) {
	t := p.Tracer
	var commits []commit
	for _, op := range ops {
		if i := slices.Index(batch.Commands, op.command); i >= 0 {
			parent := op.span.SpanContext()
			span := t.start(parent, "holdfast commit", trace.WithAttributes(t.commandAttributes(op.command)...))
			commits = append(commits, commit{i, parent, span})
		}
	}
	traced := batch
	traced.OnApplied = func(response proposer.Response) {
		for _, c := range commits {
			t.committed(c, batch.Commands[c.index], response)
		}
		if batch.OnApplied != nil {
			batch.OnApplied(response)
		}
	}
	response, err := p.Proposer.Submit(ctx, traced)
	for _, c := range commits {
		kind := batch.Commands[c.index].Kind()
		if err != nil {
			c.span.SetStatus(codes.Error, err.Error())
			t.debug(c.span, "command failed", "command", kind, "error", err)
		} else {
			result := &response.Results[c.index]
			c.span.SetAttributes(requestAttributes(result)...)
			c.span.SetAttributes(outcomeAttributes(result)...)
			t.debug(c.span, "command applied", "command", kind, "outcome", activity.ResultName(result), "index", result.At.Entry)
		}
		c.span.End()
	}
	return response, err
}

// committed links a command to its entry, and starts its wait span if it was queued. It runs on the
// apply goroutine before Applied, because the same entry may end the wait.
func (t *Tracer) committed(c commit, command lockcmd.Command, response proposer.Response) {
	result := &response.Results[c.index]
	if result.At.Entry != response.Index {
		return // The batch was split, and the end of this command's wait may already have passed.
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.entry == nil {
		t.entry = t.start(trace.SpanContext{}, "holdfast log entry", trace.WithTimestamp(response.ProposedAt))
	}
	link(c.span, t.entry)
	if grant := command.Subject().Grant; grant != 0 && result.Outcome != lockcmd.Rejected {
		t.commits[grantChange{result.At, grant}] = c.span.SpanContext()
	}
	switch {
	case result.Outcome != lockcmd.Queued:
	case t.waits[result.Arrival] != nil: // a retry
	case len(t.waits) == maxWaits:
		t.waitsOverLimit.Inc()
	default:
		attributes := slices.Concat(t.commandAttributes(command), requestAttributes(result), t.queueAttributes(result))
		t.waits[result.Arrival] = t.start(c.parent, "holdfast wait", trace.WithAttributes(attributes...))
	}
}

// Applied ends the span of an entry and those of the waits that it decides. It must observe each
// entry after the proposer does. A former leader applies the same entries, so its waits end normally.
func (t *Tracer) Applied(a *journal.Entry) {
	if t == nil {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	var cause grantChange // the latest event of a traced command
	for i := 0; i < len(a.Effects.Events) && len(t.waits) > 0; i++ {
		event := &a.Effects.Events[i]
		if event.Kind == lockcmd.EventOutcome {
			t.endWait(event, cause)
		} else if change := (grantChange{event.At, event.Grant.ID}); t.commits[change].IsValid() {
			cause = change
		}
	}
	if t.entry != nil {
		t.entry.SetAttributes(logIndex(a.Effects.Index), batchSize(len(a.Commands)))
		t.entry.End()
		t.entry = nil
		clear(t.commits)
	}
}

// endWait requires t.mu.
func (t *Tracer) endWait(event *lockcmd.Event, cause grantChange) {
	span := t.waits[event.Arrival]
	if span == nil {
		return
	}
	delete(t.waits, event.Arrival)
	if cause.at == event.At {
		span.AddLink(trace.Link{SpanContext: t.commits[cause]})
	}
	span.SetAttributes(outcomeAttributes(&lockcmd.Result{At: event.At, Outcome: event.Outcome, Grant: event.Grant})...)
	span.End()
}

// Restored implements journal.Consumer.
func (t *Tracer) Restored(journal.Snapshot) { t.interruptWaits() }

// interruptWaits ends all wait spans when this node may never see their outcomes: on shutdown, and
// after it has installed a snapshot (HF-22.4).
func (t *Tracer) interruptWaits() {
	if t == nil {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, span := range t.waits {
		span.SetAttributes(outcome("unknown"))
		span.End()
	}
	clear(t.waits)
}

// outcome uses upper case, like the API and the SDKs.
func outcome(name string) attribute.KeyValue {
	return attribute.String("holdfast.outcome", strings.ToUpper(name))
}
