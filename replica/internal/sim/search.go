package sim

import (
	"fmt"
	"io"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

// Search configures a search for a history that breaks a promise.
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
	Failed    *Plan // shortened plan of the failing history, or nil
	Err       error // violation in the original history
	FirstSeed uint64
}

// Run searches until it finds a history that breaks a promise, or until a limit is reached.
func (s Search) Run() *Found {
	began := time.Now()
	f := &Found{}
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
	var mu sync.Mutex
	var next atomic.Uint64
	var wg sync.WaitGroup
	for range max(s.Parallel, 1) {
		wg.Go(func() {
			for {
				i := next.Add(1) - 1
				mu.Lock()
				over := f.Failed != nil || time.Since(began) >= s.For || s.Limit > 0 && i >= uint64(s.Limit)
				mu.Unlock()
				if over {
					return
				}
				p := draw(s.Seed + i)
				h := Run(p, false)
				mu.Lock()
				f.Histories++
				f.Simulated += h.Took
				f.Stats.add(h.Stats)
				if h.Err != nil && f.Failed == nil {
					f.Failed, f.FirstSeed, f.Err = p, p.Seed, h.Err
				}
				mu.Unlock()
			}
		})
	}
	wg.Wait()
	f.Took = time.Since(began)
	if f.Failed != nil {
		f.Failed = Shrink(f.Failed, s.Shrink)
	}
	return f
}

// Report writes the result as text for people.
func (f *Found) Report(out io.Writer) {
	minutes := max(f.Took.Minutes(), 1e-9)
	fmt.Fprintf(out, "%d histories in %v, %.0f per minute, with %v of simulated time\n",
		f.Histories, f.Took.Round(time.Millisecond), float64(f.Histories)/minutes, f.Simulated.Round(time.Second))
	s := f.Stats
	fmt.Fprintf(out, "%d events, %d log entries, %d tasks ended, %d of them submitted by tasks, %d faults injected: %d crashes of nodes, %d leaders, %d snapshots installed, %d attempts lost with workers, %d reports refused, %d postponed attempts, %d tasks retried, %d changes of slots\n",
		s.Events, s.Entries, s.Tasks, s.Spawned, s.Faults, s.Crashes, s.Leaders, s.Snapshots, s.Losses, s.Refused, s.Snoozed, s.Retried, s.Resized)
	fmt.Fprintf(out, "%d transactions with writes, %d without, %d reports in series, %d reruns, %d wake-ups\n", s.Transfers, s.Observed, s.Followed, s.Reruns, s.Woken)
	fmt.Fprintf(out, "%d second attempts, %d of them succeeded first\n", s.Seconds, s.Overtaken)
	fmt.Fprintf(out, "%d tasks refused and %d attempts discarded for lack of memory, %d entries with pending changes\n", s.crowdedOut, s.discarded, s.divided)
	if s.rounds > 0 {
		fmt.Fprintf(out, "%d rounds, %d tasks resumed with their step, %d namespaces restored by an undo\n", s.rounds, s.repaired, s.restored)
		fmt.Fprintf(out, "%d stretches stored, %d lost, %d stores for lack of memory\n", s.stores, s.dropped, s.tight)
		fmt.Fprintf(out, "%d sprints ended, %d of them without all answers, %d faults between their batches\n", s.fastPaths, s.unheard, s.broken)
		fmt.Fprintf(out, "%d timers, requests and other effects of stored rounds, %d of dropped rounds\n", s.effects, s.voidEffects)
	}
	if s.stages > 0 {
		fmt.Fprintf(out, "%d stages succeeded, with %d skipped and %d reused inputs and %d split batches; %d jobs removed, %d expired\n",
			s.stages, s.skipped, s.reused, s.split, s.removed, s.expired)
	}
	if s.deployed > 0 {
		fmt.Fprintf(out, "%d deployments, %d attempts in their slots, %d replies, %d timers and replies ended by their object, %d retries refused\n",
			s.deployed, s.pooled, s.replies, s.unwanted, s.guarded)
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
