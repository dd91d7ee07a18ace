package send

import (
	"context"
	"errors"
	"time"

	"farm/internal/agent/leaderstream"
	"farm/internal/api"
	"farm/internal/work/mapjob"
	"farm/tasks/internal/conn"
	"farm/tasks/internal/job/describe"
)

// A map must keep all slots of the farm busy, also if its first results take hours, and if workers
// join after its start.

const (
	// tasksPerSlot is the number of tasks for each slot that a map submits before it has results.
	tasksPerSlot = 2
	// recountEvery is the time between two counts of the slots in a farm with few workers.
	recountEvery = 2 * time.Second
	// assumedSlots is the number of slots for which MapRun.Submit divides its inputs if the farm
	// has no worker yet.
	assumedSlots = 1024
)

// countSlots updates the number of slots in the farm, and returns the number of workers.
func (p *pacer) countSlots(ctx context.Context) (workers int, err error) {
	r, err := p.farm.Conn.Do(ctx, &api.Call{Stale: true, Op: &api.Call_Status{Status: &api.GetStatus{}}}, conn.ShortCall)
	if err != nil {
		return 0, err
	}
	var slots int64
	for _, w := range r.GetStatus().GetWorkers() {
		slots += int64(w.Slots)
	}
	p.slots.Store(slots)
	return len(r.GetStatus().GetWorkers()), nil
}

// followSlots lets the map submit enough tasks for all slots, until ctx ends.
func (p *pacer) followSlots(ctx context.Context) {
	workers := 0
	for ctx.Err() == nil {
		p.flow.raiseUnfinishedLimit(tasksPerSlot * int(p.slots.Load()))
		// A count costs more in a farm with many workers, so Pace stretches the pause.
		p.farm.Conn.Pause(ctx, recountEvery*time.Duration(leaderstream.Pace(workers)))
		if ctx.Err() != nil {
			return
		}
		switch n, err := p.countSlots(ctx); {
		case err == nil:
			workers = n
		// After any other error, keep the old count. Other calls of the map report the errors.
		case errors.Is(err, conn.ErrClosed):
			return
		}
	}
}

// largestBatch returns the greatest number of inputs in a batch whose size the map chooses. If the
// user has stated the duration of an input, a batch has only as many inputs as fit into
// targetTaskTime, because it must end before its worker does.
func (p *pacer) largestBatch() int {
	if d := p.plan.Options.Duration; d > 0 {
		return int(min(max(targetTaskTime/d, 1), describe.MaxChunk))
	}
	if p.growth.allowsTrials {
		return mapjob.LargeBatch
	}
	return describe.MaxChunk
}

// suitsTrials reports whether the map can use trials, which are batches of more than
// describe.MaxChunk inputs. farm divides such a batch if it is slow, and may then repeat a call.
// Calls with grants should not be repeated without need.
func (p *pacer) suitsTrials() bool { return p.fixedSize <= 0 && len(p.plan.Grants) == 0 }
