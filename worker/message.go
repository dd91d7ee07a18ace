package worker

import (
	"cmp"
	"slices"

	"google.golang.org/protobuf/proto"

	"farm/api"
	"farm/internal/base/sys/headroom"
	"farm/internal/chunk"
	"farm/internal/chunk/transfer"
	"farm/internal/work/feature"
	"farm/internal/work/kinds"
	"farm/namespace"
	"farm/worker/internal/outcome"
	"farm/worker/internal/runner"
)

// The report of an attempt is one entry of the log, so it has little space for messages. The arguments that do not fit travel
// in chunks, as the attached input of their task. Only workers that know this get such a task.

// argumentBytes returns the size of the arguments of a message, and 0 for other tasks.
func argumentBytes(s *api.Submit) (size int) {
	if s.Work.IsMessage {
		for _, b := range slices.Concat(s.Work.Inputs, s.Work.Encoded) {
			size += len(b)
		}
	}
	return size
}

// attachArguments moves the arguments of the largest messages into chunks, until the subtasks fit into a report.
func (e *cellExecutor) attachArguments(in *api.Assign, subtasks []*api.Submit) (chunks []chunk.Chunk, f *outcome.Failure) {
	size := 0
	for _, s := range subtasks {
		size += proto.Size(s)
	}
	if size <= namespace.MaxSubmissionBytes {
		return nil, nil
	}
	largestFirst := func(a, b *api.Submit) int { return cmp.Compare(argumentBytes(b), argumentBytes(a)) }
	for _, s := range slices.SortedStableFunc(slices.Values(subtasks), largestFirst) {
		if size <= namespace.MaxSubmissionBytes || argumentBytes(s) == 0 {
			break
		}
		if !in.MayAttachArguments || e.cfg.Parts == nil {
			return nil, outcome.FailureOf(outcome.Limit, feature.LargeMessages.Refusal(), true)
		}
		if err := headroom.Check(int64(argumentBytes(s))); err != nil {
			return nil, runner.Blame(err)
		}
		arguments, err := proto.Marshal(&api.Work{Inputs: s.Work.Inputs, Encoded: s.Work.Encoded})
		if err != nil {
			return nil, outcome.FailureOf(outcome.Internal, err, true)
		}
		m, parts := chunk.Split(arguments)
		chunks = append(chunks, parts...)
		size -= argumentBytes(s)
		s.Work.Inputs, s.Work.Encoded = nil, nil
		s.Attached = &api.Attachments{Input: transfer.EncodeManifest(&m)}
		s.Needs = kinds.WithLevel(s.Needs, feature.LargeMessages.Level())
	}
	return chunks, nil
}
