package scheduler

import (
	"bytes"
	"cmp"
	"fmt"
	"slices"
	"strings"

	"farm/internal/base/wire"
	"farm/internal/work/kinds"
)

// Tasks can submit tasks. The submissions are part of the report of an attempt, and Step
// accepts them together with it. If the attempt failed or is not the current one, Step creates
// none of the tasks. If Step must refuse one submission, the reporting task fails, and Step
// creates none of them.

// Limits of tasks that submit tasks.
const (
	MaxSubmits     = 500     // submissions in one report
	MaxSubmitBytes = 5 << 18 // bytes of their bodies and names
	MaxDerived     = 40      // bytes of a derived ID after the first '/'
)

// maxBroadcast replaces MaxSubmits from the level broadcasts on. So many small tasks are about one
// portion, and MaxSubmitBytes still limits their bodies.
const maxBroadcast = 2000

// submitLimit returns the greatest number of submissions in one report.
func submitLimit(level uint64) int {
	if level < broadcasts {
		return MaxSubmits
	}
	return maxBroadcast
}

// spawnedVersion is the record format of a job that has tasks from other tasks.
const spawnedVersion = 4

// derivedFrom reports whether id is a valid ID for a task without a chosen name that parent
// submits. Such an ID begins with the ID of the first task in the line of parents. A '/' and up
// to MaxDerived bytes of names follow, with '/' between them. Clients cannot create such an ID,
// and it is never the ID of a fold task.
func derivedFrom(parent *TaskRecord, id string) bool {
	if parent == nil {
		return false
	}
	root, _, _ := strings.Cut(parent.ID, "/")
	rest, ok := strings.CutPrefix(id, root+"/")
	if !ok || len(rest) > MaxDerived {
		return false
	}
	last := ""
	for name := range strings.SplitSeq(rest, "/") {
		last = name
		if !ValidName(name) {
			return false
		}
	}
	return foldID(root) != root+"/"+last
}

// SubtaskBase returns the text from which an attempt must derive the IDs of its subtasks, or "" for the ID of its task.
// That ID does not serve while the farm has descendants of an earlier task with the same ID.
func (s *State) SubtaskBase(t *TaskRecord) string {
	if strings.Contains(t.ID, "/") { // the first ancestor has made the ID unique
		return ""
	}
	taken := s.live.descendants[t.ID] > 0
	if !taken {
		s.rec.Scan("t/"+t.ID+"/", "", func(key string, _ []byte) bool {
			taken = key != "t/"+foldID(t.ID)
			return !taken
		})
	}
	if !taken {
		return ""
	}
	return fmt.Sprintf("%s/r%d", t.ID, t.Order)
}

// submitsAllowed checks all submissions of a report. take contains those that create a task. It
// leaves out submissions whose ID or unique key belongs to an existing task.
func (s *State) submitsAllowed(t *TaskRecord, submits []*Submit) (take []*Submit, r Result) {
	if len(submits) == 0 {
		return nil, Result{Code: OK}
	}
	maxCount, maxBytes := s.steps.submitLimits(t, s.Level)
	if len(submits) > maxCount {
		return nil, refuse(Limit, "the task submits %d tasks, the limit is %d", len(submits), maxCount)
	}
	b := s.newBatch()
	b.maxBytes = maxBytes
	return b.admit(t, submits)
}

