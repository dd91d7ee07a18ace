package scheduler

import (
	"fmt"
	"slices"

	"farm/internal/work/kinds"
	"farm/internal/work/source"
	"farm/scheduler/internal/blobs"
	"farm/scheduler/internal/loops"
	"farm/scheduler/record"
	"farm/scheduler/since"
)

// withProgram returns a submission with all that follows from its program. A program that parent
// submits inherits the attachments of parent that its job lacks too. A program for only one
// architecture needs that one. A call of a deployed method has no program. parent can be nil.
func (s *State) withProgram(c *record.Submit, parent *record.Task) *record.Submit {
	if s.deployments.For(c) != nil {
		return s.deployments.WithoutCode(c)
	}
	if c.Options == nil || c.Options.Work == "" || !c.Options.WorkKind().Has(kinds.Executables) {
		return c
	}
	x, o := *c, *c.Options
	x.Options = &o
	if parent != nil && parent.Options.WorkKind() == o.WorkKind() {
		from := parent.Options.Attached
		if c.Job != parent.Job || parent.Deployment() != nil {
			from = s.AttachmentsOf(parent)
		}
		o.Attached = o.Attached.Inherit(from, o.WorkKind())
	}
	if a := x.AttachmentsIn(s.jobs.FindOpen(c.Job)); a != nil && len(a.Program) == 1 {
		need := kinds.ArchCapability(a.Program[0].Arch)
		if i, found := slices.BinarySearch(o.Needs, need); !found {
			o.Needs = slices.Insert(slices.Clone(o.Needs), i, need)
		}
	}
	return &x
}

// attachmentsAllowed checks the attachments of a submission. earlier has the earlier submissions of
// the same report, and can be nil.
func attachmentsAllowed(b *blobs.Store, c *record.Submit, earlier *batch, level uint64) record.Result {
	o := c.Options
	if o.AttachedOrNil() == nil {
		return record.Result{Code: record.OK}
	}
	added := &blobs.NewFiles{}
	if earlier != nil {
		added = &earlier.files
	}
	return b.AdmitAttachments(o.Attached, o.WorkKind(), added, level)
}

// arrive queues a task that enters its namespace queues for the first time, or makes it a deferred
// task. A fold task follows only a store and other fold tasks, because divideFold puts them into
// their order.
func (s *State) arrive(t *record.Task) {
	place := s.steps.PlaceOf(t)
	follows := s.deferredTasks.HasFoldFor(t)
	if t.FoldOf == "" {
		follows = s.deferredTasks.MustFollow(t, place, s.Level)
	}
	if !follows {
		s.enqueue(t)
		return
	}
	s.deferTask(t, place)
}

// submit creates a task for the token by.
func (s *State) submit(c *record.Submit, by string) record.Result {
	if c.Kind == record.Commit && s.tasks.Continues(c, by, s.Level) {
		return s.continueReservation(s.tasks.Live(c.ID), c.Body)
	}
	existing, replaced := s.retention.FindForClient(c, s.Level)
	answer, existing, isAnswered := s.receipts.AnswerTask(c, existing, s.Token(by), s.moment())
	if isAnswered {
		return answer
	}
	if t := existing; t != nil {
		if c.Step != "" && t.IsOfOtherStep(c.Step) {
			return loops.TakenByStep(t)
		}
		if c.Job != t.Job && s.retention.HoldOf(t, s.Level) == record.Refusing {
			return keptByJob(t)
		}
		s.blobs.DropRepeatedInput(t, c)
		return record.Result{Code: record.Duplicate, Order: t.Order}
	}
	if s.steps.HasOpenLoop(c.ID) {
		return takenByLoop(c.ID)
	}
	s.makeWayFor(c)
	if s.comesTooEarly(c) {
		return record.Refuse(record.NotFound, "the task must follow another one, which does not exist")
	}
	if c.Job != "" {
		j := s.Job(c.Job)
		if r := record.FirstRefusal(j.InputsAllowed(c), s.pipelines.InputsAllowed(j, c)); r.Code != record.OK {
			return r
		}
	}
	if r := record.FirstRefusal(s.steps.PartAllowed(c), s.deployments.OwnCodeAllowed(c)); r.Code != record.OK {
		return r
	}
	if r := s.steps.ReplacementAllowed(c); r.Code != record.OK {
		return r
	}
	c = s.withProgram(c, nil)
	isOfStage := s.pipelines.IsOpenStage(c.Job) // its fingerprint counts when it has its products
	if c.Options.FingerprintOrNil() != nil && c.FingerprintAllowed(s.Level).Code == record.OK {
		c = c.WithWholeFingerprint(s.jobs.FindOpen(c.Job), by, s.Level)
		if earlier := s.reusableFor(c); earlier != nil && !isOfStage {
			return s.submitReusing(c, earlier, replaced, by)
		}
	}
	if r := s.submitAllowed(c, nil, nil); r.Code != record.OK {
		return r
	}
	if u := c.Options.UniqueOrNil(); u != nil {
		if r := s.uniqueAllowed(u); r.Code != record.OK {
			return r
		}
	}
	if c.Kind == record.Drop {
		if r := s.newBatch().removalAllowed(c, by); r.Code != record.OK {
			return r
		}
	}
	if len(c.Timers) > 0 {
		return s.newBatch().importWithTimers(c, replaced, by)
	}
	s.retention.FreeID(replaced, s.moment())
	t := s.createTask(c, nil, by)
	if !isOfStage {
		s.jobs.ApplyFingerprint(t, s.Level)
	}
	return record.Result{Code: record.OK, Order: t.Order}
}

