package scheduler_test

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	"farm/internal/api"
	"farm/internal/work/kinds"
	"farm/internal/work/taskopts"
	"farm/replica/apiconv"
	. "farm/scheduler"
	. "farm/scheduler/record"
)

// attempt is the run of a task on a worker, which builds its report.
type attempt struct {
	*history
	task   *Task
	inputs int // that it has started
	*Complete
}

// behaviour is something that an attempt does once in so many times, if it suits the task.
type behaviour struct {
	name  string
	odds  int
	suits func(*attempt) bool
	do    func(*attempt)
}

// failedAttempts are the ways in which an attempt ends without a success.
var failedAttempts = []behaviour{
	{"sick worker", 1, func(a *attempt) bool { return a.Worker == "w1" }, (*attempt).failInputs},
	{"missing folder", 2, func(a *attempt) bool { return kinds.FolderIn(a.task.Needs()) != "" }, func(a *attempt) { a.Status = Elsewhere }},
	{"failure", 6, always, (*attempt).failInputs},
	{"permanent failure", 14, always, func(a *attempt) { a.Status, a.Cause = Permanent, "compile: x" }},
	{"unfit worker", 12, always, func(a *attempt) { a.Status, a.Cause = oneOf(a.history, "fault", Unfit, Disturbed), "sick" }},
	{"snooze", 6, (*attempt).isHandler, func(a *attempt) { a.Status, a.Wait = Snoozed, a.duration("snooze") }},
	{"wait for a change", 8, (*attempt).canWait, (*attempt).block},
	{"further import", 10, (*attempt).canImport, func(a *attempt) {
		a.Status, a.Access = Incomplete, &Access{Reads: a.contentVersions(append(a.task.Namespaces(), "n2"))}
	}},
}

// deeds are what a successful attempt does besides changing its namespace.
var deeds = []behaviour{
	{"large result", 8, always, func(a *attempt) { a.LargeResult = ManifestOf(a.chunk("result")) }},
	{"output files", 3, (*attempt).isProcess, func(a *attempt) { a.Files = ManifestOf(a.chunk("files")) }},
	{"files of a round", 2, (*attempt).isMethod, func(a *attempt) {
		a.Files, a.Outcome = ManifestOf(a.chunk("files")), encodeOutcome(&api.Outcome{FileNames: []byte{byte(a.roll("names", 2))}})
	}},
	{"output of a round", 2, func(a *attempt) bool { return a.task.Namespace != "" && a.Outcome == nil }, func(a *attempt) {
		a.Outcome = encodeOutcome(&api.Outcome{Value: []byte("1"), Stdout: []byte("x"), Notice: "slow"})
	}},
	{"discarded files", 5, (*attempt).isProcess, func(a *attempt) { a.Discarded = DiscardedFiles{Count: 1} }},
	{"handler's transaction", 2, (*attempt).isHandler, func(a *attempt) { a.Access = cmp.Or(a.Access, a.accessTo(a.namespace())) }},
	{"vote", 6, always, func(a *attempt) { a.VotesToStop = true }},
	{"message", 2, (*attempt).maySend, func(a *attempt) { a.sendMessage() }},
	{"burst of messages", 4, (*attempt).maySend, (*attempt).sendBurst},
	{"request", 3, (*attempt).mayAsk, (*attempt).ask},
	{"named timer", 5, (*attempt).mayAsk, (*attempt).setTimer},
	{"subtasks", 4, (*attempt).maySubmit, func(a *attempt) { a.repeat(1+a.roll("number", 2), a.submitSubtask) }},
	{"object removes itself", 10, (*attempt).isMethod, func(a *attempt) { a.Removes, a.Delta = true, Delta{} }},
}

