package chaos

import (
	"context"
	"fmt"
	"slices"

	"farm/internal/work/warning"
	"farm/tasks"
)

// witnessSource is the cell of a witness: a task that is certain to be running on a node when that
// node dies. Another node must then replay the task, which means running it again.
//
// The tasks of the traffic take a millisecond, so a kill can miss all of them, and the run would
// show nothing about replays. The first attempt of a witness reports that it has begun, and
// outlasts each wait of the harness. Later attempts end at once.
const witnessSource = `import ("farm"; "time")
if farm.Attempt() == 1 {
	farm.Progress(0, 1)
	time.Sleep(time.Hour)
}`

// maxWitnesses limits the tasks with which placeWitness tries to reach one node.
const maxWitnesses = 200

// placeWitness returns a witness that has begun on the victim. A label cannot send it there,
// because the label would tie the replay to that node too. So witnesses fill the slots of other
// nodes until one reaches the victim, and the others are then cancelled.
func (h *harness) placeWitness(ctx context.Context, victim *node) (*tasks.Submitted, error) {
	var misplaced []*tasks.Submitted
	for range maxWitnesses {
		witness, err := h.client().Submit(ctx, h.load.withEngine(tasks.Task{Source: witnessSource}))
		if err != nil {
			return nil, err
		}
		placed, err := h.beginsOn(ctx, witness, victim)
		if err != nil {
			return nil, err
		}
		if placed {
			return witness, h.cancelWitnesses(ctx, misplaced)
		}
		misplaced = append(misplaced, witness)
	}
	return nil, fmt.Errorf("none of %d tasks has begun on %s", maxWitnesses, victim.id)
}

// beginsOn waits for the first attempt of a witness, and reports whether it has begun on the
// victim.
func (h *harness) beginsOn(ctx context.Context, witness *tasks.Submitted, victim *node) (placed bool, err error) {
	err = h.waitUntil(ctx, "a long task runs", func() bool {
		info, err := witness.Get(ctx)
		if err != nil || info.State == tasks.Queued {
			return false
		}
		onVictim := info.State == tasks.Running && info.Attempt == 1 && info.Worker == victim.id
		placed = onVictim && info.Progress != nil // its progress proves that it has begun
		return placed || !onVictim                // on the victim, wait for the progress
	})
	return placed, err
}

func (h *harness) cancelWitnesses(ctx context.Context, witnesses []*tasks.Submitted) error {
	for _, witness := range witnesses {
		if _, err := h.client().Cancel(ctx, witness.ID); err != nil {
			return err
		}
	}
	return nil
}

// awaitReplay waits for the end of a witness while its node is down, and counts its replay.
func (h *harness) awaitReplay(ctx context.Context, witness *tasks.Submitted, victim *node) error {
	limited, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	info, err := witness.Wait(limited)
	if err != nil && ctx.Err() == nil {
		h.violate(promiseLive, "task %s ran on the killed node %s, and no other node has completed it: %v", witness.ID, victim.id, err)
	}
	if err == nil && info.Worker != victim.id {
		h.report.Replayed++
	}
	return err
}

// checkReplays adds the replayed tasks of the traffic to the report.
func (h *harness) checkReplays(finalStates map[string]*tasks.Info) {
	for _, info := range finalStates {
		if wasReplayed(info) {
			h.report.Replayed++
		}
	}
	if !h.scenario.needsReplays {
		return
	}
	if h.report.Replayed == 0 {
		h.violate(promiseLive, "no task was replayed on a surviving node")
	}
	h.recordCheck("%d tasks were replayed on surviving nodes", h.report.Replayed)
}

// wasReplayed reports whether the record of a task shows that it has lost a worker, and has
// succeeded on another one. The number of the attempt would not do: it also rises after a retry,
// and when a worker returns a task that it has not begun.
func wasReplayed(info *tasks.Info) bool {
	return info.State == tasks.Succeeded && slices.ContainsFunc(info.Causes, func(stored string) bool {
		_, cause := warning.SplitCause(stored)
		worker, lost := warning.LostWorker(cause)
		return lost && worker != info.Worker
	})
}