// submitAllowed checks a submission. For a submission by a task, parent is that task, and b has
// the earlier submissions of the same report.
func (s *State) submitAllowed(c *record.Submit, parent *record.Task, b *batch) record.Result {
	switch {
	case !record.ValidID(c.ID, s.Level) && !record.DerivedFrom(parent, c.ID) || (c.Namespace != "" && !record.ValidName(c.Namespace)):
		return record.Refuse(record.Invalid, "a task id or namespace is not a name: %q, %q", c.ID, c.Namespace)
	case c.Kind < record.Run || c.Kind > record.Commit || c.Timeout < 0 || c.Delay < 0 || c.Delay > s.moment().Horizon() || c.Retries > record.MaxRetries:
		return record.Refuse(record.Invalid, "a field of the task is out of range")
	case c.Kind != record.Run && c.Kind != record.Commit && c.Namespace == "":
		return record.Refuse(record.Invalid, "this kind of task needs a namespace")
	case len(c.Body) > record.MaxBodyBytes:
		return record.Refuse(record.Limit, "the task's body has %d bytes, the limit is %d", len(c.Body), record.MaxBodyBytes)
	}
	if r := s.roomFor(c.Namespace); r.Code != record.OK {
		return r
	}
	if c.Kind == record.Run {
		if r := s.queues.LengthAllowed(c.Options); r.Code != record.OK {
			return r
		}
	}
	var j *record.Job
	if c.Job != "" {
		j = s.jobs.FindOpen(c.Job)
		switch {
		case j == nil:
			return record.Refuse(record.NotFound, "there is no open job %s", c.Job)
		case j.Sealed && (parent == nil || parent.Job != c.Job):
			return record.Refuse(record.Conflict, "job %s is sealed", c.Job)
		case j.Cancelled: // a job that is not cancelled accepts more tasks from its own tasks
			return record.Refuse(record.Conflict, "job %s is cancelled", c.Job)
		}
	}
	if r := record.FirstRefusal(s.optionsAllowed(c), s.importsAllowed(c)); r.Code != record.OK {
		return r
	}
	if r := record.FirstRefusal(s.timesAllowed(c, b), s.retention.KeepAllowed(c.Options)); r.Code != record.OK {
		return r
	}
	if c.Kind == record.PatchChunks {
		return record.FirstRefusal(s.codeAllowed(c, j, b), s.blobs.PatchAllowed(c, s.Level))
	}
	return s.codeAllowed(c, j, b)
}

// codeAllowed checks the attachments of a submission, and that it has code to run. j is its open
// job, and b is as for submitAllowed.
func (s *State) codeAllowed(c *record.Submit, j *record.Job, b *batch) record.Result {
	if c.CallsMethod() {
		if r := s.deployments.CallAllowed(c.Namespace, c.Options, c.Body, s.Level); r.Code != record.OK {
			return r
		}
	}
	if r := attachmentsAllowed(&s.blobs, c, b, s.Level); r.Code != record.OK || s.deployments.For(c) != nil {
		return r
	}
	return c.ProgramAllowed(j)
}

// uniqueAllowed checks that no task holds a unique key. Otherwise the result has the code
// Duplicate and names the owner.
func (s *State) uniqueAllowed(u *record.UniqueKey) record.Result {
	if id := s.UniqueHolder(u.Key); id != "" {
		r := record.Result{Code: record.Duplicate, Detail: id}
		if t := s.Task(id); t != nil {
			r.Order = t.Order
		}
		return r
	}
	if s.uniqueKeys.Len() >= maxUniques(s.Level) {
		return record.Crowded("%d unique keys are held, which is the limit", s.uniqueKeys.Len())
	}
	return record.Result{Code: record.OK}
}

