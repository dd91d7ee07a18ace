package scheduler

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"

	"farm/internal/work/kinds"
)

// ownerKey is equal for the live tasks that tend to pile up together.
type ownerKey struct {
	queue, work, handler string
	deployment           string // its pattern

	needsWorker, inJob, inNamespace, delayed bool
	timers                                   bool // delayed calls of methods
}

// backlogID names the tasks of one owner and depth, or a stock without live tasks.
type backlogID struct {
	stock stockKind
	owner ownerKey
	// depth is TaskRecord.Depth up to deepestBacklog, or allDepths. If subtasks shared the backlog
	// of their parents, a large backlog whose tasks each have two would never shrink.
	depth uint32
}

const (
	deepestBacklog = 7 // deeper subtasks share one backlog, so that a runaway recursion stops
	allDepths      = deepestBacklog + 1
)

// stockKind is 0 for live tasks. Records have these numbers.
type stockKind uint8

const (
	namespaceStock stockKind = iota + 1
	failureStock             // old failed timers and replies that their objects still want
	lastingStock             // the kept failures of the shelf in ownerKey.work; they are outside the account
)

// startsLate reports whether a task of any source was submitted with a delay or a start time.
func (t *TaskRecord) startsLate() bool {
	if t.Attempt == 0 && t.NotBefore != 0 {
		return true
	}
	return t.Options != nil && t.Options.startsLate
}

// backlog is a part of the account of memory.
type backlog struct {
	tasks    int
	bytes    uint64
	returned uint64 // the part of bytes for tasks that wait for a further attempt
	blocked  uint64 // the part for those that wait for a change of a namespace instead
	sleeping uint64 // the part for those that wait for their start time
}

// backlogPart selects the further field of its backlog for which a task counts.
type backlogPart uint8

const (
	noPart backlogPart = iota
	returnedPart
	blockedPart
	sleepingPart
)

func (t *TaskRecord) backlogPart() backlogPart {
	switch {
	case t.Blocked():
		return blockedPart
	case t.State == Queued && t.Attempt > 0:
		return returnedPart
	case t.isDelayed():
		return sleepingPart
	}
	return noPart
}

func (b *backlog) add(tasks int, bytes uint64, part backlogPart) {
	b.tasks += tasks
	b.bytes += bytes
	switch part {
	case noPart:
	case returnedPart:
		b.returned += bytes
	case blockedPart:
		b.blocked += bytes
	case sleepingPart:
		b.sleeping += bytes
	}
}

// backlogOwner has the backlogs of one ownerKey by their depth, and then their sum.
type backlogOwner struct {
	key     ownerKey
	byDepth [allDepths + 1]backlog
	name    string // decides between owners of the same size
}

// backlogList has the owners with at least one task.
type backlogList struct {
	byKey        map[ownerKey]*backlogOwner
	last         *backlogOwner // the next task mostly has the same; in byKey only if it has tasks
	emptied      *backlogOwner // the last one that has left byKey, to which it often returns soon
	number       int           // of backlogs with at least one task
	byDeployment bool          // the farm has the level ownStocks
}

func (l *backlogList) keyOf(t *TaskRecord) ownerKey {
	k := ownerKey{queue: t.Options.queue(), needsWorker: t.Kind == Run, inJob: t.Job != "",
		inNamespace: t.Namespace != "", delayed: t.startsLate()}
	if o := t.Options; o != nil {
		k.work, k.handler = o.Work, kinds.HandlerIn(o.Needs)
	}
	if d := t.Deployment(); d != nil && l.byDeployment {
		k.deployment = d.Pattern
	}
	k.timers = l.byDeployment && k.delayed && t.callsMethod()
	return k
}

// count replaces the bytes that a task has counted. They are 0 for a task that is not live.
func (l *backlogList) count(t *TaskRecord, bytes uint64) {
	owner, part := t.countedFor, t.countedAs
	t.countedFor, t.countedAs = nil, t.backlogPart()
	if bytes > 0 {
		t.countedFor = l.open(l.keyOf(t))
		l.add(t.countedFor, t.Depth, 1, bytes, t.countedAs)
	}
	if owner != nil {
		l.add(owner, t.Depth, -1, -uint64(t.counted), part)
	}
}

// move follows a call whose deployment has changed. Its record stays the same.
func (l *backlogList) move(t *TaskRecord) {
	if l.byDeployment {
		l.count(t, uint64(t.counted))
	}
}

// splitByDeployment begins the level ownStocks.
func (l *backlogList) splitByDeployment(calls []*TaskRecord) {
	l.byDeployment = true
	for _, t := range calls {
		l.move(t)
	}
}

