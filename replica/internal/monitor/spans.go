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

// The IDs of a task's spans are hashes of its record, and the leader exports each span after its
// end. So no node remembers open spans, and a new leader continues the traces of the old one.

// Operations of spans. The span submit is the parent of the others.
const (
	opSubmit = "submit"
	opWait   = "wait"
	opRun    = "run"
	opCommit = "commit"
)

func spanHash(task *record.Task, op string, attempt uint32) [sha256.Size]byte {
	b := make([]byte, 0, 256)
	b = binary.BigEndian.AppendUint32(binary.BigEndian.AppendUint64(b, uint64(task.Submitted)), attempt)
	return sha256.Sum256(append(append(b, op...), task.ID...))
}

// spanOf returns a span of a task in the trace of origin.
func spanOf(origin trace.SpanContext, task *record.Task, op string, attempt uint32) trace.SpanContext {
	sum := spanHash(task, op, attempt)
	return origin.WithSpanID(trace.SpanID(sum[:])).WithRemote(false)
}

// origin returns the span that has submitted a task. If there is none, the result has no span ID,
// and describes a new trace.
func (t *Tracer) origin(s *scheduler.State, task *record.Task) trace.SpanContext {
	if task.Options != nil {
		if submitter := traceparent.Parse(task.Options.Trace); submitter.IsValid() {
			if t.ignoreParents {
				return submitter.WithTraceFlags(submitter.TraceFlags().WithSampled(t.samples(submitter.TraceID())))
			}
			return submitter
		}
	}
	if task.FoldOf != "" { // a fold task continues the trace of the task whose results it folds
		if from := s.Task(task.FoldOf); from != nil {
			return spanOf(t.origin(s, from), from, opRun, from.Attempt)
		}
	}
	sum := spanHash(task, "trace", 0)
	id := trace.TraceID(sum[:])
	return trace.NewSpanContext(trace.SpanContextConfig{TraceID: id, TraceFlags: trace.TraceFlags(0).WithSampled(t.samples(id))})
}

func (t *Tracer) samples(id trace.TraceID) bool {
	return t.sampler.ShouldSample(sdktrace.SamplingParameters{ParentContext: context.Background(), TraceID: id}).Decision == sdktrace.RecordAndSample
}

// RunSpan returns the traceparent of the current attempt of a task, or "" if t or task is nil.
func (t *Tracer) RunSpan(s *scheduler.State, task *record.Task) string {
	if t == nil || task == nil {
		return ""
	}
	return traceparent.Format(spanOf(t.origin(s, task), task, opRun, task.Attempt))
}

// record exports the spans that an entry ends. before is State.Order before the entry, so the tasks
// with a higher Order are new.
func (t *Tracer) record(s *scheduler.State, before uint64, events []taskEvent) {
	now, wall := max(t.logTime(), s.Clock), time.Now()
	// One entry can end all tasks of a job. The state must not stay locked for spans that the
	// queue would drop.
	remaining := t.queue
	export := func(e *taskEvent, op string, from, to int64) {
		if remaining == 0 {
			return
		}
		if origin := t.origin(s, e.task); origin.IsSampled() {
			remaining--
			t.export(origin, e, op, wall.Add(time.Duration(from-now)), wall.Add(time.Duration(to-now)))
		}
	}
	exportIfNew := func(task *record.Task) bool {
		if task.Kind == record.Run && task.Order > before && task.Submitted == s.Clock {
			export(&taskEvent{task: task}, opSubmit, s.Clock, now)
		}
		return true
	}
	s.LiveFrom(before, math.MaxInt, exportIfNew)
	ran := map[*record.Task]bool{}
	for i := range events {
		switch e := &events[i]; {
		case e.kind == attemptAssigned:
			export(e, opWait, e.since, s.Clock)
		case e.kind == attemptEnded:
			ran[e.task] = true
			export(e, opRun, e.since, s.Clock)
			if e.reported {
				export(e, opCommit, s.Clock, now)
			}
		case !ran[e.task]: // the task has ended while it waited for an attempt
			exportIfNew(e.task)
			waited := *e
			waited.attempt, waited.worker = 0, ""
			export(&waited, opWait, min(e.task.WaitingSince(), s.Clock), s.Clock)
		}
	}
}

func (t *Tracer) export(origin trace.SpanContext, e *taskEvent, op string, from, to time.Time) {
	parent, id := spanOf(origin, e.task, opSubmit, 0), spanOf(origin, e.task, op, e.attempt)
	options := []trace.SpanStartOption{trace.WithTimestamp(from), trace.WithAttributes(e.attributes(op)...)}
	switch {
	case op == opSubmit:
		parent, options = origin, append(options, trace.WithSpanKind(trace.SpanKindProducer))
	case op == opRun:
		options = append(options, trace.WithSpanKind(trace.SpanKindConsumer), trace.WithLinks(trace.Link{SpanContext: parent}))
	// A task can end again after a retry. The retry changes its Order, so the span gets another ID.
	case e.kind == taskEnded:
		id = spanOf(origin, e.task, "end", uint32(e.task.Order))
	}
	ctx := context.WithValue(context.Background(), givenIDs{}, id)
	if parent.IsValid() {
		ctx = trace.ContextWithSpanContext(ctx, parent)
	}
	_, span := t.spans.Start(ctx, op+" "+workOf(e.task), options...)
	if e.cause != "" && op != opCommit {
		span.SetStatus(codes.Error, e.cause)
	}
	span.End(trace.WithTimestamp(to))
}

// workOf returns the word for a task in the names of its spans: its handler, or else its kind.
func workOf(t *record.Task) string {
	if t.Options == nil {
		return string(kinds.Cell)
	}
	return cmp.Or(handlerOf(t), t.Options.Work, string(kinds.Cell))
}

func (e *taskEvent) attributes(op string) []attribute.KeyValue {
	out := append(make([]attribute.KeyValue, 0, 13), attribute.String("messaging.system", "farm"), attribute.String("messaging.operation.name", op),
		attribute.String("messaging.destination.name", queueOf(e.task)), attribute.String("messaging.message.id", e.task.ID))
	for name, value := range e.fields {
		out = append(out, attribute.String("farm."+name, value))
	}
	if e.attempt > 0 {
		out = append(out, attribute.Int64("farm.attempt", int64(e.attempt)))
	}
	if e.result != "" {
		out = append(out, attribute.String("farm.result", e.result))
	}
	return out
}
