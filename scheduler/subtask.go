package scheduler

import (
	"bytes"
	"cmp"
	"fmt"
	"slices"
	"strings"

	"farm/internal/work/kinds"
	"farm/scheduler/internal/active"
	"farm/scheduler/internal/blobs"
	"farm/scheduler/internal/loops"
	"farm/scheduler/record"
	"farm/scheduler/since"
)

// Tasks can submit tasks. The submissions are part of the report of an attempt, and Step
// accepts them together with it. If the attempt failed or is not the current one, Step creates
// none of the tasks. If Step must refuse one submission, the reporting task fails, and Step
// creates none of them.

// batch contains the submissions of one report that were accepted so far, and counts them for
// the limits.
type batch struct {
	s                *State
	maxBytes         int                       // of the submissions of one report
	live, namespaces int                       // numbers in the farm, including the new ones
	uniques          int                       // number of unique keys that tasks hold
	queued           map[string]int            // number of new tasks by namespace
	taken            map[string]*record.Submit // new tasks by ID
	needs            map[string]bool           // new sets of needs
	requirements     active.NewRequirements
	files            blobs.NewFiles
	queues, keys     map[string]bool   // new queues and new keys
	owners           map[string]string // new tasks by their unique key
	dependents       map[string]int    // number of new tasks that depend on a task, by the ID of that task
	duplicates       map[string]string // task that holds the unique key of a submission, by the ID of the submission
}

func (s *State) newBatch() *batch {
	return &batch{s: s, maxBytes: loops.MaxUndeliveredBytes, live: s.tasks.Len(), namespaces: s.namespaces.Count(), uniques: s.uniqueKeys.Len(),
		queued: map[string]int{}, taken: map[string]*record.Submit{}, needs: map[string]bool{},
		queues: map[string]bool{}, keys: map[string]bool{}, owners: map[string]string{}, dependents: map[string]int{}, duplicates: map[string]string{}}
}

// submitsAllowed checks all submissions of a report. take has those that create a task. It leaves
// out submissions whose ID or unique key belongs to an existing task.
func (s *State) submitsAllowed(t *record.Task, submits []*record.Submit) (take []*record.Submit, r record.Result) {
	if len(submits) == 0 {
		return nil, record.Result{Code: record.OK}
	}
	maxCount, maxBytes := s.steps.SubmitLimits(t, s.Level)
	if len(submits) > maxCount {
		return nil, record.Refuse(record.Limit, "the task submits %d tasks, the limit is %d", len(submits), maxCount)
	}
	b := s.newBatch()
	b.maxBytes = maxBytes
	return b.admit(t, submits)
}

// admit is submitsAllowed for a batch that can have the submissions of other reports too.
func (b *batch) admit(t *record.Task, submits []*record.Submit) (take []*record.Submit, r record.Result) {
	s := b.s
	// confined has the patterns of the workers' tokens, which limit the subtasks.
	confined := s.access.ConfinementBelow(t, s.Level)
	if r := record.FirstRefusal(t.DepthAllowed(submits, s.moment()), confined.Allowed()); r.Code != record.OK {
		return nil, r
	}
	size := 0
	for i, c := range submits {
		size += len(c.ID) + len(c.Namespace) + len(c.Job) + len(c.Body)
		if size > b.maxBytes {
			return nil, record.Refuse(record.Limit, "the tasks that the task submits have %d bytes, the limit is %d", size, b.maxBytes)
		}
		r := record.Result{Code: record.OK}
		// A program always passes on its code, so that is no reason for a refusal.
		if t.Options.WorkKind().Name != kinds.Program {
			r = s.deployments.OwnCodeAllowed(c)
		}
		c = s.withProgram(b.resolveAfter(c), t)
		c = c.WithAllocationLabel(t, s.Level)
		c = c.WithoutOldTrace(t, s.moment()).WithConfinement(confined)
		if r.Code == record.OK {
			r = b.childAllowed(t, c)
		}
		if r.Code == record.OK {
			r = b.add(c)
		}
		switch r.Code {
		case record.OK:
			take = append(take, c)
		case record.Duplicate:
			b.duplicates[c.ID] = r.Detail
		case record.Missing:
			// The worker can upload missing arguments and report again, but not a program or files.
			if c.Options.AttachedOrNil().AreArguments(c.Options.WorkKind(), s.Level) || c.HasMethodArguments(s.Level) {
				return nil, r
			}
			return nil, record.Refuse(record.Conflict, "%s: the farm no longer has its program or its files: %s", nameSubmission(i, c), r.Detail)
		default:
			return nil, record.Refuse(r.Code, "%s: %s", nameSubmission(i, c), r.Detail)
		}
	}
	return take, record.Result{Code: record.OK}
}

