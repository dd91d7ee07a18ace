package tasks

import (
	"context"
	"encoding/json"
	"fmt"
	"reflect"

	"farm/internal/api"
	"farm/internal/work/kinds"
)

// Only one task at a time can hold a unique key, see Unique. That task is the owner of the key. The
// farm answers another submission with the key, a duplicate, with the owner.

// isDuplicate reports whether the farm has answered a submission with the task that holds its
// unique key.
func isDuplicate(msg *api.Submit, answerID string) bool {
	return msg.Unique != nil && answerID != msg.Id
}

// ownerIsGone reports whether the farm has answered a submission with only the ID of the task that
// holds its unique key. A task can hold a key for longer than the farm keeps it, and can have had
// the ID of the submission.
func ownerIsGone(msg *api.Submit, answer *api.Task) bool {
	return msg.Unique != nil && answer.GetState() == ""
}

// checkKeyOwner returns ErrConflict if the farm has answered a submission with a task of another
// handler.
func checkKeyOwner(msg *api.Submit, answer *api.Task) error {
	if !isDuplicate(msg, answer.GetId()) || ownerIsGone(msg, answer) {
		return nil
	}
	if text := kinds.OtherOwner(msg.Unique.Key, msg.Work.GetHandler(), answer.GetId(), kinds.HandlerIn(answer.GetNeeds())); text != "" {
		return fmt.Errorf("%w: %s", ErrConflict, text)
	}
	return nil
}

// checkInputOfOwner returns ErrConflict if the task that holds the unique key of t has another
// input than t.
func (c *Client) checkInputOfOwner(ctx context.Context, t *Task, owner string) error {
	in, err := c.TaskInput(ctx, owner)
	if err != nil {
		return err
	}
	if !sameJSON(in.Input, t.Input) {
		return fmt.Errorf("%w: task %s holds the unique key %q, and has another input; to accept its result, use Submit and Result",
			ErrConflict, owner, t.Unique.Key)
	}
	return nil
}

// sameJSON reports whether two JSON texts differ at most in spaces, escapes and the order of
// fields.
func sameJSON(a, b json.RawMessage) bool {
	return reflect.DeepEqual(decodeKeepingDigits(a), decodeKeepingDigits(b))
}

// markDuplicate sets Info.Duplicate in the result of a submission, and returns that result. It can
// be nil.
func markDuplicate(msg *api.Submit, i *Info) *Info {
	if i != nil {
		i.Duplicate = isDuplicate(msg, i.ID)
	}
	return i
}
