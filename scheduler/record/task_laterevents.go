package record

import (
	"cmp"

	"farm/internal/base/wire"
	"farm/internal/work/source"
	"farm/scheduler/since"
)

// Before a user retries a failed task, farm shows its cautions: the facts that speak against the
// retry. Some cautions depend on events after the failure. For example, a rental and its bike are
// two objects. The rental sends the bike the message "taken", which fails. It then sends "parked",
// which succeeds. A retry of "taken" would leave the bike taken for ever. But the history of the
// bike forgets "parked" after ten versions.
//
// So from the level RecordedLaterEvents on, a task that fails or is cancelled watches a few
// subjects. Each subject has a record for as long as it is watched, with the newest event:
//
//	gl/m <receiver> <sender>   a message has succeeded
//	gl/k <unique key>          a task with the key has succeeded
//	gl/n <namespace>           the namespace was removed
//
// A retry copies these facts into the task, so that they are still there if it fails again. No rule
// of the state machine depends on them.

// LaterEventPrefix begins the keys of these records.
const LaterEventPrefix = "gl/"

// LaterEventSet is a set of things that can follow the failure of a task.
type LaterEventSet uint8

// The events that can follow a failure.
const (
	LaterMessage LaterEventSet = 1 << iota
	KeySuccess
	NamespaceRemoval
	DeadlineRemoval // by a retry; it needs no record
)

// watchedLaterEvents are those with a record.
var watchedLaterEvents = []LaterEventSet{LaterMessage, KeySuccess, NamespaceRemoval}

// LaterEvents is what a task knows about the events after its failure or cancellation. A live
// message can have it too, only to remember its sender. A task replaces the value, and never
// changes it.
type LaterEvents struct {
	sender  string        // namespace of the cell that has sent the message
	Watched LaterEventSet // the events whose records count the task as a watcher
	known   LaterEventSet // the events that had happened before a retry
}

func (e *LaterEvents) append(b []byte) []byte {
	return append(wire.AppendString(b, e.sender), byte(e.Watched), byte(e.known))
}

func readLaterEvents(r *wire.Reader) *LaterEvents {
	return &LaterEvents{sender: r.String(), Watched: LaterEventSet(r.Byte()), known: LaterEventSet(r.Byte())}
}

// LaterEvents returns a copy of the task's LaterEvents, or the zero value.
func (t *Task) LaterEvents() LaterEvents {
	if t.Options == nil || t.Options.laterEvents == nil {
		return LaterEvents{}
	}
	return *t.Options.laterEvents
}

// LaterEventList reads and writes the records of all subjects.
type LaterEventList struct{ Rec Records }

// Watch lets a task that has just failed or was cancelled watch its subjects. ns is its namespace,
// which need not exist.
func (l LaterEventList) Watch(task *Task, ns *Namespace) {
	if task.Job != "" { // the task of a job always has a caution anyway
		return
	}
	events := task.LaterEvents()
	if task.sender() != "" {
		events.Watched |= LaterMessage
	}
	if task.Options.UniqueOrNil() != nil {
		events.Watched |= KeySuccess
	}
	// Two kinds of tasks do not watch for the removal of their namespace. Failures that a client
	// may have seen, named timers and replies are frequent, and have another caution that lasts. A
	// message to an object that does not exist yet needs its caution only until that object exists.
	hasLastingCaution := task.MayBeSeen() || task.Source().Bound()
	if ns.Exists() && task.Kind != Drop && !hasLastingCaution {
		events.Watched |= NamespaceRemoval
	}
	if events.Watched == 0 {
		return
	}
	task.EnsureOptions().laterEvents = &events
	l.addWatcher(task, events.Watched, 1)
}

// Unwatch is the opposite of Watch. The task keeps what has happened so far, in case it runs again.
func (l LaterEventList) Unwatch(task *Task) {
	events := task.LaterEvents()
	if events.Watched == 0 {
		return
	}
	known := l.Of(task)
	l.addWatcher(task, events.Watched, -1)
	task.EndWatch(known)
}

// addWatcher adds delta, which is 1 or -1, to the watchers of the subjects of a task's events.
func (l LaterEventList) addWatcher(task *Task, watched LaterEventSet, delta int) {
	for _, event := range watchedLaterEvents {
		if watched&event != 0 {
			subject := task.subjectOf(event)
			record := l.get(subject)
			record.watchers += uint64(delta) // uint64(-1) wraps around, and so subtracts
			l.put(subject, record)
		}
	}
}

// EndWatch lets a task keep the known events, once the records of its subjects no longer count it
// as a watcher.
func (t *Task) EndWatch(known LaterEventSet) {
	if t.LaterEvents().Watched != 0 {
		t.keepLaterEvents(known)
	}
}

// keepLaterEvents adds facts that a task keeps through its retries. The task watches nothing
// afterwards.
func (t *Task) keepLaterEvents(known LaterEventSet) {
	events := LaterEvents{sender: t.LaterEvents().sender, known: t.LaterEvents().known | known}
	t.EnsureOptions().laterEvents = nil
	if events != (LaterEvents{}) {
		t.Options.laterEvents = &events
	}
}

