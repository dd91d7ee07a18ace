package record

import (
	"farm/internal/base/wire"
	"farm/internal/chunk"
	"farm/internal/work/resources"
	"farm/scheduler/since"
)

// A worker ends each attempt with a report, which is the command [Complete]. It carries the result,
// the changed variables, the files and the subtasks together, so that Step applies all of them or
// none. Step first reaches a [Verdict] on the report, and then carries it out.

// Complete reports the end of an attempt. Step accepts it only from a current attempt: task,
// attempt, worker and incarnation must match, and in a namespace also the epoch and the version
// from which the attempt started. Otherwise the code is Stale.
type Complete struct {
	// FoldedTo is the position after the last result that a fold task has taken besides its own, or 0.
	// See FoldPlan.
	FoldedTo uint64

	Task        string
	Attempt     uint32
	Status      Status
	Worker      string
	Incarnation uint64
	Epoch       uint64 // of the namespace; it changes with each placement on a worker
	BaseVersion uint64 // version of the namespace from which the attempt started
	Cause       string // short reason of a failure; the task keeps it
	Delta       Delta  // delta of the namespace; only with Success
	Outcome     []byte
	Duration    int64     // duration of the attempt in nanoseconds
	Wait        int64     // nanoseconds until the next attempt can start; only with Snoozed
	Submits     []*Submit // tasks that the attempt submits; only with Success
	// InputsDone is the number of the job's inputs that have a result. A failed attempt can have
	// some too. They count, and are folded, if the task does not run again.
	// For a fold task it is 1 if the task had results to fold.
	InputsDone uint64
	// FailedInputs has the indexes of the task's inputs that have failed while others have a
	// result. It needs the level JobRules.
	FailedInputs []uint32
	// LargeResult is the manifest of the result if the result is too large for Outcome. It
	// needs the level LargeResults.
	LargeResult *chunk.Manifest
	// Access has the reads and writes of a transaction, also those in its own namespace.
	Access *Access
	// Parts divide the task if the attempt does not succeed: each becomes a task with some of its
	// inputs.
	Parts []Part
	// Yield is nil unless the attempt has left inputs of its batch unstarted. It needs feature
	// level 9.
	Yield *Yield
	// Condition describes the wait of a Blocked attempt, and the use of channels. It needs the
	// level Conditions, unless it is zero.
	Condition Condition
	// Usage needs the level RecordedUsage, unless it is zero.
	Usage AttemptUsage
	// Files is the bundle of the files that the attempt has created. It needs the level
	// StatedKinds. It counts with Success, and from the level AccountedFiles also with a failure
	// that ends the task.
	Files *chunk.Manifest
	// DefaultSpace is not 0 if Files are kept only by default. It is the space for all such files,
	// in bytes.
	DefaultSpace uint64
	// Passed has the received files that belong to the product of a stage's task. It needs the level
	// PassedFiles.
	Passed []PassedFiles
	// Discarded needs the level AccountedFiles, unless it is zero.
	Discarded DiscardedFiles
	// Named is a hash of the states of the files that a command names, at the end of the attempt.
	// It replaces ReuseTerms.Named, and needs the level NamedFiles, unless it is zero.
	Named chunk.Hash
	// Until is the calendar time at which a Blocked transaction runs again without a change. It
	// needs the level WaitingHandlers, unless it is zero.
	Until int64
	// Removes lets a method that succeeds remove its namespace. It replaces Delta, and needs the
	// level Deployments.
	Removes bool
	// Timers has the changes of a method's named timers, in their order. Replies has the IDs of the
	// Submits that are replies. Both need feature level 8.
	Timers  []TimerChange
	Replies []string
	// VotesToStop asks the loop of a task that succeeds to end after this round. It needs feature
	// level 9.
	VotesToStop bool
	// StoreInterval and WorkingCopy name the uncommitted variables on which the task of a loop has
	// succeeded. They repeat WorkingCopy.StoreInterval and WorkingCopy.Count. They need feature
	// level 10, unless StoreInterval is 0.
	StoreInterval, WorkingCopy uint64
	// Shortage is empty unless the worker has too little memory for the store intervals of the
	// task's loop. The text tells the user the size, the limit and the setting. A shortage needs
	// feature level 11.
	Shortage string
	// Notes has the outcomes of a member's calls in the last superstep of a fast-path run, see
	// FastPathEnd.Unheard. It needs feature level 11, unless it is empty.
	Notes [][]byte
	// Oversized means with WorkingCopyLost that the report of a fast-path run would not fit into
	// the log. It needs feature level 11.
	Oversized bool
	// Undraftable means that the task has done, or could do, something that the uncommitted rounds
	// of a store interval cannot keep. There are three cases. Its code can wait or import
	// namespaces. It has saved a checkpoint. Or its namespace has sent messages to itself after its
	// removal on the fast path. It needs feature level 12.
	Undraftable bool
}

