package scheduler

import (
	"fmt"
	"testing"

	"farm/internal/testutil/tier"
)

// TestKeysOfOneQueueLeaveRoom checks that the keys and unique keys of one queue block other queues
// only below the level QueueLimits.
func TestKeysOfOneQueueLeaveRoom(t *testing.T) {
	tier.Gate(t)
	s := mustLoad(plainRecords{})
	for i := range MaxKeys {
		s.Step(&Submit{ID: fmt.Sprint("t", i), Kind: Run, Options: &TaskOptions{Queue: "full", Key: fmt.Sprint(i)}})
	}
	s.uniqueKeys.held = MaxLive
	keyed := Submit{ID: "keyed", Options: &TaskOptions{Key: "k"}}
	unique := Submit{ID: "unique", Options: &TaskOptions{Unique: &UniqueKey{Key: "k", While: WhileQueued}}}
	submitted(t, s, keyed, Limit, "keys are in use, which")
	submitted(t, s, unique, Limit, "unique keys")

	s.Step(&RaiseLevel{Level: QueueLimits})
	submitted(t, s, keyed, OK, "")
	submitted(t, s, unique, OK, "")
	submitted(t, s, Submit{ID: "a", Options: &TaskOptions{Queue: "full", Key: "new"}}, Limit, "queue full")
	submitted(t, s, Submit{ID: "a", Options: &TaskOptions{Queue: "full", Key: "7"}}, OK, "")
	s.fillPlacement("other", MaxKeysTotal-s.placement.Keys(), true)
	submitted(t, s, Submit{ID: "b", Options: &TaskOptions{Key: "new"}}, Limit, fmt.Sprint(MaxKeysTotal))
}
