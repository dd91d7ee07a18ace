package send

import (
	"context"
	"errors"
	"time"

	"farm/internal/api"
	"farm/tasks/internal/conn"
)

// A map awaits only its oldest tasks. The job's record tells it about the others, so that neither a
// slow input nor a slow consumer leaves workers idle.

const (
	// The pause between two reads of the job's record is minPollInterval while tasks keep ending
	// and the map may have only a few unfinished ones. Otherwise it doubles up to maxPollInterval.
	minPollInterval, maxPollInterval = 25 * time.Millisecond, time.Second
	// slowAfter is the time without an ended task after which a map takes its inputs for slow. It
	// then submits them without waiting for their results, so that the job soon needs no client.
	slowAfter = 2 * time.Second
)

// followJob reads the job's record again and again, until ctx ends.
func (p *pacer) followJob(ctx context.Context) {
	var ended uint64      // number of ended tasks in the newest record
	endedAt := time.Now() // when that number has last grown
	pause := minPollInterval
	for {
		p.farm.Conn.Pause(ctx, pause)
		pause = min(2*pause, maxPollInterval)
		r, err := p.farm.Conn.Do(ctx, &api.Call{Stale: true, Op: &api.Call_GetJob{GetJob: &api.GetJob{Id: p.plan.ID}}}, conn.ShortCall)
		if ctx.Err() != nil || errors.Is(err, conn.ErrClosed) {
			return
		}
		if err != nil { // other calls of the map report the errors
			continue
		}
		job := r.GetJob()
		p.learnFromJob(job)
		limit := p.flow.unfinishedLimit()
		switch n := job.GetSucceeded() + job.GetFailed(); {
		case n > ended:
			ended, endedAt = n, time.Now()
			if limit < maxAhead {
				pause = minPollInterval
			}
		case time.Since(endedAt) < slowAfter:
			continue // too early to take the inputs for slow
		case p.fixedSize > 0: // slow inputs, and no batch size to learn
			p.flow.raiseUnfinishedLimit(maxAhead)
		default: // the inputs may be short and only wait for a worker, and then need larger batches
			p.flow.raiseUnfinishedLimit(min(2*limit, maxAhead))
		}
	}
}
