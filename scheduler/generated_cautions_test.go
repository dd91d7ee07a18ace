package scheduler_test

import (
	"slices"

	"farm/internal/work/source"
	"farm/internal/work/warning/caution"
	. "farm/scheduler/record"
)

const (
	missingCaution  faultKind = "a failed task lacks a caution"
	needlessCaution faultKind = "a message counts as overtaken, although no other has arrived"
)

// cautionWatch checks the cautions that later events add to a failed task.
type cautionWatch struct {
	senders  map[string]sentMessage // by the ID of a message
	arrivals map[string]int64       // by namespace: the time of the last success of a subtask
	failures map[string]*watchedFailure
}

type sentMessage struct {
	from string
	at   int64
}

// watchedFailure is a task that has failed or was cancelled, and may have been retried since.
type watchedFailure struct {
	submitted int64
	namespace string
	hadObject bool     // its namespace existed when it last ended, and nobody had seen that end
	wanted    []string // cautions that it must keep
}

func newCautionWatch() *cautionWatch {
	return &cautionWatch{senders: map[string]sentMessage{}, arrivals: map[string]int64{}, failures: map[string]*watchedFailure{}}
}

func (w *cautionWatch) follow(h *history, e *event) {
	if e.command == entryBegins && len(e.effects) == 0 { // it is costly to read all failures
		return
	}
	for _, x := range e.effects {
		switch {
		case x.Kind != TaskEnded:
		case x.Task.State == Succeeded:
			w.followSuccess(h, e, x.Task)
		case x.Task.Job == "":
			w.followFailure(h, x.Task)
		}
	}
	for id, f := range w.failures {
		switch t := h.s.Task(id); {
		case t == nil || t.Submitted != f.submitted || t.State == Succeeded:
			delete(w.failures, id)
		case t.State.Final():
			isSeenFromStart := w.senders[id].at == t.Submitted // and not from an earlier level or a backup
			f.check(h, t, !isSeenFromStart || w.arrivals[t.Namespace] >= t.Submitted)
		}
	}
}

func (w *cautionWatch) followFailure(h *history, t *Task) {
	f := w.failures[t.ID]
	if f == nil || f.submitted != t.Submitted {
		f = &watchedFailure{submitted: t.Submitted, namespace: t.Namespace}
		w.failures[t.ID] = f
	}
	codes, _ := h.s.Cautions(t, h.s.Clock)
	n := h.s.Namespace(t.Namespace)
	isWatched := t.Kind != Drop && !t.Source().Bound() && !slices.Contains(codes, caution.Seen)
	f.hadObject = isWatched && n != nil && n.Exists() && n.Changed < h.s.Clock
}

func (w *cautionWatch) followSuccess(h *history, e *event, t *Task) {
	if report, _ := e.command.(*Complete); report != nil && report.Task == t.ID && t.Namespace != "" {
		w.followSending(h, report, t)
	}
	if t.Parent != "" {
		w.arrivals[t.Namespace] = t.Finished
	}
	sent, isMessage := w.senders[t.ID]
	hasArrived := isMessage && sent.at == t.Submitted
	for id, f := range w.failures {
		failed := h.s.Task(id)
		if failed == nil || !failed.State.Final() || failed.Finished == h.s.Clock || f.namespace != t.Namespace {
			continue
		}
		earlier := w.senders[id]
		if hasArrived && earlier.from == sent.from && earlier.at == f.submitted && earlier.at < sent.at {
			f.wanted = append(f.wanted, caution.Overtaken)
		}
		if t.Kind == Drop && f.hadObject {
			f.wanted = append(f.wanted, caution.NoNamespace)
		}
	}
}

func (w *cautionWatch) followSending(h *history, report *Complete, sender *Task) {
	for _, child := range report.Submits {
		t := h.s.Task(child.ID)
		isNew := t != nil && t.Parent == sender.ID && t.Submitted == sender.Finished
		if isNew && t.Source() == source.Message {
			w.senders[t.ID] = sentMessage{from: sender.Namespace, at: t.Submitted}
		}
	}
}

func (f *watchedFailure) check(h *history, t *Task, mayBeOvertaken bool) {
	codes, _ := h.s.Cautions(t, h.s.Clock)
	for _, code := range f.wanted {
		if !slices.Contains(codes, code) {
			h.fail(missingCaution, "task %s has the cautions %q, but not %s", t.ID, codes, code)
		}
	}
	if slices.Contains(codes, caution.Overtaken) && !mayBeOvertaken {
		h.fail(needlessCaution, "task %s has the cautions %q", t.ID, codes)
	}
	hasDate := t.Options != nil && t.Options.Within == 0
	if hasDate && slices.Contains(codes, caution.Late) && !slices.Contains(f.wanted, caution.Late) {
		f.wanted = append(f.wanted, caution.Late)
	}
}