// resolveAfter returns a submission with valid dependencies. A dependency on a submission that
// created no task becomes a dependency on the task that holds its unique key.
func (b *batch) resolveAfter(c *record.Submit) *record.Submit {
	if c.Options == nil || !slices.ContainsFunc(c.Options.After, func(id string) bool { return b.duplicates[id] != "" }) {
		return c
	}
	x := *c
	x.Options = c.Options.Clone()
	x.Options.After = nil
	for _, id := range c.Options.After {
		id = cmp.Or(b.duplicates[id], id)
		if !slices.Contains(x.Options.After, id) {
			x.Options.After = append(x.Options.After, id)
		}
	}
	return &x
}

// childAllowed checks one submission after the earlier ones of the batch. If the
// task exists, the code is Duplicate. If another task holds the unique key, Detail is the ID of
// that task.
func (b *batch) childAllowed(t *record.Task, c *record.Submit) record.Result {
	s := b.s
	if r := record.FirstRefusal(s.permitsSubtask(t, c), s.mayPassKind(t, c)); r.Code != record.OK {
		return r
	}
	if r := s.staysConfined(t, c); r.Code != record.OK {
		return r
	}
	// A derived ID has a '/', and so is not valid for a client.
	holder, isChosen := s.Task(c.ID), record.ValidID(c.ID, s.Level)
	hold := s.retention.HoldOf(holder, s.Level)
	if isChosen && hold == record.Yielding { // the new task replaces that record
		holder = nil
	}
	switch there := holder != nil; {
	case c.Kind != record.Run:
		return record.Refuse(record.Invalid, "a task can submit cells and calls only")
	case b.has(c.ID) && !isChosen:
		return record.Refuse(record.Invalid, "the id %s is derived twice", c.ID)
	case isChosen && hold == record.Refusing: // a removed failure that its job still needs
		return keptByJob(holder)
	case (there || b.has(c.ID)) && isChosen:
		return sameWork(&s.deployments, c, holder, b, s.Level)
	case there: // with a derived ID, the existing task does different work
		return record.Refuse(record.Conflict, "there is a task %s, of an earlier task %s", c.ID, t.ID)
	case s.steps.HasOpenLoop(c.ID):
		return takenByLoop(c.ID)
	}
	r := record.FirstRefusal(superstepAllows(&s.steps, t, c, b, s.namespaces.GetOrEmpty(c.Namespace).Tasks, s.Level), s.submitAllowed(c, t, b))
	u := c.Options.UniqueOrNil()
	switch {
	case u == nil || r.Code != record.OK:
		return r
	case b.owners[u.Key] != "":
		r = record.Result{Code: record.Duplicate, Detail: b.owners[u.Key]}
	case s.passesKey(t, c): // t gives its own key to the subtask
		b.uniques-- // the key is counted already
	default:
		r = s.uniqueAllowed(u)
	}
	// Only the levels from RecordedDrops until PassedKeys refuse a key that another handler holds.
	if r.Code != record.Duplicate || s.Level < since.RecordedDrops || s.Level >= since.PassedKeys {
		return r
	}
	if s.heldByOtherHandler(c, b.taken[b.owners[u.Key]]) {
		return record.Refuse(record.Conflict, "task %s has another handler and holds the unique key: add the handler's name to the key %q", r.Detail, u.Key)
	}
	return r
}