func always(*attempt) bool          { return true }
func (a *attempt) isHandler() bool  { return slices.Contains(a.task.Needs(), handlerNeed) }
func (a *attempt) statesKind() bool { return a.task.Options != nil && a.task.Options.Work != "" }
func (a *attempt) isMethod() bool   { return a.statesKind() && a.task.Namespace != "" }
func (a *attempt) isProcess() bool  { return a.statesKind() && a.task.Namespace == "" }
func (a *attempt) maySend() bool    { return a.maySubmit() && a.task.Namespace != "" }
func (a *attempt) mayAsk() bool     { return a.maySubmit() && a.isMethod() }

// maySubmit lets chains of subtasks die out.
func (a *attempt) maySubmit() bool {
	return a.task.FoldOf == "" && a.roll("goes on", 1+int(a.task.Depth*a.task.Depth)) == 0
}

// canWait is false in the model loop, whose program never waits. A wait lets later messages pass.
func (a *attempt) canWait() bool {
	return StepOf(a.task) != modelID && !a.statesKind() && a.task.FoldOf == "" && len(a.task.Namespaces()) > 0
}

func (a *attempt) canImport() bool { return a.canWait() && !slices.Contains(a.task.Namespaces(), "n2") }

// canReport reports whether a worker is running the task, and does not only hold it for later.
func (h *history) canReport(t *Task) bool {
	if t.State != Running || h.s.Worker(t.Worker).Silent() {
		return false
	}
	if t.Home() != "" {
		return h.s.Head(t.Home()) == t
	}
	return t.Predecessor() == nil
}

func (h *history) running() []*Task {
	return slices.DeleteFunc(h.live(), func(t *Task) bool { return !h.canReport(t) })
}

func (h *history) reportAny() bool {
	h.leadFastPaths()
	t := h.pickTask(h.running())
	return t != nil && h.report(t)
}

// reportAll ends the attempts that run now.
func (h *history) reportAll() (reported bool) {
	for _, t := range h.running() {
		if h.canReport(t) {
			reported = h.report(t) || reported
		}
	}
	return reported
}

// meanwhile can let an attempt end between two commands of a client.
func (h *history) meanwhile() {
	if h.happens("slow client", 3) {
		h.reportAny()
	}
}

// report ends an attempt in any way.
func (h *history) report(t *Task) (accepted bool) {
	h.using(h.dice.with(stableID(t.ID)), func() {
		a := h.newAttempt(t)
		a.run()
		accepted = a.deliver()
	})
	return accepted
}

// newAttempt returns an attempt that succeeds, and does nothing else.
func (h *history) newAttempt(t *Task) *attempt {
	c := &Complete{Task: t.ID, Attempt: t.Attempt, Worker: t.Worker, Incarnation: t.Incarnation, Status: Success, Duration: second}
	a := &attempt{history: h, task: t, inputs: 1, Complete: c}
	if n := h.s.Namespace(t.Home()); n != nil {
		c.Epoch, c.BaseVersion = n.Epoch, n.Version
	} else if t.Home() != "" {
		c.Epoch = t.Epoch
	}
	c.StoreInterval, c.WorkingCopy = h.workingCopies[attemptOf(t)].StoreInterval, h.workingCopies[attemptOf(t)].Count
	if t.IsTransaction() {
		c.Access = &Access{Reads: h.reads[attemptOf(t)]}
	}
	if t.InAdvance() { // the worker has passed the namespaces on, and knows only their versions
		c.Access.Reads = h.contentVersions(t.Namespaces())
		for i, read := range c.Access.Reads {
			c.BaseVersion += read.Version
			c.Access.Reads[i].Changed = 0
		}
	}
	if work, err := apiconv.Work(t); t.Job != "" && t.FoldOf == "" && err == nil {
		a.inputs = max(len(work.Inputs), 1)
	}
	return a
}

