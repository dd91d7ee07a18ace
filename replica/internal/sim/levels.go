package sim

import (
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"farm/fsm"
	"farm/internal/work/kinds"
	"farm/scheduler/record"
)

// This file covers the upgrade from the last release. Each farm begins at the feature level of that
// release, and most farms rise to the newest level.

// doRaise raises the feature level to the newest one, and then gives the stored work its receipts.
const doRaise = "raise"

// opLevelOnly lets doRaise omit the receipts. A real farm is in that state only for a moment. It
// serves transcripts that depend on their exact timing, which any further call would change.
const opLevelOnly = "level-only"

// These are the names of the calls after whose answers the stored work gets receipts.
const (
	raiseCall = "raise"
	adoptCall = "adopt"
)

// addRaise lets most farms reach the newest feature level: some at the start, others under load,
// like farms whose last node was upgraded.
func (p *planner) addRaise() {
	rnd := p.separateRand(1)
	switch rnd.IntN(4) {
	case 0: // the farm stays at the level of the last release
	case 1, 2:
		p.add(Event{At: time.Duration(rnd.Int64N(int64(eventPeriod))), Do: doRaise})
	default:
		p.add(Event{Do: doRaise})
	}
}

// raise carries out an event doRaise. Unless that has opLevelOnly, backfillReceipts follows.
func (w *world) raise(e *Event) {
	name := raiseCall
	if e.Op == opLevelOnly {
		name += " " + opLevelOnly
	}
	w.callFarm(name, func() record.Command { return &record.RaiseLevel{Level: record.NewestLevel} })
}

// backfillReceipts proposes record.AdoptWork unless all work has its receipts. It is called again
// after the answer, so it does what a leader does in package membership.
func (w *world) backfillReceipts() {
	if _, forEarlierWork := w.checker.state.Ledgers().AreKept(); !forEarlierWork {
		w.callAgain(adoptCall, func() record.Command { return &record.AdoptWork{} })
	}
}

// raiseToFloor commits the entry after which a new farm serves. It sets record.FloorLevel, the
// level of the last release, or the newest level if the plan needs that.
func (w *world) raiseToFloor() {
	commands := []record.Command{&record.RaiseLevel{Level: record.FloorLevel}}
	// The level of the last release allows neither pipelines, nor the timers and requests in store
	// intervals for which plan.effects stands.
	if w.plan.effects || w.plan.pipelines {
		commands = append(commands, &record.RaiseLevel{Level: record.NewestLevel}, &record.AdoptWork{})
	}
	w.commitEntry(logEntry{term: 1, kind: raft.LogCommand, data: fsm.EncodeEntry(startTime, commands)})
}

// capabilities returns the sorted capabilities with which the worker registers. The third worker
// belongs to the last release.
func (w *worker) capabilities() []string {
	capabilities := slices.Clone(w.labels)
	if w.world.plan.objects || w.world.plan.steps {
		capabilities = []string{kinds.ArchCapability(arch), networkNeed, programNeed}
	}
	if w.world.plan.pipelines {
		capabilities = []string{commandNeed}
	}
	supported := uint64(record.NewestLevel)
	if w.id == "w3" {
		supported = record.FloorLevel
	}
	for level := uint64(kinds.FirstNeededLevel); level <= supported; level++ {
		capabilities = append(capabilities, kinds.LevelCapability(level))
	}
	slices.Sort(capabilities)
	return capabilities
}