// OwnDelta returns the change that a report makes to the namespace of its task.
func (c *Complete) OwnDelta(task *Task) *Delta {
	if c.Access != nil { // a transaction reports all its changes there
		for i := range c.Access.Writes {
			if w := &c.Access.Writes[i]; w.Namespace == task.Namespace {
				return &w.Delta
			}
		}
	}
	return &c.Delta
}

// Status is the way in which an attempt ended.
type Status uint8

// The statuses of an attempt.
const (
	Success   Status = iota + 1
	Failure          // the task itself failed; it runs again if retries are left
	Permanent        // a failure that another attempt cannot change, such as source that does not compile
	Stopped          // stopped because the task is being cancelled

	// Snoozed means that the handler asked farm to run the task again later. The attempt does
	// not count. A task in a namespace cannot snooze, because the tasks behind it would have to
	// wait too.
	Snoozed Status = 30
	// Blocked means that a condition of the code was false. The task waits for a change of a
	// namespace, and then runs again.
	Blocked Status = 31
	// Incomplete means that the code could not start. Access.Reads names a namespace that the
	// task must import too, or one whose large values have been replaced.
	Incomplete Status = 32
	// Unfit means that the worker cannot start or store the task, and Disturbed that a passing
	// fault of the worker has ended the attempt. Neither uses a retry. Both need the level
	// SickWorkers.
	Unfit     Status = 33
	Disturbed Status = 34
	// Elsewhere means that the worker does not see the folder that the task needs.
	Elsewhere Status = 35
	// WorkingCopyLost means that the worker lacks the working copy on which the task must run. It
	// needs feature level 10.
	WorkingCopyLost Status = 36
)

// Known reports whether a worker may report the status at a feature level. It returns false for
// WorkingCopyLost, which package loops handles separately.
func (s Status) Known(level uint64) bool {
	switch {
	case s == Elsewhere:
		return level >= since.ClientFolders
	case s >= Success && s <= Stopped, s == Snoozed:
		return true
	case s == Blocked, s == Incomplete:
		return level >= since.Transactions
	}
	return level >= since.SickWorkers && s.Faulted()
}

// Faulted reports whether a status blames the worker.
func (s Status) Faulted() bool { return s == Unfit || s == Disturbed }

// AppendTo implements Command.
func (c *Complete) AppendTo(b []byte) []byte {
	b = c.appendPrefixes(b)
	hasSubmits := len(c.Submits) > 0
	listsChunks := hasSubmits || c.Delta.HasChunks() // CmdCompleteSubmits has that list even if it is empty
	isSnooze := c.Status == Snoozed && c.Delta.Empty() && !hasSubmits
	switch {
	case isSnooze:
		b = append(b, cmdCompleteSnoozed)
	case hasSubmits:
		b = append(b, CmdCompleteSubmits)
	case listsChunks:
		b = append(b, cmdCompleteChunked)
	default:
		b = append(b, CmdComplete)
	}
	b = wire.AppendString(b, c.Task)
	b = wire.AppendUint(b, uint64(c.Attempt))
	b = wire.AppendString(b, c.Worker)
	b = wire.AppendUint(b, c.Incarnation)
	b = wire.AppendUint(b, c.Epoch)
	b = wire.AppendUint(b, c.BaseVersion)
	b = append(b, byte(c.Status))
	b = wire.AppendString(b, c.Cause)
	b = c.Delta.append(b)
	if listsChunks {
		b = c.Delta.appendChunked(b)
	}
	b = wire.AppendBytes(b, c.Outcome)
	b = wire.AppendInt(b, c.Duration)
	if isSnooze {
		b = wire.AppendInt(b, c.Wait)
	}
	if hasSubmits {
		b = AppendSubmits(b, c.Submits)
	}
	return b
}

