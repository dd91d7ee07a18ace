package scheduler

import (
	"farm/internal/base/wire"
	"farm/internal/work/source"
)

// Named timers and replies are tied to the object that has sent them. Such a task can run only while a record names it:
//
//	ot/<namespace> <name>      the ID of the timer with this name
//	ot/<namespace> /<task>     the ID of a reply
//	on/<namespace>             the number of these records
//
// The record outlasts a failure of its task. So a retry can tell whether the object has replaced the timer, or has been
// removed, in the meantime. task_reply.go has the further rules of replies.

// maxTies is the number of named timers and replies of one namespace. Its removal deletes their records together, like its items.
const maxTies = MaxItems

// TimerChange sets or cancels a named timer of the namespace in which a method has run.
type TimerChange struct {
	Name string
	Task string // ID of a submission of the same report; empty: cancel the timer
}

// tie has the part of a message in a timer or in a request. Only one of timer, request and reply is set.
type tie struct {
	timer   string // of a named timer: its name
	request string // of a reply: the ID of its request
	reply   string // of a request: the ID of its reply
	sender  string // of a request: the namespace of its reply
	replied bool   // of a request: it has ended, and its reply has that outcome
	ended   bool   // of a named timer or a reply: its object has cancelled it
	lent    uint32 // of a request: the number of its Retries that come from a step, see retriesAfter
}

func (x *tie) append(b []byte) []byte {
	for _, text := range []string{x.timer, x.request, x.reply, x.sender} {
		b = wire.AppendString(b, text)
	}
	b = wire.AppendBool(wire.AppendBool(b, x.replied), x.ended)
	if x.lent > 0 {
		b = wire.AppendUint(b, uint64(x.lent))
	}
	return b
}

func readTie(r *wire.Reader) *tie {
	x := &tie{timer: r.String(), request: r.String(), reply: r.String(), sender: r.String(), replied: r.Bool(), ended: r.Bool()}
	if len(r.Rest()) > 0 {
		x.lent = uint32(r.Uint())
	}
	return x
}

var noTie tie // never changed

// tie returns noTie for a task that is no named timer, request or reply.
func (t *TaskRecord) tie() *tie {
	if t.Options == nil || t.Options.tie == nil {
		return &noTie
	}
	return t.Options.tie
}

// Ties returns the name of a named timer, the request of a reply, and the reply of a request. At most one is not empty.
func (t *TaskRecord) Ties() (timer, request, reply string) {
	x := t.tie()
	return x.timer, x.request, x.reply
}

// tieName returns the name in the record of a tied task.
func (t *TaskRecord) tieName() string {
	if t.Source() == source.Reply {
		return replyName(t.ID)
	}
	return t.tie().timer
}

func replyName(id string) string { return "/" + id }

// tieRecords reads and writes the records of the tied tasks.
type tieRecords struct{ rec Records }

func tieKey(namespace, name string) string { return "ot/" + namespace + " " + name }
func tieCountKey(namespace string) string  { return "on/" + namespace }

// observedTies also tells the observer when an object ceases to wait for a finished task.
type observedTies struct {
	tieRecords
	retention *retentionStore
}

func (r *retentionStore) ties() observedTies { return observedTies{tieRecords{r.rec}, r} }

// owner returns the ID of the task with a name, or "".
func (l tieRecords) owner(namespace, name string) string {
	b := l.rec.Get(tieKey(namespace, name))
	if b == nil {
		return ""
	}
	return string(b[1:]) // the first byte is the format
}

// holds reports whether a task is tied, and its object still wants it.
func (l tieRecords) holds(t *TaskRecord) bool {
	return t.Source().Tied() && l.owner(t.Namespace, t.tieName()) == t.ID
}

func (l tieRecords) count(namespace string) int {
	n, err := readNumber(l.rec.Get(tieCountKey(namespace)))
	if err != nil {
		panic("scheduler: number of named timers and replies: " + err.Error())
	}
	return int(n)
}

