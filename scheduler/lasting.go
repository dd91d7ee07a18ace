package scheduler

import (
	"fmt"
	"math"
	"slices"
)

// Lasting work is everything in memory that can still run or create tasks after its command. It
// keeps a token, code and files for that. So whoever takes one of these away must look at all of it:
// a deployment that drops a method, a hand-over that replaces a token, a restore that ends a key.
// These checks read one list, and the table lastingChecks says which kinds each of them gets.

// lastingKind is a kind of lasting work. A refusal names the first match in this order.
type lastingKind uint8

const (
	lastingLoop       lastingKind = iota // running, failed or recently stopped
	lastingStep                          // a plain one; it has code only during a resumption
	lastingDeployment                    // the present version
	lastingVersion                       // an earlier version, which a rollback can repeat
	lastingSchedule
	lastingJob  // an open one
	lastingTask // a live one
	lastingKinds
)

var lastingNouns = [lastingKinds]string{"loop", "step", "deployment", "deployment", "schedule", "job", "task"}

// lastingCheck is a function that reads the list.
type lastingCheck uint8

const (
	forCallers       lastingCheck = iota // findCaller: who needs a deployed method?
	forHeir                              // couldSubmitWorkOf: what must the heir of a token be able to run?
	forPredecessors                      // handOverToken: which revoked tokens must still lead to their heir?
	forExpiredTokens                     // outdatedTokens: which expired tokens must stay?
	forNodeKeys                          // keepRightsOfNodes: which keys of nodes must a restore keep as tokens?
	forChunkUsers                        // ChunkUsers: who suffers from a lost chunk?
	forHolds                             // liveHolds: how many references must a value have?
	lastingCheckCount
)

// exempt means that a check never needs a kind. A comment beside it gives the reason.
const exempt = math.MaxUint64

// lastingChecks has the feature level from which each check gets each kind. A check that is no rule
// of Step can get a further kind at FirstLevel. TestEachCheckDecidesEachKind fails for an empty column.
var lastingChecks = [lastingCheckCount][lastingKinds]uint64{
	forCallers: {
		lastingLoop:       loopsAsCallers,
		lastingStep:       exempt, // its parts are tasks, and a resumption checks each call
		lastingDeployment: exempt, // it calls nothing by itself
		lastingVersion:    exempt, // likewise
		lastingSchedule:   FirstLevel,
		lastingJob:        exempt, // the tasks of a job call no methods
		lastingTask:       exempt, // findCaller gets the calls, which a switch needs anyway
	},
	forHeir: {
		lastingLoop:       lastingTokens,
		lastingStep:       exempt, // its parts are tasks, and a resumption checks each task
		lastingDeployment: FirstLevel,
		lastingVersion:    exempt, // a rollback has the token of its own client
		lastingSchedule:   FirstLevel,
		lastingJob:        FirstLevel,
		lastingTask:       FirstLevel,
	},
	forPredecessors: {
		lastingLoop:       FirstLevel,
		lastingStep:       exempt, // its token has live tasks, or the step only waits for its client
		lastingDeployment: FirstLevel,
		lastingVersion:    exempt, // a rollback has the token of its own client
		lastingSchedule:   exempt, // a hand-over writes the heir into each schedule
		lastingJob:        FirstLevel,
		lastingTask:       FirstLevel,
	},
	forExpiredTokens: {
		lastingLoop:       lastingTokens,
		lastingStep:       exempt, // it uses its token only for some entries after a command of that token
		lastingDeployment: FirstLevel,
		lastingVersion:    exempt, // a rollback has the token of its own client
		lastingSchedule:   FirstLevel,
		lastingJob:        lastingTokens, // its fold tasks have its token
		lastingTask:       FirstLevel,
	},
	forNodeKeys: {
		lastingLoop:       FirstLevel,
		lastingStep:       FirstLevel,
		lastingDeployment: FirstLevel,
		lastingVersion:    exempt, // a rollback has the token of its own client
		lastingSchedule:   FirstLevel,
		lastingJob:        FirstLevel,
		lastingTask:       FirstLevel,
	},
	forChunkUsers: {
		lastingLoop:       FirstLevel,
		lastingStep:       FirstLevel,
		lastingDeployment: FirstLevel,
		lastingVersion:    FirstLevel,
		lastingSchedule:   FirstLevel,
		lastingJob:        exempt, // ChunkUsers reads its record, as for a finished job
		lastingTask:       exempt, // likewise
	},
	forHolds: {
		lastingLoop:       FirstLevel,
		lastingStep:       FirstLevel,
		lastingDeployment: FirstLevel,
		lastingVersion:    FirstLevel,
		lastingSchedule:   FirstLevel,
		lastingJob:        FirstLevel,
		lastingTask:       FirstLevel,
	},
}

