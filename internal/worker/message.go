package worker

import (
	"cmp"
	"errors"
	"slices"

	"google.golang.org/protobuf/proto"

	"farm/internal/api"
	"farm/internal/base/memory/headroom"
	"farm/internal/chunk"
	"farm/internal/chunk/transfer"
	"farm/internal/namespace"
	"farm/internal/work/kinds"
	"farm/internal/worker/internal/outcome"
	"farm/internal/worker/internal/runner"
)

// The report of an attempt is one entry of the log, so it has little space for messages. The
// arguments that do not fit travel in chunks, as the attached input of their task. Such a task
// needs kinds.ArgumentsLevel, because the leader accepts the attached input only then.

// argumentBytes returns the size of the arguments of a message, and 0 for other tasks.
func argumentBytes(s *api.Submit) (size int) {
	if s.Work.IsMessage {
		for _, b := range s.Work.Inputs {
			size += len(b)
		}
		for _, b := range s.Work.Encoded {
			size += len(b)
		}
	}
	return size
}

// lacksJSON reports whether an argument of a message has only its encoded form.
func lacksJSON(w *api.Work) bool {
	return w.IsMessage && slices.ContainsFunc(w.Inputs, func(j []byte) bool { return len(j) == 0 })
}

// maxMessageBytes is the greatest size of the arguments of all messages of a cell, as in package
// live.
const maxMessageBytes = 256 << 20

// repeatsArguments reports whether a message in a child's response has left out its encoded
// arguments, because they equal the arguments of the subtask before it. So a broadcast crosses the
// pipe once, and its messages share that memory.
func repeatsArguments(w *api.Work) bool {
	return w.IsMessage && len(w.Inputs) > 0 && len(w.Encoded) == 0
}

// attachArguments moves the arguments of the largest messages into chunks, until the subtasks fit
// into a report or no arguments are left. It does not fail if they are still too large then.
func (e *cellExecutor) attachArguments(subtasks []*api.Submit) ([]chunk.Chunk, *outcome.Failure) {
	return e.attachUntilFits(subtasks, namespace.MaxSubmissionBytes)
}

// Attach implements agent.Attacher.
func (e *cellExecutor) Attach(subtasks []*api.Submit, bytes int) ([]chunk.Chunk, error) {
	chunks, f := e.attachUntilFits(subtasks, bytes)
	if f != nil {
		return nil, runner.TaskError{Failure: f}
	}
	return chunks, nil
}

// attachUntilFits is attachArguments for a report whose subtasks can have the given bytes.
func (e *cellExecutor) attachUntilFits(subtasks []*api.Submit, room int) (chunks []chunk.Chunk, f *outcome.Failure) {
	size := 0
	for _, subtask := range subtasks {
		size += proto.Size(subtask)
	}
	if size <= room {
		return nil, nil
	}
	largestFirst := func(a, b *api.Submit) int { return cmp.Compare(argumentBytes(b), argumentBytes(a)) }
	for _, subtask := range slices.SortedStableFunc(slices.Values(subtasks), largestFirst) {
		if size <= room || argumentBytes(subtask) == 0 {
			break
		}
		if e.cfg.Parts == nil {
			return nil, permanentFailure(outcome.Limit, errors.New("the messages are too large for a worker that cannot upload chunks"))
		}
		if err := headroom.Check(int64(argumentBytes(subtask))); err != nil {
			return nil, runner.Blame(err)
		}
		arguments, err := proto.Marshal(&api.Work{Inputs: subtask.Work.Inputs, Encoded: subtask.Work.Encoded})
		if err != nil {
			return nil, permanentFailure(outcome.Internal, err)
		}
		manifest, parts := chunk.Split(arguments)
		chunks = append(chunks, parts...)
		size -= argumentBytes(subtask)
		subtask.Work.Inputs, subtask.Work.Encoded = nil, nil
		subtask.Attached = &api.Attachments{Input: transfer.EncodeManifest(&manifest)}
		subtask.Needs = kinds.WithLevel(subtask.Needs, kinds.ArgumentsLevel)
	}
	return chunks, nil
}
