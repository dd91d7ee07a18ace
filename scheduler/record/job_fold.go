package record

import (
	"slices"
	"strconv"
	"strings"

	"farm/internal/base/wire"
	"farm/scheduler/since"
)

// The fold of a job combines the results of its inputs in the variables of one namespace. A first
// task can reset these variables, which "begins" the fold. Each batch with results then gets a fold
// task in that namespace. An ordered job folds its results in the order of the inputs, so a result
// can wait in a record for its turn.
//
// A fold task that fails is divided, to find the results that cause the failure. New fold tasks,
// its parts, get the first results. The task itself keeps the last ones, and runs after its parts.
// A part can be divided in the same way.
//
// This file has the rules for the beginning, then those for the order, and at last the [FoldGuard],
// by which a job notices that other work has changed its variables.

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

// LastPosition is beyond the position of any input, and beyond any index in a batch. Results that
// have no turn in the order of the inputs get positions from here on, and so are folded last.
const LastPosition = 1 << 63

// FoldsInTurn reports whether results wait in records before they get fold tasks. In a job that is
// not ordered they wait only for the task that begins the fold.
func (j *Job) FoldsInTurn() bool { return j.Ordered || j.Begin != BeginDone || j.Waiting > 0 }

// HoldsFold reports whether the job must not fold its next result. There are three reasons: the
// fold has not begun; retried inputs still run that may come before that result, or may stop the
// job there; or the job is cancelled and drops its waiting results.
func (j *Job) HoldsFold(level uint64) bool {
	mayStop := j.Ordered && j.Stop.After > 0
	awaitsRetried := j.Stop.Retried > 0 && (mayStop || j.KeepsPositions(level))
	return j.Begin != BeginDone || awaitsRetried || j.DropsResults(level)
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

// After a retry, an ordered job goes on with the first input whose result it has not folded. A task
// that replaces a failed input stores its result at the position of that input, which can be below
// Job.FoldAt. The fold waits until all such tasks have ended, and then takes the records below
// FoldAt first.
//
// So a job that has stopped at a failure folds in the order of its inputs. If the fold had already
// taken results beyond a failed input, that order is lost, and the job records the fact.

// FoldProgress is what an ordered job knows about the order of its fold, besides Job.FoldAt.
type FoldProgress struct {
	// OutOfOrder is set if the fold has taken a result before an earlier one, or is bound to: it has
	// passed a failed input, whose retry can only come late.
	OutOfOrder bool

	RetriedEnd uint64 // position after the waiting records of retried inputs; 0 if there are none
	// batch and part locate the furthest fold task that has succeeded. batch is the position of the
	// first input of its batch, and part orders it among that batch's fold tasks (see LastFolded).
	batch, part uint64
}

func (p FoldProgress) append(b []byte) []byte {
	if p == (FoldProgress{}) {
		return b
	}
	b = append(b, prefixFoldProgress)
	b = wire.AppendBool(b, p.OutOfOrder)
	b = wire.AppendUint(b, p.RetriedEnd)
	return wire.AppendUint(wire.AppendUint(b, p.batch), p.part)
}

func readFoldProgress(r *wire.Reader) FoldProgress {
	return FoldProgress{OutOfOrder: r.Bool(), RetriedEnd: r.Uint(), batch: r.Uint(), part: r.Uint()}
}

// KeepsPositions reports whether the retried inputs of the job keep their turn in its fold.
func (j *Job) KeepsPositions(level uint64) bool { return j.Ordered && level >= since.ResumedFolds }

// TurnOf returns the inputs at whose position the fold of an ordered job takes the results of a
// task. It is empty if the task has no turn.
func (j *Job) TurnOf(task *Task, level uint64) Span {
	if j.KeepsPositions(level) && task.Span().isEmpty() {
		return task.RetriedInput()
	}
	return task.Span()
}

// RecordFolded records the success of a fold task that had results.
func (j *Job) RecordFolded(task *Task, level uint64) {
	if !j.KeepsPositions(level) {
		return
	}
	batch, ok := FirstInputOf(task.FoldOf, j.ID)
	if !ok || task.Depth > 0 { // a subtask has no position
		return
	}
	progress, part := &j.Progress, LastFolded(task)
	isBeforeFurthest := batch < progress.batch || (batch == progress.batch && part < progress.part)
	if isBeforeFurthest {
		progress.OutOfOrder = true
		return
	}
	progress.batch, progress.part = batch, part
}

// LastFolded returns a number that orders the fold tasks of one batch. For a part of a divided
// task, that is the index in the batch of its last result. The part's ID ends with
// "/FIRST-LAST/fold". A further division takes only its first results away, so LAST is always that
// index. The original task keeps the last results of the batch, and gets LastPosition.
func LastFolded(task *Task) uint64 {
	suffix := strings.TrimPrefix(task.ID, task.FoldOf) // "/FIRST-LAST/fold", or "/fold"
	_, afterDash, _ := strings.Cut(suffix, "-")
	last, _, _ := strings.Cut(afterDash, "/")
	index, err := strconv.ParseUint(last, 10, 64)
	if err != nil {
		return LastPosition
	}
	return index
}

// RecordFailedInputs records a batch that ends with results and failures. indexes are those of its
// failed inputs, and inputs is the size of the batch. A fold takes all results of a task together,
// so an input that has failed before one of them loses its turn.
func (j *Job) RecordFailedInputs(indexes []uint32, inputs, level uint64) {
	if len(indexes) == 0 || !j.KeepsPositions(level) {
		return
	}
	// The failures keep the order only if they are the last inputs of the batch.
	if uint64(indexes[0])+uint64(len(indexes)) < inputs {
		j.Progress.OutOfOrder = true
	}
}

// FoldGuard has the facts by which a job notices that other work has changed the variables of its
// fold.
type FoldGuard struct {
	Disturbance

	Variables []string // sorted
	Fresh     bool     // the job has reset them
	Since     uint64   // Task.Seq of the job's last task in the namespace, or 0; Seq orders the assignments
	Version   uint64   // of the namespace after the last change by its fold, or 0
}

// Disturbance is the reason why the total of a fold is wrong. The zero value means that there is
// none.
type Disturbance struct {
	Job     string // other job that has changed the variables
	Removed bool   // the namespace was removed
}

// maxLearnedVariables is the number of variables up to which a job adds those that its fold changes
// to FoldGuard.Variables.
const maxLearnedVariables = 256

// Disturbed reports whether the total of the job's fold is known to be wrong.
func (j *Job) Disturbed() bool { return j.Guard != nil && j.Guard.Disturbance != Disturbance{} }

// Begin records the task that has reset the variables. g can be nil.
func (g *FoldGuard) Begin(task *Task) {
	if g != nil {
		g.Fresh, g.Since = true, task.Seq
	}
}

// Learn adds variables that the fold has changed.
func (g *FoldGuard) Learn(variables []string) {
	for _, name := range variables {
		i, known := slices.BinarySearch(g.Variables, name)
		if !known && len(g.Variables) < maxLearnedVariables {
			g.Variables = slices.Insert(g.Variables, i, name)
		}
	}
}

// append encodes the guard behind its prefix, or nothing if g is nil.
func (g *FoldGuard) append(b []byte) []byte {
	if g == nil {
		return b
	}
	b = append(b, prefixGuard)
	b = wire.AppendString(b, g.Job)
	b = wire.AppendBool(b, g.Removed)
	b = wire.AppendBool(AppendStrings(b, g.Variables), g.Fresh)
	return wire.AppendUint(wire.AppendUint(b, g.Since), g.Version)
}

func readFoldGuard(r *wire.Reader) *FoldGuard {
	disturbance := Disturbance{Job: r.String(), Removed: r.Bool()}
	return &FoldGuard{Disturbance: disturbance, Variables: ReadStrings(r), Fresh: r.Bool(), Since: r.Uint(), Version: r.Uint()}
}

// JobChange identifies a change of a variable by a job.
type JobChange struct {
	Job string
	Seq uint64 // Task.Seq of the task that has made the change
}

// VariableUse is the record of a variable that jobs have changed. Newest is the last change by any
// job, and Reset the last change by a task that begins a fold.
type VariableUse struct{ Newest, Reset JobChange }
