package record

import (
	"cmp"

	"farm/internal/base/wire"
	"farm/internal/work/source"
	"farm/scheduler/since"
)

// A caution is a fact that speaks against the retry of a failed task. Some cautions depend on
// events after the failure. For example, a rental sends its bike the message "taken", which fails.
// It then sends "parked", which succeeds. A retry of "taken" would leave the bike taken for ever.
// But the history of the bike forgets "parked" after ten versions.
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

// LaterEvents is the option of a task that has failed or was cancelled, or needs its sender for
// that case. It is replaced, and never changed.
type LaterEvents struct {
	sender  string        // namespace of the cell that has sent the message
	Watched LaterEventSet // the records count the task
	known   LaterEventSet // these had happened before a retry
}

func (x *LaterEvents) append(b []byte) []byte {
	return append(wire.AppendString(b, x.sender), byte(x.Watched), byte(x.known))
}

func readLaterEvents(r *wire.Reader) *LaterEvents {
	return &LaterEvents{sender: r.String(), Watched: LaterEventSet(r.Byte()), known: LaterEventSet(r.Byte())}
}

// LaterEvents returns a copy of that option, or the zero value.
func (t *Task) LaterEvents() LaterEvents {
	if t.Options == nil || t.Options.laterEvents == nil {
		return LaterEvents{}
	}
	return *t.Options.laterEvents
}

// LaterEventList reads and writes the records of all subjects.
type LaterEventList struct{ Rec Records }

// Watch lets a task that has just failed or was cancelled watch its subjects. n is its namespace,
// which need not exist.
func (l LaterEventList) Watch(t *Task, n *Namespace) {
	if t.Job != "" { // the task of a job always has a caution anyway
		return
	}
	x := t.LaterEvents()
	if t.sender() != "" {
		x.Watched |= LaterMessage
	}
	if t.Options.UniqueOrNil() != nil {
		x.Watched |= KeySuccess
	}
	// Two kinds of tasks do not watch for the removal of their namespace. Failures that a client
	// may have seen, named timers and replies are frequent, and have another caution that lasts. A
	// message to an object that does not exist yet needs its caution only until that object exists.
	hasLastingCaution := t.MayBeSeen() || t.Source().Bound()
	if n.Exists() && t.Kind != Drop && !hasLastingCaution {
		x.Watched |= NamespaceRemoval
	}
	if x.Watched == 0 {
		return
	}
	t.EnsureOptions().laterEvents = &x
	for _, laterEvent := range watchedLaterEvents {
		if x.Watched&laterEvent != 0 {
			record := l.get(t.subjectOf(laterEvent))
			record.watchers++
			l.put(t.subjectOf(laterEvent), record)
		}
	}
}

// Unwatch is the opposite of Watch. The task keeps what has happened so far, in case it runs again.
func (l LaterEventList) Unwatch(t *Task) {
	x := t.LaterEvents()
	if x.Watched == 0 {
		return
	}
	known := l.Of(t)
	for _, laterEvent := range watchedLaterEvents {
		if x.Watched&laterEvent != 0 {
			record := l.get(t.subjectOf(laterEvent))
			record.watchers--
			l.put(t.subjectOf(laterEvent), record)
		}
	}
	t.EndWatch(known)
}

// EndWatch follows the removal of a task from the records of its subjects.
func (t *Task) EndWatch(known LaterEventSet) {
	if t.LaterEvents().Watched != 0 {
		t.keepLaterEvents(known)
	}
}

// keepLaterEvents adds facts that a task keeps through its retries. The task watches nothing
// afterwards.
func (t *Task) keepLaterEvents(known LaterEventSet) {
	x := LaterEvents{sender: t.LaterEvents().sender, known: t.LaterEvents().known | known}
	t.EnsureOptions().laterEvents = nil
	if x != (LaterEvents{}) {
		t.Options.laterEvents = &x
	}
}

// NoteRemoval records that a namespace is removed.
func (l LaterEventList) NoteRemoval(namespace string, at Moment) {
	if at.Level >= since.RecordedLaterEvents {
		l.note(removalSubject(namespace), at.Now, 0)
	}
}

// NoteSuccess records that a task has succeeded. A message counts even if it has changed no
// variable: the bike above was still parked when the second message said so.
func (l LaterEventList) NoteSuccess(t *Task, level uint64) {
	if level < since.RecordedLaterEvents {
		return
	}
	if t.sender() != "" {
		l.note(t.subjectOf(LaterMessage), t.Submitted, t.Order)
	}
	if t.Options.UniqueOrNil() != nil {
		l.note(t.subjectOf(KeySuccess), t.Finished, 0)
	}
}

// note records an event if its subject is watched.
func (l LaterEventList) note(subject string, time int64, order uint64) {
	if x := l.get(subject); x.watchers > 0 && !x.isAfter(time, order) {
		l.put(subject, LaterEventRecord{watchers: x.watchers, time: time, order: order})
	}
}

// Of returns what has followed the failures of a task.
func (l LaterEventList) Of(t *Task) LaterEventSet {
	x := t.LaterEvents()
	for _, laterEvent := range watchedLaterEvents {
		if x.Watched&laterEvent == 0 {
			continue
		}
		record := l.get(t.subjectOf(laterEvent))
		hasFollowed := record.time >= t.Finished
		if laterEvent == LaterMessage {
			hasFollowed = record.isAfter(t.Submitted, t.Order)
		}
		if hasFollowed {
			x.known |= laterEvent
		}
	}
	return x.known
}

// subjectOf returns the key of the record for one of the watchedLaterEvents.
func (t *Task) subjectOf(x LaterEventSet) string {
	switch x {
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

func (x LaterEventRecord) isAfter(time int64, order uint64) bool {
	return cmp.Or(cmp.Compare(x.time, time), cmp.Compare(x.order, order)) > 0
}

// DecodeLaterEvent decodes the record of a subject.
func DecodeLaterEvent(b []byte) (x LaterEventRecord, err error) {
	r := wire.NewReader(b)
	if v := r.Byte(); v != RecordVersion {
		return x, &VersionError{"record of the events after a failure", v, RecordVersion}
	}
	x = LaterEventRecord{watchers: r.Uint(), time: r.Int(), order: r.Uint()}
	return x, r.Done()
}

// get returns the zero value for a subject that nobody watches. It panics if the record is damaged.
func (l LaterEventList) get(subject string) LaterEventRecord {
	b := l.Rec.Get(subject)
	if b == nil {
		return LaterEventRecord{}
	}
	x, err := DecodeLaterEvent(b)
	if err != nil {
		panic("scheduler: events after a failure: " + err.Error())
	}
	return x
}

func (l LaterEventList) put(subject string, x LaterEventRecord) {
	if x.watchers == 0 {
		l.Rec.Delete(subject)
		return
	}
	b := wire.AppendUint([]byte{RecordVersion}, x.watchers)
	l.Rec.Put(subject, wire.AppendUint(wire.AppendInt(b, x.time), x.order))
}
