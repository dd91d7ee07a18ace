package scheduler

import (
	"fmt"
	"iter"
	"math"
	"slices"

	"farm/scheduler/internal/loops"
	"farm/scheduler/record"
	"farm/scheduler/since"
)

// Lasting work is everything in memory that can still run or create tasks after its command. It
// keeps a token, code and files for that. So a command that takes one of these away must look at
// all of it: a deployment that drops a method, a hand-over that replaces a token, a restore that
// ends a key. All these checks iterate over State.lastingWorkFor, and the table lastingChecks tells
// which kinds of work each check sees.

// lastingKind is a kind of lasting work. A refusal names the first match in this order.
type lastingKind uint8

const (
	lastingLoop       lastingKind = iota // running, failed or recently stopped
	lastingStep                          // a step without rounds; it has code only during a resumption
	lastingDeployment                    // the present version
	lastingVersion                       // an earlier version, which a rollback can repeat
	lastingSchedule
	lastingJob   // an open job
	lastingTask  // a live task
	lastingKinds // the number of kinds
)

// lastingNouns has the word for each kind in messages.
var lastingNouns = [lastingKinds]string{"loop", "step", "deployment", "deployment", "schedule", "job", "task"}

// lastingWork is one piece of lasting work, with all that the checks need to know about it.
type lastingWork struct {
	kind lastingKind
	name string
	by   string              // token that has requested it, which may have been handed over since
	held *record.Attachments // nil if it holds none

	// A schedule, loop or step creates the task next in each of these namespaces. next can be nil.
	next       *record.Submit
	namespaces []string

	// At most one of these records is set, for the checks that need more.
	step       *loops.Step
	deployment *record.Deployment
	job        *record.Job
	task       *record.Task
}

// lastingCheck names a check that reads the list of lasting work.
type lastingCheck uint8

const (
	forCallers       lastingCheck = iota // findCaller: who needs a deployed method?
	forSuccessor                         // couldSubmitWorkOf: what must the successor of a token be able to run?
	forPredecessors                      // handOverToken: which revoked tokens must still lead to their successor?
	forExpiredTokens                     // outdatedTokens: which expired tokens must stay?
	forNodeKeys                          // RestoreFarm: which keys of nodes must a restore keep as tokens?
	forChunkUsers                        // ChunkUsers: who suffers from a lost chunk?
	forHolds                             // liveHolds: how many references must a value have?
	lastingCheckCount
)

// exempt is a level that no farm reaches, so the check never sees that kind. A comment beside it
// gives the reason.
const exempt = math.MaxUint64

// lastingChecks has the feature level from which each check sees each kind. A new kind needs a new
// level only in the checks that decide a command. TestEachCheckDecidesEachKind fails for a missing
// entry.
var lastingChecks = [lastingCheckCount][lastingKinds]uint64{
	forCallers: {
		lastingLoop:       since.LoopsAsCallers,
		lastingStep:       exempt, // its parts are tasks, and a resumption checks each call
		lastingDeployment: exempt, // it calls nothing by itself
		lastingVersion:    exempt, // likewise
		lastingSchedule:   record.FirstLevel,
		lastingJob:        exempt, // the tasks of a job call no methods
		lastingTask:       exempt, // findCaller gets the live calls as an argument
	},
	forSuccessor: {
		lastingLoop:       since.LastingTokens,
		lastingStep:       exempt, // its parts are tasks, and a resumption checks each task
		lastingDeployment: record.FirstLevel,
		lastingVersion:    exempt, // a rollback has the token of its own client
		lastingSchedule:   record.FirstLevel,
		lastingJob:        record.FirstLevel,
		lastingTask:       record.FirstLevel,
	},
	forPredecessors: {
		lastingLoop:       record.FirstLevel,
		lastingStep:       exempt, // its token has live tasks, or the step only waits for its client
		lastingDeployment: record.FirstLevel,
		lastingVersion:    exempt, // a rollback has the token of its own client
		lastingSchedule:   exempt, // a hand-over writes the successor into each schedule
		lastingJob:        record.FirstLevel,
		lastingTask:       record.FirstLevel,
	},
	forExpiredTokens: {
		lastingLoop:       since.LastingTokens,
		lastingStep:       exempt, // it uses its token only for some entries after a command of that token
		lastingDeployment: record.FirstLevel,
		lastingVersion:    exempt, // a rollback has the token of its own client
		lastingSchedule:   record.FirstLevel,
		lastingJob:        since.LastingTokens, // its fold tasks have its token
		lastingTask:       record.FirstLevel,
	},
	forNodeKeys: {
		lastingLoop:       record.FirstLevel,
		lastingStep:       record.FirstLevel,
		lastingDeployment: record.FirstLevel,
		lastingVersion:    exempt, // a rollback has the token of its own client
		lastingSchedule:   record.FirstLevel,
		lastingJob:        record.FirstLevel,
		lastingTask:       record.FirstLevel,
	},
	forChunkUsers: {
		lastingLoop:       record.FirstLevel,
		lastingStep:       record.FirstLevel,
		lastingDeployment: record.FirstLevel,
		lastingVersion:    record.FirstLevel,
		lastingSchedule:   record.FirstLevel,
		lastingJob:        exempt, // ChunkUsers reads its record, as for a finished job
		lastingTask:       exempt, // likewise
	},
	forHolds: {
		lastingLoop:       record.FirstLevel,
		lastingStep:       record.FirstLevel,
		lastingDeployment: record.FirstLevel,
		lastingVersion:    record.FirstLevel,
		lastingSchedule:   record.FirstLevel,
		lastingJob:        record.FirstLevel,
		lastingTask:       record.FirstLevel,
	},
}

