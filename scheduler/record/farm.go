package record

import "farm/internal/base/wire"

// SetShift corrects the calendar. It needs the level Calendar.
type SetShift struct{ Shift int64 } // nanoseconds from log time to calendar time

// AppendTo implements Command.
func (c *SetShift) AppendTo(b []byte) []byte {
	return wire.AppendInt(append(b, cmdSetShift), c.Shift)
}

// RedatingRange has the live tasks that a correction of the calendar has not reached yet. The zero
// value has none.
type RedatingRange struct {
	By           int64  // nanoseconds by which their dates must move
	Behind, UpTo uint64 // their Orders
}

func (r *RedatingRange) Contains(t *Task) bool { return r.Behind < t.Order && t.Order <= r.UpTo }

// Add joins a further correction to one that has reached no task yet.
func (r *RedatingRange) Add(by int64) {
	r.By += by
	if r.By == 0 {
		*r = RedatingRange{}
	}
}

// AwaitsDate reports whether the task waits for a calendar time that its client gave.
func (t *Task) AwaitsDate(now int64) bool {
	return t.Timing().At != 0 && t.NotBefore == t.Timing().At && t.NotBefore > now
}

// HasDateDeadline reports whether the deadline is a calendar time that the client gave. Any
// other deadline is counted from the submission.
func (t *Task) HasDateDeadline() bool { return t.Deadline() > 0 && t.Timing().Within == 0 }

// LogTime converts a calendar time that a client gave. The result is at least 1, because 0
// means that there is no time.
func (at Moment) LogTime(date int64) int64 { return max(date-at.shift(), 1) }

// shift returns the nanoseconds from log time to calendar time.
func (at Moment) shift() int64 { return at.Today - at.Now }

// Start identifies a start of a node. The zero value means that there was none.
type Start struct {
	Number uint64 `json:"number"` // one more than the number of the previous start
	Mark   string `json:"mark"`   // random, so that the next starts of two copies of a folder differ
}

// NodeStarted records a start of a node. The code is Stale if the data folder of the node is an
// outdated copy.
type NodeStarted struct {
	Node     string
	Instance string // instance of the data folder, as in the address of the member
	Last     Start  // newest start that the data folder knows as recorded
	New      Start
}

// AppendTo implements Command.
func (c *NodeStarted) AppendTo(b []byte) []byte {
	b = wire.AppendString(append(b, cmdNodeStarted), c.Node)
	b = wire.AppendString(b, c.Instance)
	return c.New.Append(c.Last.Append(b))
}

func readNodeStarted(r *wire.Reader) Command {
	return &NodeStarted{Node: r.String(), Instance: r.String(), Last: ReadStart(r), New: ReadStart(r)}
}

func (x Start) Append(b []byte) []byte {
	return wire.AppendString(wire.AppendUint(b, x.Number), x.Mark)
}

func ReadStart(r *wire.Reader) Start { return Start{r.Uint(), r.String()} }

// ConfirmBackup records that a client has stored a backup completely.
type ConfirmBackup struct {
	Taken int64 // calendar time of the backup
}

// AppendTo implements Command.
func (c *ConfirmBackup) AppendTo(b []byte) []byte {
	return wire.AppendInt(append(b, cmdConfirmBackup), c.Taken)
}

// SetFull sets or clears the reason why the farm takes no new work.
type SetFull struct {
	// Reason names the nodes without free space, their folders and the space that they have. It
	// is empty if there is enough space.
	Reason string
}

// MaxFullReason is the size of SetFull.Reason in bytes.
const MaxFullReason = 4 << 10

// AppendTo implements Command.
func (c *SetFull) AppendTo(b []byte) []byte {
	return wire.AppendString(append(b, cmdSetFull), c.Reason)
}

// EndPause ends the pause of a restored farm. It needs feature level 10.
type EndPause struct{}

// AppendTo implements Command.
func (c *EndPause) AppendTo(b []byte) []byte { return append(b, cmdEndPause) }

// CancelsInPortions reports whether later entries must cancel tasks of a job, or drop its results.
func (j *Job) CancelsInPortions(level uint64) bool {
	return j.Stop.SweepFrom != 0 || j.DropsResults(level)
}

const (
	// BackupKey is the key of the record with the date of the backup from which the farm was
	// created.
	BackupKey = "B"
	// EpochGap is added to the epoch of a restored farm, because the original farm has used further
	// epochs since the backup.
	EpochGap = 1 << 32
	// RestoredBy is the creator of the tokens that only lend their rights to restored work.
	RestoredBy = "restore"
)

// FarmRestore describes the new farm into which RestoreFarm turns the state of a backup.
type FarmRestore struct {
	Cluster     string
	Taken, Now  int64 // calendar times of the backup and of the restore
	FailRunning bool  // running tasks fail, instead of being queued again
	Paused      bool  // the new farm begins paused, see scheduler/farm.go; that of a paused farm always does
	// Skip returns the first time of a schedule after a calendar time, and the number of its times
	// from Schedule.Next until then.
	Skip func(x *Schedule, after int64) (next int64, missed uint64, err error)

	Member Member // the only node
	// Authority, if set, secures the farm anew, and Admin is the key of its only usable token.
	// Otherwise the farm keeps its authority and tokens, or stays open.
	Authority *Authority
	Admin     Fingerprint
}
