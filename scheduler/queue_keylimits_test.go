package scheduler

import (
	"fmt"
	"testing"

	"farm/internal/testutil/tier"
	"farm/scheduler/record"
	"farm/scheduler/since"
)

// TestKeysOfOneQueueLeaveRoom checks that the keys and unique keys of one queue block other queues
// only below the level QueueLimits.
func TestKeysOfOneQueueLeaveRoom(t *testing.T) {
	tier.Gate(t)
	s := mustLoad(plainRecords{})
	for i := range record.MaxKeys {
		s.Step(&record.Submit{ID: fmt.Sprint("t", i), Kind: record.Run, Options: &record.TaskOptions{Queue: "full", Key: fmt.Sprint(i)}})
	}
	setHeldKeys(s, record.MaxLive)
	keyed := record.Submit{ID: "keyed", Options: &record.TaskOptions{Key: "k"}}
	unique := record.Submit{ID: "unique", Options: &record.TaskOptions{Unique: &record.UniqueKey{Key: "k", While: record.WhileQueued}}}
	submitted(t, s, keyed, record.Limit, "keys are in use, which")
	submitted(t, s, unique, record.Limit, "unique keys")

	s.Step(&record.RaiseLevel{Level: since.QueueLimits})
	submitted(t, s, keyed, record.OK, "")
	submitted(t, s, unique, record.OK, "")
	submitted(t, s, record.Submit{ID: "a", Options: &record.TaskOptions{Queue: "full", Key: "new"}}, record.Limit, "queue full")
	submitted(t, s, record.Submit{ID: "a", Options: &record.TaskOptions{Queue: "full", Key: "7"}}, record.OK, "")
	s.fillPlacement("other", record.MaxKeysTotal-s.placement.Keys(), true)
	submitted(t, s, record.Submit{ID: "b", Options: &record.TaskOptions{Key: "new"}}, record.Limit, fmt.Sprint(record.MaxKeysTotal))
}
