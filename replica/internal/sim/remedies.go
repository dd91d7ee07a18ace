package sim

import (
	"regexp"
	"slices"
	"strings"

	"farm/internal/api"
	"farm/internal/work/problem"
	"farm/scheduler/record"
)

// This file has what the operator does about each piece of advice in a status, a refusal or a
// remark, which is a note in the result of a task. The operator matches the words of the advice, so
// the history fails if farm advises an action that the table lacks.

// advice is a text from a problem in the status, from a refusal or from a remark, with its subject.
type advice struct {
	text    string
	kind    problem.Kind   // of a problem
	subject string         // of a problem, or the step of a refusal
	task    string         // the example of a problem, or the task of a refusal or remark
	refused record.Command // of a refusal
}

// remedy is one way to follow the texts that contain its words.
type remedy struct {
	words  string
	follow func(*operator, advice)
}

// remedies returns all remedies that the operator knows: first those for problems in the status,
// then for refusals, then for remarks. If several match a text, the operator picks one at random.
func remedies() []remedy {
	return []remedy{
		{"farm task list --state failed", (*operator).retryWithoutCautions},
		{"farm task list --state unheard", (*operator).retryWithoutCautions},
		{"farm task list --state failed", (*operator).removeUnconfirmed},
		{"farm task list --state unconfirmed", (*operator).removeUnconfirmed},
		{"farm task list --state cancelled --source reply", (*operator).retry},
		{"farm task list --state cancelled --source reply", (*operator).remove},
		{"farm queue resume", (*operator).resumeQueue},
		{"farm worker list", (*operator).endDrains},
		{"farm worker list", (*operator).cancelStuck},
		{"See: farm task show", (*operator).endWait},
		{"See: farm job show", (*operator).cancelIdleJob},
		{"farm worker drain", (*operator).drainWorker},
		{"farm worker stop", (*operator).stopWorker},
		{"See: farm queue list", (*operator).shrinkBacklog},
		{"See: farm queue list", (*operator).addMemory},

		{"give the nodes more memory", (*operator).addMemory},
		{`use "farm task remove`, (*operator).remove},
		{`or "farm task remove"`, (*operator).remove},
		{`use "farm task retry"`, (*operator).retry},
		{`only "farm task retry`, (*operator).retryOwnMessage},
		{"must come first", (*operator).wait},
		{"retry or remove that task first", (*operator).repairRequest},
		{"let that reply run, or cancel and remove it", (*operator).giveUpReply},
		{"wait for their end, or cancel them", (*operator).cancelDependents},
		{"wait for its end, and retry it then", (*operator).retryJob},
		{`"farm job retry`, (*operator).retryJob},
		{"--force", (*operator).force},
		{"retry the task, or end the loop", (*operator).retry},
		{`end the loop with "farm task remove`, (*operator).removeLoop},
		{`stop it with "farm task cancel`, (*operator).stopLoop},
		{`first stop the loop with "farm task cancel`, (*operator).stopLoop},
		{"wait for it, or cancel it", (*operator).cancelInStep},
		{"it has unfinished tasks: wait for them", (*operator).wait},
		{"only a receipt is left of the step", (*operator).forgoUndo},
		{`"farm ns remove --cancel`, (*operator).cancelNamed},

		{`unless "farm task cancel" ends it`, (*operator).cancelNamed},
	}
}

// changesWork matches the verbs of advice for which the operator must have a remedy.
var changesWork = regexp.MustCompile(`\b(retry|cancel|remove|resume)\b`)

// follow applies one of the remedies that a text offers.
func (o *operator) follow(a advice) {
	offered := slices.DeleteFunc(remedies(), func(r remedy) bool { return !strings.Contains(a.text, r.words) })
	if len(offered) == 0 {
		if changesWork.MatchString(a.text) {
			o.world.fail("advice", "the operator has no remedy for %q", a.text)
		}
		return
	}
	r := offered[o.rnd.IntN(len(offered))]
	o.world.recordEvent("the operator follows: %s", r.words)
	o.world.stats.advised++
	r.follow(o, a)
}

// readRefusal follows the advice after the colon of a refusal.
func (o *operator) readRefusal(cmd record.Command, detail string) {
	a := advice{refused: cmd}
	_, a.text, _ = strings.Cut(detail, ": ")
	switch cmd := cmd.(type) {
	case *record.Retry:
		a.task = cmd.ID
	case *record.Cancel:
		a.task = cmd.ID
	case *record.PurgeTask:
		a.task = cmd.ID
	case *record.RemoveTask:
		a.task = cmd.ID
	case *record.ChangeStep:
		a.subject = cmd.ID
	case *record.Replace:
		a.task = cmd.Task
	}
	if isRemoved := a.task != "" && o.tasks[a.task] == nil; !isRemoved {
		o.follow(a)
	}
}

// argumentOf returns the argument of a quoted command in the text. For the command "farm queue
// resume", that is q1 in `use "farm queue resume q1"`.
func (a advice) argumentOf(command string) string {
	_, rest, _ := strings.Cut(a.text, command+" ")
	argument, _, _ := strings.Cut(rest, `"`)
	return argument
}

