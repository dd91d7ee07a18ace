package record

import (
	"cmp"
	"encoding/binary"
	"strings"

	"farm/internal/base/wire"
	"farm/internal/work/source"
	"farm/scheduler/internal/heap"
	"farm/scheduler/internal/placement"
	"farm/scheduler/since"
)

// A step runs one task, its part, in each namespace of a group. The tasks that descend from these
// parts are its messages. A loop is a step that repeats, and any other step is a "plain" step.
// Package scheduler/internal/loops has their rules. This file has what a single task knows about
// its step, and the keys of the records that list such tasks.

// StepLink makes a task a part or a message of a step. The step of a live task is always open.
type StepLink struct {
	ID        string
	Serial    uint64 // number of the step; unlike ID, no later step has the same
	Superstep uint64 // 0 for a part, and one more than its sender's for a message
	// Sender is a position in the group. For a part, it is the position of its own namespace. For a
	// message, it is the position of the nearest ancestor that has run in the group.
	Sender uint64
	Sent   uint64 // Counters.Order when it joined the step; unlike the task's Order, it never changes
	// Rank is the first Order that the message has got in a namespace queue. Ranks follow the order
	// of the superstep. A part has 0.
	Rank   uint64
	Parent uint64 // the rank of the task that has sent it
	Phase  linkPhase
	InLoop bool

	createdFiles bool // a record lists it as a message with files

	GateIndex heap.Position // position in the heap of buffered messages; not stored
	// Dismissed means that the message leaves its step when it ends. The link ends in the same log
	// entry, so this is not stored.
	Dismissed bool
	// Void means that the task ends without a record: it has only reported a working copy for a
	// store, or its store interval was dropped.
	Void bool
}

// linkPhase is the progress of a live task on its way into a namespace queue.
type linkPhase byte

// The phases of a StepLink.
const (
	Arriving linkPhase = iota // it is new, or waits for its dependencies
	Buffered                  // its step holds it back until its turn
	Released                  // its step does not keep it from running
)

// Limits of steps.
const (
	MaxGroup     = 10_000 // namespaces of a step
	MaxOpenSteps = 100_000
	MaxOpenLoops = 1000 // running, failed and stopped loops
	MaxRounds    = 1_000_000_000
	// ClientGracePeriod is the time for which an idle step expects more from its client.
	ClientGracePeriod = 60 * Second
)

// Link returns nil unless the task, which can be nil, belongs to a step.
func (t *Task) Link() *StepLink {
	if t == nil || t.Options == nil {
		return nil
	}
	return t.Options.Step
}

// IsPart reports whether a task, which can be nil, is the part of a step.
func (t *Task) IsPart() bool { return t.Link() != nil && t.Link().Superstep == 0 }

// IsBuffered reports whether a task is a message that its step still buffers.
func (t *Task) IsBuffered() bool { return t.Link() != nil && t.Link().Phase == Buffered }

// IsVoid reports whether a task of a loop ends without a record.
func (t *Task) IsVoid() bool { return t.Link() != nil && t.Link().Void }

// IsOfOtherStep reports whether a task belongs to a step with another ID.
func (t *Task) IsOfOtherStep(id string) bool { return t.Link() != nil && t.Link().ID != id }

// IsDropped reports whether the farm has cancelled a task together with its lost store interval.
func (t *Task) IsDropped() bool { return t.State == Cancelled && t.IsVoid() }

// Tenant returns the loop of a task, under the number by which the placement keeps slots for it, or
// 0 if it has none. t can be nil.
func (t *Task) Tenant() placement.Loop {
	if link := t.Link(); link != nil && link.InLoop {
		return placement.Loop(link.Serial)
	}
	return 0
}

// hasFailedInStep reports whether a finished task leaves its step incomplete.
func (t *Task) hasFailedInStep() bool {
	hasFailed := t.State == Failed || t.State == Cancelled
	countsInStep := t.Link() != nil && !t.Link().Void
	// A failed request does not count if its reply gets the failure.
	return hasFailed && countsInStep && !t.Binding().Replied
}

// StallsLoop reports whether a loop waits for the repair of a finished task. Such a task stays.
func (t *Task) StallsLoop() bool { return t.hasFailedInStep() && t.Link().InLoop }

// IsSpentMessage reports whether a finished task is a message of a loop that no user will ask for.
// A message with a chosen ID is not spent, because that ID must stay taken.
func (t *Task) IsSpentMessage() bool {
	link := t.Link()
	if link == nil || !link.InLoop || t.IsPart() || t.hasFailedInStep() {
		return false
	}
	hasDerivedID := strings.Contains(t.ID, "/") // no chosen ID has a '/'
	return t.Job == "" && hasDerivedID && t.Timing().Keep <= MinKeep
}

