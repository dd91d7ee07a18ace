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

// submitBatch has the submissions of one report that were accepted so far. Their tasks do not exist
// yet, so the batch counts what they will use of each limit.
type submitBatch struct {
	s        *State
	maxBytes int // limit for the submissions of one report

	// These numbers are those of the farm together with the batch.
	live       int // live tasks
	namespaces int
	uniques    int // held unique keys

	// These fields have only what the batch adds.
	byID         map[string]*record.Submit
	queued       map[string]int  // number of tasks by namespace
	needs        map[string]bool // sets of needs
	queues, keys map[string]bool
	requirements active.NewRequirements
	files        blobs.NewFiles
	keyOwners    map[string]string // ID of the task by its unique key
	dependents   map[string]int    // number of dependents by the ID of the task that they wait for

	// duplicates maps the ID of a submission that creates no task to the task that holds its unique
	// key.
	duplicates map[string]string
}

// newBatch returns an empty batch. Its maxBytes is that of the report of a fast-path run, and
// submitsAllowed replaces it by the limit for its task.
func (s *State) newBatch() *submitBatch {
	return &submitBatch{
		s: s, maxBytes: loops.MaxUndeliveredBytes,
		live: s.tasks.Len(), namespaces: s.namespaces.Count(), uniques: s.uniqueKeys.Len(),
		byID: map[string]*record.Submit{}, queued: map[string]int{},
		needs: map[string]bool{}, queues: map[string]bool{}, keys: map[string]bool{},
		keyOwners: map[string]string{}, dependents: map[string]int{}, duplicates: map[string]string{},
	}
}

// submitsAllowed checks all submissions of a report. It returns those that create a task. It leaves
// out submissions whose ID or unique key belongs to an existing task.
func (s *State) submitsAllowed(parent *record.Task, submits []*record.Submit) (children []*record.Submit, r record.Result) {
	if len(submits) == 0 {
		return nil, record.Result{Code: record.OK}
	}
	maxCount, maxBytes := s.steps.SubmitLimits(parent, s.Level)
	if len(submits) > maxCount {
		return nil, record.Refuse(record.Limit, "the task submits %d tasks, the limit is %d", len(submits), maxCount)
	}
	batch := s.newBatch()
	batch.maxBytes = maxBytes
	return batch.admit(parent, submits)
}

// admit is submitsAllowed for a batch that can have the submissions of other reports too.
func (b *submitBatch) admit(parent *record.Task, submits []*record.Submit) (children []*record.Submit, r record.Result) {
	s := b.s
	// The confinement has the patterns of the workers' tokens, which limit the subtasks.
	confinement := s.access.ConfinementBelow(parent, s.Level)
	if r := record.FirstRefusal(parent.DepthAllowed(submits, s.moment()), confinement.Allowed()); r.Code != record.OK {
		return nil, r
	}
	size := 0
	for i, child := range submits {
		size += len(child.ID) + len(child.Namespace) + len(child.Job) + len(child.Body)
		if size > b.maxBytes {
			return nil, record.Refuse(record.Limit, "the tasks that the task submits have %d bytes, the limit is %d", size, b.maxBytes)
		}
		r := record.Result{Code: record.OK}
		// A deployed namespace refuses calls that bring their own code. But a program always passes
		// on its code, so that is no reason for a refusal.
		if parent.Options.WorkKind().Name != kinds.Program {
			r = s.deployments.OwnCodeAllowed(child)
		}
		child = s.withProgram(b.resolveDependencies(child), parent)
		child = child.WithAllocationLabel(parent, s.Level)
		child = child.WithoutOldTrace(parent, s.moment()).WithConfinement(confinement)
		if r.Code == record.OK {
			r = b.childAllowed(parent, child)
		}
		if r.Code == record.OK {
			r = b.add(child)
		}
		switch r.Code {
		case record.OK:
			children = append(children, child)
		case record.Duplicate:
			b.duplicates[child.ID] = r.Detail
		case record.Missing:
			// The worker can upload missing arguments and report again, but not a program or files.
			if child.Options.AttachedOrNil().AreArguments(child.Options.WorkKind(), s.Level) || child.HasMethodArguments(s.Level) {
				return nil, r
			}
			return nil, record.Refuse(record.Conflict, "%s: the farm no longer has its program or its files: %s", nameSubmission(i, child), r.Detail)
		default:
			return nil, record.Refuse(r.Code, "%s: %s", nameSubmission(i, child), r.Detail)
		}
	}
	return children, record.Result{Code: record.OK}
}