// sameWork answers a submission whose ID belongs to the task t, or if that is nil, to an earlier
// submission of the batch. If both describe the same work, the leader has already replaced the
// body by the existing one, so that the bytes are equal.
func sameWork(l *active.Deployments, c *record.Submit, t *record.Task, b *batch, level uint64) record.Result {
	if level < since.SameIDSameWork {
		return record.Result{Code: record.Duplicate}
	}
	var same bool
	if t != nil {
		same = l.HasWorkOf(t, c)
	} else {
		x := b.taken[c.ID]
		same = x.Namespace == c.Namespace && bytes.Equal(x.Body, c.Body) && l.SameKindAndFiles(c, x.Options)
	}
	if !same {
		return refuseUsedID(c.ID, t, level)
	}
	return record.Result{Code: record.Duplicate}
}

// refuseUsedID returns the conflict of a subtask whose ID stands for other work. With the longest
// ID, each text still fits into MaxCauseBytes. t is as for sameWork.
func refuseUsedID(id string, t *record.Task, level uint64) record.Result {
	switch {
	case level < since.DescribedConflicts:
		return record.Refuse(record.Conflict, "task %s exists with other code or input: use another ID", id)
	case t == nil:
		return record.Refuse(record.Conflict, "the task submits the ID %s a second time, with other code or input", id)
	default:
		return record.Refuse(record.Conflict, "task %s exists (%s) with other code or input: another ID would run the work twice", id, t.State.String())
	}
}

// add adds an accepted submission.
func (b *batch) add(c *record.Submit) record.Result {
	b.live++
	if b.live > maxLive(b.s.Level) {
		return record.Refuse(record.Limit, "%d tasks are waiting or running, which is the limit", maxLive(b.s.Level))
	}
	if r := b.addOptions(c); r.Code != record.OK {
		return r
	}
	b.taken[c.ID] = c
	if c.Namespace == "" {
		return record.Result{Code: record.OK}
	}
	b.queued[c.Namespace]++
	n := b.s.namespaces.Get(c.Namespace)
	if n == nil {
		if b.queued[c.Namespace] == 1 { // its first task creates the namespace
			b.namespaces++
		}
		if b.namespaces > record.NamespaceLimit(b.s.Level) {
			return record.Refuse(record.Limit, "there are %d namespaces, which is the limit", record.NamespaceLimit(b.s.Level))
		}
	} else if len(n.Tasks)+b.queued[c.Namespace] > record.MaxNamespaceQueue {
		return record.Refuse(record.Limit, "%s", fullNamespaceQueue(n.Name, record.MaxNamespaceQueue, b.s.Level))
	}
	return record.Result{Code: record.OK}
}

// addOptions counts the needs, queue, keys and dependencies of a submission.
func (b *batch) addOptions(c *record.Submit) record.Result {
	o := c.Options
	if o == nil {
		return record.Result{Code: record.OK}
	}
	p, name := b.s.placement, o.QueueName()
	if !p.HasNeeds(o.Needs) {
		b.needs[strings.Join(o.Needs, "\x00")] = true
		if p.NeedsSets()+len(b.needs) > active.MaxNeedsSets {
			return record.Refuse(record.Limit, "waiting and running tasks have %d different sets of needs, which is the limit", active.MaxNeedsSets)
		}
	}
	if r := b.s.queues.AddRequirements(&b.requirements, o); r.Code != record.OK {
		return r
	}
	q := p.Queue(name)
	if q == nil {
		b.queues[name] = true
		if len(p.Queues())+len(b.queues) > record.MaxQueues {
			return record.Refuse(record.Limit, "there would be more than %d queues, which is the limit", record.MaxQueues)
		}
	}
	if o.Key != "" && !q.HasKey(o.Key) {
		b.keys[name+"/"+o.Key] = true
		if p.Keys()+len(b.keys) > active.MaxKeys(b.s.Level) {
			return record.Refuse(record.Limit, "more than %d keys would be in use, which is the limit", active.MaxKeys(b.s.Level))
		}
	}
	if o.Unique != nil {
		b.owners[o.Unique.Key] = c.ID
		b.uniques++
		if b.uniques > maxUniques(b.s.Level) {
			return record.Refuse(record.Limit, "more than %d unique keys would be held, which is the limit", maxUniques(b.s.Level))
		}
	}
	for _, id := range o.After {
		b.dependents[id]++
	}
	return record.Result{Code: record.OK}
}

