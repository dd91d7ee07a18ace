package record

import (
	"encoding/binary"
	"slices"
	"strings"

	"farm/internal/base/wire"
	"farm/scheduler/since"
)

// StepChange is the action of a ChangeStep.
type StepChange uint8

const (
	// SealStep ends the wait of a plain step for the parts that its client has not submitted.
	SealStep StepChange = iota + 1
	// StopStep lets a loop begin no further round until the next OpenStep.
	StopStep
	// UndoStep checks that all namespaces can be restored, and removes the waiting and failed
	// tasks. The client then restores each changed namespace with UndoBody.
	UndoStep
	// RemoveStep forgets a loop that does not run, with its waiting and failed tasks.
	RemoveStep
	// InterruptStep records that the client of a plain step is about to cancel its parts. The next
	// OpenStep lets them run again. It needs the level RestartedScripts.
	InterruptStep
	// SkipMessage lets a loop continue without a failed message, whose ID the command has. Unlike a
	// removal, it cannot come from a selection of tasks. It needs the level SkippedMessages.
	SkipMessage
	// CutRound is like StopStep, but also ends the present round. It needs the level CutRounds, see
	// loops/loop.go.
	CutRound
)

// ChangeStep changes a step. It needs feature level 9.
type ChangeStep struct {
	ID     string
	Change StepChange
}

// AppendTo implements Command.
func (c *ChangeStep) AppendTo(b []byte) []byte {
	return append(wire.AppendString(append(b, cmdChangeStep), c.ID), byte(c.Change))
}

// The history of a namespace cannot undo a step: twelve messages to one receiver make twelve
// versions, and it keeps ten. So a namespace has an undo log of the last steps that have changed
// it. For each step it saves the items as they were before that step first changed them. An undo
// takes the newest step off the undo log, and the step before becomes the newest.
//
// Any other change empties the undo log, because an undo would lose that work. A set, restore or
// removal even deletes the undo log's record, by which a repeated step knows that its effect is
// gone. The repair of a loop is the exception, see loops/step_undo.go.
const (
	UndoLogPrefix = "Sn/" // + namespace: the undo log
	SavedPrefix   = "Su/" // + namespace, "/", serial: the saved items by key, in the format of undo

	MaxUndoLogSteps = 8
)

// UndoBody returns the Body of a Restore task that takes back a step after UndoStep.
func UndoBody(step string) []byte { return wire.AppendString(RestoreBody(0), step) }

// UndoneStep returns the argument of UndoBody, or "" for any other task.
func (t *Task) UndoneStep(level uint64) string {
	if level < since.RecordedSteps || t.Kind != Restore {
		return ""
	}
	r := wire.NewReader(t.Body)
	if r.Uint() != 0 {
		return ""
	}
	return r.String()
}

type UndoLog struct {
	Namespace string
	Since     uint64        // Counters.Order at the creation of the record
	Steps     []UndoLogStep // the oldest first
}

type UndoLogStep struct {
	Serial   uint64 // for a repair outside all steps, the Order of its task
	Base     uint64 // version before the step
	InChunks uint64 // bytes of its saved values in chunks
	Complete bool   // false: the items were too large, and none are saved
	IsRepair bool
}

// Newest returns the last step of the undo log, or the zero value.
func (l *UndoLog) Newest() UndoLogStep {
	if len(l.Steps) == 0 {
		return UndoLogStep{}
	}
	return l.Steps[len(l.Steps)-1]
}

func (l *UndoLog) SavedKey(serial uint64) string {
	return string(binary.BigEndian.AppendUint64([]byte(SavedPrefix+l.Namespace+"/"), serial))
}

func HasItem(sorted []Item, key string) bool {
	_, found := slices.BinarySearchFunc(sorted, key, func(it Item, key string) int { return strings.Compare(it.Key, key) })
	return found
}

func (l *UndoLog) IsTooLong() bool {
	var inChunks uint64
	for _, x := range l.Steps {
		inChunks += x.InChunks
	}
	return len(l.Steps) > MaxUndoLogSteps || inChunks > MaxPastBytes
}

// BeforeRepairs returns the index of the newest entry that is no repair, or -1.
func (l *UndoLog) BeforeRepairs() int {
	at := len(l.Steps) - 1
	for at >= 0 && l.Steps[at].IsRepair {
		at--
	}
	return at
}

// AddRepair gives the repair by a task outside all steps an entry on the undo log. order is
// State.Order.
func (l *UndoLog) AddRepair(n *Namespace, t *Task, order uint64) {
	if t.Kind != Run {
		l.Since = order // for WasReset
	}
	l.Steps = append(l.Steps, UndoLogStep{Serial: t.Order, Base: n.Version, Complete: true, IsRepair: true})
}
