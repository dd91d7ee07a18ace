package program

import (
	"cmp"

	"farm/internal/base/wire"
	"farm/internal/base/wire/frame"
	"farm/internal/namespace/subtask"
	"farm/internal/program/protocol"
	"farm/internal/work/taskopts"
)

// A post is a message without options that a process sends without waiting for the worker's reply.
// The reply would only bring the message's ID. So the request tells the process how these IDs
// begin, and how many posts it may send.

// postBytes exceeds the size of a post in a report, without its arguments and grants.
const postBytes = protocol.MaxPostNames + 8*protocol.MaxPostArguments + 128

// postsOf returns how many posts a task of the attempt can send, and the prefix of their IDs. The
// count is so low that no post can exceed a limit of acceptSubtask.
func (x *execution) postsOf(task string) protocol.Posts {
	const grantFraming = 4
	size := postBytes
	for _, grant := range x.attempt.Assign.Grants {
		size += len(grant) + grantFraming
	}
	most := taskopts.MaxMessages
	if x.request.Job != "" {
		most = taskopts.MaxSubmissions
	}
	// Only the first plainIDs subtasks are sure to have the prefix and their number as their ID.
	prefix, plainIDs := taskopts.ChildPrefix(cmp.Or(x.attempt.Assign.SubtaskBase, task))
	return protocol.Posts{Count: min(most, plainIDs, taskopts.MaxSubmissionBytes/size), IDPrefix: prefix}
}

// post handles protocol.FramePost. It checks the message as execution.send checks an ordinary one,
// because the worker does not trust the process.
func (x *execution) post(body []byte) error {
	r := wire.NewReader(body)
	t := subtask.Task{Namespace: r.String(), Call: r.String()}
	count := r.Count()
	if count > protocol.MaxPostArguments {
		return frame.ErrInvalid
	}
	t.Encoded = make([][]byte, count)
	for i := range t.Encoded {
		// The frame leaves out an argument that equals the one of the previous post.
		if repeats := r.Bool(); !repeats {
			x.subtasks.posted[i] = r.Bytes()
		}
		t.Encoded[i] = x.subtasks.posted[i]
	}
	if r.Done() != nil {
		return frame.ErrInvalid
	}
	_, err := x.acceptMessage(&t, nil /* options */)
	return err
}