// admit is submitsAllowed for a batch that can have the submissions of other reports too.
func (b *batch) admit(t *TaskRecord, submits []*Submit) (take []*Submit, r Result) {
	s := b.s
	confined := s.access.confinementBelow(t, s.Level)
	if r := firstRefusal(t.depthAllowed(submits, s.moment()), confined.allowed()); r.Code != OK {
		return nil, r
	}
	size := 0
	for i, c := range submits {
		size += len(c.ID) + len(c.Namespace) + len(c.Job) + len(c.Body)
		if size > b.maxBytes {
			return nil, refuse(Limit, "the tasks that the task submits have %d bytes, the limit is %d", size, b.maxBytes)
		}
		r := Result{Code: OK}
		if t.Options.workKind().Name != kinds.Program { // a program brings its code without being asked
			r = s.deployments.ownCodeAllowed(c)
		}
		c = s.withProgram(b.resolveAfter(c), t)
		c = c.withAllocationLabel(t, s.Level)
		c = c.withoutOldTrace(t, s.moment()).withConfinement(confined)
		if r.Code == OK {
			r = b.childAllowed(t, c)
		}
		if r.Code == OK {
			r = b.add(c)
		}
		switch r.Code {
		case OK:
			take = append(take, c)
		case Duplicate:
			b.duplicates[c.ID] = r.Detail
		case Missing:
			if c.Options.attached().areArguments(c.Options.workKind(), s.Level) || c.hasMethodArguments(s.Level) { // the worker can send only those again
				return nil, r
			}
			return nil, refuse(Conflict, "%s: the farm no longer has its program or its files: %s", nameSubmission(i, c), r.Detail)
		default:
			return nil, refuse(r.Code, "%s: %s", nameSubmission(i, c), r.Detail)
		}
	}
	return take, Result{Code: OK}
}

// nameSubmission names a submission in messages. Messages are part of the state, so a
// submission without options must keep the name that release 0.1 gives it.
func nameSubmission(i int, c *Submit) string {
	if c.Options.None() {
		return fmt.Sprintf("submission %d", i+1)
	}
	return fmt.Sprintf("submission %d, task %s", i+1, c.ID)
}

// childAllowed checks one submission after the earlier ones of the batch. If the
// task exists, the code is Duplicate. If another task holds the unique key, Detail is the ID of
// that task.
func (b *batch) childAllowed(t *TaskRecord, c *Submit) Result {
	s := b.s
	if r := firstRefusal(s.permitsSubtask(t, c), s.mayPassKind(t, c)); r.Code != OK {
		return r
	}
	if r := s.staysConfined(t, c); r.Code != OK {
		return r
	}
	holder, isChosen := s.Task(c.ID), validID(c.ID, s.Level)
	hold := s.retention.holdOf(holder, s.Level)
	if isChosen && hold == yielding {
		holder = nil
	}
	switch there := holder != nil; {
	case c.Kind != Run:
		return refuse(Invalid, "a task can submit cells and calls only")
	case b.has(c.ID) && !isChosen:
		return refuse(Invalid, "the id %s is derived twice", c.ID)
	case isChosen && hold == refusing:
		return keptByJob(holder)
	case (there || b.has(c.ID)) && isChosen:
		return s.deployments.sameWork(c, holder, b, s.Level)
	case there: // with a derived ID, the existing task does different work
		return refuse(Conflict, "there is a task %s, of an earlier task %s", c.ID, t.ID)
	case s.steps.hasOpenLoop(c.ID):
		return takenByLoop(c.ID)
	}
	r := firstRefusal(s.steps.roomInWave(t, c, b, s.namespaces.getOrEmpty(c.Namespace).tasks, s.Level), s.submitAllowed(c, t, b))
	u := c.Options.unique()
	switch {
	case u == nil || r.Code != OK:
		return r
	case b.owners[u.Key] != "":
		r = Result{Code: Duplicate, Detail: b.owners[u.Key]}
	case s.passesKey(t, c):
		b.uniques-- // the key is counted already
	default:
		r = s.uniqueAllowed(u)
	}
	if r.Code != Duplicate || s.Level < recordedDrops || s.Level >= passedKeys {
		return r
	}
	if s.heldByOtherHandler(c, b.taken[b.owners[u.Key]]) {
		return refuse(Conflict, "task %s has another handler and holds the unique key: add the handler's name to the key %q", r.Detail, u.Key)
	}
	return r
}

