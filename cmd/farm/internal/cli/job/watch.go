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

// jobPollInterval is the interval between two requests for the state of a job.
const jobPollInterval = time.Second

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
		stuck := map[string]*stuckNotes{} // by job
		stragglers := stragglerNotes{}
		var stageLog stageNotes
		stoppedPolls := 0 // answers in which the job has reached its limit of failures, but still runs
		begun := time.Now()
		// The first request comes early, so that the progress line soon has data.
		for pause := jobPollInterval / 4; ; pause = jobPollInterval {
			select {
			case <-time.After(pause):
			case <-ctx.Done():
				return
			}
			job, err := conn.InspectJob(ctx, id)
			if err != nil { // the command itself reports a farm that does not answer
				continue
			}
			explainHostsWait(&job.Waiting, a.expectedHosts())
			if a.fleet.UsesSlurm() {
				explainSlurmWait(&job.Waiting, a.fleet.PendingReason())
			}
			w.last.Store(job)
			if job.Stopped != "" && job.Finished.IsZero() {
				stoppedPolls++
				if stoppedPolls == 2 { // most jobs end before the second answer
					a.io.Message(`job %s has reached its limit of failures, and waits for the inputs that still run; "farm job failures %[1]s" has the reasons`, id)
				}
			}
			stages := append(connect.StagesBefore(job), job)
			lacksStageBars := len(stages) > 1 && !a.io.CanReplaceLine()
			if lacksStageBars && time.Since(begun) > quietStart && stageLog.due(stages, time.Now()) {
				a.io.Message("%s", present.Visible(stageLog.lastLine))
			}
			for _, stage := range stages {
				stuck[stage.ID] = cmp.Or(stuck[stage.ID], &stuckNotes{})
				if stuck[stage.ID].due(stage.Waiting) {
					a.io.Message("%s", stage.WaitText())
				}
				for _, s := range stragglers.due(stage.Stragglers()) {
					a.io.Message("%s; %s", present.Visible(s.String()), s.Remedy())
				}
			}
		}
	})
	return w
}

// stuckNotes decides when the user hears that a job is stuck. lastSeen is the reason in the last
// answer of the farm, and lastTold is the reason in the last message. Both are "" for a job that is
// not stuck.
type stuckNotes struct{ lastSeen, lastTold string }

// due reports whether the user must be told why the job is stuck. The same reason must appear in
// two answers in a row, because workers may be starting. Each reason is told once.
func (n *stuckNotes) due(w tasks.JobWait) bool {
	before := n.lastSeen
	n.lastSeen = ""
	if w.Stuck {
		n.lastSeen = w.Text
	}
	if n.lastSeen != before || n.lastSeen == n.lastTold {
		return false
	}
	n.lastTold = n.lastSeen
	return w.Stuck
}

// stragglerNotes decides when the user hears of a straggler, which is an input that runs much
// longer than the others. For each worker, it has the age of the straggler in the last message.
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
