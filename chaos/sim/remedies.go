package sim

import (
	"regexp"
	"slices"
	"strings"

	"farm/api"
	"farm/scheduler"
)

// This file has what the operator does about each piece of advice in a status, a refusal or a remark.

// advice is a text of farm, with its subject.
type advice struct {
	text    string
	subject string            // of a problem, or the step of a refusal
	task    string            // the example of a problem, or the task of a refusal or remark
	refused scheduler.Command // of a refusal
}

// remedy is one way to follow the texts that contain its words.
type remedy struct {
	words  string
	follow func(*operator, advice)
}

// remedies returns all that the operator knows: first for problems, then for refusals, then for remarks.
func remedies() []remedy {
	return []remedy{
		{`"farm task retry --all --state unheard"`, (*operator).retryUnheard},
		{"and remove the others", (*operator).removeUnconfirmed},
		{"and then remove them", (*operator).removeUnconfirmed},
		{`"farm queue resume`, (*operator).resumeQueue},
		{"end the draining of one", (*operator).endDrains},
		{"or cancel the tasks", (*operator).cancelStuck},
		{"cancel one of the tasks", (*operator).cancel},
		{"make its condition true, or cancel it", (*operator).cancel},
		{`"farm job cancel`, (*operator).cancelJob},
		{`"farm worker drain`, (*operator).drainWorker},
		{`"farm worker stop`, (*operator).stopWorker},
		{"start workers, cancel tasks other than timers", (*operator).shrinkBacklog},
		{"shrink the largest backlog", (*operator).shrinkBacklog},
		{"give the nodes more memory", (*operator).addMemory},
		{"repeat the loop's command with --resume", (*operator).resumeLoop},

		{`"farm task remove"`, (*operator).remove},
		{`use "farm task retry"`, (*operator).retry},
		{"retry the task by its ID", (*operator).retry},
		{"retry or remove that task first", (*operator).repairRequest},
		{"let that reply run, or cancel and remove it", (*operator).giveUpReply},
		{"wait for their end, or cancel them", (*operator).cancelDependents},
		{"wait for its end, and retry it then", (*operator).retryJob},
		{`"farm job retry`, (*operator).retryJob},
		{"--force", (*operator).force},
		{"retry the task, or end the loop", (*operator).retry},
		{`end the loop with "farm task remove`, (*operator).removeLoop},
		{`stop it with "farm task cancel`, (*operator).stopLoop},
		{"wait for it, or cancel it", (*operator).cancelInStep},
		{"it has unfinished tasks: wait for them", (*operator).wait},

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
			o.w.fail("advice", "the operator has no remedy for %q", a.text)
		}
		return
	}
	r := offered[o.rnd.IntN(len(offered))]
	o.w.record("the operator follows: %s", r.words)
	o.w.stats.advised++
	r.follow(o, a)
}

// readRefusal follows the advice after the colon of a refusal.
func (o *operator) readRefusal(cmd scheduler.Command, detail string) {
	a := advice{refused: cmd}
	_, a.text, _ = strings.Cut(detail, ": ")
	switch x := cmd.(type) {
	case *scheduler.Retry:
		a.task = x.ID
	case *scheduler.Cancel:
		a.task = x.ID
	case *scheduler.PurgeTask:
		a.task = x.ID
	case *scheduler.RemoveTask:
		a.task = x.ID
	case *scheduler.ChangeStep:
		a.subject = x.ID
	case *scheduler.Replace:
		a.task = x.Task
	}
	if isRemoved := a.task != "" && o.tasks[a.task] == nil; !isRemoved {
		o.follow(a)
	}
}

// argumentOf returns the end of a quoted command in the text.
func (a advice) argumentOf(command string) string {
	_, rest, _ := strings.Cut(a.text, command+" ")
	argument, _, _ := strings.Cut(rest, `"`)
	return argument
}

