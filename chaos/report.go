package chaos

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"text/tabwriter"
	"time"
)

// The promises that a run checks.
const (
	promiseDurable     = "acknowledged tasks are durable"
	promiseOnce        = "tasks take effect exactly once"
	promiseTransaction = "tasks are transactions"
	promiseOrder       = "tasks of a namespace run in the order of submission"
	promiseReads       = "reads are linearizable"
	promiseOneState    = "all nodes have one state"
	promiseBounded     = "resource usage is limited"
	promiseBlame       = "only the right tasks get the blame"
	promiseIntact      = "damage is detected"
	promiseLive        = "the farm goes on working"
	promiseLimits      = "limits of queues hold"
	promiseUnique      = "only one task holds a unique key"
	promiseTimes       = "times and dependencies hold"
	promiseWaits       = "a task waits until its condition holds, and no longer"
	promiseWork        = "long tasks keep their work"
	promiseFiles       = "created files arrive once and whole"
	promiseStages      = "nothing stale, partial or invented passes through a pipeline"
	promiseOutcome     = "the fate of a client does not change its job"
	promiseSick        = "a bad machine spoils no job"
	promiseTicks       = "a schedule submits once for each of its times"
	promiseVersion     = "a deployment runs one version"
	promiseTimers      = "a timer fires once, unless its object has ended it"
	promiseReplies     = "a request gets one reply"
	promiseAnswers     = "answers are final"
)

// Violation is one case in which farm broke a promise.
type Violation struct {
	Promise string        `json:"promise"`
	What    string        `json:"what"`
	At      time.Duration `json:"at"` // time since the start of the run
}

// InjectedFault describes one injected fault.
type InjectedFault struct {
	Fault    string        `json:"fault"`
	At       time.Duration `json:"at"`
	Took     time.Duration `json:"took"` // time until the cluster was healthy again
	Evidence string        `json:"evidence"`
}

// Usage is the resource usage of the nodes. Each number is the maximum over all nodes.
type Usage struct {
	Nodes      int   `json:"nodes"`  // number of nodes
	Memory     int64 `json:"memory"` // bytes
	Files      int   `json:"files"`
	Goroutines int   `json:"goroutines"`
	Disk       int64 `json:"disk"` // bytes
}

// Report describes a run and its results. If Violations is empty, farm kept its promises.
type Report struct {
	Scenario     string                     `json:"scenario"`
	Seed         uint64                     `json:"seed"`
	Nodes        int                        `json:"nodes"`
	LogStore     string                     `json:"log_store"`
	Engine       string                     `json:"engine,omitempty"` // engine requested for all cells
	Took         time.Duration              `json:"took"`
	Faults       []InjectedFault            `json:"faults"`
	Acknowledged int                        `json:"acknowledged"`   // number of acknowledged calls
	Reads        int                        `json:"reads"`          // number of these that were reads
	Unknown      int                        `json:"unknown"`        // number of calls without an answer
	Lost         int                        `json:"lost"`           // violations of promiseDurable
	Duplicated   int                        `json:"duplicated"`     // violations of promiseOnce
	Stale        int                        `json:"stale"`          // violations of promiseReads
	Refused      uint64                     `json:"refused"`        // late reports of replaced attempts that farm refused
	Unavailable  time.Duration              `json:"unavailable"`    // longest time without an acknowledged call
	Outages      map[string][]time.Duration `json:"outages"`        // times from a fault until farm acknowledged a new call, by fault
	Gaps         map[string][]time.Duration `json:"gaps,omitempty"` // longest times without a finished cell in a namespace, by fault
	Checks       []string                   `json:"checks"`
	Before       Usage                      `json:"usage_before"`
	After        Usage                      `json:"usage_after"`
	Violations   []Violation                `json:"violations"`
	Folder       string                     `json:"folder,omitempty"` // folder of the run, if it was kept
	Replayed     int                        `json:"replayed"`         // tasks that lost their worker and succeeded on another one
}

// FaultCount returns how often each fault was injected in several runs.
func FaultCount(reports []*Report) map[string]int {
	out := map[string]int{}
	for _, r := range reports {
		for _, f := range r.Faults {
			out[f.Fault]++
		}
	}
	return out
}