func (a *attempt) run() {
	if second := a.task.SecondAttempt(); second != nil && a.uses("second attempt wins", 2) {
		a.Attempt, a.Worker, a.Incarnation = second.Attempt, second.Worker, second.Incarnation
	}
	if a.uses("short attempt", 1) { // the worker then gets tasks in advance
		a.Duration = second / 1000
	}
	if a.uses("measured usage", 2) {
		a.Usage = AttemptUsage{CPUMicros: 1000, PeakKiB: 2000}
	}
	if a.task.FoldOf == "" && a.uses("checkpoint", 6) {
		a.saveCheckpoint()
	}
	if a.task.Cancelling && a.roll("stops", 3) > 0 {
		a.Status = Stopped
		return
	}
	if a.inputs > 1 && a.uses("yield", 2) {
		unstarted := 1 + a.roll("unstarted", a.inputs-1)
		a.inputs -= unstarted
		a.Yield = &Yield{Unstarted: uint32(unstarted)}
	}
	a.markUndraftable()
	if a.losesWorkingCopy() {
		return
	}
	for _, b := range failedAttempts {
		if b.suits(a) && a.uses(b.name, b.odds) {
			b.do(a)
			return
		}
	}
	a.changeNamespaces()
	a.doDeeds()
	if len(a.Submits) > 0 && a.task.Home() != "" && !a.Removes {
		a.Delta.Put = append(a.Delta.Put, Item{Key: fmt.Sprint(sentMark, a.roll("mark", 1e6)), Value: []byte{1}})
		a.Delta.Sort()
	}
}

func (a *attempt) doDeeds() {
	for _, b := range deeds {
		if b.suits(a) && a.uses(b.name, b.odds) {
			a.using(a.dice.with(b.name), func() { b.do(a) })
		}
	}
}

// deliver sends the report through the code with which the leader completes it.
func (a *attempt) deliver() bool {
	if a.Status == Success && a.task.Job != "" {
		a.InputsDone, a.Outcome = uint64(a.inputs), outcomeOf(a.inputs, -1)
	}
	a.followModel()
	a.keepWorkingCopy()
	if apiconv.MayDivide(a.Complete) {
		apiconv.AddParts(a.s, a.Complete)
	}
	token := ""
	if w := a.s.Worker(a.Worker); w != nil {
		token = w.By
	}
	accepted := a.send(token, a.Complete)
	if a.happens("repeated report", 10) {
		a.send(token, a.Complete)
	}
	return accepted
}

// outcomeOf returns the results of a batch. failed is the index of an input, or -1.
func outcomeOf(inputs, failed int) []byte {
	o := &api.Outcome{Results: slices.Repeat([][]byte{[]byte("1")}, inputs)}
	if failed >= 0 {
		o.Results[failed], o.Failed = nil, []*api.InputError{{Index: uint32(failed)}}
	}
	return encodeOutcome(o)
}

func encodeOutcome(o *api.Outcome) []byte {
	b, _ := proto.Marshal(o)
	return b
}

func (a *attempt) failInputs() {
	a.Status, a.Cause = Failure, oneOf(a.history, "cause", "panic: x", kinds.ReturnedError+": no")
	if a.task.Job == "" && a.uses("failure with output", 2) {
		a.Cause, a.Outcome = a.Cause+strings.Repeat(".", MaxCauseBytes), outcomeOf(100, -1)
	}
	if a.inputs > 1 && a.roll("only one", 2) == 0 {
		a.InputsDone, a.Outcome = uint64(a.inputs-1), outcomeOf(a.inputs, a.roll("input", a.inputs))
	}
}

func (a *attempt) block() {
	a.Status = Blocked
	if a.uses("guarded wait", 2) {
		a.Condition = Condition{Guard: 1, GuardIn: a.task.Namespaces()[0], Channel: a.roll("channel", 2) == 0}
	}
}

