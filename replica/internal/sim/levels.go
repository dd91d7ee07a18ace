package sim

import (
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"farm/fsm"
	"farm/internal/work/kinds"
	"farm/scheduler/record"
)

// This file covers upgrades. Each farm begins at the feature level of the last release, and most
// farms rise to the newest level. Some begin without receipts, which stands for the data of release
// 0.11 and earlier. A leader of release 0.12 then adopts their work under load, so
// stored logs can have such histories.

// doRaise raises the feature level to the newest one, and then gives the stored work its receipts
// if it lacks them.
const doRaise = "raise"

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
		p.plan.lacksReceipts = rnd.IntN(3) > 0
	default:
		p.add(Event{Do: doRaise})
	}
}

// raise carries out an event doRaise. backfillReceipts follows its answer.
func (w *world) raise() {
	w.callFarm(raiseCall, func() record.Command { return &record.RaiseLevel{Level: record.NewestLevel} })
}

// backfillReceipts proposes record.AdoptWork unless all work has its receipts. It is called again
// after the answer, so it does what a leader does in package membership.
func (w *world) backfillReceipts() {
	if _, forEarlierWork := w.checker.state.Ledgers().AreKept(); !forEarlierWork {
		w.callAgain(adoptCall, func() record.Command { return &record.AdoptWork{} })
	}
}

// raiseToFloor commits the entry after which a new farm serves at the level of the last release.
func (w *world) raiseToFloor() {
	commands := []record.Command{&record.RaiseLevel{Level: record.FloorLevel}}
	if !w.plan.lacksReceipts {
		commands = append(commands, &record.AdoptWork{})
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
