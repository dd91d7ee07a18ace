package sim

import (
	"fmt"
	"io"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

// Search configures a search for a history that breaks a promise. If several of Objects, Steps and
// Pipelines are set, the last one in this order applies.
type Search struct {
	Seed     uint64        // seed of the first history; each further history uses the next number
	For      time.Duration // duration of the search
	Limit    int           // maximum number of histories; 0 means no limit
	Parallel int           // number of histories at once; 0 means 1
	Shrink   time.Duration // maximum time for shortening a failing history
	Objects  bool          // search the histories of deployed objects
	Steps    bool          // search the histories of steps and loops

	Pipelines bool // search the histories of pipelines
}

// Found is the result of a search.
type Found struct {
	Histories int
	Simulated time.Duration
	Took      time.Duration
	Stats     EventCounts
	Failed    *Plan  // shortened plan of the failing history, or nil
	Err       error  // violation in the original history
	FirstSeed uint64 // seed of the failing history
}

// Run searches until it finds a history that breaks a promise, or until a limit is reached.
func (s Search) Run() *Found {
	began := time.Now()
	found := &Found{}
	draw := Draw
	if s.Objects {
		draw = drawObjects
	}
	if s.Steps {
		draw = drawSteps
	}
	if s.Pipelines {
		draw = drawPipelines
	}
	var mu sync.Mutex      // guards found
	var next atomic.Uint64 // number of the next history
	var wg sync.WaitGroup
	for range max(s.Parallel, 1) {
		wg.Go(func() {
			for {
				i := next.Add(1) - 1
				mu.Lock()
				isOver := found.Failed != nil || time.Since(began) >= s.For || (s.Limit > 0 && i >= uint64(s.Limit))
				mu.Unlock()
				if isOver {
					return
				}
				plan := draw(s.Seed + i)
				history := Run(plan, false)
				mu.Lock()
				found.Histories++
				found.Simulated += history.Took
				found.Stats.add(history.Stats)
				if history.Err != nil && found.Failed == nil {
					found.Failed, found.FirstSeed, found.Err = plan, plan.Seed, history.Err
				}
				mu.Unlock()
			}
		})
	}
	wg.Wait()
	found.Took = time.Since(began)
	if found.Failed != nil {
		found.Failed = Shrink(found.Failed, s.Shrink)
	}
	return found
}

// Report writes the result as text for people.
func (f *Found) Report(out io.Writer) {
	minutes := max(f.Took.Minutes(), 1e-9)
	fmt.Fprintf(out, "%d histories in %v, %.0f per minute, with %v of simulated time\n",
		f.Histories, f.Took.Round(time.Millisecond), float64(f.Histories)/minutes, f.Simulated.Round(time.Second))
	stats := f.Stats
	fmt.Fprintf(out, "%d events, %d log entries, %d tasks ended, %d of them submitted by tasks, %d faults injected: %d crashes of nodes, %d leaders, %d snapshots installed, %d attempts lost with workers, %d reports refused, %d postponed attempts, %d tasks retried, %d changes of slots\n",
		stats.Events, stats.Entries, stats.Tasks, stats.Spawned, stats.Faults, stats.Crashes, stats.Leaders, stats.Snapshots, stats.Losses, stats.Refused, stats.Snoozed, stats.Retried, stats.Resized)
	fmt.Fprintf(out, "%d transactions with writes, %d without, %d reports in series, %d reruns, %d wake-ups\n", stats.Transfers, stats.Observed, stats.Followed, stats.Reruns, stats.Woken)
	fmt.Fprintf(out, "%d second attempts, %d of them succeeded first\n", stats.Seconds, stats.Overtaken)
	fmt.Fprintf(out, "%d tasks refused and %d attempts discarded for lack of memory, %d entries with pending changes\n", stats.refusedForMemory, stats.discarded, stats.pendingEntries)
	if stats.rounds > 0 {
		fmt.Fprintf(out, "%d rounds, %d tasks resumed with their step, %d namespaces restored by an undo\n", stats.rounds, stats.repaired, stats.restored)
		fmt.Fprintf(out, "%d stretches stored, %d lost, %d stores for lack of memory\n", stats.stores, stats.lostIntervals, stats.storesForMemory)
		fmt.Fprintf(out, "%d sprints ended, %d of them without all answers, %d faults between their batches\n", stats.fastPaths, stats.unansweredFastPaths, stats.fastPathFaults)
		fmt.Fprintf(out, "%d timers, requests and other effects of stored rounds, %d of dropped rounds\n", stats.effects, stats.voidEffects)
	}
	if stats.stages > 0 {
		fmt.Fprintf(out, "%d stages succeeded, with %d skipped and %d reused inputs and %d split batches; %d jobs removed, %d expired\n",
			stats.stages, stats.skipped, stats.reused, stats.split, stats.removed, stats.expired)
	}
	if stats.deployed > 0 {
		fmt.Fprintf(out, "%d deployments, %d attempts in their slots, %d replies, %d timers and replies ended by their object, %d retries refused\n",
			stats.deployed, stats.pooled, stats.replies, stats.endedByObject, stats.refusedRetries)
	}
	if f.Failed != nil {
		fmt.Fprintf(out, "\nthe history of seed %d breaks a promise:\n# %s\nThe shortened transcript is:\n\n%s", f.FirstSeed, strings.ReplaceAll(f.Err.Error(), "\n", "\n# "), Transcript(f.Failed))
	}
}

// traceTail is the number of trace lines at the end of a transcript.
const traceTail = 60

// Transcript returns a plan as text that can be saved and run again. Comments at the end show
// the last events of the history.
func Transcript(p *Plan) string {
	var b strings.Builder
	h := Run(p, true)
	if h.Err != nil {
		fmt.Fprintf(&b, "# %s\n", strings.ReplaceAll(h.Err.Error(), "\n", "\n# "))
	}
	b.WriteString(p.String())
	b.WriteString("\n# what happens:\n")
	lines := h.Trace
	if len(lines) > traceTail {
		fmt.Fprintf(&b, "# ... %d lines before\n", len(lines)-traceTail)
		lines = lines[len(lines)-traceTail:]
	}
	for _, l := range lines {
		fmt.Fprintf(&b, "# %s\n", strings.ReplaceAll(l, "\n", "\n# "))
	}
	return b.String()
}