func (a *attempt) saveCheckpoint() {
	access := CheckpointAccess{Task: a.Task, Attempt: a.Attempt, Worker: a.Worker, Incarnation: a.Incarnation,
		Epoch: a.Epoch, BaseVersion: a.BaseVersion, Input: uint32(a.roll("input", a.inputs))}
	a.s.LoadCheckpoint(&access)
	c := &SaveCheckpoint{CheckpointAccess: access, Number: 1, Data: []byte{1}}
	if a.isProcess() && a.uses("checkpoint with files", 2) {
		c.Data, c.Files = nil, ManifestOf(a.chunk("saved files"))
	}
	a.send("", c)
}

func (a *attempt) changeNamespaces() {
	if a.task.Home() != "" {
		a.Delta = a.delta()
	}
	if a.Access == nil {
		return
	}
	for _, name := range slices.Sorted(slices.Values(a.task.Namespaces())) {
		if d := a.delta(); a.roll(name, 2) == 0 && !d.Empty() {
			a.Access.Writes = append(a.Access.Writes, Write{Namespace: name, Delta: d})
		}
	}
}

func (a *attempt) nextID() string {
	return taskopts.ChildID(cmp.Or(a.s.SubtaskBase(a.task), a.task.ID), len(a.Submits)+1)
}

// sendTo adds a message without options. It has the kind of its sender.
func (a *attempt) sendTo(position int) *Submit {
	c := cell(a.nextID(), cellNamespaces[position])
	if !a.uses("message with code", 4) { // a store interval stores before such a message
		c.Body, _ = proto.Marshal(&api.Work{Call: "f"})
	}
	if a.isMethod() {
		c = MethodCall(c.ID, objects[position], a.method(), "")
	}
	a.Submits = append(a.Submits, c)
	return c
}

func (a *attempt) sendMessage() *Submit {
	c := a.sendTo(a.roll("receiver", len(objects)))
	if a.uses("message with options", 2) {
		a.with(c, taskOptions)
	}
	return c
}

func (a *attempt) sendBurst() {
	for range 2 + a.roll("messages", 4) {
		a.sendTo(a.roll("receiver", len(objects)))
	}
}

// sendToSelf adds a call of the method's own object.
func (a *attempt) sendToSelf() *Submit {
	c := MethodCall(a.nextID(), a.task.Namespace, a.method(), "")
	a.Submits = append(a.Submits, c)
	return c
}

func (a *attempt) ask() {
	request := a.with(a.sendMessage(), timeOptions)
	reply := a.sendToSelf()
	reply.Options.After, reply.Options.AfterWhen = []string{request.ID}, AllFinished
	a.Replies = append(a.Replies, reply.ID)
}

func (a *attempt) setTimer() {
	change := TimerChange{Name: oneOf(a.history, "name", "p", "q")}
	if a.roll("cancels", 4) > 0 {
		timer := a.sendToSelf()
		timer.Delay, change.Task = a.duration("delay"), timer.ID
	}
	a.Timers = append(a.Timers, change)
}

func (a *attempt) submitSubtask() {
	id := a.nextID()
	if a.uses("subtask with an ID", 3) {
		id = cmp.Or(a.pickRemovedID(), a.taskID())
	}
	c := a.code(id, a.namespaceOrNone())
	if c.Options.Work != "" && !a.statesKind() && a.s.DeploymentOf(c.Namespace) == nil {
		return // a cell cannot submit a program
	}
	if own := a.s.AttachmentsOf(a.task); own != nil && c.Options.Attached != nil && a.task.Deployment() == nil {
		c.Options.Attached.Program = own.Program // and a program only itself
	}
	if c.Options.Work == "" && a.uses("subtask in the job", 2) {
		c.Job = a.task.Job
	}
	a.with(c, timeOptions, relationOptions)
	n := len(a.Submits)
	knowsLastID := n > 0 && !slices.Contains(a.Replies, a.Submits[n-1].ID) // code does not get the ID of a reply
	if knowsLastID && c.Options.After == nil && a.uses("dependency", 3) {
		c.Options.After, c.Options.AfterWhen = []string{a.Submits[n-1].ID}, When(1+a.roll("when", 3))
	}
	a.Submits = append(a.Submits, c)
}