// RecordRemoval records that a namespace is removed.
func (l LaterEventList) RecordRemoval(namespace string, at Moment) {
	if at.Level >= since.RecordedLaterEvents {
		l.recordEvent(removalSubject(namespace), at.Now, 0)
	}
}

// RecordSuccess records that a task has succeeded. A message counts even if it has changed no
// variable: the bike above was still parked when the second message said so.
func (l LaterEventList) RecordSuccess(task *Task, level uint64) {
	if level < since.RecordedLaterEvents {
		return
	}
	if task.sender() != "" {
		l.recordEvent(task.subjectOf(LaterMessage), task.Submitted, task.Order)
	}
	if task.Options.UniqueOrNil() != nil {
		l.recordEvent(task.subjectOf(KeySuccess), task.Finished, 0)
	}
}

// recordEvent records an event if its subject is watched and has no newer one. Only a message has
// an order, and other events pass 0.
func (l LaterEventList) recordEvent(subject string, time int64, order uint64) {
	newest := l.get(subject)
	if newest.watchers > 0 && !newest.isAfter(time, order) {
		l.put(subject, LaterEventRecord{watchers: newest.watchers, time: time, order: order})
	}
}

// Of returns what has followed the failures of a task.
func (l LaterEventList) Of(task *Task) LaterEventSet {
	events := task.LaterEvents()
	for _, event := range watchedLaterEvents {
		if events.Watched&event == 0 {
			continue
		}
		record := l.get(task.subjectOf(event))
		hasFollowed := record.time >= task.Finished
		if event == LaterMessage {
			hasFollowed = record.isAfter(task.Submitted, task.Order)
		}
		if hasFollowed {
			events.known |= event
		}
	}
	return events.known
}

// subjectOf returns the key of the record for one of the watchedLaterEvents.
func (t *Task) subjectOf(event LaterEventSet) string {
	switch event {
	case LaterMessage:
		return LaterEventPrefix + "m " + t.Namespace + " " + t.sender()
	case KeySuccess:
		return LaterEventPrefix + "k " + t.Options.Unique.Key
	}
	return removalSubject(t.Namespace)
}

func removalSubject(namespace string) string { return LaterEventPrefix + "n " + namespace }

// sender returns the namespace that has sent a message, or "" for any other task. For a sender
// without a namespace, it returns "/" and the ID of the sending task.
func (t *Task) sender() string {
	if t.Source() != source.Message && t.Source() != source.Request {
		return ""
	}
	if from := t.SendingNamespace(); from != "" {
		return from
	}
	return "/" + t.Parent
}

// SendingNamespace returns the namespace that has sent a message, or "" if it is unknown.
func (t *Task) SendingNamespace() string {
	if t.IsOwnMessage() {
		return t.Namespace
	}
	return cmp.Or(t.SentFrom(), t.Sending().From, t.LaterEvents().sender)
}

// RecordSender marks a new message of a cell outside all steps. Other messages know their sender
// already.
func (t *Task) RecordSender(parent *Task, level uint64) {
	lacksSender := level >= since.RecordedLaterEvents && t.Source() == source.Message && t.SendingNamespace() == ""
	if lacksSender && parent.Namespace != "" {
		t.EnsureOptions().laterEvents = &LaterEvents{sender: parent.Namespace}
	}
}

// LaterEventRecord is the record of a subject. Its newest event has a log time, and an order that
// decides between equal times. For a message, they are those of its submission.
type LaterEventRecord struct {
	watchers uint64 // failed tasks that watch the subject; the record goes at 0
	time     int64
	order    uint64
}

func (r LaterEventRecord) isAfter(time int64, order uint64) bool {
	return cmp.Or(cmp.Compare(r.time, time), cmp.Compare(r.order, order)) > 0
}

// DecodeLaterEvent decodes the record of a subject.
func DecodeLaterEvent(b []byte) (newest LaterEventRecord, err error) {
	r := wire.NewReader(b)
	if format := r.Byte(); format != RecordVersion {
		return newest, &VersionError{What: "record of the events after a failure", Got: format, Want: RecordVersion}
	}
	newest = LaterEventRecord{watchers: r.Uint(), time: r.Int(), order: r.Uint()}
	return newest, r.Done()
}

// get returns the zero value for a subject that nobody watches. It panics if the record is damaged.
func (l LaterEventList) get(subject string) LaterEventRecord {
	b := l.Rec.Get(subject)
	if b == nil {
		return LaterEventRecord{}
	}
	newest, err := DecodeLaterEvent(b)
	if err != nil {
		panic("scheduler: events after a failure: " + err.Error())
	}
	return newest
}

func (l LaterEventList) put(subject string, newest LaterEventRecord) {
	if newest.watchers == 0 {
		l.Rec.Delete(subject)
		return
	}
	b := wire.AppendUint([]byte{RecordVersion}, newest.watchers)
	l.Rec.Put(subject, wire.AppendUint(wire.AppendInt(b, newest.time), newest.order))
}
