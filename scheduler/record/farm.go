package record

import "farm/internal/base/wire"

// This file has the commands that concern the farm as a whole: its clock, its nodes, its disks, and
// its backups.

// Tick only advances the clock of the state.
type Tick struct{}

// AppendTo implements Command.
func (c *Tick) AppendTo(b []byte) []byte { return append(b, cmdTick) }

// FoundCluster sets the ID of a new cluster.
type FoundCluster struct{ Cluster string }

// AppendTo implements Command.
func (c *FoundCluster) AppendTo(b []byte) []byte {
	return wire.AppendString(append(b, cmdFoundCluster), c.Cluster)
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

// Start identifies a start of a node. The zero value means that there was none.
type Start struct {
	Number uint64 `json:"number"` // one more than the number of the previous start
	Mark   string `json:"mark"`   // random, so that the next starts of two copies of a folder differ
}

// Append appends the encoding of the start.
func (s Start) Append(b []byte) []byte {
	return wire.AppendString(wire.AppendUint(b, s.Number), s.Mark)
}

// ReadStart reads the result of [Start.Append].
func ReadStart(r *wire.Reader) Start { return Start{Number: r.Uint(), Mark: r.String()} }

// SetFull sets or clears the reason why the farm takes no new work.
type SetFull struct {
	// Reason names the nodes without free space, their folders and the space that they have. It
	// is empty if there is enough space.
	Reason string
}

// MaxFullReason is the greatest size of SetFull.Reason in bytes.
const MaxFullReason = 4 << 10

// AppendTo implements Command.
func (c *SetFull) AppendTo(b []byte) []byte {
	return wire.AppendString(append(b, cmdSetFull), c.Reason)
}

// ConfirmBackup records that a client has stored a backup completely.
type ConfirmBackup struct {
	Taken int64 // calendar time of the backup
}

// AppendTo implements Command.
func (c *ConfirmBackup) AppendTo(b []byte) []byte {
	return wire.AppendInt(append(b, cmdConfirmBackup), c.Taken)
}

// FarmRestore describes the new farm into which State.RestoreFarm turns the state of a backup.
type FarmRestore struct {
	Cluster     string
	Taken, Now  int64 // calendar times of the backup and of the restore
	FailRunning bool  // running tasks fail, instead of being queued again
	// Paused makes the new farm begin paused. The backup of a paused farm always gives a paused
	// farm.
	Paused bool
	// Skip lets a schedule skip the times between the backup and the restore. It returns the first
	// time of the schedule after a calendar time, and the number of its times from Schedule.Next
	// until then.
	Skip func(schedule *Schedule, after int64) (next int64, missed uint64, err error)

	Member Member // the only node
	// Authority, if set, secures the farm anew, and Admin is the key of its only usable token.
	// Otherwise the farm keeps its authority and tokens, or stays open.
	Authority *Authority
	Admin     Fingerprint
}

const (
	// BackupKey is the key of the record with the date of the backup from which the farm was
	// created.
	BackupKey = "B"
	// EpochGap is added to Counters.Epoch of a restored farm, because the original farm has used
	// further epochs since the backup. An epoch numbers one placement of a namespace on a worker.
	EpochGap = 1 << 32
	// RestoredBy is the creator of the tokens that only lend their rights to restored work.
	RestoredBy = "restore"
)

// EndPause ends the pause of a restored farm. It needs feature level 10.
type EndPause struct{}

// AppendTo implements Command.
func (c *EndPause) AppendTo(b []byte) []byte { return append(b, cmdEndPause) }
