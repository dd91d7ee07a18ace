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
// task combines the results of another task of its job, t.FoldOf.
func addFoldInputs(s *scheduler.State, t *record.Task, a *api.Assign) {
	a.Fold, a.Work = true, apiconv.FoldWork(s, t)
	own, _ := apiconv.Work(t) // the worker reports unreadable work
	var o api.Outcome
	from := s.InputOf(t, t.FoldOf)
	readable := from != nil && bulk.Unmarshal(from.Outcome, &o) == nil
	// Without a FoldPart, the task folds all results of its batch.
	if readable && own.GetFoldPart() == nil && from.InputSpan().Count > 0 {
		a.Work = apiconv.WithFirstResult(a.Work, from, &o)
	}
	switch {
	case from == nil:
		a.Work = []byte(unreadableWork) // the fold must not succeed without the results
	case from.LargeResult != nil:
		a.LargeResult = transfer.EncodeManifest(from.LargeResult)
	case readable:
		if valueIsResult(s, from) { // the task has a single value instead of a list of results
			o.Results = [][]byte{plainjson.OrNull(o.Value)}
			if from.ReusedFrom() != "" { // the command may have run in a job without a fold
				o.ResultType = argv.OutputType
			}
		}
		transfer.FoldInputs(a, &o, own.GetFoldPart())
	default:
		a.Work = []byte(unreadableWork) // the fold would succeed without these results
	}
}