// resolveDependencies returns a submission with valid dependencies. A dependency on a submission
// that created no task becomes a dependency on the task that holds its unique key.
func (b *submitBatch) resolveDependencies(child *record.Submit) *record.Submit {
	if child.Options == nil || !slices.ContainsFunc(child.Options.After, func(id string) bool { return b.duplicates[id] != "" }) {
		return child
	}
	resolved := *child
	resolved.Options = child.Options.Clone()
	resolved.Options.After = nil
	for _, id := range child.Options.After {
		id = cmp.Or(b.duplicates[id], id)
		if !slices.Contains(resolved.Options.After, id) {
			resolved.Options.After = append(resolved.Options.After, id)
		}
	}
	return &resolved
}

// childAllowed checks one submission after the earlier ones of the batch. The code is Duplicate if
// the task exists, or if another task holds its unique key. In the second case, Detail is the ID of
// that task.
func (b *submitBatch) childAllowed(parent *record.Task, child *record.Submit) record.Result {
	s := b.s
	if r := record.FirstRefusal(s.permitsSubtask(parent, child), s.permitsSubtaskKind(parent, child)); r.Code != record.OK {
		return r
	}
	if r := s.checkConfinement(parent, child); r.Code != record.OK {
		return r
	}
	// The code of the parent chooses an ID, or the worker derives it from that of the parent. A
	// derived ID has a '/', and so is not valid for a client.
	isChosen := record.ValidID(child.ID, s.Level)
	holder := s.Task(child.ID)
	hold := s.retention.HoldOf(holder, s.Level)
	if isChosen && hold == record.Yielding { // the new task replaces that record
		holder = nil
	}
	exists := holder != nil
	switch {
	case child.Kind != record.Run:
		return record.Refuse(record.Invalid, "a task can submit cells and calls only")
	case b.has(child.ID) && !isChosen:
		return record.Refuse(record.Invalid, "the id %s is derived twice", child.ID)
	case isChosen && hold == record.Refusing: // a removed failure that its job still needs
		return refuseKeptByJob(holder)
	case (exists || b.has(child.ID)) && isChosen:
		return checkSameWork(&s.deployments, child, holder, b, s.Level)
	case exists: // with a derived ID, the existing task does different work
		return record.Refuse(record.Conflict, "there is a task %s, of an earlier task %s", child.ID, parent.ID)
	case s.steps.HasOpenLoop(child.ID):
		return refuseLoopID(child.ID)
	}
	queue := s.namespaces.GetOrEmpty(child.Namespace).Tasks
	r := record.FirstRefusal(superstepAllows(&s.steps, parent, child, b, queue, s.Level), s.submitAllowed(child, parent, b))
	if r.Code != record.OK || child.Options.UniqueOrNil() == nil {
		return r
	}
	return b.uniqueKeyAllowed(parent, child)
}

// uniqueKeyAllowed is the part of childAllowed for a submission with a unique key.
func (b *submitBatch) uniqueKeyAllowed(parent *record.Task, child *record.Submit) record.Result {
	s, unique := b.s, child.Options.Unique
	var r record.Result
	switch {
	case b.keyOwners[unique.Key] != "":
		r = record.Result{Code: record.Duplicate, Detail: b.keyOwners[unique.Key]}
	case s.passesKey(parent, child):
		b.uniques-- // the key is counted already, and add counts it again
		return record.Result{Code: record.OK}
	default:
		r = s.uniqueAllowed(unique)
	}
	// Only the levels from RecordedDrops until PassedKeys refuse a key that another handler holds.
	if r.Code != record.Duplicate || s.Level < since.RecordedDrops || s.Level >= since.PassedKeys {
		return r
	}
	if s.heldByOtherHandler(child, b.byID[b.keyOwners[unique.Key]]) {
		return record.Refuse(record.Conflict, "task %s has another handler and holds the unique key: add the handler's name to the key %q", r.Detail, unique.Key)
	}
	return r
}

