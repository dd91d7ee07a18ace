package scheduler

import (
	"cmp"

	"farm/internal/base/wire"
	"farm/internal/work/source"
)

// Some cautions depend on what has happened after a failure. A rental tells its bike "taken", and
// that message fails. It then says "parked", which succeeds. A retry of the first message would leave
// the bike taken for ever, but the history of the bike forgets the second one after ten versions.
//
// So from the level recordedSequels on, a task that fails or is cancelled watches a few subjects. Each
// subject has a record for as long as it is watched, with the newest event:
//
//	gl/m <receiver> <sender>   a message has succeeded
//	gl/k <unique key>          a task with the key has succeeded
//	gl/n <namespace>           the namespace was removed
//
// A retry copies these facts into the task, so that they are still there if it fails again. No rule
// of the state machine depends on them.
const sequelPrefix = "gl/"

// sequelSet is a set of things that can follow the failure of a task.
type sequelSet uint8

const (
	laterMessage sequelSet = 1 << iota
	keySuccess
	namespaceRemoval
	deadlineRemoval // by a retry; it needs no record
)

// watchedSequels are those with a record.
var watchedSequels = []sequelSet{laterMessage, keySuccess, namespaceRemoval}

// sequels is the option of a task that has failed or was cancelled, or needs its sender for that case. It is replaced, and never changed.
type sequels struct {
	sender  string    // see recordSender
	watched sequelSet // the records count the task
	known   sequelSet // these had happened before a retry
}

func (x *sequels) append(b []byte) []byte {
	return append(wire.AppendString(b, x.sender), byte(x.watched), byte(x.known))
}

func readSequels(r *wire.Reader) *sequels {
	return &sequels{sender: r.String(), watched: sequelSet(r.Byte()), known: sequelSet(r.Byte())}
}

// sequels returns a copy of that option, or the zero value.
func (t *TaskRecord) sequels() sequels {
	if t.Options == nil || t.Options.sequels == nil {
		return sequels{}
	}
	return *t.Options.sequels
}

// subjectOf returns the key of the record for one of the watchedSequels.
func (t *TaskRecord) subjectOf(x sequelSet) string {
	switch x {
	case laterMessage:
		return sequelPrefix + "m " + t.Namespace + " " + t.sender()
	case keySuccess:
		return sequelPrefix + "k " + t.Options.Unique.Key
	}
	return removalSubject(t.Namespace)
}

func removalSubject(namespace string) string { return sequelPrefix + "n " + namespace }

// sender returns the namespace that has sent a message, or "" for any other task. A sender without a
// namespace is known by its task.
func (t *TaskRecord) sender() string {
	if t.Source() != source.Message && t.Source() != source.Request {
		return ""
	}
	if from := t.sendingNamespace(); from != "" {
		return from
	}
	return "/" + t.Parent
}

func (t *TaskRecord) sendingNamespace() string {
	if t.isOwnMessage() {
		return t.Namespace
	}
	return cmp.Or(t.SentFrom(), t.sending().from, t.sequels().sender)
}

// recordSender marks a new message of a cell outside all steps. Other messages know their sender already.
func (t *TaskRecord) recordSender(parent *TaskRecord, level uint64) {
	lacksSender := level >= recordedSequels && t.Source() == source.Message && t.sendingNamespace() == ""
	if lacksSender && parent.Namespace != "" {
		t.options().sequels = &sequels{sender: parent.Namespace}
	}
}

// sequelRecord is the record of a subject. Its newest event has a log time, and an order that decides
// between equal times. For a message, they are those of its submission.
type sequelRecord struct {
	watchers uint64
	time     int64
	order    uint64
}

func (x sequelRecord) isAfter(time int64, order uint64) bool {
	return cmp.Or(cmp.Compare(x.time, time), cmp.Compare(x.order, order)) > 0
}

func decodeSequel(b []byte) (x sequelRecord, err error) {
	r := wire.NewReader(b)
	if v := r.Byte(); v != recordVersion {
		return x, &VersionError{"record of the events after a failure", v, recordVersion}
	}
	x = sequelRecord{watchers: r.Uint(), time: r.Int(), order: r.Uint()}
	return x, r.Done()
}

// sequelList reads and writes the records of all subjects.
type sequelList struct{ rec Records }

// get returns the zero value for a subject that nobody watches. It panics if the record is damaged.
func (l sequelList) get(subject string) sequelRecord {
	b := l.rec.Get(subject)
	if b == nil {
		return sequelRecord{}
	}
	x, err := decodeSequel(b)
	if err != nil {
		panic("scheduler: events after a failure: " + err.Error())
	}
	return x
}

