package record

import (
	"strings"

	"farm/scheduler/since"
)

// The fold of a job combines the results of its inputs in the variables of one namespace. In a word
// count, for example, it adds the count of each text to the variable total.
//
//   - A first task can reset the variables, which "begins" the fold.
//   - A batch is a task with some of the inputs. Each batch with results gets a fold task, which
//     runs in the fold's namespace.
//   - An ordered job folds its results in the order of the inputs. If input 5 ends before input 4,
//     its result waits in a record for its turn, and gets its fold task only then.
//   - A retry of the job runs the failed inputs again. These are the retried inputs.
//
// This file says when a result may be folded. job_fold_order.go keeps track of the order, and
// job_fold_guard.go of changes that other work makes to the variables.

// FoldID returns the ID of the fold task for a task. Clients cannot use such an ID, because
// their names have no '/'.
func FoldID(id string) string { return id + "/fold" }

// IsFoldID reports whether an ID has the form of a FoldID.
func IsFoldID(id string) bool { return strings.HasSuffix(id, FoldID("")) }

// BeginState is the state of the task JOB.begin, which resets the variables of the job's fold.
type BeginState uint8

// The values of BeginState.
const (
	BeginDone BeginState = iota // the task has succeeded, or the job has none
	BeginLive
	BeginFailed
	BeginCancelled
)

// LacksBegin reports whether the task that begins the fold has ended without success.
func (j *Job) LacksBegin() bool { return j.Begin == BeginFailed || j.Begin == BeginCancelled }

// FoldsInTurn reports whether results wait in records before they get fold tasks. In a job that is
// not ordered they wait only for the task that begins the fold.
func (j *Job) FoldsInTurn() bool { return j.Ordered || j.Begin != BeginDone || j.Waiting > 0 }

// HoldsFold reports whether the job must not fold its next result yet.
func (j *Job) HoldsFold(level uint64) bool {
	hasBegun := j.Begin == BeginDone
	return !hasBegun || j.awaitsRetried(level) || j.DropsResults(level)
}

// awaitsRetried reports whether the fold must wait for retried inputs that still run.
func (j *Job) awaitsRetried(level uint64) bool {
	mayComeFirst := j.KeepsPositions(level)  // their results keep their turn, which can be the next
	mayStop := j.Ordered && j.Stop.After > 0 // their failure can stop the job before the next result
	return j.Stop.Retried > 0 && (mayComeFirst || mayStop)
}

// DropsResults reports whether a cancelled job still has waiting results, which later log entries
// remove.
func (j *Job) DropsResults(level uint64) bool {
	return level >= since.WorkBudgets && j.Cancelled && j.Waiting > 0
}

// FoldTasks returns the number of live fold tasks. Folds also counts the results that still wait
// for their task.
func (j *Job) FoldTasks() uint64 { return j.Folds - j.Waiting - j.Folded - j.FoldFailed }

// MaxVainFolds is the number of results for which a fold can fail before its first success. After
// that, the job takes the fold for broken.
const MaxVainFolds = 1000
