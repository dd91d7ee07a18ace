package attempts

import (
	"io"
	"time"

	"farm/internal/api"
	"farm/internal/chunk"
	"farm/internal/chunk/bundle"
	"farm/internal/work/superstep"
)

// Key identifies an attempt.
type Key struct {
	Task   string
	Number uint32
}

// Ref returns the key as messages contain it.
func (k Key) Ref() *api.AttemptRef { return &api.AttemptRef{Task: k.Task, Attempt: k.Number} }

func keyOf(r *api.AttemptRef) Key { return Key{Task: r.GetTask(), Number: r.GetAttempt()} }

// nameBytes returns the approximate size of the key in a message, in bytes.
func (k Key) nameBytes() int {
	const overhead = 12 // the number, the tags and the lengths
	return len(k.Task) + overhead
}

// Phase is the state of an attempt on its worker.
type Phase int

// States of an attempt.
const (
	Waiting  Phase = iota // until the earlier attempts of its namespace have run and a slot is free
	Running               // its execution has started
	Reported              // the report waits for the leader's answer
	Removed               // settled, returned, voided or discarded; the worker sends nothing more about it
)

// Attempt is an attempt that the leader assigned to the worker. The tracker changes it, except for
// the few fields that the agent or an executor sets.
type Attempt struct {
	Key
	Assign    *api.Assign
	Work      *api.Work        // nil if the worker cannot decode it
	JobSpec   *api.JobSpec     // program of its job; nil without a job, and for handlers
	Namespace *CachedNamespace // nil if the namespace is private
	Shared    *api.Shared      // namespaces of a transaction; nil for other attempts, and until its predecessor has ended
	State     Phase
	Arrived   time.Time
	Started   time.Time
	Base      uint64 // version of the namespace before the attempt; for a transaction, the sum of its versions

	Pooled      bool // it uses one of the slots that its deployment has for itself
	LacksMemory bool // the worker has refused it memory, so its task will probably start again
	// NeedsStores means that the code can wait, import namespaces or save checkpoints that must
	// last. Its loop must then store each round.
	NeedsStores bool
	HoldsUnits  bool // it is a read that has booked a counted resource; the agent sets this

	// OnFastPath means that the tracker has created the attempt for one superstep, and that the
	// leader does not know it. Nobody can watch its output. Its messages keep their arguments,
	// however large, because most never enter a report.
	OnFastPath bool
	// Further has the messages that wait behind Work on the fast path. The executor may deliver
	// some of them together with Work, in one exchange with its process. It takes them in order,
	// and sets FurtherBegun to the number that it has begun. It stops at a failure, so only the
	// last message that it has begun can have failed. Each message gets the whole timeout, and its
	// own limits.
	Further      []superstep.DirectMessage
	FurtherBegun int
	FurtherTask  func(i int) string // returns the ID that Further[i] would have as an attempt of its own

	execution         Execution // nil before the start
	pool              *Pool     // nil before the start, and unless it is Pooled
	lane              *lane     // nil before the start, and if it is Pooled
	isNonLoopTask     bool      // it belongs to no loop, and runs beside the slots that loops reserve
	nonLoopNamespace  string    // its key in lanes.nonLoopByNamespace
	report            Report
	undo              *ItemDelta // restores the namespace to Base; nil if nothing changed
	sequence          uint64     // orders the attempts by their arrival, and after that by their report
	inStep            bool       // its task belongs to a step; this stays when Finish clears Assign
	urgent            bool       // the report does not wait for others
	sent              bool       // the report was sent on this stream
	uploaded          bool       // the cluster has the chunks
	uploadQueued      bool       // the chunks are being uploaded, or wait for it
	stopRequested     bool       // the leader has asked to stop it
	hasSentCheckpoint bool       // it has sent a checkpoint
	standsInForCall   bool       // it waits, but counts as started because calls of its fast-path run execute

	localCheckpoint *api.CheckpointRequest // the last checkpoint of a call on the fast path

	readCopy *readCopy // nil unless it is a read
	abandonment

	storeIntervalPlace
	loopHasIntervals bool  // its loop has store intervals, although the attempt can be an ordinary one
	storeBytes       int64 // bytes that it has reserved to pass its variables through the worker
	// Lender is set for a read during which the calls of its object wait. It is the namespace of
	// these calls, whose decoded fields the read can then use.
	Lender *CachedNamespace

	queuedAt time.Time // time from which an attempt without a namespace has waited for a slot

	// These fields are for a series, which is a chain of transactions (series.go).
	follower        *Attempt // transaction that waits for this attempt, and starts with its namespaces
	readsOldVersion bool     // it reads an earlier version of its namespaces, so it is in no series
	// waitsForCommit means that the report has an upload. The follower then waits for the leader's
	// answer, because its report must not overtake this one, and it gets large values from the
	// farm.
	waitsForCommit bool
}

// Execution is a running attempt, as the worker executes it.
type Execution interface {
	// Cancel stops the attempt because its task was cancelled. The worker reports its end.
	Cancel()
	// Discard stops the attempt because the leader does not expect a report.
	Discard()
}

// Report is the end of an attempt.
type Report struct {
	*api.Complete
	Changes ItemDelta     // changes of the namespace, if the attempt succeeded
	Chunks  []chunk.Chunk // chunks to which the report refers; the worker uploads them before the report
	// Files is the bundle of the created files, or nil. The worker uploads it before the report,
	// and then sets Complete.Files. It must stay readable until Release.
	Files   *io.SectionReader
	Release func() // called when the report is no longer needed; can be nil

	FileEntries []bundle.Entry // of Files; only in a step

	// In a store interval, an executor with processes names the process in which a successful
	// attempt has run. Kept means that this process has not encoded the changes, which needs
	// Attempt.MayKeep.
	Process Process
	Kept    bool
	Held    int64 // with Kept: the memory that the process has measured for the namespace, in bytes
	// Resident, with Kept, is the growth of the process since its start, in bytes. It includes
	// garbage.
	Resident int64
	Fresh    int64 // with Kept: the private memory of that process at its start, in bytes

	inherited  []chunk.Chunk // further chunks, which earlier versions have; they are uploaded only if the farm misses any
	itemChunks int           // number of Chunks at the end that SetChanges has added
}

func (r *Report) release() {
	if r.Release != nil {
		r.Release()
	}
	r.Release, r.Chunks, r.Files = nil, nil, nil
	r.inherited = nil
}
