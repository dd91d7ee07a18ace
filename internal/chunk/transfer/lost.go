package transfer

import (
	"errors"
	"fmt"

	"farm/internal/api"
	"farm/internal/chunk"
)

// LostRemedy tells a user what to do about lost chunks.
const LostRemedy = "set the variable or run the job again, or restore a backup"

// Lost returns the error for a chunk that the replicated state lists, but that no node has on its
// disk.
func Lost(h chunk.Hash) error {
	message := fmt.Sprintf(`no node has an intact copy of chunk %x: %s; "farm status" names the jobs and namespaces with lost data`, h[:6], LostRemedy)
	return &RefusedError{&api.Error{Code: api.Code_DATA_LOST, Message: message}}
}

// IsLost reports whether err wraps a result of Lost. Waiting does not help after such an error.
func IsLost(err error) bool {
	r, ok := errors.AsType[*RefusedError](err)
	return ok && r.Err.GetCode() == api.Code_DATA_LOST
}
