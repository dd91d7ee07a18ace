package scheduler

import (
	"encoding/binary"
	"slices"
)

// A task can succeed long before the messages that it has sent. A client that reads the namespaces
// in between would miss their changes, and would never learn of a message that fails. So each
// message stores its origin: the ID of the client's task that has caused it, directly or through
// other messages.
//
// Suppose that a client submits task a, which sends a/1, which sends a/1/1. Both messages have the
// origin a. The client calls MessagesFrom until no message with that origin is live, and gets the
// failed ones with the answer.
//
// A timer has no origin, and neither have its subtasks: the client would wait for ever for a timer
// that sets itself again. A job could not replace the origin, because it has one program and takes
// no methods.
//
// liveList counts the live messages of each origin. Two records list a failed or cancelled message
// for as long as the farm keeps it:
//
//	go/<origin> <inverted order>       its ID
//	gn/<namespace> <inverted order>    the same

// Origin returns the ID of the client's task that has caused a message, or "".
func (t *TaskRecord) Origin() string {
	if t == nil || t.Options == nil {
		return ""
	}
	return t.Options.origin
}

// setOrigin gives a new subtask the origin of its parent. A task that has neither a parent nor a
// job becomes the origin itself, if it or the subtask has a namespace.
func (t *TaskRecord) setOrigin(c *Submit, parent *TaskRecord, at moment) {
	if t.Source().Tied() { // a reply gets its origin in markReplied
		return
	}
	origin := parent.Origin()
	usesNamespace := parent.Namespace != "" || t.Namespace != ""
	if parent.Parent == "" && parent.Job == "" && usesNamespace {
		origin = parent.ID
	}
	if at.level >= messageOrigins && origin != "" && !c.isTimerLink(parent, at) {
		t.options().origin = origin
	}
}

// SentNothing reports whether a task has succeeded without a message, so that its client need not ask for
// any. No record has this fact, so only the task of the effect TaskEnded knows it.
func (t *TaskRecord) SentNothing() bool { return t.sentNothing }

func (l *liveList) countMessage(t *TaskRecord, by int) {
	origin := t.Origin()
	if origin == "" {
		return
	}
	if l.byOrigin == nil {
		l.byOrigin = map[string]int{}
	}
	l.byOrigin[origin] += by
	if l.byOrigin[origin] == 0 {
		delete(l.byOrigin, origin)
	}
}

// dismissMessage takes a message out of its step, just before its object cancels it by removing
// itself. As a failure, it would stop the step although the program has worked as written. A
// resumption would then create the object again, or wait for a reply that must never run.
func (l *liveList) dismissMessage(t *TaskRecord, level uint64) {
	if level < recordedSteps {
		return
	}
	l.countMessage(t, -1)
	t.Options.origin = ""
	if k := t.link(); k != nil {
		k.dismissed = true
	}
}

// isFailedMessage reports whether a task with an origin has failed or was cancelled. A request does
// not count if its reply gets that outcome, because the sender then handles it.
func (t *TaskRecord) isFailedMessage() bool {
	hasFailed := t.State == Failed || t.State == Cancelled
	return t.Origin() != "" && hasFailed && !t.tie().replied
}

func failuresFrom(origin string) string  { return "go/" + origin + " " }
func failuresIn(namespace string) string { return "gn/" + namespace + " " }

// listingKeys returns the keys of the records that list a finished task as a message with files, as a
// failed input, as a failure of its step, and as a failed message. The newest failed message sorts first.
func (t *TaskRecord) listingKeys() (keys []string) {
	if k := t.link(); k != nil && k.createdFiles {
		keys = append(keys, t.createdFilesKey())
	}
	if t.State == Failed && t.Options.fingerprint().hasInput() && !t.OnlySkipped() {
		keys = append(keys, t.failedInputKey())
	}
	if t.hasFailedInStep() {
		keys = append(keys, stepFailureKey(t.link().serial, t.link().sent))
	}
	if !t.isFailedMessage() {
		return keys
	}
	order := string(binary.BigEndian.AppendUint64(nil, ^t.Order))
	return append(keys, failuresFrom(t.Origin())+order, failuresIn(t.Namespace)+order)
}

// markExpiredMessage marks the origin of a failed message that expires. The records that list the
// failure expire with the message, so a client that asks later would take the step for a success.
// With the mark, MessagesFrom still reports that a message has failed.
//
// A task that is newer than the message has only reused the ID of the origin, and gets no mark.
func (r *retentionStore) markExpiredMessage(t *TaskRecord) {
	if !t.isFailedMessage() {
		return
	}
	origin := r.task(t.Origin())
	isSender := origin != nil && origin.State == Succeeded && origin.Order < t.Order
	if isSender && !origin.options().expiredMessage {
		origin.Options.expiredMessage = true
		r.rec.Put("t/"+origin.ID, origin.append(nil))
	}
}

// failedMessages returns at most limit messages that are listed under a prefix, the newest first.
// The list can outlive the task or namespace that it is about. If a namespace is removed and
// created again, for example, the old failures do not concern the new one. So the result ends
// before the first message for which isOutdated is true.
func (l taskTable) failedMessages(prefix string, limit int, isOutdated func(*TaskRecord) bool) (list []*TaskRecord) {
	if limit <= 0 {
		return nil
	}
	var ids []string
	l.rec.Scan(prefix, "", func(_ string, b []byte) bool {
		ids = append(ids, string(b[1:]))
		return len(ids) < limit
	})
	for _, id := range ids {
		t := l.find(id)
		if isOutdated(t) {
			break
		}
		list = append(list, t)
	}
	return list
}

// MessagesFrom returns the number of live messages with an origin, and at most limit failed or
// cancelled ones. expired is true if a further message has failed, and the farm has since removed
// it.
func (s *State) MessagesFrom(origin string, limit int) (live int, failed []*TaskRecord, expired bool) {
	sender := s.Task(origin)
	failed = s.tasks.failedMessages(failuresFrom(origin), limit, func(t *TaskRecord) bool {
		return sender != nil && t.Order < sender.Order // an earlier task has had the same ID
	})
	expired = sender != nil && sender.Options != nil && sender.Options.expiredMessage
	return s.live.byOrigin[origin], failed, expired
}

// examinedLine is the number of tasks at the front of a line among which MessagesTo looks for a message.
const examinedLine = 1000

// MessagesTo reports whether a message is due in a namespace, and returns at most limit failed or cancelled ones. Timers and
// the calls of deployed methods never count as due, because an object has them all the time.
func (s *State) MessagesTo(namespace string, limit int) (due bool, failed []*TaskRecord) {
	n := s.namespaces.get(namespace)
	if n == nil {
		return false, nil
	}
	isMessage := func(t *TaskRecord) bool {
		return t.Parent != "" && t.Namespace == namespace && !t.startsLate() && t.Deployment() == nil
	}
	for _, list := range [][]*TaskRecord{n.tasks, s.latecomers.byLine[namespace]} {
		due = due || slices.ContainsFunc(list[:min(len(list), examinedLine)], isMessage)
	}
	return due, s.tasks.failedMessages(failuresIn(namespace), limit, func(t *TaskRecord) bool { return t.Finished <= n.Created })
}
