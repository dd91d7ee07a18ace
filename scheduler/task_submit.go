package scheduler

import "fmt"

// submit creates a task for the token by.
func (s *State) submit(c *Submit, by string) Result {
	if c.Kind == Commit && s.tasks.continues(c, by, s.Level) {
		return s.continueReservation(s.tasks.byID[c.ID], c.Body)
	}
	existing, replaced := s.retention.findForClient(c, s.Level)
	answer, existing, isAnswered := s.ledgers.answerTask(c, existing, s.Token(by), s.moment())
	if isAnswered {
		return answer
	}
	if t := existing; t != nil {
		if c.Step != "" && t.isOfOtherStep(c.Step) {
			return takenByStep(t)
		}
		if c.Job != t.Job && s.retention.holdOf(t, s.Level) == refusing {
			return keptByJob(t)
		}
		s.blobs.dropRepeatedInput(t, c)
		return Result{Code: Duplicate, Order: t.Order}
	}
	if s.steps.hasOpenLoop(c.ID) {
		return takenByLoop(c.ID)
	}
	s.makeWayFor(c)
	if s.comesTooEarly(c) {
		return refuse(NotFound, "the task must follow another one, which does not exist")
	}
	if c.Job != "" {
		j := s.Job(c.Job)
		if r := firstRefusal(j.inputsAllowed(c), s.Pipelines.inputsAllowed(j, c)); r.Code != OK {
			return r
		}
	}
	if r := firstRefusal(s.steps.partAllowed(c), s.deployments.ownCodeAllowed(c)); r.Code != OK {
		return r
	}
	if r := s.steps.replacementAllowed(c); r.Code != OK {
		return r
	}
	c = s.withProgram(c, nil)
	isOfStage := s.Pipelines.IsOpenStage(c.Job) // its fingerprint counts when it has its products
	if c.Options.fingerprint() != nil && c.fingerprintAllowed(s.Level).Code == OK {
		c = c.withWholeFingerprint(s.jobs.open[c.Job], by, s.Level)
		if earlier := s.reusableFor(c); earlier != nil && !isOfStage {
			return s.submitReusing(c, earlier, replaced, by)
		}
	}
	if r := s.submitAllowed(c, nil, nil); r.Code != OK {
		return r
	}
	if u := c.Options.unique(); u != nil {
		if r := s.uniqueAllowed(u); r.Code != OK {
			return r
		}
	}
	if c.Kind == Drop {
		if r := s.newBatch().removalAllowed(c, by); r.Code != OK {
			return r
		}
	}
	if len(c.Timers) > 0 {
		return s.newBatch().importWithTimers(c, replaced, by)
	}
	s.retention.freeID(replaced, s.moment())
	t := s.createTask(c, nil, by)
	if !isOfStage {
		s.jobs.applyFingerprint(t, s.Level)
	}
	return Result{Code: OK, Order: t.Order}
}

// submitAllowed checks a submission. For a submission by a task, parent is that task, and b has
// the earlier submissions of the same report.
func (s *State) submitAllowed(c *Submit, parent *TaskRecord, b *batch) Result {
	switch {
	case !validID(c.ID, s.Level) && !derivedFrom(parent, c.ID) || (c.Namespace != "" && !ValidName(c.Namespace)):
		return refuse(Invalid, "a task id or namespace is not a name: %q, %q", c.ID, c.Namespace)
	case c.Kind < Run || c.Kind > Commit || c.Timeout < 0 || c.Delay < 0 || c.Delay > s.moment().horizon() || c.Retries > MaxRetries:
		return refuse(Invalid, "a field of the task is out of range")
	case c.Kind != Run && c.Kind != Commit && c.Namespace == "":
		return refuse(Invalid, "this kind of task needs a namespace")
	case len(c.Body) > MaxBodyBytes:
		return refuse(Limit, "the task's body has %d bytes, the limit is %d", len(c.Body), MaxBodyBytes)
	}
	if r := s.roomFor(c.Namespace); r.Code != OK {
		return r
	}
	if c.Kind == Run {
		if r := s.queues.roomInQueue(c.Options); r.Code != OK {
			return r
		}
	}
	var j *Job
	if c.Job != "" {
		j = s.jobs.open[c.Job]
		switch {
		case j == nil:
			return refuse(NotFound, "there is no open job %s", c.Job)
		case j.Sealed && (parent == nil || parent.Job != c.Job):
			return refuse(Conflict, "job %s is sealed", c.Job)
		case j.Cancelled: // a job that is not cancelled accepts more tasks from its own tasks
			return refuse(Conflict, "job %s is cancelled", c.Job)
		}
	}
	if r := firstRefusal(s.optionsAllowed(c), s.importsAllowed(c)); r.Code != OK {
		return r
	}
	if r := firstRefusal(s.timesAllowed(c, b), s.retention.roomToKeep(c.Options)); r.Code != OK {
		return r
	}
	if c.Kind == PatchChunks {
		return firstRefusal(s.codeAllowed(c, j, b), s.blobs.patchAllowed(c, s.Level))
	}
	return s.codeAllowed(c, j, b)
}

