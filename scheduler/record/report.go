package record

import (
	"farm/internal/base/wire"
	"farm/internal/chunk"
	"farm/internal/work/resources"
	"farm/scheduler/since"
)

// Complete reports the end of an attempt. Step accepts it only from a current attempt: task,
// attempt, worker and incarnation must match, and in a namespace also the epoch and the version
// from which the attempt started. Otherwise the code is Stale.
type Complete struct {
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

// Known reports whether a worker may report the status at a feature level.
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
	b = c.appendExtension(b)
	if c.Condition != (Condition{}) {
		b = c.Condition.append(append(b, cmdConditioned))
	}
	b = appendLargeResult(appendCount(appendParts(b, c.Parts), c.InputsDone), c.LargeResult)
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
	b = c.Discarded.append(b, cmdDiscarded)
	if c.Files != nil {
		b = c.Files.AppendTo(append(b, cmdOutputFiles))
	}
	if c.Usage.Known() {
		b = c.Usage.Append(append(b, CmdUsed))
	}
	submits := len(c.Submits) > 0
	inParts := submits || c.Delta.HasChunks() // the encoding lists the items in chunks
	putOff := c.Status == Snoozed && c.Delta.Empty() && !submits
	switch {
	case putOff:
		b = append(b, cmdCompleteTo)
	case submits:
		b = append(b, CmdCompleteSubmits)
	case inParts:
		b = append(b, cmdCompleteIn)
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
	if inParts {
		b = c.Delta.appendParts(b)
	}
	b = wire.AppendBytes(b, c.Outcome)
	b = wire.AppendInt(b, c.Duration)
	if putOff {
		b = wire.AppendInt(b, c.Wait)
	}
	if submits {
		b = AppendSubmits(b, c.Submits)
	}
	return b
}

// readComplete reads a Complete of any type after its type byte.
func readComplete(t byte, r *wire.Reader) (*Complete, error) {
	if t == cmdBindings {
		return readBoundComplete(r)
	}
	removes := t == cmdRemoving
	if removes {
		t = r.Byte()
	}
	var until int64
	if t == cmdUntil {
		until, t = r.Int(), r.Byte()
		if until == 0 {
			return nil, wire.ErrCorrupt
		}
	}
	var named chunk.Hash
	if t == cmdNamedFiles {
		copy(named[:], r.Fixed(len(named)))
		t = r.Byte()
		if named == (chunk.Hash{}) {
			return nil, wire.ErrCorrupt
		}
	}
	var failed []uint32
	if t == cmdFailedInputs {
		failed, t = readFailedInputs(r), r.Byte()
		if len(failed) == 0 {
			return nil, wire.ErrCorrupt
		}
	}
	var discarded DiscardedFiles
	if t == cmdDiscarded {
		discarded, t = ReadDiscarded(r), r.Byte()
		if discarded == (DiscardedFiles{}) {
			return nil, wire.ErrCorrupt
		}
	}
	var files *chunk.Manifest
	if t == cmdOutputFiles {
		files = new(chunk.ReadManifest(r))
		t = r.Byte()
	}
	var usage AttemptUsage
	if t == CmdUsed {
		usage, t = readUsage(r), r.Byte()
		if !usage.Known() {
			return nil, wire.ErrCorrupt
		}
	}
	if t != CmdComplete && t != cmdCompleteIn && t != cmdCompleteTo && t != CmdCompleteSubmits {
		return nil, wire.ErrCorrupt
	}
	x := &Complete{Task: r.String(), Attempt: uint32(r.Uint()), Worker: r.String(), Incarnation: r.Uint(), Epoch: r.Uint(), BaseVersion: r.Uint(),
		Status: Status(r.Byte()), Cause: r.String(), Delta: readChange(r), Usage: usage, Files: files, FailedInputs: failed, Discarded: discarded,
		Named: named, Until: until, Removes: removes}
	if t == cmdCompleteIn || t == CmdCompleteSubmits {
		x.Delta.readParts(r)
	}
	x.Outcome, x.Duration = r.Bytes(), r.Int()
	if t == cmdCompleteTo {
		x.Wait = r.Int()
	}
	if t == CmdCompleteSubmits {
		var err error
		if x.Submits, err = ReadSubmits(r); err != nil {
			return nil, err
		}
	}
	return x, nil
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
	return wire.AppendBool(wire.AppendUint(append(b, prefix), d.Count), d.More)
}

// ReadDiscarded decodes the files without their prefix.
func ReadDiscarded(r *wire.Reader) DiscardedFiles { return DiscardedFiles{r.Uint(), r.Bool()} }

// Verdict is the scheduler's decision about the report of a current attempt.
type Verdict struct {
	Checked Result    // OK, or the reason why the report is refused
	Report  *Complete // the worker's report, or the permanent failure that replaces a refused one
	Parts   []Part    // the tasks that the worker proposes in place of a batch that does not succeed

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

// usedVersion is the mark before the format of a task or job record that has a usage.
const usedVersion = 33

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

func readUsage(r *wire.Reader) AttemptUsage { return AttemptUsage{r.Uint(), r.Uint()} }

// ReadRecordHead reads the owner and the usage before a task or job record, and the format of the
// record. used reports whether the record has a usage, which can be zero.
func ReadRecordHead(r *wire.Reader) (by string, u AttemptUsage, used bool, format byte) {
	by, format = ReadOwner(r)
	if format != usedVersion {
		return by, u, false, format
	}
	u = readUsage(r)
	return by, u, true, r.Byte()
}

// hasUsage reports whether the usage of any attempt is known.
func (t *Task) hasUsage() bool {
	for i := range t.Earlier {
		if t.Earlier[i].Usage.Known() {
			return true
		}
	}
	return t.Usage.Known()
}