// WriteText writes a report as text for people.
func (r *Report) WriteText(w io.Writer) {
	fmt.Fprintf(w, "scenario %s, seed %d, %d nodes, log store %s, engine %s, %v\n", r.Scenario, r.Seed, r.Nodes, r.LogStore, cmp.Or(r.Engine, "default"), r.Took.Round(time.Second))
	for _, f := range r.Faults {
		fmt.Fprintf(w, "  %7.1fs %-20s %s (healthy after %v)\n", f.At.Seconds(), f.Fault, f.Evidence, f.Took.Round(10*time.Millisecond))
	}
	for _, c := range r.Checks {
		fmt.Fprintf(w, "  checked: %s\n", c)
	}
	for _, v := range r.Violations {
		fmt.Fprintf(w, "  BROKEN %q: %s (at %.1fs)\n", v.Promise, v.What, v.At.Seconds())
	}
	if r.Folder != "" {
		fmt.Fprintf(w, "the data, logs and history are in %s\n", r.Folder)
	}
}

// WriteTable writes a table with one line for each run and a line with the totals, followed
// by a table of the faults.
func WriteTable(w io.Writer, reports []*Report) {
	t := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	fmt.Fprintln(t, "SCENARIO\tFAULTS\tACKNOWLEDGED\tREADS\tLOST\tDUPLICATED\tSTALE\tREFUSED\tUNAVAILABLE\tBROKEN PROMISES\tREPLAYED")
	writeLine := func(r *Report, faults, broken int) {
		fmt.Fprintf(t, "%s\t%d\t%d\t%d\t%d\t%d\t%d\t%d\t%.1fs\t%d\t%d\n",
			r.Scenario, faults, r.Acknowledged, r.Reads, r.Lost, r.Duplicated, r.Stale, r.Refused, r.Unavailable.Seconds(), broken, r.Replayed)
	}
	total := &Report{Scenario: "all"}
	totalFaults, totalBroken := 0, 0
	for _, r := range reports {
		writeLine(r, len(r.Faults), len(r.Violations))
		totalFaults += len(r.Faults)
		totalBroken += len(r.Violations)
		total.Acknowledged += r.Acknowledged
		total.Reads += r.Reads
		total.Lost += r.Lost
		total.Duplicated += r.Duplicated
		total.Stale += r.Stale
		total.Refused += r.Refused
		total.Unavailable = max(total.Unavailable, r.Unavailable)
		total.Replayed += r.Replayed
	}
	writeLine(total, totalFaults, totalBroken)
	_ = t.Flush()
	writeFaults(w, reports)
}

// writeFaults writes a table with one line for each kind of fault: how often it was injected, and
// how long the farm paused.
func writeFaults(w io.Writer, reports []*Report) {
	counts := FaultCount(reports)
	outages, gaps := map[string][]time.Duration{}, map[string][]time.Duration{}
	for _, r := range reports {
		for f, d := range r.Outages {
			outages[f] = append(outages[f], d...)
		}
		for f, d := range r.Gaps {
			gaps[f] = append(gaps[f], d...)
		}
	}
	fmt.Fprintln(w)
	t := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	fmt.Fprintln(t, "FAULT\tTIMES\tNO ACKNOWLEDGEMENT: MEDIAN\tMAX\tNO CELL ENDED: MEDIAN\tMAX\tDESCRIPTION")
	for _, name := range slices.Sorted(maps.Keys(counts)) {
		medianOutage, longestOutage := medianAndMax(outages[name])
		medianGap, longestGap := medianAndMax(gaps[name])
		fmt.Fprintf(t, "%s\t%d\t%s\t%s\t%s\t%s\t%s\n", name, counts[name], medianOutage, longestOutage, medianGap, longestGap, faults[name].about)
	}
	_ = t.Flush()
}

// medianAndMax returns the median and the maximum of d as text.
func medianAndMax(d []time.Duration) (median, most string) {
	if len(d) == 0 {
		return "", ""
	}
	slices.Sort(d)
	return d[len(d)/2].Round(time.Millisecond).String(), d[len(d)-1].Round(time.Millisecond).String()
}

// save writes the report into dir, as text and as JSON.
func (r *Report) save(dir string) error {
	b, err := json.MarshalIndent(r, "", "  ")
	if err != nil {
		return err
	}
	f, err := os.Create(filepath.Join(dir, "report.txt"))
	if err != nil {
		return err
	}
	r.WriteText(f)
	return errors.Join(f.Close(), os.WriteFile(filepath.Join(dir, "report.json"), append(b, '\n'), 0o600))
}

// sortViolations sorts the violations by time.
func (r *Report) sortViolations() {
	slices.SortStableFunc(r.Violations, func(a, b Violation) int { return cmp.Compare(a.At, b.At) })
}