// checkSameWork answers a submission whose ID is taken: by the task holder, or if that is nil, by
// an earlier submission of the batch. The code is Duplicate if both describe the same work. In that
// case the leader has already replaced the body by the existing one, so that the bytes are equal.
func checkSameWork(deployments *active.Deployments, child *record.Submit, holder *record.Task, batch *submitBatch, level uint64) record.Result {
	if level < since.SameIDSameWork {
		return record.Result{Code: record.Duplicate}
	}
	var same bool
	if holder != nil {
		same = deployments.HasWorkOf(holder, child)
	} else {
		sibling := batch.byID[child.ID]
		same = sibling.Namespace == child.Namespace && bytes.Equal(sibling.Body, child.Body) && deployments.SameKindAndFiles(child, sibling.Options)
	}
	if !same {
		return refuseUsedID(child.ID, holder, level)
	}
	return record.Result{Code: record.Duplicate}
}

// refuseUsedID returns the conflict of a subtask whose ID stands for other work. With the longest
// ID, each text still fits into MaxCauseBytes. holder is as for checkSameWork.
func refuseUsedID(id string, holder *record.Task, level uint64) record.Result {
	switch {
	case level < since.DescribedConflicts:
		return record.Refuse(record.Conflict, "task %s exists with other code or input: use another ID", id)
	case holder == nil:
		return record.Refuse(record.Conflict, "the task submits the ID %s a second time, with other code or input", id)
	default:
		return record.Refuse(record.Conflict, "task %s exists (%s) with other code or input: another ID would run the work twice", id, holder.State.String())
	}
}

// add adds a checked submission to the batch, unless that exceeds a limit of the farm.
func (b *submitBatch) add(cmd *record.Submit) record.Result {
	b.live++
	if b.live > maxLive(b.s.Level) {
		return record.Refuse(record.Limit, "%d tasks are waiting or running, which is the limit", maxLive(b.s.Level))
	}
	if r := b.addOptions(cmd); r.Code != record.OK {
		return r
	}
	b.byID[cmd.ID] = cmd
	if cmd.Namespace == "" {
		return record.Result{Code: record.OK}
	}
	b.queued[cmd.Namespace]++
	ns := b.s.namespaces.Get(cmd.Namespace)
	if ns == nil {
		if b.queued[cmd.Namespace] == 1 { // its first task creates the namespace
			b.namespaces++
		}
		if b.namespaces > record.NamespaceLimit(b.s.Level) {
			return record.Refuse(record.Limit, "there are %d namespaces, which is the limit", record.NamespaceLimit(b.s.Level))
		}
	} else if len(ns.Tasks)+b.queued[cmd.Namespace] > record.MaxNamespaceQueue {
		return record.Refuse(record.Limit, "%s", fullNamespaceQueue(ns.Name, record.MaxNamespaceQueue, b.s.Level))
	}
	return record.Result{Code: record.OK}
}

// addOptions counts the needs, queue, keys and dependencies of a submission, and checks their
// limits.
func (b *submitBatch) addOptions(cmd *record.Submit) record.Result {
	options := cmd.Options
	if options == nil {
		return record.Result{Code: record.OK}
	}
	placer := b.s.placement
	queueName := options.QueueName()
	if !placer.HasNeeds(options.Needs) {
		b.needs[strings.Join(options.Needs, "\x00")] = true
		if placer.NeedsSets()+len(b.needs) > active.MaxNeedsSets {
			return record.Refuse(record.Limit, "waiting and running tasks have %d different sets of needs, which is the limit", active.MaxNeedsSets)
		}
	}
	if r := b.s.queues.AddRequirements(&b.requirements, options); r.Code != record.OK {
		return r
	}
	queue := placer.Queue(queueName)
	if queue == nil {
		b.queues[queueName] = true
		if len(placer.Queues())+len(b.queues) > record.MaxQueues {
			return record.Refuse(record.Limit, "there would be more than %d queues, which is the limit", record.MaxQueues)
		}
	}
	if options.Key != "" && !queue.HasKey(options.Key) {
		b.keys[queueName+"/"+options.Key] = true
		if placer.Keys()+len(b.keys) > active.MaxKeys(b.s.Level) {
			return record.Refuse(record.Limit, "more than %d keys would be in use, which is the limit", active.MaxKeys(b.s.Level))
		}
	}
	if options.Unique != nil {
		b.keyOwners[options.Unique.Key] = cmd.ID
		b.uniques++
		if b.uniques > maxUniques(b.s.Level) {
			return record.Refuse(record.Limit, "more than %d unique keys would be held, which is the limit", maxUniques(b.s.Level))
		}
	}
	for _, id := range options.After {
		b.dependents[id]++
	}
	return record.Result{Code: record.OK}
}

