package monitor

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/binary"
	"math"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/codes"
	sdktrace "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/trace"

	"farm/internal/base/net/traceparent"
	"farm/internal/work/kinds"
	"farm/scheduler"
	"farm/scheduler/record"
)

// A traced task has one span for its submission. Each attempt adds spans for its wait, its run and
// the commit of its report.
//
// The IDs of a task's spans are hashes of its record, and the leader exports each span after its
// end. So no node remembers open spans, and a new leader continues the traces of the old one.

// Operations of spans. The span submit is the parent of the others.
const (
	opSubmit = "submit"
	opWait   = "wait"
	opRun    = "run"
	opCommit = "commit"
)

// spanHash returns the hash from which the ID of a span or trace is cut. The time of the submission
// tells tasks with the same ID apart.
func spanHash(task *record.Task, op string, attempt uint32) [sha256.Size]byte {
	b := make([]byte, 0, 256)
	b = binary.BigEndian.AppendUint64(b, uint64(task.Submitted))
	b = binary.BigEndian.AppendUint32(b, attempt)
	b = append(b, op...)
	b = append(b, task.ID...)
	return sha256.Sum256(b)
}

// spanOf returns the IDs of a span of a task, in the trace to which the origin belongs.
func spanOf(origin trace.SpanContext, task *record.Task, op string, attempt uint32) trace.SpanContext {
	sum := spanHash(task, op, attempt)
	return origin.WithSpanID(trace.SpanID(sum[:])).WithRemote(false)
}

// origin returns the span that has submitted a task. If there is none, the result has no span ID,
// and describes a new trace.
func (t *Tracer) origin(state *scheduler.State, task *record.Task) trace.SpanContext {
	if task.Options != nil {
		if submitter := traceparent.Parse(task.Options.Trace); submitter.IsValid() {
			if t.ignoreParents {
				flags := submitter.TraceFlags().WithSampled(t.samples(submitter.TraceID()))
				return submitter.WithTraceFlags(flags)
			}
			return submitter
		}
	}
	if task.FoldOf != "" { // a fold task continues the trace of the task whose results it folds
		if source := state.Task(task.FoldOf); source != nil {
			return spanOf(t.origin(state, source), source, opRun, source.Attempt)
		}
	}
	sum := spanHash(task, "trace", 0)
	id := trace.TraceID(sum[:])
	flags := trace.TraceFlags(0).WithSampled(t.samples(id))
	return trace.NewSpanContext(trace.SpanContextConfig{TraceID: id, TraceFlags: flags})
}

// samples reports whether the node's own sampler chooses a trace.
func (t *Tracer) samples(id trace.TraceID) bool {
	params := sdktrace.SamplingParameters{ParentContext: context.Background(), TraceID: id}
	return t.sampler.ShouldSample(params).Decision == sdktrace.RecordAndSample
}

// RunSpan returns the traceparent of the current attempt of a task, or "" if t or task is nil.
func (t *Tracer) RunSpan(state *scheduler.State, task *record.Task) string {
	if t == nil || task == nil {
		return ""
	}
	return traceparent.Format(spanOf(t.origin(state, task), task, opRun, task.Attempt))
}

