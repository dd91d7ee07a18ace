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
	assignment.Further = furtherOf(state, task)
	if task.IsRefold() { // it has no results of its own
		return
	}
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

// furtherOf returns the feed of the results that a fold task may take besides its own, or nil.
func furtherOf(state *scheduler.State, task *record.Task) *api.Feed {
	further := state.Pipelines.FurtherOf(task)
	if further.Count == 0 {
		return nil
	}
	job := state.Job(task.Job)
	feed := &api.Feed{Job: job.ID, Created: job.Created, First: further.First, Count: further.Count, Stops: further.Stops, Resets: further.Resets}
	feed.Products = fillPage(state.Pipelines.OwnProducts(job, further.Span), feed, feed.First, requestedPage)
	return feed
}

// furtherPage returns a page of such a feed. The attempt may read all results of its own job.
func furtherPage(state *scheduler.State, task *record.Task, req *api.ProductRequest) []*api.ProductRange {
	job := state.Job(task.Job)
	if job == nil || req.First >= req.End || req.End > job.Inputs {
		return nil
	}
	feed := &api.Feed{Job: job.ID, First: req.First, Count: req.End - req.First}
	return fillPage(state.Pipelines.OwnProducts(job, record.Span{First: feed.First, Count: feed.Count}), feed, feed.First, requestedPage)
}