// codeAllowed checks the attachments of a submission, and that it has code to run. j is its open job, and b is as for
// submitAllowed.
func (s *State) codeAllowed(c *Submit, j *Job, b *batch) Result {
	if c.callsMethod() {
		if r := s.deployments.callAllowed(c.Namespace, c.Options, c.Body, s.Level); r.Code != OK {
			return r
		}
	}
	if r := s.blobs.attachmentsAllowed(c, b, s.Level); r.Code != OK || s.deployments.deploymentFor(c) != nil {
		return r
	}
	return c.programAllowed(j)
}

// uniqueAllowed checks that no task holds a unique key. Otherwise the result has the code
// Duplicate and names the owner.
func (s *State) uniqueAllowed(u *UniqueKey) Result {
	if id := s.UniqueHolder(u.Key); id != "" {
		r := Result{Code: Duplicate, Detail: id}
		if t := s.Task(id); t != nil {
			r.Order = t.Order
		}
		return r
	}
	if s.uniqueKeys.held >= maxUniques(s.Level) {
		return crowded("%d unique keys are held, which is the limit", s.uniqueKeys.held)
	}
	return Result{Code: OK}
}

// maxLive returns the greatest number of tasks that are not final.
func maxLive(level uint64) int {
	if level < QueueLimits {
		return MaxLive
	}
	return MaxLiveTotal
}

// firstMaxNamespaces is the limit of namespaces in a farm that does not count their memory.
const firstMaxNamespaces = 100_000

func maxNamespaces(level uint64) int {
	if level < CountedMemory {
		return firstMaxNamespaces
	}
	return MaxNamespaces
}

// roomFor checks that one more task fits into the state and into a namespace. An empty name
// means no namespace.
func (s *State) roomFor(space string) Result {
	if len(s.tasks.byID) >= maxLive(s.Level) {
		return noRoom("%d tasks are waiting or running, which is the limit", len(s.tasks.byID))
	}
	if space == "" {
		return Result{Code: OK}
	}
	n := s.namespaces.get(space)
	if n == nil && s.namespaces.count() >= maxNamespaces(s.Level) {
		return refuse(Limit, "there are %d namespaces, which is the limit", s.namespaces.count())
	}
	if n != nil && len(n.tasks) >= MaxNamespaceQueue {
		return noRoom("%s", fullLine(n.Name, len(n.tasks), s.Level))
	}
	return Result{Code: OK}
}

// fullLine returns the reason why a namespace takes no more tasks.
func fullLine(name string, tasks int, level uint64) string {
	text := fmt.Sprintf("%d tasks wait in namespace %s, which is the limit", tasks, name)
	if level >= Transactions {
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

// RoomFor is like Room, but also knows the room that a full account of memory has for tasks like this one. It reads no body.
func (s *State) RoomFor(c *Submit) int {
	free := s.roomByNumber(c.Options.queue(), c.Namespace)
	switch {
	case !s.memoryIsFull():
		return free
	case s.addsToBacklog(c):
		return 0
	}
	return min(free, shortLine)
}

func (s *State) roomByNumber(queue, namespace string) int {
	free := maxLive(s.Level) - len(s.tasks.byID)
	if q := s.placement.Queue(queue); q != nil {
		free = min(free, MaxLive-q.Tasks())
	}
	if n := s.namespaces.get(namespace); n != nil {
		free = min(free, MaxNamespaceQueue-len(n.tasks))
	}
	return max(free, 0)
}