// set gives a name to a task, or to none if the ID is empty. It returns the earlier owner, or "".
func (l tieRecords) set(namespace, name, id string) (earlier string) {
	earlier = l.owner(namespace, name)
	n := l.count(namespace)
	if earlier != "" {
		n--
	}
	if id == "" {
		l.rec.Delete(tieKey(namespace, name))
	} else {
		l.rec.Put(tieKey(namespace, name), append([]byte{recordVersion}, id...))
		n++
	}
	if n == 0 {
		l.rec.Delete(tieCountKey(namespace))
	} else {
		l.rec.Put(tieCountKey(namespace), wire.AppendUint([]byte{recordVersion}, uint64(n)))
	}
	return earlier
}

// release removes the record of a task that can never run again, if it has one.
func (l tieRecords) release(t *TaskRecord) {
	if l.holds(t) {
		l.set(t.Namespace, t.tieName(), "")
	}
}

// clear removes the records of a namespace, and reports whether it had any.
func (l observedTies) clear(namespace string) bool {
	if l.count(namespace) == 0 {
		return false
	}
	keys := []string{tieCountKey(namespace)}
	var owners []string
	l.rec.Scan(tieKey(namespace, ""), "", func(key string, b []byte) bool {
		keys, owners = append(keys, key), append(owners, string(b[1:]))
		return true
	})
	for _, key := range keys {
		l.rec.Delete(key)
	}
	for _, id := range owners {
		if t := l.retention.task(id); t != nil && t.isOwed() {
			l.retention.announceChange(t)
		}
	}
	return true
}

// isOwed reports whether a task is cancelled, and of a source for which its object keeps waiting.
func (t *TaskRecord) isOwed() bool { return t.State == Cancelled && t.Source().Owed() }

// Owes reports whether a task is a cancelled reply for which its object still waits.
func (s *State) Owes(t *TaskRecord) bool { return t.isOwed() && s.retention.ties().holds(t) }

// markEnded marks a finished task if its object has cancelled it. A healthy service has many such tasks, and selections leave them out.
func (l tieRecords) markEnded(t *TaskRecord) {
	if t.State == Cancelled && t.Source().Tied() && !l.holds(t) {
		t.Options.tie.ended = true
	}
}

// tieAllowsRetry checks that a retry brings back no timer that its object has ended, and contradicts no reply.
func (r *retentionStore) tieAllowsRetry(t *TaskRecord) Result {
	switch x := t.tie(); {
	case x.replied:
		return refuse(Conflict, "the reply %s has told the sender how task %s has ended: only the sender can ask again", x.reply, t.ID)
	case t.Source() == source.NamedTimer && !r.ties().holds(t):
		return refuse(Conflict, `the timer %s of namespace %s was replaced or ended, so task %s must not run: use "farm task remove %[3]s"`, x.timer, t.Namespace, t.ID)
	case t.Source() == source.Reply && !r.ties().holds(t):
		return refuse(Conflict, `namespace %s was removed, so the reply %s must not run: use "farm task remove %[2]s"`, t.Namespace, t.ID)
	case t.Source() == source.Reply && r.live.tasks.byID[x.request] == nil && !r.live.tasks.hasOutcomeFor(t):
		return refuse(Conflict, `task %s is the reply to task %s: retry or remove that task first, see "farm task show %[2]s"`, t.ID, x.request)
	}
	return Result{Code: OK}
}

// wantedExtension is the extension of the retention period for keptForObject. A repair can take
// months, so it is much longer than neededExtension.
const wantedExtension = 3600 * second

// keptForObject reports whether a finished task is a failed named timer, or a failed or cancelled reply,
// that its object still wants, or the request of such a reply.
// Without the task the object would wait for ever, and unseen.
func (r *retentionStore) keptForObject(t *TaskRecord, at moment) bool {
	if at.level < wantedFailures {
		return false
	}
	if t.stallsLoop() || r.lasts(t, at.level) { // the same holds for a loop, and for an old kept failure without a shelf
		return true
	}
	if r.keptForReply(t) {
		t = r.task(t.tie().reply)
	}
	return t != nil && (t.State == Failed || t.isOwed()) && tieRecords{r.rec}.holds(t)
}