// appendPrefixes appends the optional fields that are set, each behind its prefix. The decoders
// rely on their order.
func (c *Complete) appendPrefixes(b []byte) []byte {
	b = c.appendExtension(b)
	if c.Condition != (Condition{}) {
		b = c.Condition.append(append(b, cmdConditioned))
	}
	b = appendParts(b, c.Parts)
	b = appendCount(b, c.InputsDone)
	b = appendLargeResult(b, c.LargeResult)
	if c.Access != nil {
		b = c.Access.AppendTo(append(b, cmdAccessed))
	}
	b = c.appendBindings(b)
	if c.Removes {
		b = append(b, cmdRemoving)
	}
	if c.Until != 0 {
		b = wire.AppendInt(append(b, cmdUntil), c.Until)
	}
	if c.Named != (chunk.Hash{}) {
		b = append(append(b, cmdNamedFiles), c.Named[:]...)
	}
	b = appendFailedInputs(b, c.FailedInputs)
	b = c.Discarded.append(b, cmdDiscardedFiles)
	if c.Files != nil {
		b = c.Files.AppendTo(append(b, cmdOutputFiles))
	}
	if c.Usage.Known() {
		b = c.Usage.Append(append(b, CmdUsed))
	}
	return b
}

// readComplete reads a Complete after its type byte, which can also be cmdBindings or a prefix that
// follows cmdBindings. The earlier prefixes have decoders of their own.
func readComplete(cmdType byte, r *wire.Reader) (*Complete, error) {
	if cmdType == cmdBindings {
		return readBoundComplete(r)
	}
	c := &Complete{}
	cmdType, err := c.readPrefixes(cmdType, r)
	if err != nil {
		return nil, err
	}
	if cmdType != CmdComplete && cmdType != cmdCompleteChunked && cmdType != cmdCompleteSnoozed && cmdType != CmdCompleteSubmits {
		return nil, wire.ErrCorrupt
	}
	c.Task, c.Attempt = r.String(), uint32(r.Uint())
	c.Worker, c.Incarnation = r.String(), r.Uint()
	c.Epoch, c.BaseVersion = r.Uint(), r.Uint()
	c.Status, c.Cause = Status(r.Byte()), r.String()
	c.Delta = readDelta(r)
	if cmdType == cmdCompleteChunked || cmdType == CmdCompleteSubmits {
		c.Delta.readChunked(r)
	}
	c.Outcome, c.Duration = r.Bytes(), r.Int()
	if cmdType == cmdCompleteSnoozed {
		c.Wait = r.Int()
	}
	if cmdType == CmdCompleteSubmits {
		if c.Submits, err = ReadSubmits(r); err != nil {
			return nil, err
		}
	}
	return c, nil
}

// readPrefixes reads the optional fields from cmdRemoving on, and returns the type byte that
// follows them. next is the byte that the caller has read. A zero value behind a prefix is corrupt,
// because appendPrefixes never writes one.
func (c *Complete) readPrefixes(next byte, r *wire.Reader) (cmdType byte, err error) {
	if next == cmdRemoving {
		c.Removes = true
		next = r.Byte()
	}
	if next == cmdUntil {
		c.Until = r.Int()
		if c.Until == 0 {
			return 0, wire.ErrCorrupt
		}
		next = r.Byte()
	}
	if next == cmdNamedFiles {
		copy(c.Named[:], r.Fixed(len(c.Named)))
		if c.Named == (chunk.Hash{}) {
			return 0, wire.ErrCorrupt
		}
		next = r.Byte()
	}
	if next == cmdFailedInputs {
		c.FailedInputs = readFailedInputs(r)
		if len(c.FailedInputs) == 0 {
			return 0, wire.ErrCorrupt
		}
		next = r.Byte()
	}
	if next == cmdDiscardedFiles {
		c.Discarded = ReadDiscarded(r)
		if c.Discarded == (DiscardedFiles{}) {
			return 0, wire.ErrCorrupt
		}
		next = r.Byte()
	}
	if next == cmdOutputFiles {
		c.Files = new(chunk.ReadManifest(r))
		next = r.Byte()
	}
	if next == CmdUsed {
		c.Usage = readUsage(r)
		if !c.Usage.Known() {
			return 0, wire.ErrCorrupt
		}
		next = r.Byte()
	}
	return next, nil
}