func (o *operator) retryUnheard(advice) {
	for _, k := range o.inState("unheard") {
		o.send(&scheduler.Retry{ID: k.id, Request: o.nextCallName(), Selected: o.state.Level >= objectsLevel})
	}
}

func (o *operator) removeUnconfirmed(advice) {
	for _, k := range o.inState("unconfirmed") {
		o.remove(advice{task: k.id})
	}
}

// remove leaves the tasks of clients to checkRemovedFailures, because a repeated call would create them again.
func (o *operator) remove(a advice) {
	if k := o.findCall(a.task); k != nil && k.call.sender != "" {
		o.send(&scheduler.PurgeTask{ID: a.task})
	}
}

func (o *operator) retry(a advice) { o.send(&scheduler.Retry{ID: a.task, Request: o.nextCallName()}) }

func (o *operator) cancel(a advice) { o.send(&scheduler.Cancel{ID: a.task}) }

func (o *operator) cancelJob(a advice) {
	o.send(&scheduler.CancelJob{ID: a.argumentOf("farm job cancel")})
}

func (o *operator) resumeQueue(a advice) {
	o.send(&scheduler.SetQueue{Name: a.argumentOf("farm queue resume"), Paused: new(false)})
}

func (o *operator) drainWorker(a advice) {
	o.send(o.w.drainCommand(a.argumentOf("farm worker drain"), true))
}

func (o *operator) stopWorker(a advice) {
	o.send(&scheduler.OrderWorker{Worker: a.argumentOf("farm worker stop"), Order: scheduler.OrderStop})
}

func (o *operator) endDrains(advice) {
	for _, w := range o.state.Workers() {
		if w.Drain {
			o.send(o.w.drainCommand(w.ID, false))
		}
	}
}

func (o *operator) cancelStuck(a advice) {
	queue, reason, _ := strings.Cut(a.subject, ": ")
	for _, k := range o.search(&api.SearchTasks{List: &api.ListTasks{State: "queued", Queue: queue}, Waiting: reason}) {
		if k.isObjectsTimer() || (k.call != nil && k.call.isTied()) {
			o.w.fail("advice", "farm advises cancelling task %s, and does not say that its object needs it", k.id)
		}
		o.cancel(advice{task: k.id})
	}
}

func (o *operator) repairRequest(a advice) {
	request := advice{task: o.tasks[a.task].call.request.id}
	if o.rnd.IntN(2) == 0 {
		o.retry(request)
	} else {
		o.remove(request)
	}
}

func (o *operator) giveUpReply(a advice) {
	reply := advice{task: o.tasks[a.task].call.reply.id}
	o.cancel(reply)
	o.w.after(settling, func() { o.remove(reply) })
}

func (o *operator) cancelDependents(a advice) {
	for _, k := range o.calls {
		if _, depends := k.after[a.task]; depends {
			o.cancel(advice{task: k.id})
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
		o.w.after(settling, func() { o.retryJob(a) })
		return
	}
	for _, id := range j.tasks {
		if k := o.tasks[id]; k.endedBadly() {
			e := Event{ID: job, N: int64(j.round + 1), Arg: id}
			o.send(e.retryCommand(k.final, o.state.Level))
		}
	}
}

// force repeats a refused change of a deployment with --force.
func (o *operator) force(a advice) {
	switch x := a.refused.(type) {
	case *scheduler.RemoveDeployment:
		o.send(&scheduler.RemoveDeployment{Pattern: x.Pattern, Force: true})
	case *scheduler.Deploy:
		versions := []scheduler.Deployment{x.Deployment}
		for i := range x.Others {
			versions = append(versions, x.Others[i].Deployment)
		}
		o.send(o.w.deployCommands(versions, true)[0])
	}
}

// cancelNamed cancels the timers that a remark names.
func (o *operator) cancelNamed(a advice) {
	for word := range strings.FieldsSeq(a.text) {
		if id := strings.TrimRight(word, ",;"); o.tasks[id] != nil && o.tasks[id].due > 0 {
			o.cancel(advice{task: id})
		}
	}
}
