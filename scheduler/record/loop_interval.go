package record

import (
	"slices"

	"farm/internal/work/kinds"
	"farm/scheduler/since"
)

// MaxStoreEvery is the greatest length of a store interval.
const MaxStoreEvery = 24 * 3600 * Second

// WorkingCopy tells a worker on which variables a task of a loop runs, or how another task shares
// it with loops.
type WorkingCopy struct {
	StoreInterval uint64  // 0 if the task starts from the committed items, and reports its changes
	Count         uint64  // tasks of the store interval that run in the namespace before this one
	Stores        bool    // the task runs no code, and reports the changes of the whole store interval
	Cell          *Submit // the part of the loop, if its rounds may repeat and the task runs in its group; do not change it
	Lent          []byte  // fields of an api.Work that a message gets from its step or loop, unless it has its own
	FallsBack     bool    // the loop heeds Complete.Undraftable
	IsDefault     bool    // only with FallsBack: no command has set its interval

	// A task that opens or reports a fast-path run runs no code. These fields have the number of
	// the fast-path run.
	OpensFastPath, ReportsFastPath uint64
	LastSuperstep                  uint64 // of the reported fast-path run
	Unheard                        bool   // the task's worker is in FastPathEnd.Unheard

	// If NonLoopSlots is not 0, a task outside a store interval starts only while fewer tasks
	// outside loops run. It also leaves StoreIntervalSlots to store intervals.
	NonLoopSlots, StoreIntervalSlots int
}

// StoreIntervalInfo describes the stores of a loop.
type StoreIntervalInfo struct {
	StoreEvery   int64  // the interval; 0 if all rounds are ordinary
	IsDefault    bool   // no command has set it
	StoredAt     int64  // log time at which Done has last grown; only with StoreEvery
	RunningRound uint64 // the newest that has begun; it falls after a loss
	Storing      bool

	Losses, LossesInRow uint64 // the second counts from the last store
	LastLoss            string
	FailedRound         uint64 // a task has failed in this round of a store interval, which was dropped; or 0
	CatchesUp           bool   // the loop repeats the rounds before FailedRound, and will fail afterwards
	StoresBecause       string // the reason why the last rounds were all stored, or empty
}

// KnowsFallbacks reports whether the release of a worker sets Complete.Undraftable, if the farm's
// level does.
func (w *Worker) KnowsFallbacks() bool {
	return w.Node != "" || slices.Contains(w.Has, kinds.LevelCapability(since.DefaultStoreIntervals))
}

// ActsOutside reports whether needs include a grant to change something outside the farm.
func ActsOutside(needs []string) bool {
	return kinds.MayWrite(needs) || slices.Contains(needs, kinds.Grant{Access: kinds.Network}.Capability())
}
