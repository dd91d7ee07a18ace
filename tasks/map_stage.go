package tasks

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"iter"
	"slices"

	"farm/internal/api"
	"farm/tasks/internal/job/check"
	"farm/tasks/internal/job/record"
)

// Inputs yields the inputs of the map. Those of a map with From come from its first earlier job. An
// error is the last element.
//
// It serves farm's own tools, and other programs do not need it.
func (r *MapRun) Inputs(ctx context.Context) iter.Seq2[json.RawMessage, error] {
	inputs, err := check.Inputs(ctx, r.c.farm, r.describe())
	if err != nil {
		return func(yield func(json.RawMessage, error) bool) { yield(nil, publicError(err)) }
	}
	return inputs
}

// FirstCause returns the reason why a stage of a pipeline has skipped the input at a position: the
// first job in which something went wrong, and the input that has failed or was cancelled there.
// cause is nil if that job has ended without a success for another reason. The error is ErrNotFound
// if the earlier jobs have no failure any more, as after a retry.
func (h *JobHandle) FirstCause(ctx context.Context, position uint64) (job string, cause *InputError, err error) {
	stage, err := h.Get(ctx)
	if err != nil {
		return "", nil, err
	}
	var members []*api.Members
	if task, err := h.c.farm.TaskWithOptions(ctx, record.TaskID(h.ID, position)); err == nil { // otherwise the input is in a batch
		members = task.GetOptions().GetMembers()
	}
	from, fromAll, after := stage.Earlier()
	for i, id := range slices.Concat(from, fromAll, after) {
		earlier := h.c.JobHandle(id)
		needsWholeJob := i >= len(from) // of a job in From, the stage needs only the same position
		cause, err := earlier.firstFailure(ctx, func(e *InputError) bool {
			return needsWholeJob || (isSource(members, i, position, e.Position) && !e.Fold && !e.Joined)
		})
		switch {
		case err != nil:
			return "", nil, err
		case cause != nil && errors.Is(cause, ErrSkipped):
			return earlier.FirstCause(ctx, cause.Position)
		case cause != nil:
			return id, cause, nil
		case needsWholeJob:
			if j, err := earlier.Get(ctx); err != nil || (!j.Finished.IsZero() && j.State != "succeeded") {
				return id, nil, err
			}
		}
	}
	return "", nil, fmt.Errorf("%w: no earlier job of job %s has a failure", ErrNotFound, h.ID)
}

// firstFailure returns the wanted failure that explains most, or nil. An input that has failed by
// itself comes before a skipped one, and that before a cancelled one, because one failure can
// cancel the rest of its job. Among equals, the lowest position wins. An error of the listing, such
// as that farm no longer keeps some failures, is returned only if no wanted failure came before it.
func (h *JobHandle) firstFailure(ctx context.Context, wanted func(*InputError) bool) (first *InputError, err error) {
	rank := func(e *InputError) int {
		switch {
		case errors.Is(e, ErrCancelled):
			return 2
		case errors.Is(e, ErrSkipped):
			return 1
		}
		return 0
	}
	explainsMore := func(a, b *InputError) bool {
		return cmp.Or(cmp.Compare(rank(a), rank(b)), cmp.Compare(a.Position, b.Position)) < 0
	}
	for e, err := range h.Failures(ctx) {
		if err != nil && first == nil {
			return nil, err
		}
		if err == nil && wanted(e) && (first == nil || explainsMore(e, first)) {
			first = e
		}
	}
	return first, nil
}

// isSource reports whether the input of a stage at a position needs the input at another position in
// the job of From with an index. members is nil unless the stage groups or spreads.
func isSource(members []*api.Members, index int, position, earlierPosition uint64) bool {
	if members == nil {
		return position == earlierPosition
	}
	return slices.ContainsFunc(members[index].Ranges, func(r *api.InputRange) bool {
		return r.First <= earlierPosition && earlierPosition < r.First+r.Count
	})
}

// CompareOnly names the columns of the inputs on which the results of a command depend, so that Reuse
// ignores the others. These columns must tell all inputs apart.
//
// It serves farm's own tools, and other programs do not need it.
func (r *MapRun) CompareOnly(columns []string) { r.compared = columns }

// GroupBy returns the placeholders by which the job groups its inputs, as in Map.GroupBy.
func (j *Job) GroupBy() []string {
	if j.lists == nil {
		return nil
	}
	return j.lists.groupBy
}
