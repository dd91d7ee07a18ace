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
// ends a key. These checks read one list, and the table lastingChecks tells which kinds each of
// them gets.

// lastingKind is a kind of lasting work. A refusal names the first match in this order.
type lastingKind uint8

const (
	lastingLoop       lastingKind = iota // running, failed or recently stopped
	lastingStep                          // a step without rounds; it has code only during a resumption
	lastingDeployment                    // the present version
	lastingVersion                       // an earlier version, which a rollback can repeat
	lastingSchedule
	lastingJob  // an open one
	lastingTask // a live one
	lastingKinds
)

var lastingNouns = [lastingKinds]string{"loop", "step", "deployment", "deployment", "schedule", "job", "task"}

// lastingWork is one piece of lasting work, with all that the checks need to know about it.
type lastingWork struct {
	kind lastingKind
	name string
	by   string              // token that has requested it, which may have been handed over since
	held *record.Attachments // nil if it holds none

	// A schedule, loop or step creates this task in each of these namespaces. The task can be nil.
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

// exempt is a level that no farm reaches, so the check never gets that kind. A comment beside it
// gives the reason.
const exempt = math.MaxUint64

// lastingChecks has the feature level from which each check gets each kind. A check that is no rule
// of Step can get a further kind at FirstLevel. TestEachCheckDecidesEachKind fails for a missing
// entry.
var lastingChecks = [lastingCheckCount][lastingKinds]uint64{
	forCallers: {
		lastingLoop:       since.LoopsAsCallers,
		lastingStep:       exempt, // its parts are tasks, and a resumption checks each call
		lastingDeployment: exempt, // it calls nothing by itself
		lastingVersion:    exempt, // likewise
		lastingSchedule:   record.FirstLevel,
		lastingJob:        exempt, // the tasks of a job call no methods
		lastingTask:       exempt, // findCaller gets the calls, which a switch needs anyway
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

// lasting returns an iterator over the work that a check needs at the present level.
func (s *State) lasting(check lastingCheck) func(yield func(lastingWork) bool) {
	return func(yield func(lastingWork) bool) {
		for kind, from := range lastingChecks[check] {
			if s.Level >= from && !s.eachLasting(lastingKind(kind), yield) {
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
	for t := range s.live.All() { // the remaining kind is lastingTask
		if !yield(taskAsLasting(t)) {
			return false
		}
	}
	return true
}

func yieldEach[T any](list []T, describe func(T) lastingWork, yield func(lastingWork) bool) bool {
	for _, x := range list {
		if !yield(describe(x)) {
			return false
		}
	}
	return true
}

// requesters returns the tokens that have requested the work which a check needs.
func (s *State) requesters(check lastingCheck) map[string]bool {
	tokens := map[string]bool{}
	for w := range s.lasting(check) {
		tokens[w.by] = true
	}
	return tokens
}

// label returns the kind and the name, as in "job render".
func (w *lastingWork) label() string { return lastingNouns[w.kind] + " " + w.name }

func stepAsLasting(x *loops.Step) lastingWork {
	w := lastingWork{kind: lastingStep, name: x.ID, by: x.By, next: x.Task, namespaces: x.Group, step: x}
	if x.IsLoop() {
		w.kind = lastingLoop
	}
	if x.Holds { // it still holds the program and the files of its task
		w.held = x.Task.Options.AttachedOrNil()
	}
	return w
}

func deploymentAsLasting(d *record.Deployment) lastingWork {
	return lastingWork{kind: lastingDeployment, name: d.Pattern, by: d.By, held: d.Attached, deployment: d}
}

func versionAsLasting(d *record.Deployment) lastingWork {
	w := deploymentAsLasting(d)
	w.kind = lastingVersion
	return w
}

func scheduleAsLasting(x *record.Schedule) lastingWork {
	return lastingWork{kind: lastingSchedule, name: x.Name, by: x.By, held: x.Task.Options.AttachedOrNil(),
		next: x.Task, namespaces: []string{x.Task.Namespace}}
}

func jobAsLasting(j *record.Job) lastingWork {
	w := lastingWork{kind: lastingJob, name: j.ID, by: j.By, job: j}
	if !j.Released {
		w.held = j.Attached
	}
	return w
}

func taskAsLasting(t *record.Task) lastingWork {
	w := lastingWork{kind: lastingTask, name: t.ID, by: t.By, task: t}
	if t.Holds() {
		w.held = t.Options.Attached
	}
	return w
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
		return record.CallsMethod(name, "", w.next.Options) && record.Matches(pattern, name)
	})
}

// objectionOfOwnCode returns the reason against the new version d if a running loop brings its own
// program, files or grants, for which d would refuse the loop's next task. Otherwise it returns "".
// A schedule is no obstacle, because its tasks drop their own code.
func objectionOfOwnCode(d *record.Deployment, callers iter.Seq[lastingWork]) string {
	for w := range callers {
		if w.kind != lastingLoop || !w.callsIn(d.Pattern) {
			continue
		}
		if other := d.DifferenceTo(w.next.Options); other != "" {
			return fmt.Sprintf("%s brings %s, which the new version would refuse: stop the loop first, and after the switch "+
				"resume it with only the name of its method; --force lets it fail%s", w.label(), other, w.howToStop())
		}
	}
	return ""
}
