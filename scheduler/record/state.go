package record

import (
	"fmt"

	"farm/internal/base/wire"
	"farm/internal/work/names"
	"farm/scheduler/since"
)

// This file has what concerns the state as a whole: its store, its counters, its limits and its
// feature level.

// Records is the durable part of the state: an ordered map. Neither side changes a value after
// passing it. Implementations need not be safe for concurrent use.
type Records interface {
	Get(key string) []byte // nil if the key is absent
	Put(key string, value []byte)
	Delete(key string) // does nothing if the key is absent
	// Scan calls fn in ascending order for the keys that begin with prefix and are not below
	// from, until fn returns false.
	Scan(prefix, from string, fn func(key string, value []byte) bool)
}

// RecordVersion is the basic format of each record, stored in its first byte.
const RecordVersion = 1

// VersionError is the error for data whose format or type this build does not know.
type VersionError struct {
	What      string
	Got, Want byte // Want is the newest known format
}

// Error implements error.
func (e *VersionError) Error() string {
	return fmt.Sprintf("%s has format %d, this farm knows up to %d: it was written by a newer farm", e.What, e.Got, e.Want)
}

// Counters has the numbers of the whole farm that components and nodes read. They are part of the
// record "m".
type Counters struct {
	Level uint64 // feature level; only RaiseLevel changes it
	Clock int64  // log time in unix nanoseconds; it never runs backwards
	Shift int64  // nanoseconds from log time to calendar time
	Order uint64 // last number in the order of tasks, which also orders steps and turns
	Epoch uint64 // last epoch; a namespace gets a new one each time that it is placed on a worker
}

// Moment has the facts about the whole farm that a rule of a component or record needs besides its
// own data: above all the feature level and the time.
type Moment struct {
	Level   uint64
	Now     int64 // log time
	Today   int64 // calendar time
	Cluster string
	Paused  bool // the farm is paused after a restore, and nothing expires
}

// Limits of the state. Step refuses a command that exceeds one with the code Limit. It never
// removes accepted work because of a limit.
const (
	MaxLive = 1_000_000 // tasks of one queue that are not final
	// MaxLiveTotal is for the tasks of all queues that are not final, including those that need no
	// worker.
	MaxLiveTotal      = 1_250_000
	MaxNamespaceQueue = 100_000   // tasks of one namespace that are not final
	MaxNamespaces     = 1_000_000 // namespaces; see NamespaceLimit
	MaxItems          = 100_000   // items of one namespace
	MaxItemKey        = 512       // bytes of an item's key
	MaxChangeBytes    = 1 << 20   // bytes of the keys and values that one task puts, without values in chunks
	MaxNamespaceBytes = 1 << 30   // bytes of the keys and values of a namespace, without its history
	MaxWholeBytes     = 32 << 20  // bytes of the keys and values of a namespace that are not in chunks
	MaxWorkers        = 6_000     // workers at the same time, from the level ManyWorkers on
	MaxSlots          = 4_096     // slots of one worker
	MaxJobs           = 10_000    // open jobs
	MaxFinished       = 1_000_000 // finished tasks and jobs of one retention class
	MaxFinishedBytes  = 4 << 30   // bytes of their records and large results
	Retention         = 7 * 24 * 3600 * Second
	MaxDelay          = 366 * 24 * 3600 * Second // longest wait of a snoozed or blocked task
	Second            = int64(1e9)
)

// FirstMaxNamespaces is the limit of namespaces in a farm that does not count their memory.
const FirstMaxNamespaces = 100_000

// NamespaceLimit returns the greatest number of namespaces at a feature level.
func NamespaceLimit(level uint64) int {
	if level < since.CountedMemory {
		return FirstMaxNamespaces
	}
	return MaxNamespaces
}

// ValidName reports whether s is a valid name of a namespace, queue or worker: 1 to
// MaxIDBytes letters, digits, '.', '_' and '-', beginning with a letter, digit or '_'.
func ValidName(s string) bool { return names.Name.Valid(s) }

// ValidID reports whether a user can give a task or job this ID.
func ValidID(id string, level uint64) bool {
	if level < since.WideIDs {
		return ValidName(id)
	}
	return names.ID.Valid(id)
}

// The range of feature levels. Package since explains them, and lists the rules of each level.
const (
	// FirstLevel is the level of a new state. It has all rules of release 0.1.
	FirstLevel = 1
	// FloorLevel is the level of the last release, and the lowest at which a farm serves.
	FloorLevel = 12
	// NewestLevel is the highest level that this build supports. No release has it yet.
	NewestLevel = 13
)

// RaiseLevel raises the feature level.
type RaiseLevel struct{ Level uint64 }

// AppendTo implements Command.
func (c *RaiseLevel) AppendTo(b []byte) []byte {
	return wire.AppendUint(append(b, cmdRaiseLevel), c.Level)
}

// readRaiseLevel returns a *VersionError for a level that this build does not support, because
// the build could not compute the same state as the other replicas.
func readRaiseLevel(r *wire.Reader) (Command, error) {
	c := &RaiseLevel{Level: r.Uint()}
	if r.Err() == nil && c.Level > NewestLevel {
		return nil, LevelError(c.Level)
	}
	return c, r.Err()
}

// LevelError is the error for a state or log of a level that this build does not support.
func LevelError(level uint64) *VersionError {
	return &VersionError{What: "the farm's feature level", Got: clampToByte(level), Want: NewestLevel}
}
