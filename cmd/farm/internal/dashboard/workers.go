package dashboard

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"farm/tasks"
)

var workerStates = []string{"ready", "draining", "away"}

// workerTotals has the sums over the workers that are not away, and the number of workers in each
// state.
type workerTotals struct {
	Slots, Busy    int
	Offers, Booked tasks.WorkerResources // only CPUs and memory
	UsedCPUs       float64
	UsedMemory     int64
	ByState        map[string]int
}

func totalsOf(workers []tasks.WorkerStatus) workerTotals {
	t := workerTotals{ByState: map[string]int{}}
	for i := range workers {
		w := &workers[i]
		t.ByState[w.State]++
		if w.State == "away" {
			continue
		}
		t.Slots += w.Slots
		t.Busy += w.Busy
		t.Offers.CPUs += w.Offers.CPUs
		t.Offers.Memory += w.Offers.Memory
		t.Booked.CPUs += w.Booked.CPUs
		t.Booked.Memory += w.Booked.Memory
		t.UsedCPUs += w.UsedCPUs
		t.UsedMemory += w.UsedMemory
	}
	return t
}

// workerFilter selects workers. Empty fields select all.
type workerFilter struct {
	State string
	Find  string // part of the ID, the token, a label, a handler or a counted resource
}

// States returns the states by which the page can filter.
func (workerFilter) States() []string { return workerStates }

// At returns the address of the list for a state, with the same text.
func (f workerFilter) At(state string) string {
	return address("nodes", "state", state, "find", f.Find)
}

func (f workerFilter) apply(workers []tasks.WorkerStatus) (out []workerRow) {
	for i := range workers {
		w := workerRow{&workers[i]}
		hasState := f.State == "" || f.State == w.State
		if hasState && (f.Find == "" || w.mentions(f.Find)) {
			out = append(out, w)
		}
	}
	return out
}

type workerRow struct{ *tasks.WorkerStatus }

// Measured reports whether the worker's use of CPUs and memory is known. A worker with handlers
// does not measure it, and neither does one that offers nothing.
func (w workerRow) Measured() bool {
	measures := w.State != "away" && len(w.Handlers) == 0 && w.Offers.CPUs > 0
	return measures || w.UsedCPUs > 0 || w.UsedMemory > 0
}

// Counted describes each counted resource of the worker: one that it offers a number of, besides
// CPUs and memory.
func (w workerRow) Counted() (texts []string) {
	for _, name := range slices.Sorted(maps.Keys(w.Offers.Counted)) {
		texts = append(texts, fmt.Sprintf("%s: %d of %d booked", name, w.Booked.Counted[name], w.Offers.Counted[name]))
	}
	return texts
}

func (w workerRow) mentions(text string) bool {
	words := slices.Concat([]string{w.ID, w.By}, w.Handlers, w.Allows, w.Grants, labelTexts(w.Labels), slices.Collect(maps.Keys(w.Offers.Counted)))
	return slices.ContainsFunc(words, func(word string) bool { return strings.Contains(word, text) })
}

// notableWorkers returns up to limit workers. If there are more, those that are not ready come
// first.
func notableWorkers(all []tasks.WorkerStatus, limit int) (out []tasks.WorkerStatus) {
	if len(all) <= limit {
		return all
	}
	for _, wantsReady := range []bool{false, true} {
		for i := 0; i < len(all) && len(out) < limit; i++ {
			if isReady := all[i].State == "ready"; isReady == wantsReady {
				out = append(out, all[i])
			}
		}
	}
	return out
}

// usageText describes what an attempt has used, or returns "" if that is not known.
func usageText(u tasks.Usage) string {
	var parts []string
	if u.CPU > 0 {
		parts = append(parts, duration(u.CPU)+" of processor time")
	}
	if u.PeakMemory > 0 {
		parts = append(parts, byteSize(u.PeakMemory)+" of memory at the peak")
	}
	return strings.Join(parts, ", ")
}