// The methods below are the remedies. steps.go and memory.go have further ones.

func (o *operator) removeUnconfirmed(advice) {
	for _, task := range o.inState("unconfirmed") {
		o.remove(advice{task: task.id})
	}
}

// remove removes a task if an object has sent it. It spares the tasks of clients, because a
// repeated call would create them again; checkRemovedFailures removes those at the end.
func (o *operator) remove(a advice) {
	if task := o.findCall(a.task); task != nil && task.call.sender != "" {
		o.send(&record.PurgeTask{ID: a.task})
	}
}

func (o *operator) retry(a advice) { o.send(&record.Retry{ID: a.task, Request: o.nextCallName()}) }

// cancel cancels a task. It spares the tasks of effects, because checkEffects expects each of them
// to run.
func (o *operator) cancel(a advice) {
	if task := o.tasks[a.task]; task == nil || task.work.op != opEffect {
		o.send(&record.Cancel{ID: a.task})
	}
}

// retryOwnMessage retries a call only if a removed object had sent it to itself. The final answers
// to clients stay as they are.
func (o *operator) retryOwnMessage(a advice) {
	if task := o.findCall(a.task); task != nil && task.call.orphaned {
		o.retry(a)
	}
}

// endWait resumes a failed loop, or cancels a task that waits for a condition.
func (o *operator) endWait(a advice) {
	if a.kind == problem.Loop {
		o.resumeLoop(a)
	} else {
		o.cancel(a)
	}
}

func (o *operator) cancelIdleJob(a advice) {
	if a.kind == problem.Job {
		o.send(&record.CancelJob{ID: a.subject})
	}
}

func (o *operator) resumeQueue(a advice) {
	o.send(&record.SetQueue{Name: a.argumentOf("farm queue resume"), Paused: new(false)})
}

func (o *operator) drainWorker(a advice) {
	o.send(drainCommand(a.argumentOf("farm worker drain")))
}

func (o *operator) stopWorker(a advice) {
	o.send(&record.OrderWorker{Worker: a.argumentOf("farm worker stop"), Order: record.OrderStop})
}

func (o *operator) endDrains(advice) {
	for _, w := range o.state.Workers() {
		if w.Drain {
			o.send(undrainCommand(w.ID))
		}
	}
}

// cancelStuck cancels the waiting tasks of a problem whose subject has the form "QUEUE: REASON". It
// spares the timers and replies of objects.
func (o *operator) cancelStuck(a advice) {
	queue, reason, _ := strings.Cut(a.subject, ": ")
	for _, task := range o.search(&api.SearchTasks{List: &api.ListTasks{State: "queued", Queue: queue}, Waiting: reason}) {
		isNeededByObject := task.isObjectsTimer() || (task.call != nil && task.call.isBound())
		if !isNeededByObject {
			o.cancel(advice{task: task.id})
		}
	}
}

// repairRequest retries or removes the request for which the reply a.task waits.
func (o *operator) repairRequest(a advice) {
	request := advice{task: o.tasks[a.task].call.request.id}
	if o.rnd.IntN(2) == 0 {
		o.retry(request)
	} else {
		o.remove(request)
	}
}

// giveUpReply cancels and then removes the reply that waits for the request a.task.
func (o *operator) giveUpReply(a advice) {
	reply := advice{task: o.tasks[a.task].call.reply.id}
	o.cancel(reply)
	o.world.after(settleTime, func() { o.remove(reply) })
}

func (o *operator) cancelDependents(a advice) {
	for _, task := range o.calls {
		if _, depends := task.after[a.task]; depends {
			o.cancel(advice{task: task.id})
		}
	}
}

// retryJob retries a job that its failures have stopped, once it has ended. A job that somebody has
// cancelled on purpose stays as it is.
func (o *operator) retryJob(a advice) {
	job := o.tasks[a.task].job
	j := o.jobs[job]
	if j.cancelled {
		return
	}
	if !j.ended {
		o.world.after(settleTime, func() { o.retryJob(a) })
		return
	}
	for _, id := range j.tasks {
		if task := o.tasks[id]; task.endedBadly() {
			e := Event{ID: job, N: int64(j.round + 1), Arg: id}
			o.send(e.retryCommand(task.finalState))
		}
	}
}

// force repeats a refused change of a deployment with --force.
func (o *operator) force(a advice) {
	switch cmd := a.refused.(type) {
	case *record.RemoveDeployment:
		o.send(&record.RemoveDeployment{Pattern: cmd.Pattern, Force: true})
	case *record.Deploy:
		versions := []record.Deployment{cmd.Deployment}
		for i := range cmd.Others {
			versions = append(versions, cmd.Others[i].Deployment)
		}
		const force = true
		o.send(o.world.deployCommands(versions, force)[0])
	}
}

// cancelNamed cancels the timers that a remark names.
func (o *operator) cancelNamed(a advice) {
	for word := range strings.FieldsSeq(a.text) {
		if id := strings.TrimRight(word, ",;"); o.tasks[id] != nil && o.tasks[id].notBefore > 0 {
			o.cancel(advice{task: id})
		}
	}
}