// exportEntry exports the spans that an entry ends. previousOrder is State.Order before the entry,
// so the tasks with a higher Order are new.
func (t *Tracer) exportEntry(state *scheduler.State, previousOrder uint64, events []taskEvent) {
	// state.Clock is the log time at which the entry was proposed, so its commit has lasted until
	// now.
	now := max(t.logTime(), state.Clock)
	wallNow := time.Now()
	toWallTime := func(logTime int64) time.Time { return wallNow.Add(time.Duration(logTime - now)) }
	// One entry can end all tasks of a job. The state must not stay locked for spans that the
	// queue would drop.
	remaining := t.queueSize
	export := func(event *taskEvent, op string, from, to int64) {
		if remaining == 0 {
			return
		}
		if origin := t.origin(state, event.task); origin.IsSampled() {
			remaining--
			t.export(origin, event, op, toWallTime(from), toWallTime(to))
		}
	}
	exportIfNew := func(task *record.Task) bool {
		if task.Kind == record.Run && task.Order > previousOrder && task.Submitted == state.Clock {
			export(&taskEvent{task: task}, opSubmit, state.Clock, now)
		}
		return true // LiveFrom goes on
	}
	state.LiveFrom(previousOrder, math.MaxInt, exportIfNew) // visits the new tasks that have not ended
	hasEndedAttempt := map[*record.Task]bool{}
	for i := range events {
		event := &events[i]
		switch {
		case event.kind == attemptAssigned:
			export(event, opWait, event.since, state.Clock)
		case event.kind == attemptEnded:
			hasEndedAttempt[event.task] = true
			export(event, opRun, event.since, state.Clock)
			if event.reported {
				export(event, opCommit, state.Clock, now)
			}
		case !hasEndedAttempt[event.task]: // the task has ended while it waited for an attempt
			exportIfNew(event.task) // LiveFrom has not visited it
			waited := *event
			waited.attempt, waited.worker = 0, ""
			export(&waited, opWait, min(event.task.WaitingSince(), state.Clock), state.Clock)
		}
	}
}

// export exports one span of a task, which has already ended.
func (t *Tracer) export(origin trace.SpanContext, event *taskEvent, op string, from, to time.Time) {
	parent := spanOf(origin, event.task, opSubmit, 0)
	spanIDs := spanOf(origin, event.task, op, event.attempt)
	options := []trace.SpanStartOption{trace.WithTimestamp(from), trace.WithAttributes(event.attributes(op)...)}
	switch {
	case op == opSubmit:
		parent = origin
		options = append(options, trace.WithSpanKind(trace.SpanKindProducer))
	case op == opRun:
		options = append(options, trace.WithSpanKind(trace.SpanKindConsumer), trace.WithLinks(trace.Link{SpanContext: parent}))
	case event.kind == taskEnded:
		// This is the last wait of a task, which has led to no attempt. A task can end again after
		// a retry. The retry changes its Order, so that span gets another ID.
		spanIDs = spanOf(origin, event.task, "end", uint32(event.task.Order))
	}
	ctx := context.WithValue(context.Background(), givenIDs{}, spanIDs) // the SDK must not invent IDs
	if parent.IsValid() {
		ctx = trace.ContextWithSpanContext(ctx, parent)
	}
	_, span := t.spans.Start(ctx, op+" "+workLabel(event.task), options...)
	if event.cause != "" && op != opCommit {
		span.SetStatus(codes.Error, event.cause)
	}
	span.End(trace.WithTimestamp(to))
}

// workLabel returns the word for a task in the names of its spans: its handler, or else its kind.
func workLabel(task *record.Task) string {
	if task.Options == nil {
		return string(kinds.Cell)
	}
	return cmp.Or(handlerOf(task), task.Options.Work, string(kinds.Cell))
}

// attributes returns the attributes of a span. The first ones follow OpenTelemetry's conventions
// for messaging systems.
func (e *taskEvent) attributes(op string) []attribute.KeyValue {
	const maxAttributes = 13
	attrs := make([]attribute.KeyValue, 0, maxAttributes)
	attrs = append(attrs,
		attribute.String("messaging.system", "farm"),
		attribute.String("messaging.operation.name", op),
		attribute.String("messaging.destination.name", queueOf(e.task)),
		attribute.String("messaging.message.id", e.task.ID))
	for name, value := range e.fields {
		attrs = append(attrs, attribute.String("farm."+name, value))
	}
	if e.attempt > 0 {
		attrs = append(attrs, attribute.Int64("farm.attempt", int64(e.attempt)))
	}
	if e.result != "" {
		attrs = append(attrs, attribute.String("farm.result", e.result))
	}
	return attrs
}
