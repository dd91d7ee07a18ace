package job

import (
	"cmp"
	"context"
	"sync"
	"sync/atomic"
	"time"

	"farm/cmd/farm/internal/cli/connect"
	"farm/internal/base/text/present"
	"farm/tasks"
)

// jobAskEvery is the interval between two requests for the state of a job.
const jobAskEvery = time.Second

// jobWatch follows a job while a command waits for it, and tells the user when the job or an
// earlier stage of its pipeline is stuck or has stragglers.
type jobWatch struct {
	last atomic.Pointer[tasks.Job] // nil before the first answer
	stop func()
}

// watchJob begins to follow a job, which need not exist yet. The caller must call stop.
func (a *actions) watchJob(ctx context.Context, conn *connect.Connection, id string) *jobWatch {
	ctx, cancel := context.WithCancel(ctx)
	var running sync.WaitGroup
	w := &jobWatch{stop: func() {
		cancel()
		running.Wait()
	}}
	running.Go(func() {
		notes := map[string]*stuckNotes{} // by job
		late := stragglerNotes{}
		var plain stageNotes
		begun := time.Now()
		for pause := jobAskEvery / 4; ; pause = jobAskEvery {
			select {
			case <-time.After(pause):
			case <-ctx.Done():
				return
			}
			j, err := conn.InspectJob(ctx, id)
			if err != nil { // the command itself reports a farm that does not answer
				continue
			}
			awaitHosts(&j.Waiting, a.expectedHosts())
			if a.fleet.UsesSlurm() {
				awaitSlurm(&j.Waiting, a.fleet.PendingReason())
			}
			w.last.Store(j)
			stages := append(connect.StagesBefore(j), j)
			if len(stages) > 1 && !a.io.CanReplaceLine() && time.Since(begun) > quietStart && plain.due(stages, time.Now()) {
				a.io.Message("%s", present.Visible(plain.told))
			}
			for _, stage := range stages {
				notes[stage.ID] = cmp.Or(notes[stage.ID], &stuckNotes{})
				if notes[stage.ID].due(stage.Waiting) {
					a.io.Message("%s", stage.WaitText())
				}
				for _, s := range late.due(stage.Stragglers()) {
					a.io.Message("%s; %s", present.Visible(s.String()), s.Remedy())
				}
			}
		}
	})
	return w
}

// stuckNotes decides when the user hears that a job is stuck. seen is the reason in the last answer
// of the farm, and told is the reason in the last message.
type stuckNotes struct{ seen, told string }

// due reports whether the user must be told why the job is stuck. The same reason must appear in
// two answers in a row, because workers may be starting. Each reason is told once.
func (n *stuckNotes) due(w tasks.JobWait) bool {
	before := n.seen
	n.seen = ""
	if w.Stuck {
		n.seen = w.Text
	}
	if n.seen != before || n.seen == n.told {
		return false
	}
	n.told = n.seen
	return w.Stuck
}

// stragglerNotes has the age of the straggler that the user has last heard of, for each worker.
type stragglerNotes map[string]time.Duration

// stragglerGrowth is the factor by which that age must grow for another message.
const stragglerGrowth = 4

// due returns the stragglers that need a message. The list must have the oldest first.
func (n stragglerNotes) due(list []tasks.Straggler) (due []tasks.Straggler) {
	for _, s := range list {
		if s.Age > stragglerGrowth*n[s.Worker] {
			n[s.Worker] = s.Age
			due = append(due, s)
		}
	}
	return due
}

// tellIfStuck tells the user once if a job cannot continue until somebody acts.
func (a *actions) tellIfStuck(ctx context.Context, conn *connect.Connection, id string) {
	// After an error, the note is left out.
	if j, err := conn.InspectJob(ctx, id); err == nil && j.Waiting.Stuck {
		a.io.Message("%s", j.WaitText())
	}
}
