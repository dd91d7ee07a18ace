package sim

import (
	"math/rand/v2"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"farm/fsm"
	"farm/internal/work/kinds"
	"farm/scheduler/record"
)

// This file covers the upgrade from the last release. Each farm begins at the feature level of that
// release, and most farms rise to the newest level.

// doRaise raises the feature level to the newest one.
const doRaise = "raise"

// addRaise lets most farms reach the newest feature level: some at the start, others under load,
// like farms whose last node was upgraded.
func (d *planner) addRaise() {
	rnd := rand.New(rand.NewPCG(d.plan.Seed, 1)) // a separate generator, so that the rest of the plan stays the same
	switch rnd.IntN(4) {
	case 0: // the farm stays at the level of the last release
	case 1, 2:
		d.add(Event{At: time.Duration(rnd.Int64N(int64(span))), Do: doRaise})
	default:
		d.add(Event{Do: doRaise})
	}
}

// raiseToFloor commits the entry after which a new farm serves. It sets record.FloorLevel, the
// level of the last release, or the newest level if the plan needs that.
func (w *world) raiseToFloor() {
	commands := []record.Command{&record.RaiseLevel{Level: record.FloorLevel}}
	if w.plan.effects || w.plan.pipelines { // the level of the last release allows neither
		commands = append(commands, &record.RaiseLevel{Level: record.NewestLevel}, &record.AdoptWork{})
	}
	w.append(logEntry{term: 1, kind: raft.LogCommand, data: fsm.EncodeEntry(epoch, commands)})
}

// capabilities returns the sorted capabilities with which the worker registers. The third worker
// belongs to the last release.
func (k *worker) capabilities() []string {
	has := slices.Clone(k.has)
	if k.w.plan.objects || k.w.plan.steps {
		has = []string{kinds.ArchCapability(arch), networkNeed, programNeed}
	}
	if k.w.plan.pipelines {
		has = []string{commandNeed}
	}
	supported := uint64(record.NewestLevel)
	if k.id == "w3" {
		supported = record.FloorLevel
	}
	for level := uint64(kinds.FirstNeededLevel); level <= supported; level++ {
		has = append(has, kinds.LevelCapability(level))
	}
	slices.Sort(has)
	return has
}
