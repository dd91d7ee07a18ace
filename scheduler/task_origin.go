package scheduler

import (
	"encoding/binary"
	"slices"
)

// A client can wait for the messages of its task, and for their messages. So each of them stores its origin, the ID of that task.
// A timer has no origin, and neither have its subtasks. A job would not serve: it has one program, and takes no methods.
//
// liveList counts the live messages of each origin. A failed or cancelled message has two more records while it is kept:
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

// noteOrigin gives a new subtask its origin. Work that touches no namespace needs none.
func (s *State) noteOrigin(t *TaskRecord, c *Submit, parent *TaskRecord) {
	if t.Source().Tied() { // a reply gets its origin in noteReplied
		return
	}
	origin := parent.Origin()
	usesNamespace := parent.Namespace != "" || t.Namespace != ""
	if parent.Parent == "" && parent.Job == "" && usesNamespace {
		origin = parent.ID
	}
	if s.Level >= messageOrigins && origin != "" && !s.isTimerStep(c, parent) {
		t.options().origin = origin
	}
}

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

func (t *TaskRecord) isFailedMessage() bool {
	hasFailed := t.State == Failed || t.State == Cancelled
	return t.Origin() != "" && hasFailed && !t.tie().replied
}

func failuresFrom(origin string) string  { return "go/" + origin + " " }
func failuresIn(namespace string) string { return "gn/" + namespace + " " }

// failureKeys returns the keys of the records that list a finished task as a failure of its step,
// and as a failed message. The newest message sorts first.
func (t *TaskRecord) failureKeys() (keys []string) {
	if t.hasFailedInStep() {
		keys = append(keys, stepFailureKey(t.link().serial, t.link().sent))
	}
	if !t.isFailedMessage() {
		return keys
	}
	order := string(binary.BigEndian.AppendUint64(nil, ^t.Order))
	return append(keys, failuresFrom(t.Origin())+order, failuresIn(t.Namespace)+order)
}

// noteExpiredMessage marks the origin of a failed message that expires. A client would otherwise take the step for a success.
func (r *retentionStore) noteExpiredMessage(t *TaskRecord) {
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

// failedMessages returns at most limit messages under a prefix, the newest first. It stops at the first one that is outdated.
func (s *State) failedMessages(prefix string, limit int, isOutdated func(*TaskRecord) bool) (list []*TaskRecord) {
	if limit <= 0 {
		return nil
	}
	var ids []string
	s.rec.Scan(prefix, "", func(_ string, b []byte) bool {
		ids = append(ids, string(b[1:]))
		return len(ids) < limit
	})
	for _, id := range ids {
		t := s.Task(id)
		if isOutdated(t) {
			break
		}
		list = append(list, t)
	}
	return list
}

// MessagesFrom returns the number of live messages with an origin, and at most limit failed or cancelled ones. expired reports
// that the farm no longer keeps a further one.
func (s *State) MessagesFrom(origin string, limit int) (live int, failed []*TaskRecord, expired bool) {
	sender := s.Task(origin)
	failed = s.failedMessages(failuresFrom(origin), limit, func(t *TaskRecord) bool {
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
	due = slices.ContainsFunc(n.tasks[:min(len(n.tasks), examinedLine)], func(t *TaskRecord) bool {
		return t.Parent != "" && t.Namespace == namespace && !t.startsLate() && t.Deployment() == nil
	})
	return due, s.failedMessages(failuresIn(namespace), limit, func(t *TaskRecord) bool { return t.Finished <= n.Created })
}