// has reports whether the batch contains a task. b can be nil.
func (b *batch) has(id string) bool { return b != nil && b.taken[id] != nil }

// waitingFor returns the number of tasks in the batch that depend on a task. b can be nil.
func (b *batch) waitingFor(id string) int {
	if b == nil {
		return 0
	}
	return b.dependents[id]
}

// nameSubmission names a submission in messages. Messages are part of the state, so a
// submission without options must keep the name that release 0.1 gives it.
func nameSubmission(i int, c *record.Submit) string {
	if c.Options.None() {
		return fmt.Sprintf("submission %d", i+1)
	}
	return fmt.Sprintf("submission %d, task %s", i+1, c.ID)
}

// SubtaskBase returns the text from which an attempt must derive the IDs of its subtasks, or "" for
// the ID of its task. That ID does not serve while the farm has descendants of an earlier task with
// the same ID.
func (s *State) SubtaskBase(t *record.Task) string {
	if strings.Contains(t.ID, "/") { // the first ancestor has made the ID unique
		return ""
	}
	taken := s.live.HasDescendants(t.ID)
	if !taken {
		// Look for finished descendants. The task's own fold task does not count.
		s.rec.Scan("t/"+t.ID+"/", "", func(key string, _ []byte) bool {
			taken = key != "t/"+record.FoldID(t.ID)
			return !taken
		})
	}
	if !taken {
		return ""
	}
	return fmt.Sprintf("%s/r%d", t.ID, t.Order)
}

// MessagesFrom returns the number of live messages with an origin, the client's task that has
// caused them. It also returns at most limit failed or cancelled ones. expired is true if a further
// message has failed, and the farm has since removed it.
func (s *State) MessagesFrom(origin string, limit int) (live int, failed []*record.Task, expired bool) {
	sender := s.Task(origin)
	failed = s.tasks.FailedMessages(record.FailuresFrom(origin), limit, func(t *record.Task) bool {
		return sender != nil && t.Order < sender.Order // an earlier task has had the same ID
	})
	expired = sender != nil && sender.Options != nil && sender.Options.ExpiredMessage
	return s.live.MessagesFrom(origin), failed, expired
}

// examinedTasks is the number of tasks at the front of a namespace queue among which MessagesTo
// looks for a message.
const examinedTasks = 1000

// MessagesTo reports whether a message is due in a namespace, and returns at most limit failed or
// cancelled ones. Timers and the calls of deployed methods never count as due, because an object
// has them all the time.
func (s *State) MessagesTo(namespace string, limit int) (due bool, failed []*record.Task) {
	n := s.namespaces.Get(namespace)
	if n == nil {
		return false, nil
	}
	isMessage := func(t *record.Task) bool {
		return t.Parent != "" && t.Namespace == namespace && !t.StartsLate() && t.Deployment() == nil
	}
	for _, list := range [][]*record.Task{n.Tasks, s.deferredTasks.In(namespace)} {
		due = due || slices.ContainsFunc(list[:min(len(list), examinedTasks)], isMessage)
	}
	// The predicate leaves out the failures from an earlier namespace with this name.
	return due, s.tasks.FailedMessages(record.FailuresIn(namespace), limit, func(t *record.Task) bool { return t.Finished <= n.Created })
}

// comparedMessages is the number of messages that OtherCode examines.
const comparedMessages = 16

// OtherCode returns the ID of a message with another program that waits in the namespace of a
// client's call, or "".
func (s *State) OtherCode(t *record.Task) string {
	if !t.CallsMethod() || t.Parent != "" || t.Deployment() != nil {
		return ""
	}
	messages := s.messages.In(t.Namespace)
	for _, x := range messages[:min(len(messages), comparedMessages)] {
		if !record.IsSameProgram(x.Options.Attached.Program, t.Options.Attached.Program) {
			return x.ID
		}
	}
	return ""
}