// lastingWorkFor returns an iterator over the work that a check needs at the present level.
func (s *State) lastingWorkFor(check lastingCheck) func(yield func(lastingWork) bool) {
	return func(yield func(lastingWork) bool) {
		for kind, firstLevel := range lastingChecks[check] {
			if s.Level >= firstLevel && !s.eachLasting(lastingKind(kind), yield) {
				return
			}
		}
	}
}

// eachLasting passes the work of one kind to yield, and returns false as soon as yield does.
func (s *State) eachLasting(kind lastingKind, yield func(lastingWork) bool) bool {
	switch kind {
	case lastingLoop:
		return yieldEach(s.steps.OpenLoops(), stepAsLasting, yield)
	case lastingStep:
		return yieldEach(s.steps.Plain(), stepAsLasting, yield)
	case lastingDeployment:
		return yieldEach(s.deployments.Present(), deploymentAsLasting, yield)
	case lastingVersion:
		return yieldEach(s.deployments.Earlier(), versionAsLasting, yield)
	case lastingSchedule:
		return yieldEach(s.Schedules(), scheduleAsLasting, yield)
	case lastingJob:
		return yieldEach(s.OpenJobs(), jobAsLasting, yield)
	}
	for task := range s.live.All() { // the remaining kind is lastingTask
		if !yield(taskAsLasting(task)) {
			return false
		}
	}
	return true
}

// yieldEach is eachLasting for the records of a list.
func yieldEach[T any](list []T, describe func(T) lastingWork, yield func(lastingWork) bool) bool {
	for _, item := range list {
		if !yield(describe(item)) {
			return false
		}
	}
	return true
}

// requesters returns the tokens that have requested the work which a check needs.
func (s *State) requesters(check lastingCheck) map[string]bool {
	tokens := map[string]bool{}
	for work := range s.lastingWorkFor(check) {
		tokens[work.by] = true
	}
	return tokens
}

// label returns the kind and the name, as in "job render".
func (w *lastingWork) label() string { return lastingNouns[w.kind] + " " + w.name }

func stepAsLasting(step *loops.Step) lastingWork {
	work := lastingWork{kind: lastingStep, name: step.ID, by: step.By, next: step.Task, namespaces: step.Group, step: step}
	if step.IsLoop() {
		work.kind = lastingLoop
	}
	if step.Holds { // it still holds the program and the files of its task
		work.held = step.Task.Options.AttachedOrNil()
	}
	return work
}

func deploymentAsLasting(deployment *record.Deployment) lastingWork {
	return lastingWork{kind: lastingDeployment, name: deployment.Pattern, by: deployment.By, held: deployment.Attached, deployment: deployment}
}

func versionAsLasting(deployment *record.Deployment) lastingWork {
	work := deploymentAsLasting(deployment)
	work.kind = lastingVersion
	return work
}

func scheduleAsLasting(schedule *record.Schedule) lastingWork {
	return lastingWork{kind: lastingSchedule, name: schedule.Name, by: schedule.By, held: schedule.Task.Options.AttachedOrNil(),
		next: schedule.Task, namespaces: []string{schedule.Task.Namespace}}
}

func jobAsLasting(job *record.Job) lastingWork {
	work := lastingWork{kind: lastingJob, name: job.ID, by: job.By, job: job}
	if !job.Released {
		work.held = job.Attached
	}
	return work
}

func taskAsLasting(task *record.Task) lastingWork {
	work := lastingWork{kind: lastingTask, name: task.ID, by: task.By, task: task}
	if task.HoldsAttachments() {
		work.held = task.Options.Attached
	}
	return work
}

// howToStop returns the advice for a loop that stands in the way of a command, or "" for other
// work.
func (w *lastingWork) howToStop() string {
	switch {
	case w.kind != lastingLoop:
		return ""
	case w.step.NeedsRepair():
		return fmt.Sprintf(`; to stop the failed loop, resume it, and then use "farm task cancel %s"`, w.name)
	}
	return fmt.Sprintf(`; "farm task cancel %s" stops the loop at the end of its round`, w.name)
}

// callsIn reports whether some work will call a method in a namespace of a pattern. A failed or
// stopped loop does not count: its user may deploy a repair, and then resumes it with any method.
func (w *lastingWork) callsIn(pattern string) bool {
	if w.step != nil && !w.step.CreatesParts() {
		return false
	}
	return slices.ContainsFunc(w.namespaces, func(name string) bool {
		return record.CallsMethod(name, "" /* job */, w.next.Options) && record.Matches(pattern, name)
	})
}

// objectionOfOwnCode returns the reason against a new version of a deployment if a running loop
// brings its own program, files or grants, for which that version would refuse the loop's next
// task. Otherwise it returns "". A schedule is no obstacle, because its tasks drop their own code.
func objectionOfOwnCode(deployment *record.Deployment, callers iter.Seq[lastingWork]) string {
	for work := range callers {
		if work.kind != lastingLoop || !work.callsIn(deployment.Pattern) {
			continue
		}
		if difference := deployment.DifferenceTo(work.next.Options); difference != "" {
			return fmt.Sprintf("%s brings %s, which the new version would refuse: stop the loop first, and after the switch "+
				"resume it with only the name of its method; --force lets it fail%s", work.label(), difference, work.howToStop())
		}
	}
	return ""
}
