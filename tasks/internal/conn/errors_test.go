package conn

import (
	"testing"

	"farm/internal/api"
)

func TestAdviceOfReleasedNodesGetsItsWarning(t *testing.T) {
	const released = "task pay exists with different inputs: use another ID"
	const want = released + " only for new work, because the same work would then run twice"
	for _, message := range []string{released, want} {
		if got := ReplyError(&api.Error{Code: api.Code_CONFLICT, Message: message}); got.Error() != "conflict: "+want {
			t.Errorf("%q becomes %q", message, got)
		}
	}
}