// has reports whether the batch contains a task. b can be nil.
func (b *submitBatch) has(id string) bool { return b != nil && b.byID[id] != nil }

// dependentsOf returns the number of tasks in the batch that depend on a task. b can be nil.
func (b *submitBatch) dependentsOf(id string) int {
	if b == nil {
		return 0
	}
	return b.dependents[id]
}

// nameSubmission names a submission in messages. Messages are part of the state, so a
// submission without options must keep the name that release 0.1 gives it.
func nameSubmission(i int, cmd *record.Submit) string {
	if cmd.Options.None() {
		return fmt.Sprintf("submission %d", i+1)
	}
	return fmt.Sprintf("submission %d, task %s", i+1, cmd.ID)
}

// SubtaskBase returns the text from which an attempt must derive the IDs of its subtasks. The
// result "" stands for the ID of the task. That ID does not serve while the farm has descendants of
// an earlier task with the same ID, because the derived IDs would collide.
func (s *State) SubtaskBase(task *record.Task) string {
	if strings.Contains(task.ID, "/") { // the first ancestor has made the ID unique
		return ""
	}
	hasDescendants := s.live.HasDescendants(task.ID)
	if !hasDescendants {
		// Look for finished descendants. The task's own fold task does not count.
		s.rec.Scan(finishedTaskPrefix+task.ID+"/", "", func(key string, _ []byte) bool {
			hasDescendants = key != finishedTaskPrefix+record.FoldID(task.ID)
			return !hasDescendants
		})
	}
	if !hasDescendants {
		return ""
	}
	return fmt.Sprintf("%s/r%d", task.ID, task.Order)
}

// MessagesFrom returns the number of live messages with an origin, the client's task that has
// caused them. It also returns at most limit failed or cancelled ones. expired is true if a further
// message has failed, and the farm has since removed it.
func (s *State) MessagesFrom(origin string, limit int) (live int, failed []*record.Task, expired bool) {
	sender := s.Task(origin)
	// The predicate leaves out the failures from an earlier task with the same ID.
	failed = s.tasks.FailedMessages(record.FailuresFrom(origin), limit, func(task *record.Task) bool {
		return sender != nil && task.Order < sender.Order
	})
	expired = sender != nil && sender.Options != nil && sender.Options.ExpiredMessage
	return s.live.MessagesFrom(origin), failed, expired
}

// maxExaminedTasks is the number of tasks at the front of a namespace queue among which MessagesTo
// looks for a message.
const maxExaminedTasks = 1000

// MessagesTo reports whether a message is due in a namespace, and returns at most limit failed or
// cancelled ones. Timers and the calls of deployed methods never count as due, because an object
// has them all the time.
func (s *State) MessagesTo(namespace string, limit int) (due bool, failed []*record.Task) {
	ns := s.namespaces.Get(namespace)
	if ns == nil {
		return false, nil
	}
	isMessage := func(task *record.Task) bool {
		return task.Parent != "" && task.Namespace == namespace && !task.StartsLate() && task.Deployment() == nil
	}
	for _, list := range [][]*record.Task{ns.Tasks, s.deferredTasks.In(namespace)} {
		due = due || slices.ContainsFunc(list[:min(len(list), maxExaminedTasks)], isMessage)
	}
	// The predicate leaves out the failures from an earlier namespace with this name.
	return due, s.tasks.FailedMessages(record.FailuresIn(namespace), limit, func(t *record.Task) bool { return t.Finished <= ns.Created })
}

// maxComparedMessages is the number of messages that MessageWithOtherProgram examines.
const maxComparedMessages = 16

// MessageWithOtherProgram returns the ID of a message that waits in the namespace of a client's
// call, and has another program than that call. It returns "" if there is none.
func (s *State) MessageWithOtherProgram(call *record.Task) string {
	if !call.CallsMethod() || call.Parent != "" || call.Deployment() != nil {
		return ""
	}
	messages := s.messages.In(call.Namespace)
	for _, message := range messages[:min(len(messages), maxComparedMessages)] {
		if !record.IsSameProgram(message.Options.Attached.Program, call.Options.Attached.Program) {
			return message.ID
		}
	}
	return ""
}