// sameWork answers a submission whose ID belongs to the task t, or if that is nil, to an earlier
// submission of the batch. If both describe the same work, the leader has already replaced the
// body by the existing one, so that the bytes are equal.
func (l *deploymentList) sameWork(c *Submit, t *TaskRecord, b *batch, level uint64) Result {
	if level < SameIDSameWork {
		return Result{Code: Duplicate}
	}
	var same bool
	if t != nil {
		same = l.hasWorkOf(t, c)
	} else {
		x := b.taken[c.ID]
		same = x.Namespace == c.Namespace && bytes.Equal(x.Body, c.Body) && l.sameKindAndFiles(c, x.Options)
	}
	if !same {
		return refuseUsedID(c.ID, t, level)
	}
	return Result{Code: Duplicate}
}

// refuseUsedID returns the conflict of a subtask whose ID stands for other work. With the longest ID,
// each text still fits into MaxCauseBytes. t is as for sameWork.
func refuseUsedID(id string, t *TaskRecord, level uint64) Result {
	switch {
	case level < describedConflicts:
		return refuse(Conflict, "task %s exists with other code or input: use another ID", id)
	case t == nil:
		return refuse(Conflict, "the task submits the ID %s a second time, with other code or input", id)
	default:
		return refuse(Conflict, "task %s exists (%s) with other code or input: another ID would run the work twice", id, t.State.String())
	}
}

// hasWorkOf reports whether a task has the same code and input as a submission.
func (l *deploymentList) hasWorkOf(t *TaskRecord, c *Submit) bool {
	return t.Kind == c.Kind && t.Namespace == c.Namespace && bytes.Equal(t.ReadBody(), c.Body) && l.sameKindAndFiles(c, t.Options)
}

// sameKindAndFiles compares a submission with the options of another task in its namespace. The deployment chooses the
// code of its calls, so only their arguments count.
func (l *deploymentList) sameKindAndFiles(c *Submit, other *TaskOptions) bool {
	asked, had := c.Options.attached(), other.attached()
	if l.deploymentFor(c) != nil {
		asked, had = asked.onlyInput(), had.onlyInput()
	}
	return c.Options.workKind().Stated() == other.workKind().Stated() && sameAttachments(asked, had)
}

// batch contains the submissions of one report that were accepted so far, and counts them for
// the limits.
type batch struct {
	s                *State
	maxBytes         int // of the submissions of one report
	live, namespaces int
	uniques          int                // number of unique keys that tasks hold
	queued           map[string]int     // number of new tasks by namespace
	taken            map[string]*Submit // new tasks by ID
	needs            map[string]bool    // new sets of needs
	requirements     newRequirements
	files            newFiles
	queues, keys     map[string]bool   // new queues and new keys
	owners           map[string]string // new tasks by their unique key
	dependents       map[string]int    // number of new tasks that depend on a task, by the ID of that task
	duplicates       map[string]string // task that holds the unique key of a submission, by the ID of the submission
}

func (s *State) newBatch() *batch {
	return &batch{s: s, maxBytes: maxUndeliveredBytes, live: len(s.tasks.byID), namespaces: s.namespaces.count(), uniques: s.uniqueKeys.held,
		queued: map[string]int{}, taken: map[string]*Submit{}, needs: map[string]bool{},
		queues: map[string]bool{}, keys: map[string]bool{}, owners: map[string]string{}, dependents: map[string]int{}, duplicates: map[string]string{}}
}

// has reports whether the batch contains a task. b can be nil.
func (b *batch) has(id string) bool { return b != nil && b.taken[id] != nil }

func (b *batch) waitingFor(id string) int {
	if b == nil {
		return 0
	}
	return b.dependents[id]
}

// resolveAfter returns a submission with valid dependencies. A dependency on a submission that
// created no task becomes a dependency on the task that holds its unique key.
func (b *batch) resolveAfter(c *Submit) *Submit {
	if c.Options == nil || !slices.ContainsFunc(c.Options.After, func(id string) bool { return b.duplicates[id] != "" }) {
		return c
	}
	x := *c
	x.Options = c.Options.clone()
	x.Options.After = nil
	for _, id := range c.Options.After {
		id = cmp.Or(b.duplicates[id], id)
		if !slices.Contains(x.Options.After, id) {
			x.Options.After = append(x.Options.After, id)
		}
	}
	return &x
}