// HasMissedPart reports whether a message has failed because the step's part in its namespace had
// not succeeded. Such a failure has the kind Dependency, although the task depends on no other.
func (t *Task) HasMissedPart() bool {
	return t.State == Failed && t.Failure().Kind == source.Dependency && len(t.Timing().After) == 0
}

// IsCutOff reports whether a live task must be cancelled when its loop gives up the present round
// (CutRound). The buffered messages wait for the repair, as after any failure.
func (t *Task) IsCutOff() bool { return !t.IsBuffered() && !t.Cancelling }

// SentUnordered reports whether a client's task outside a recorded step has sent a message to
// another namespace. If the task is a part of a step without a record, that message can overtake a
// part.
func (t *Task) SentUnordered() bool { return t.Options != nil && t.Options.SentUnordered }

// ResumedRequirements returns the requirements of a task that runs again because its step is
// resumed. given has the requirements of the resumption, and can be nil. A message keeps the
// resources that its sender has asked for, such as the only licence. But it loses the resources
// that the loop or an earlier resumption has lent it, which may be more than any worker has.
func (t *Task) ResumedRequirements(given *Requirements, level uint64) *Requirements {
	own := t.Sending().Requires
	// A message from below the level OrderedMessages has not recorded its own requirements. Only a
	// loop can have lent it any, so outside a loop they are all its own.
	if !t.Sending().KnowsSender() && !t.Link().InLoop {
		own = t.Options.Requires
	}
	if level < since.KeptResources || own == nil || given == nil {
		return cmp.Or(given, t.Options.Requires)
	}
	return own.atLeast(given)
}

// IsDeferredTask reports whether a task waits outside the namespace queues, because it would pass a
// buffered message, a round or a store.
func (t *Task) IsDeferredTask() bool { return t.Sending().Place != 0 }

// OrderedNamespaces returns the namespaces in which a task has its turn by the order of submission.
func (t *Task) OrderedNamespaces() (names []string) {
	if t.Namespace != "" {
		names = append(names, t.Namespace)
	}
	for _, im := range t.Options.Imports() {
		if im.Written {
			names = append(names, im.Name)
		}
	}
	return names
}

// FailuresOfStep begins the keys of the records with the IDs of a step's failed and cancelled
// tasks.
func FailuresOfStep(serial uint64) string {
	return string(binary.BigEndian.AppendUint64([]byte("gs/"), serial))
}

// StepFailureKey returns the key of the record for one failed task. sent is its StepLink.Sent.
func StepFailureKey(serial, sent uint64) string {
	return string(binary.BigEndian.AppendUint64([]byte(FailuresOfStep(serial)), sent))
}

// MarkCreatedFiles records whether a message has created files, even discarded ones. If so, the
// finished task is listed under FilesOfStep. The task must be a message within the group of a plain
// step, and must have just succeeded.
func (t *Task) MarkCreatedFiles(level uint64) {
	if level >= since.LentToMessages {
		t.Link().createdFiles = t.OutputFiles() != nil || len(ReadOutcome(t.Outcome).discarded) > 0
	}
}

// FilesOfStep begins the keys of the records that list a plain step's messages with files.
func FilesOfStep(serial uint64) string {
	return string(binary.BigEndian.AppendUint64([]byte("gf/"), serial))
}

// FilesOfReceiver is like FilesOfStep for the messages to one namespace.
func FilesOfReceiver(serial uint64, namespace string) string {
	return FilesOfStep(serial) + namespace + " "
}

// createdFilesKey returns the key of the record that lists a message with files.
func (t *Task) createdFilesKey() string {
	return string(binary.BigEndian.AppendUint64([]byte(FilesOfReceiver(t.Link().Serial, t.Namespace)), t.Order))
}

func (l *StepLink) append(b []byte) []byte {
	b = wire.AppendUint(wire.AppendString(b, l.ID), l.Serial)
	b = wire.AppendUint(b, l.Superstep)
	b = wire.AppendUint(b, l.Sender)
	b = wire.AppendUint(b, l.Sent)
	b = wire.AppendUint(wire.AppendUint(b, l.Rank), l.Parent)
	b = wire.AppendBool(append(b, byte(l.Phase)), l.InLoop)
	if l.createdFiles { // only from level 12 on
		b = wire.AppendBool(b, true)
	}
	return b
}

func readStepLink(r *wire.Reader) *StepLink {
	link := &StepLink{ID: r.String(), Serial: r.Uint(), Superstep: r.Uint(), Sender: r.Uint(), Sent: r.Uint(),
		Rank: r.Uint(), Parent: r.Uint(), Phase: linkPhase(r.Byte()), InLoop: r.Bool()}
	link.createdFiles = hasMore(r) && r.Bool()
	return link
}