// decodeCompleteOfType reads the command behind a prefix that only a Complete can have.
func decodeCompleteOfType(r *wire.Reader, cmdType byte) (*Complete, error) {
	c, err := DecodeCommandOfType(r, cmdType)
	if err != nil {
		return nil, err
	}
	report, ok := c.(*Complete)
	if !ok {
		return nil, wire.ErrCorrupt
	}
	return report, nil
}

// appendFailedInputs appends Complete.FailedInputs behind its prefix, or nothing if it is empty.
func appendFailedInputs(b []byte, indexes []uint32) []byte {
	if len(indexes) == 0 {
		return b
	}
	b = wire.AppendUint(append(b, cmdFailedInputs), uint64(len(indexes)))
	for _, i := range indexes {
		b = wire.AppendUint(b, uint64(i))
	}
	return b
}

func readFailedInputs(r *wire.Reader) (indexes []uint32) {
	for range r.Count() {
		indexes = append(indexes, uint32(r.Uint()))
	}
	return indexes
}

// DiscardedFiles counts created files that the farm has not kept.
type DiscardedFiles struct {
	Count uint64
	More  bool // there are files whose number is unknown, such as those on a worker of an earlier release
}

// append encodes the files after a prefix. It appends nothing if there are none.
func (d DiscardedFiles) append(b []byte, prefix byte) []byte {
	if d == (DiscardedFiles{}) {
		return b
	}
	b = append(b, prefix)
	b = wire.AppendUint(b, d.Count)
	return wire.AppendBool(b, d.More)
}

// ReadDiscarded decodes the files without their prefix.
func ReadDiscarded(r *wire.Reader) DiscardedFiles {
	return DiscardedFiles{Count: r.Uint(), More: r.Bool()}
}

// Verdict is the scheduler's decision about the report of a current attempt.
type Verdict struct {
	Checked Result    // OK, or the reason why the report is refused
	Report  *Complete // the worker's report, or the permanent failure that replaces a refused one
	Parts   []Part    // the leader proposes these tasks in place of a batch that does not succeed

	Rerun    bool      // the attempt has no effect and uses no retry, so the task runs again
	RerunBy  string    // the namespace that is the reason, or "" if the task waits for a change
	Children []*Submit // the checked submissions of an attempt that succeeds
}

// Succeeds reports whether the changes, files and submissions of the attempt take effect.
func (v Verdict) Succeeds() bool { return v.Report.Status == Success && !v.Rerun }

// AttemptUsage is what an attempt has used, as its worker has measured it. A field is 0 if it is
// not known. The units are coarse, so that a small task needs few bytes.
type AttemptUsage struct {
	CPUMicros uint64 // processor time in microseconds
	PeakKiB   uint64 // peak memory
}

// The greatest usage that a worker can report for one attempt.
const (
	MaxCPUMicros = 100 * 365 * 24 * 3600 * 1_000_000 // 100 years, which fit into nanoseconds
	MaxPeakKiB   = resources.MaxMemory / resources.KiB
)

// Plausible returns the usage without the figures that are beyond their limits. They count as
// unknown, because the attempt itself may be correct.
func (u AttemptUsage) Plausible() AttemptUsage {
	if u.CPUMicros > MaxCPUMicros {
		u.CPUMicros = 0
	}
	if u.PeakKiB > MaxPeakKiB {
		u.PeakKiB = 0
	}
	return u
}

// Known reports whether the worker has measured anything.
func (u AttemptUsage) Known() bool { return u != AttemptUsage{} }

// Append appends the encoding of the usage.
func (u AttemptUsage) Append(b []byte) []byte {
	return wire.AppendUint(wire.AppendUint(b, u.CPUMicros), u.PeakKiB)
}

func readUsage(r *wire.Reader) AttemptUsage {
	return AttemptUsage{CPUMicros: r.Uint(), PeakKiB: r.Uint()}
}