func (l sequelList) put(subject string, x sequelRecord) {
	if x.watchers == 0 {
		l.rec.Delete(subject)
		return
	}
	b := wire.AppendUint([]byte{recordVersion}, x.watchers)
	l.rec.Put(subject, wire.AppendUint(wire.AppendInt(b, x.time), x.order))
}

// note records an event if its subject is watched.
func (l sequelList) note(subject string, time int64, order uint64) {
	if x := l.get(subject); x.watchers > 0 && !x.isAfter(time, order) {
		l.put(subject, sequelRecord{watchers: x.watchers, time: time, order: order})
	}
}

// noteRemoval records that a namespace is removed.
func (l sequelList) noteRemoval(namespace string, at moment) {
	if at.level >= recordedSequels {
		l.note(removalSubject(namespace), at.now, 0)
	}
}

// noteSuccess records that a task has succeeded. A message counts even if it has changed no variable:
// the bike above was still parked when the second message said so.
func (l sequelList) noteSuccess(t *TaskRecord, level uint64) {
	if level < recordedSequels {
		return
	}
	if t.sender() != "" {
		l.note(t.subjectOf(laterMessage), t.Submitted, t.Order)
	}
	if t.Options.unique() != nil {
		l.note(t.subjectOf(keySuccess), t.Finished, 0)
	}
}

// watch lets a task that has just failed or was cancelled watch its subjects. n is its namespace, which
// need not exist.
func (l sequelList) watch(t *TaskRecord, n *NamespaceRecord) {
	if t.Job != "" { // it always has a caution
		return
	}
	x := t.sequels()
	if t.sender() != "" {
		x.watched |= laterMessage
	}
	if t.Options.unique() != nil {
		x.watched |= keySuccess
	}
	// Two kinds of tasks do not watch for the removal of their namespace. Answers and replaced timers are
	// frequent, and have another caution that lasts. A message to an object that does not exist yet needs
	// its caution only until that object exists.
	hasLastingCaution := t.mayBeSeen() || t.Source().Tied()
	if n.Exists() && t.Kind != Drop && !hasLastingCaution {
		x.watched |= namespaceRemoval
	}
	if x.watched == 0 {
		return
	}
	t.options().sequels = &x
	for _, sequel := range watchedSequels {
		if x.watched&sequel != 0 {
			record := l.get(t.subjectOf(sequel))
			record.watchers++
			l.put(t.subjectOf(sequel), record)
		}
	}
}

// unwatch is the opposite of watch. The task keeps what has happened so far, in case it runs again.
func (l sequelList) unwatch(t *TaskRecord) {
	x := t.sequels()
	if x.watched == 0 {
		return
	}
	known := l.of(t)
	for _, sequel := range watchedSequels {
		if x.watched&sequel != 0 {
			record := l.get(t.subjectOf(sequel))
			record.watchers--
			l.put(t.subjectOf(sequel), record)
		}
	}
	t.endWatch(known)
}

// endWatch follows the removal of a task from the records of its subjects.
func (t *TaskRecord) endWatch(known sequelSet) {
	if t.sequels().watched != 0 {
		t.keepSequels(known)
	}
}

// keepSequels adds facts that a task keeps through its retries. The task watches nothing afterwards.
func (t *TaskRecord) keepSequels(known sequelSet) {
	x := sequels{sender: t.sequels().sender, known: t.sequels().known | known}
	t.options().sequels = nil
	if x != (sequels{}) {
		t.Options.sequels = &x
	}
}

// of returns what has followed the failures of a task.
func (l sequelList) of(t *TaskRecord) sequelSet {
	x := t.sequels()
	for _, sequel := range watchedSequels {
		if x.watched&sequel == 0 {
			continue
		}
		record := l.get(t.subjectOf(sequel))
		hasFollowed := record.time >= t.Finished
		if sequel == laterMessage {
			hasFollowed = record.isAfter(t.Submitted, t.Order)
		}
		if hasFollowed {
			x.known |= sequel
		}
	}
	return x.known
}

// KeyHasSucceeded reports whether a task with the unique key of a failed or cancelled task has succeeded
// since that failure. isKnown is false if the task has no key, or has ended at an earlier level.
func (s *State) KeyHasSucceeded(t *TaskRecord) (hasSucceeded, isKnown bool) {
	return sequelList{s.rec}.of(t)&keySuccess != 0, t.sequels().watched&keySuccess != 0
}
