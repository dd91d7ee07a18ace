package leases

import (
	"farm/internal/api"
	"farm/internal/api/bulk"
	"farm/internal/base/text/plainjson"
	"farm/internal/chunk/transfer"
	"farm/internal/command/argv"
	"farm/replica/apiconv"
	"farm/scheduler"
	"farm/scheduler/record"
)

// unreadableWork is not a valid protobuf message, so every worker fails an attempt with this work.
const unreadableWork = "\xff"

// addFoldInputs gives the assignment of a fold task its work and the results that it folds. A fold
// task combines the results of another task of its job, the source, whose ID is in FoldOf.
func addFoldInputs(state *scheduler.State, task *record.Task, assignment *api.Assign) {
	assignment.Fold = true
	assignment.Work = apiconv.FoldWork(state, task)
	work, _ := apiconv.Work(task) // the worker reports unreadable work
	source := state.InputOf(task, task.FoldOf)
	if source == nil {
		assignment.Work = []byte(unreadableWork) // the fold must not succeed without the results
		return
	}
	var outcome api.Outcome
	isReadable := bulk.Unmarshal(source.Outcome, &outcome) == nil
	foldsWholeBatch := work.GetFoldPart() == nil
	if isReadable && foldsWholeBatch && source.InputSpan().Count > 0 {
		// The worker names the first input with a result if the fold fails.
		assignment.Work = apiconv.WithFirstResult(assignment.Work, source, &outcome)
	}
	if source.LargeResult != nil { // the worker fetches the results itself
		assignment.LargeResult = transfer.EncodeManifest(source.LargeResult)
		return
	}
	if !isReadable {
		assignment.Work = []byte(unreadableWork)
		return
	}
	if valueIsResult(state, source) { // the source has a single value instead of a list of results
		outcome.Results = [][]byte{plainjson.OrNull(outcome.Value)}
		if source.ReusedFrom() != "" {
			// A command that --reuse has taken from a job without a fold has stored no type.
			outcome.ResultType = argv.OutputType
		}
	}
	transfer.FoldInputs(assignment, &outcome, work.GetFoldPart())
}
