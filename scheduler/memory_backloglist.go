package scheduler

import (
	"cmp"
	"fmt"

	"farm/internal/work/kinds"
)

// backlogKey is equal for the live tasks of one backlog: those that tend to pile up together.
type backlogKey struct {
	queue, work, handler string

	needsWorker, inJob, inNamespace, timer bool
	// depth is TaskRecord.Depth, up to deepestBacklog. If subtasks shared the backlog of their parents, a large backlog whose
	// tasks each have two would never shrink.
	depth uint32
}

// deepestBacklog is the depth from which subtasks share one backlog, so that a runaway recursion stops.
const deepestBacklog = 7

func (t *TaskRecord) backlogKey(timer bool) backlogKey {
	k := backlogKey{queue: t.Options.queue(), needsWorker: t.Kind == Run, inJob: t.Job != "", inNamespace: t.Namespace != "",
		timer: timer, depth: min(t.Depth, deepestBacklog)}
	if o := t.Options; o != nil {
		k.work, k.handler = o.Work, kinds.HandlerIn(o.Needs)
	}
	return k
}

// startsLate reports whether a task of any source was submitted with a delay or a start time.
func (t *TaskRecord) startsLate() bool {
	if t.Attempt == 0 && t.NotBefore != 0 {
		return true
	}
	return t.Options != nil && t.Options.startsLate
}

// backlog is a part of the account of memory.
type backlog struct {
	key      backlogKey
	tasks    int
	bytes    uint64
	returned uint64 // the part of bytes for tasks that wait for a further attempt
	blocked  uint64 // the part for those that wait for a change of a namespace instead
}

// countedAs has the changing properties with which a backlogList has counted a task.
type countedAs struct {
	timer bool
	part  backlogPart
}

// backlogPart says for which further field of its backlog a task counts.
type backlogPart uint8

const (
	noPart backlogPart = iota
	returnedPart
	blockedPart
)

func (t *TaskRecord) backlogPart() backlogPart {
	switch {
	case t.Blocked():
		return blockedPart
	case t.State == Queued && t.Attempt > 0:
		return returnedPart
	}
	return noPart
}

// backlogList has the backlogs with at least one task.
type backlogList struct {
	byKey map[backlogKey]*backlog
	last  *backlog // the next task mostly has the same; it is in byKey only if it has tasks
}

// count replaces the bytes that a task has counted. They are 0 for a task that is not live.
func (l *backlogList) count(t *TaskRecord, bytes uint64) {
	was := t.countedAs
	t.countedAs = countedAs{timer: t.startsLate(), part: t.backlogPart()}
	key := t.backlogKey(t.countedAs.timer)
	if bytes > 0 {
		l.add(key, 1, bytes, t.countedAs.part)
	}
	if t.counted > 0 {
		key.timer = was.timer
		l.add(key, -1, -uint64(t.counted), was.part)
	}
}

func (l *backlogList) add(key backlogKey, tasks int, bytes uint64, part backlogPart) {
	if l.last == nil || l.last.key != key {
		l.last = l.byKey[key]
	}
	if l.last == nil {
		l.last = &backlog{key: key}
	}
	b := l.last
	if b.tasks == 0 {
		l.byKey[key] = b
	}
	b.tasks += tasks
	b.bytes += bytes
	switch part {
	case noPart:
	case returnedPart:
		b.returned += bytes
	case blockedPart:
		b.blocked += bytes
	}
	if b.tasks == 0 {
		delete(l.byKey, key)
	}
}

// of returns the backlog that a task has or would join.
func (l *backlogList) of(t *TaskRecord) backlog {
	if b := l.byKey[t.backlogKey(t.startsLate())]; b != nil {
		return *b
	}
	return backlog{}
}

// atAllDepths returns the bytes of the backlogs that differ from a key only in their depth.
func (l *backlogList) atAllDepths(key backlogKey) (bytes uint64) {
	for key.depth = range deepestBacklog + 1 {
		if b := l.byKey[key]; b != nil {
			bytes += b.bytes
		}
	}
	return bytes
}

// largest returns the backlog with the most bytes, summed over all depths. It is empty without live tasks.
func (l *backlogList) largest() (most backlog) {
	sums := map[backlogKey]backlog{}
	for key, b := range l.byKey { // only maxima
		key.depth = 0
		sum := backlog{key: key, tasks: sums[key].tasks + b.tasks, bytes: sums[key].bytes + b.bytes}
		sums[key] = sum
		winsTie := sum.bytes == most.bytes && sum.String() < most.String()
		if sum.bytes > most.bytes || winsTie {
			most = sum
		}
	}
	return most
}

// String describes the backlog for people.
func (b backlog) String() string {
	k := b.key
	if !k.needsWorker {
		return fmt.Sprintf("%d changes of namespaces", b.tasks)
	}
	tasks, work := "tasks", kinds.Name(cmp.Or(k.work, string(kinds.Cell))).Plural()
	if k.timer {
		tasks = "delayed tasks"
	}
	switch {
	case k.handler != "":
		work = "handler " + k.handler
	case k.inJob:
		work = "jobs"
	case k.inNamespace && k.work == string(kinds.Program):
		work = "methods"
	}
	return fmt.Sprintf("%d %s of %s in queue %s", b.tasks, tasks, work, k.queue)
}

// LargestBacklog describes the largest part of the account of memory for people.
func (s *State) LargestBacklog() string {
	switch b := s.memory.backlogs.largest(); max(b.bytes, s.memoryOfNamespaces(), s.memoryOfJobs()) {
	case s.memoryOfNamespaces():
		return fmt.Sprintf("%d namespaces", s.namespaces.count())
	case s.memoryOfJobs():
		return fmt.Sprintf("%d open jobs", len(s.jobs))
	default:
		return b.String()
	}
}

// blameBacklog returns the clause of a refusal that names the largest backlog. It is empty if the token may not know its names.
func (s *State) blameBacklog(token string) string {
	if s.Level < ownBacklogs {
		return ""
	}
	if token != "" && !s.Token(token).seesBacklog(s.memory.backlogs.largest().key) {
		return ""
	}
	return ", and the largest backlog has " + s.LargestBacklog()
}

// seesBacklog reports whether a token, which can be nil, applies to the queue and the handler of a backlog.
func (t *Token) seesBacklog(k backlogKey) bool {
	if t == nil || t.CoversQueue(k.queue).Code != OK {
		return false
	}
	return k.handler == "" || t.coversHandlers([]string{NeedHandler + k.handler}).Code == OK
}