// add adds an accepted submission.
func (b *batch) add(c *Submit) Result {
	b.live++
	if b.live > maxLive(b.s.Level) {
		return refuse(Limit, "%d tasks are waiting or running, which is the limit", maxLive(b.s.Level))
	}
	if r := b.addOptions(c); r.Code != OK {
		return r
	}
	b.taken[c.ID] = c
	if c.Namespace == "" {
		return Result{Code: OK}
	}
	b.queued[c.Namespace]++
	n := b.s.namespaces.get(c.Namespace)
	if n == nil {
		if b.queued[c.Namespace] == 1 {
			b.namespaces++
		}
		if b.namespaces > maxNamespaces(b.s.Level) {
			return refuse(Limit, "there are %d namespaces, which is the limit", maxNamespaces(b.s.Level))
		}
	} else if len(n.tasks)+b.queued[c.Namespace] > MaxNamespaceQueue {
		return refuse(Limit, "%s", fullLine(n.Name, MaxNamespaceQueue, b.s.Level))
	}
	return Result{Code: OK}
}

// addOptions counts the needs, queue, keys and dependencies of a submission.
func (b *batch) addOptions(c *Submit) Result {
	o := c.Options
	if o == nil {
		return Result{Code: OK}
	}
	p, name := b.s.placement, o.queue()
	if !p.HasNeeds(o.Needs) {
		b.needs[strings.Join(o.Needs, "\x00")] = true
		if p.NeedsSets()+len(b.needs) > MaxNeedsSets {
			return refuse(Limit, "waiting and running tasks have %d different sets of needs, which is the limit", MaxNeedsSets)
		}
	}
	if r := b.s.queues.addRequirements(&b.requirements, o); r.Code != OK {
		return r
	}
	q := p.Queue(name)
	if q == nil {
		b.queues[name] = true
		if len(p.Queues())+len(b.queues) > MaxQueues {
			return refuse(Limit, "there would be more than %d queues, which is the limit", MaxQueues)
		}
	}
	if o.Key != "" && !q.HasKey(o.Key) {
		b.keys[keyKey(name, o.Key)] = true
		if p.Keys()+len(b.keys) > maxKeys(b.s.Level) {
			return refuse(Limit, "more than %d keys would be in use, which is the limit", maxKeys(b.s.Level))
		}
	}
	if o.Unique != nil {
		b.owners[o.Unique.Key] = c.ID
		b.uniques++
		if b.uniques > maxUniques(b.s.Level) {
			return refuse(Limit, "more than %d unique keys would be held, which is the limit", maxUniques(b.s.Level))
		}
	}
	for _, id := range o.After {
		b.dependents[id]++
	}
	return Result{Code: OK}
}

// appendSubmits appends submissions, each encoded as a Submit.
func appendSubmits(b []byte, submits []*Submit) []byte {
	b = wire.AppendUint(b, uint64(len(submits)))
	for _, c := range submits {
		b = wire.AppendBytes(b, c.AppendTo(nil))
	}
	return b
}

func readSubmits(r *wire.Reader) ([]*Submit, error) {
	var out []*Submit
	for range r.Count() {
		b := r.Bytes()
		if len(b) == 0 || b[0] == cmdCompleteSubmits || b[0] == cmdAccessed { // would allow endless nesting
			return nil, wire.ErrCorrupt
		}
		sub := wire.NewReader(b)
		c, err := DecodeCommand(sub)
		if err != nil {
			return nil, err
		}
		x, ok := c.(*Submit)
		if !ok || sub.Done() != nil {
			return nil, fmt.Errorf("%w: %T inside a report", wire.ErrCorrupt, c)
		}
		out = append(out, x)
	}
	return out, r.Err()
}