// maxLive returns the greatest number of tasks that are not final.
func maxLive(level uint64) int {
	if level < since.QueueLimits {
		return record.MaxLive
	}
	return record.MaxLiveTotal
}

// roomFor checks that one more task fits into the state and into a namespace. An empty name
// means no namespace.
func (s *State) roomFor(space string) record.Result {
	if s.tasks.Len() >= maxLive(s.Level) {
		return record.NoRoom("%d tasks are waiting or running, which is the limit", s.tasks.Len())
	}
	if space == "" {
		return record.Result{Code: record.OK}
	}
	n := s.namespaces.Get(space)
	if n == nil && s.namespaces.Count() >= record.NamespaceLimit(s.Level) {
		return record.Refuse(record.Limit, "there are %d namespaces, which is the limit", s.namespaces.Count())
	}
	if n != nil && len(n.Tasks) >= record.MaxNamespaceQueue {
		return record.NoRoom("%s", fullNamespaceQueue(n.Name, len(n.Tasks), s.Level))
	}
	return record.Result{Code: record.OK}
}

// fullNamespaceQueue returns the reason why a namespace takes no more tasks.
func fullNamespaceQueue(name string, tasks int, level uint64) string {
	text := fmt.Sprintf("%d tasks wait in namespace %s, which is the limit", tasks, name)
	if level >= since.Transactions {
		text += " for tasks and undelivered messages"
	}
	return text
}

// Room returns how many more tasks fit into a queue and a namespace. An empty name means no
// namespace.
func (s *State) Room(queue, namespace string) int {
	if s.memoryIsFull() {
		return 0
	}
	return s.roomByNumber(queue, namespace)
}

// RoomFor is like Room, but also knows the room that a full memory budget has for tasks like this
// one. It reads no body.
func (s *State) RoomFor(c *record.Submit) int {
	free := s.roomByNumber(c.Options.QueueName(), c.Namespace)
	switch {
	case !s.memoryIsFull():
		return free
	case s.addsToBacklog(c):
		return 0
	}
	return min(free, shortQueue)
}

func (s *State) roomByNumber(queue, namespace string) int {
	free := maxLive(s.Level) - s.tasks.Len()
	if q := s.placement.Queue(queue); q != nil {
		free = min(free, record.MaxLive-q.Tasks())
	}
	if n := s.namespaces.Get(namespace); n != nil {
		free = min(free, record.MaxNamespaceQueue-len(n.Tasks))
	}
	return max(free, 0)
}

// Nodes and clients repeat each unanswered call on its own, so submissions can reach the log in any
// order. A client that sends many at once, and needs their order, lets each name the task before
// it. It sends those again that have come too early.

// comesTooEarly reports whether a submission follows a task that does not exist. If its unique key
// is held, it creates no task, and so needs no turn.
func (s *State) comesTooEarly(c *record.Submit) bool {
	if c.Follows == "" || s.Level < since.FollowingTasks || s.Task(c.Follows) != nil {
		return false
	}
	u := c.Options.UniqueOrNil()
	return u == nil || s.UniqueHolder(u.Key) == ""
}

func (s *State) detach(c *record.Detach) record.Result {
	t := s.tasks.Live(c.ID)
	if s.Level < since.FinalAnswers || t == nil || t.Source() != source.Call {
		return record.Result{Code: record.Duplicate}
	}
	t.Options.Caller |= record.CallerDetached
	s.updateSide(t)
	s.touch(t)
	return record.Result{Code: record.OK, Order: t.Order}
}

// machinePause is the least backoff of an input that fails in an allocation before its job has a
// result. All allocations can be on one broken machine, and the client needs this time to take them
// out of use.
const machinePause = 5 * record.Second

// pauseForAnotherMachine returns the least backoff of a task whose attempt has just failed.
func (s *State) pauseForAnotherMachine(t *record.Task) int64 {
	if s.Level < since.ThriftyAllocations {
		return 0
	}
	inAllocations := t.Options != nil && slices.ContainsFunc(t.Options.Needs, func(need string) bool { return record.IsAllocationLabel(need, s.Level) })
	if w := s.workers.Get(t.Worker); s.Level >= since.PausesInAllAllocations && w != nil && w.IsAllocation() {
		inAllocations = true
	}
	if j := s.jobs.TalliedJob(t, s.Level); inAllocations && j != nil && j.Tallies.Sum().Done == 0 {
		return machinePause
	}
	return 0
}
