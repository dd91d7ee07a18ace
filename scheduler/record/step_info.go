package record

// The types in this file are answers to queries about steps and loops.

// StepInfo describes a step or loop. A step runs one task, its part, in each namespace of a group,
// and a loop repeats that in rounds. The caller must not change the lists.
type StepInfo struct {
	ID            string
	Group         []string
	Task          *Submit // the part of a loop
	Began, Active int64   // log times of its beginning and of its last event
	Cells         int     // live parts
	Messages      int     // live messages
	Undone        bool    // its ID cannot run again
	Removed, Kept uint64  // waiting and failed messages that an undo has removed, or has kept

	// These fields describe a loop.
	State        TaskState // Running, Succeeded, Failed, or Cancelled if it is stopped or undone
	Rounds, Done uint64    // the rounds that were asked for, and the complete ones
	Stopping     bool      // a user has stopped it
	Agreed       bool      // all namespaces have voted to stop
	Cutting      bool      // it gives up its present round
	RoundTime    int64     // duration of its recent rounds; 0 if it is unknown
	Failures     uint64    // failed and cancelled tasks
	Refusal      string    // the reason why its next part cannot be created, or empty
	Blocked      string    // the reason why its round cannot end although nothing has failed, or empty
	Steerable    bool      // it runs, and other work in its group waits for the end of a round
	StoreIntervalInfo
}

// StoreIntervalInfo describes the stores of a loop. A store commits the changes of all rounds since
// the last store. These rounds form a store interval, and a loss makes the loop repeat them.
type StoreIntervalInfo struct {
	StoreEvery   int64  // the interval; 0 if each task commits its own changes
	IsDefault    bool   // no command has set it
	StoredAt     int64  // log time at which Done has last grown; only with StoreEvery
	RunningRound uint64 // the newest that has begun; it falls after a loss
	Storing      bool   // a store has begun

	Losses, LossesInRow uint64 // lost intervals: all, and those since the last store
	LastLoss            string // the cause of the newest loss
	FailedRound         uint64 // a task has failed in this round of a store interval, which was dropped; or 0
	CatchesUp           bool   // the loop repeats the rounds before FailedRound, and will fail afterwards
	StoresBecause       string // the reason why the last rounds were all stored, or empty
}

// StepDetails adds the facts about single namespaces and tasks. The numbers are positions in the
// group.
type StepDetails struct {
	StepInfo
	CellIDs   []string // of the parts; in a loop, of the newest round
	Succeeded []int    // the part of a plain step has succeeded
	Overtaken []int    // a message has succeeded before the part
	Changed   []int    // an undo must restore the namespace
	Obstacles []string // by position: the reason against an undo, or empty
	Failed    []*Task  // the first failed and cancelled tasks; at most one of a plain step
	Repaired  bool     // an undo of the loop takes back its repairs too
	RanAt     int64    // log time of its receipt in the first namespace, or 0
}

// LoopCounts has the rounds and messages that loops have run, including those of lost store
// intervals.
type LoopCounts struct {
	Rounds, Messages                 uint64 // as tasks
	FastPathRounds, FastPathMessages uint64
}