// open returns the owner for a key, and creates it if necessary.
func (l *backlogList) open(key ownerKey) *backlogOwner {
	if l.last == nil || l.last.key != key {
		l.last = l.byKey[key]
	}
	if l.last == nil && l.emptied != nil && l.emptied.key == key {
		l.last = l.emptied
	}
	if l.last == nil {
		l.last = &backlogOwner{key: key, name: key.describe(0)}
	}
	if l.last.byDepth[allDepths].tasks == 0 {
		l.byKey[key] = l.last
	}
	return l.last
}

func (l *backlogList) add(o *backlogOwner, depth uint32, tasks int, bytes uint64, part backlogPart) {
	b, sum := &o.byDepth[min(depth, deepestBacklog)], &o.byDepth[allDepths]
	if b.tasks == 0 {
		l.number++
	}
	b.add(tasks, bytes, part)
	sum.add(tasks, bytes, part)
	if b.tasks == 0 {
		l.number--
	}
	if sum.tasks == 0 {
		delete(l.byKey, o.key)
		l.emptied = o
	}
}

func (l *backlogList) get(id backlogID) backlog {
	if o := l.byKey[id.owner]; o != nil {
		return o.byDepth[id.depth]
	}
	return backlog{}
}

// largest returns the owner with the most bytes. It is empty without live tasks.
func (l *backlogList) largest() *backlogOwner {
	most := &backlogOwner{}
	for _, o := range l.byKey { // only maxima
		if o.exceeds(most) {
			most = o
		}
	}
	return most
}

// exceeds orders owners by their bytes, and equal ones by their descriptions. Each refusal compares
// all owners, so it formats none of them.
func (o *backlogOwner) exceeds(other *backlogOwner) bool {
	switch a, b := &o.byDepth[allDepths], &other.byDepth[allDepths]; {
	case a.bytes != b.bytes:
		return a.bytes > b.bytes
	case a.tasks != b.tasks:
		return strconv.Itoa(a.tasks) < strconv.Itoa(b.tasks)
	}
	return o.name < other.name
}

// describe names a number of the owner's tasks for people.
func (k ownerKey) describe(number int) string {
	if !k.needsWorker {
		return fmt.Sprintf("%d changes of namespaces", number)
	}
	tasks, work := "tasks", kinds.Name(cmp.Or(k.work, string(kinds.Cell))).Plural()
	if k.timers {
		tasks = "timers"
	} else if k.delayed {
		tasks = "delayed tasks"
	}
	switch {
	case k.handler != "":
		work = "handler " + k.handler
	case k.deployment != "":
		work = "deployment " + k.deployment
	case k.inJob:
		work = "jobs"
	case k.inNamespace && k.work == string(kinds.Program):
		work = "methods"
	}
	return fmt.Sprintf("%d %s of %s in queue %s", number, tasks, work, k.queue)
}

// LargestBacklog describes the largest part of the account of memory for people.
func (s *State) LargestBacklog() string { return s.describeLargest(s.memory.backlogs.largest()) }

func (s *State) describeLargest(o *backlogOwner) string {
	sum, kept := o.byDepth[allDepths], &s.retention.kept
	switch max(sum.bytes, s.namespaces.footprint(), s.memoryOfJobs(), kept.wantedMemory) {
	case s.namespaces.footprint():
		return fmt.Sprintf("%d namespaces", s.namespaces.count())
	case s.memoryOfJobs():
		return fmt.Sprintf("%d open jobs", len(s.jobs.open))
	case kept.wantedMemory:
		return fmt.Sprintf("%d finished tasks that objects still want", kept.wanted.count)
	}
	return o.key.describe(sum.tasks)
}

// blameBacklog returns the clause of a refusal that names the largest backlog. It is empty if the
// token may not know its names.
func (s *State) blameBacklog(token string) string {
	if s.Level < ownBacklogs {
		return ""
	}
	largest := s.memory.backlogs.largest()
	if token != "" && !s.Token(token).seesBacklog(largest.key) {
		return ""
	}
	return ", and the largest backlog has " + s.describeLargest(largest)
}

// seesBacklog reports whether a token, which can be nil, applies to all names of a backlog.
func (t *Token) seesBacklog(k ownerKey) bool {
	if t == nil || t.CoversQueue(k.queue).Code != OK {
		return false
	}
	if k.deployment != "" && !slices.ContainsFunc(t.Namespaces, func(p string) bool { return matches(p, k.deployment) }) {
		return false
	}
	return k.handler == "" || t.coversHandlers([]string{NeedHandler + k.handler}).Code == OK
}
