package record

import "farm/internal/base/wire"

// A task can have a unique key, so that the same work is not submitted twice. While the task holds
// the key, a further submission with that key creates no task.

// UniqueKey is the unique key of a task. If another task holds the key, a Submit gets the code
// Duplicate, and Detail is the ID of that task.
type UniqueKey struct {
	Key    string
	While  While
	Period int64 // nanoseconds; only with WhilePeriod
}

// While is the time for which a task holds its unique key.
type While uint8

// The times for which a task can hold its unique key.
const (
	WhileQueued  While = iota + 1 // until the first attempt is assigned or the task is final
	WhileRunning                  // until the task is final
	WhilePeriod                   // for a period from its submission, even if it ends earlier
)

// Limits of unique keys.
const (
	MaxUniques   = 1_000_000                // unique keys that tasks hold; MaxLiveTotal from the level QueueLimits on
	MaxUniqueFor = 366 * 24 * 3600 * Second // longest period for which a task can hold a key
	// MaxExpiredKeys is the number of expired keys that one log entry removes.
	MaxExpiredKeys = 64
)

// UniqueOrNil returns the unique key in the options, or nil.
func (o *TaskOptions) UniqueOrNil() *UniqueKey {
	if o == nil {
		return nil
	}
	return o.Unique
}

func (u *UniqueKey) allowed() Result {
	isKnownWhile := u.While >= WhileQueued && u.While <= WhilePeriod
	needsPeriod, hasPeriod := u.While == WhilePeriod, u.Period > 0
	switch {
	case len(u.Key) == 0 || len(u.Key) > MaxKeyBytes:
		return Refuse(Invalid, "a unique key has 1 to %d bytes", MaxKeyBytes)
	case !isKnownWhile || needsPeriod != hasPeriod || u.Period > MaxUniqueFor:
		return Refuse(Invalid, "a unique key is held while the task is queued, while it is queued or running, or for up to 366 days")
	}
	return Result{Code: OK}
}

func (u *UniqueKey) append(b []byte) []byte {
	b = append(wire.AppendString(b, u.Key), byte(u.While))
	return wire.AppendInt(b, u.Period)
}

func readUnique(r *wire.Reader) *UniqueKey {
	return &UniqueKey{Key: r.String(), While: While(r.Byte()), Period: r.Int()}
}

// AddDuplicate records that a submission of the task has created no subtask, because the task with
// the ID owner held its unique key.
func (o *TaskOptions) AddDuplicate(subtask, owner string) {
	o.Remarks = o.Remarks.withDuplicates(append(o.Remarks.Get().Duplicates, subtask, owner))
}

// DuplicateSubtasks returns the task's submissions that created no task because of their unique
// key. It maps the ID of each to the ID of the task that held the key.
func (t *Task) DuplicateSubtasks() map[string]string {
	if t.Options == nil || t.Options.Remarks.Get().Duplicates == nil {
		return nil
	}
	pairs := t.Options.Remarks.Duplicates
	owners := map[string]string{}
	for i := 0; i+1 < len(pairs); i += 2 {
		subtask, owner := pairs[i], pairs[i+1]
		owners[subtask] = owner
	}
	return owners
}