// lastingWork is an element of the list.
type lastingWork struct {
	kind lastingKind
	name string
	by   string       // token that has requested it; see tokenList.ownerOf
	held *Attachments // nil if it holds none

	// A schedule, loop or step creates the task next in each of the namespaces. next can be nil.
	next       *Submit
	namespaces []string

	// At most one of these records is set, for the checks that need more.
	step       *stepRecord
	deployment *Deployment
	job        *Job
	task       *TaskRecord
}

// label returns the kind and the name, as in "job render".
func (w *lastingWork) label() string { return lastingNouns[w.kind] + " " + w.name }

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
		return yieldEach(s.steps.loops, (*stepRecord).asLasting, yield)
	case lastingStep:
		return yieldEach(s.steps.plain(), (*stepRecord).asLasting, yield)
	case lastingDeployment:
		return yieldEach(s.deployments.present, (*Deployment).asLasting, yield)
	case lastingVersion:
		return yieldEach(s.deployments.earlier(), (*Deployment).asEarlierVersion, yield)
	case lastingSchedule:
		return yieldEach(s.Schedules(), (*Schedule).asLasting, yield)
	case lastingJob:
		return yieldEach(s.OpenJobs(), (*Job).asLasting, yield)
	}
	for _, e := range s.live.entries {
		if e.task != nil && !yield(e.task.asLasting()) {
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

func (x *stepRecord) asLasting() lastingWork {
	w := lastingWork{kind: lastingStep, name: x.id, by: x.by, next: x.task, namespaces: x.group, step: x}
	if x.isLoop() {
		w.kind = lastingLoop
	}
	if x.holds {
		w.held = x.task.Options.attached()
	}
	return w
}

func (d *Deployment) asLasting() lastingWork {
	return lastingWork{kind: lastingDeployment, name: d.Pattern, by: d.By, held: d.Attached, deployment: d}
}

func (d *Deployment) asEarlierVersion() lastingWork {
	w := d.asLasting()
	w.kind = lastingVersion
	return w
}

func (x *Schedule) asLasting() lastingWork {
	return lastingWork{kind: lastingSchedule, name: x.Name, by: x.By, held: x.Task.Options.attached(),
		next: x.Task, namespaces: []string{x.Task.Namespace}}
}

func (j *Job) asLasting() lastingWork {
	w := lastingWork{kind: lastingJob, name: j.ID, by: j.By, job: j}
	if !j.released {
		w.held = j.Attached
	}
	return w
}

func (t *TaskRecord) asLasting() lastingWork {
	w := lastingWork{kind: lastingTask, name: t.ID, by: t.By, task: t}
	if t.holds() {
		w.held = t.Options.Attached
	}
	return w
}

// createsParts reports whether a loop will create further parts without another command.
func (x *stepRecord) createsParts() bool {
	switch {
	case x.undone || x.ending || x.hasSucceeded():
		return false
	case x.resumeFrom != 0, x.round > x.done && x.lacksParts() && !x.refused:
		return true
	}
	return !x.needsRepair() && !x.stopsAfterRound() && x.round < x.rounds
}

// needsItsToken reports whether a loop runs, or can go on when its failed tasks are retried. A stopped
// loop continues only with an OpenStep, which gives it the token of that command.
func (x *stepRecord) needsItsToken() bool {
	return !x.undone && !x.ending && !x.hasSucceeded() && !x.isStopped()
}

// howToStop returns the advice for a loop that stands in the way of a command, or "" for other work.
func (w *lastingWork) howToStop() string {
	switch {
	case w.kind != lastingLoop:
		return ""
	case w.step.needsRepair():
		return fmt.Sprintf(`; to stop the failed loop, resume it, and then use "farm task cancel %s"`, w.name)
	}
	return fmt.Sprintf(`; "farm task cancel %s" stops the loop at the end of its round`, w.name)
}

// plain returns the open steps that are no loops, the oldest first.
func (l *stepStore) plain() []*stepRecord { return slices.DeleteFunc(l.all(), (*stepRecord).isLoop) }

// earlier returns the kept versions of all deployments, without the present ones.
func (l *deploymentList) earlier() []*Deployment {
	return slices.DeleteFunc(l.versions(""), func(d *Deployment) bool {
		i, found := l.position(d.Pattern)
		return found && l.present[i].Version == d.Version
	})
}

// requesters returns the tokens that have requested the work which a check needs.
func (s *State) requesters(check lastingCheck) map[string]bool {
	tokens := map[string]bool{}
	for w := range s.lasting(check) {
		tokens[w.by] = true
	}
	return tokens
}
