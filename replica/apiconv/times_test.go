package apiconv

import (
	"slices"
	"testing"
	"time"

	"google.golang.org/protobuf/reflect/protoreflect"

	"farm/internal/api"
)

// shifted lists the fields that hold log times. ShiftTimes converts them.
var shifted = []string{
	"Task.submitted", "Task.started", "Task.finished", "Task.not_before", "Task.deadline", "Job.created", "Job.finished", "Schedule.created",
	"Namespace.created", "Namespace.changed", "Version.made", "Step.began", "Step.active", "Step.stored_at", "Task.ran_at", "Step.ran_at", "History.ran_at",
	"Overview.time", "Overview.start", "QueueActivity.oldest", "FailureGroup.newest", "WaitingGroup.oldest",
	"AttemptSpans.time", "AttemptSpans.complete", "AttemptSpan.assigned", "AttemptSpan.started", "AttemptSpan.ended",
	"Task.checkpoint_saved", "WorkerInfo.ends", "SetAside.until", "Deployment.created", "Task.unused_start", "QueueActivity.oldest_due",
}

// notShifted lists all other signed numbers in answers: durations, counts and calendar times.
var notShifted = []string{
	"Overview.interval", "Reply.age", "Task.keep", "Progress.done", "Progress.total", "Token.created", "Token.expires", "AuditEvent.time", "Schedule.next", "Schedule.last", "Schedule.token_expires",
	"Submit.timeout", "Submit.delay", "Submit.backoff", "Submit.backoff_max", "Submit.deadline", "Submit.within", "Submit.at", "Submit.keep", "Submit.room_wait", "Submit.room_waited", "Unique.period",
	"Rate.period", "NodeInfo.pid", "NodeInfo.clock", "NodeInfo.clock_ahead", "NodeInfo.since_restart", "Status.restored_from", "Status.ask_after", "CopiesReport.lacking_for",
	"Straggler.age", "Straggler.typical", "JobWorker.mean", "MethodCounts.mean", "MethodCounts.longest",
	"Retention.usual", "Retention.tasks", "Retention.jobs", "QueueRetention.failed",
	"JobLimits.timeout", "JobLimits.memory", "CopiesReport.lacking_for",
	"Submit.memory", "Submit.duration", "Resources.memory", "WorkerInfo.used_memory",
	"FileID.created", "Task.took", "Task.cpu", "Task.peak_memory", "Usage.cpu", "Usage.peak_memory", "Job.cpu_micros", "Job.peak_memory", "Job.extra_time",
	"SlowStep.bytes", "Submit.linger", "Submit.cached_since", "Submit.reuse_since", "Step.store_every", "Step.round_time",
}

// TestShiftTimes sets every signed number in every answer, and checks that ShiftTimes changes
// exactly the log times. New fields must be added to one of the two lists.
func TestShiftTimes(t *testing.T) {
	const value, shift = int64(1000), int64(5)
	seen := map[string]bool{}
	results := (&api.Reply{}).ProtoReflect().Descriptor().Oneofs().ByName("result").Fields()
	for i := range results.Len() {
		r := &api.Reply{}
		fill(r.ProtoReflect(), results.Get(i), value)
		ShiftTimes(r, shift)
		visit(r.ProtoReflect(), func(name string, got int64) {
			seen[name] = true
			want := value
			if slices.Contains(shifted, name) {
				want += shift
			}
			if got != want {
				t.Errorf("%s in %s: %d, want %d", name, results.Get(i).Name(), got, want)
			}
			if slices.Contains(shifted, name) == slices.Contains(notShifted, name) {
				t.Errorf("%s has to be in one of the two lists", name)
			}
		})
	}
	for _, name := range append(shifted, notShifted...) {
		if !seen[name] {
			t.Errorf("no answer has a field %s", name)
		}
	}
}

// fill sets all signed numbers of a message and of the messages in it. In a oneof, it sets only
// the field only. A list of the message's own type stays empty if it is the field only.
func fill(m protoreflect.Message, only protoreflect.FieldDescriptor, value int64) {
	fields := m.Descriptor().Fields()
	for i := range fields.Len() {
		f := fields.Get(i)
		switch o := f.ContainingOneof(); {
		case o != nil && !o.IsSynthetic() && f != only:
		case f.IsMap():
		case f.Message() == m.Descriptor() && f == only: // Job.stages would never end
		case f.Message() == m.Descriptor() && f.IsList():
			fill(m.Mutable(f).List().AppendMutable().Message(), f, value)
		case f.Kind() == protoreflect.MessageKind && f.IsList():
			fill(m.Mutable(f).List().AppendMutable().Message(), nil, value)
		case f.Kind() == protoreflect.MessageKind:
			fill(m.Mutable(f).Message(), nil, value)
		case f.Kind() == protoreflect.Int64Kind && !f.IsList():
			m.Set(f, protoreflect.ValueOfInt64(value))
		}
	}
}

func visit(m protoreflect.Message, number func(name string, value int64)) {
	m.Range(func(f protoreflect.FieldDescriptor, v protoreflect.Value) bool {
		switch {
		case f.Kind() == protoreflect.MessageKind && f.IsList():
			visit(v.List().Get(0).Message(), number)
		case f.Kind() == protoreflect.MessageKind:
			visit(v.Message(), number)
		case f.Kind() == protoreflect.Int64Kind:
			number(string(m.Descriptor().Name())+"."+string(f.Name()), v.Int())
		}
		return true
	})
}

// The error of an expired task names the deadline in calendar time.
func TestShiftedDeadlineInError(t *testing.T) {
	at := time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC).UnixNano()
	task := &api.Task{Deadline: at, Error: &api.TaskError{Message: "its deadline came while it ran" + deadlineText(at)}}
	r := &api.Reply{Result: &api.Reply_Task{Task: task}}
	ShiftTimes(r, 0)
	if task.Deadline != at {
		t.Error("a shift of 0 changes a time")
	}
	ShiftTimes(r, int64(time.Hour))
	if want := "its deadline came while it ran (2026-03-01T13:00:00Z)"; task.Error.Message != want {
		t.Errorf("%q, want %q", task.Error.Message, want)
	}
}
