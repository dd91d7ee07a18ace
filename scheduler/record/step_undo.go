package record

import (
	"encoding/binary"

	"farm/internal/base/wire"
	"farm/scheduler/since"
)

// The history of a namespace cannot undo a step: twelve messages to one receiver make twelve
// versions, and it keeps ten. So a namespace has an undo log of the last steps that have changed
// it. For each step it saves the items as they were before that step first changed them. An undo
// takes the newest step off the undo log, and the step before becomes the newest.
//
// Any other change empties the undo log, because an undo would lose that work. A set, restore or
// removal even deletes the undo log's record. From the missing record, a repeated step knows that
// its effect is gone. The exception is a repair, which is a cell or set with which a user changes
// the namespace of a failed loop. It is undone with that loop.

// UndoLog lists the last steps that have changed a namespace.
type UndoLog struct {
	Namespace string
	Since     uint64        // Counters.Order at the creation of the record
	Steps     []UndoLogStep // the oldest first
}

// UndoLogStep is one entry of an UndoLog.
type UndoLogStep struct {
	Serial   uint64 // StepLink.Serial of the step; for a repair outside all steps, the Order of its task
	Base     uint64 // version before the step
	InChunks uint64 // bytes of its saved values in chunks
	Complete bool   // false: the items were too large, and none are saved
	IsRepair bool
}

// The records of undo logs, and their greatest length.
const (
	UndoLogPrefix = "Sn/" // the namespace follows; the record is its undo log
	// SavedPrefix is followed by the namespace, "/" and the serial. The record has the saved items
	// by key, encoded like the undo record of a version.
	SavedPrefix = "Su/"

	MaxUndoLogSteps = 8
)

// UndoBody returns the Body of a Restore task that takes back a step after UndoStep.
func UndoBody(step string) []byte { return wire.AppendString(RestoreBody(undoVersion), step) }

// undoVersion marks a Restore task as an undo. No ordinary restore names this version.
const undoVersion = 0

// UndoneStep returns the ID of the step that a Restore task takes back, or "" for any other task.
func (t *Task) UndoneStep(level uint64) string {
	if level < since.RecordedSteps || t.Kind != Restore {
		return ""
	}
	r := wire.NewReader(t.Body)
	if r.Uint() != undoVersion {
		return ""
	}
	return r.String()
}

// Newest returns the last step of the undo log, or the zero value.
func (l *UndoLog) Newest() UndoLogStep {
	if len(l.Steps) == 0 {
		return UndoLogStep{}
	}
	return l.Steps[len(l.Steps)-1]
}

// SavedKey returns the key of the items that the log has saved for a step.
func (l *UndoLog) SavedKey(serial uint64) string {
	return string(binary.BigEndian.AppendUint64([]byte(SavedPrefix+l.Namespace+"/"), serial))
}

// IsTooLong reports whether the oldest entry must go.
func (l *UndoLog) IsTooLong() bool {
	var inChunks uint64
	for _, step := range l.Steps {
		inChunks += step.InChunks
	}
	return len(l.Steps) > MaxUndoLogSteps || inChunks > MaxPastBytes
}

// BeforeRepairs returns the index of the newest entry that is no repair, or -1.
func (l *UndoLog) BeforeRepairs() int {
	i := len(l.Steps) - 1
	for i >= 0 && l.Steps[i].IsRepair {
		i--
	}
	return i
}

// AddRepair gives the repair by a task outside all steps an entry on the undo log. order is
// Counters.Order.
func (l *UndoLog) AddRepair(ns *Namespace, task *Task, order uint64) {
	if task.Kind != Run {
		l.Since = order // a set, restore or removal; loops.WasReset finds it by Since
	}
	l.Steps = append(l.Steps, UndoLogStep{Serial: task.Order, Base: ns.Version, Complete: true, IsRepair: true})
}
