package active

import (
	"bytes"
	"fmt"
	"strings"

	"farm/scheduler/internal/heap"
	"farm/scheduler/record"
)

// The Check methods compare a table with a count from the beginning. The scheduler's generated
// tests call them after each command.

// Check returns an error unless the list has exactly the live tasks, in order.
func (l *OrderedTasks) Check(tasks Tasks) error {
	n, last := 0, uint64(0)
	folded := map[string]bool{}
	for i, e := range l.entries {
		if e.order <= last && i > 0 {
			return fmt.Errorf("entry %d of the live tasks is out of order", i)
		}
		last = e.order
		t := e.task
		if t == nil {
			continue
		}
		n++
		if tasks.Live(t.ID) != t || int(t.LiveIndex) != i || t.Order != e.order {
			return fmt.Errorf("task %s is in the list of live tasks at %d", t.ID, i)
		}
		if t.FoldOf != "" {
			folded[t.FoldOf] = true
		}
	}
	if n != tasks.Len() || len(l.entries)-n != l.gaps {
		return fmt.Errorf("%d tasks are live, %d listed", tasks.Len(), n)
	}
	if len(folded) != len(l.folds) {
		return fmt.Errorf("live tasks fold the results of %d tasks, %d are noted", len(folded), len(l.folds))
	}
	return nil
}

// Check returns an error unless the lists have exactly the live messages.
func (l Messages) Check(live *OrderedTasks) error {
	seen := map[string]bool{}
	// extra is the length of the lists, minus the live messages that belong in them.
	extra := 0
	for t := range live.All() {
		if !t.CallsMethod() || t.Parent == "" {
			continue
		}
		list := l.In(t.Namespace)
		if i := int(t.Options.MessageIndex); i >= len(list) || list[i] != t {
			return fmt.Errorf("message %s is not in its list", t.ID)
		}
		if !seen[t.Namespace] {
			seen[t.Namespace] = true
			extra += len(list)
		}
		extra--
	}
	if extra != 0 || len(seen) != len(l.byNamespace) {
		return fmt.Errorf("the lists have %d messages and %d namespaces too many", extra, len(l.byNamespace)-len(seen))
	}
	return nil
}

// Check returns an error unless the table knows exactly the IDs for which live tasks wait, and has
// passed on all ends.
func (d *Dependencies) Check(live *OrderedTasks) error {
	awaited := map[string]bool{}
	for t := range live.All() {
		for _, id := range t.Awaits() {
			awaited[id] = true
		}
	}
	if len(awaited) != len(d.waiting) || len(d.ended) > 0 {
		return fmt.Errorf("%d tasks are waited for, %d are noted, %d have not fired", len(awaited), len(d.waiting), len(d.ended))
	}
	return nil
}

// Check returns an error unless the tasks are in order, and all wait beyond the log time due.
func (d *DelayedTasks) Check(due int64) error {
	for i, x := range d.byTime {
		if !inOrder(d.byTime, i) || x.task.NotBefore <= due {
			return fmt.Errorf("the delayed heap is out of order at %d", i)
		}
	}
	return nil
}

// Check returns an error unless the table has the wanted number of live tasks, in order.
func (l *Deadlines) Check(tasks Tasks, want int) error {
	for i, d := range l.byTime {
		if !inOrder(l.byTime, i) || tasks.Live(d.task.ID) != d.task {
			return fmt.Errorf("the heap of deadlines is wrong at %d", i)
		}
	}
	if want != len(l.byTime) {
		return fmt.Errorf("%d live tasks have deadlines, %d are in the heap", want, len(l.byTime))
	}
	return nil
}

// Check returns an error unless the records have exactly these schedules, and those that are not
// paused are in order.
func (l *Schedules) Check() error {
	running, stored := 0, 0
	for _, x := range l.All() {
		if !x.Paused {
			running++
		}
		if l.byName[x.Name] != x || !bytes.Equal(l.rec.Get("s/"+x.Name), x.Record()) {
			return fmt.Errorf("schedule %s is not stored as it is", x.Name)
		}
	}
	l.rec.Scan("s/", "", func(string, []byte) bool {
		stored++
		return true
	})
	for i, x := range l.due {
		if !inOrder(l.due, i) || x.Paused || l.byName[x.Name] != x.Schedule {
			return fmt.Errorf("the heap of schedules is wrong at %d", i)
		}
	}
	if running != len(l.due) || stored != len(l.byName) {
		return fmt.Errorf("%d schedules run, %d are in the heap; %d are stored", running, len(l.due), stored)
	}
	return nil
}

// inOrder reports whether item i of a heap knows its position and is not before its parent.
func inOrder[T heap.Item[T]](h heap.Heap[T], i int) bool {
	x := h[i]
	return int(*x.Position()) == i+1 && (i == 0 || !x.Before(h[(i-1)/2]))
}

// CheckFootprint returns an error unless Footprint counts the bodies of the open jobs.
func (l *Jobs) CheckFootprint() error {
	var want uint64
	for _, j := range l.AllOpen() {
		want += uint64(len(j.Body))
	}
	if want != l.bodyBytes {
		return fmt.Errorf("the memory budget has %d bytes of jobs, want %d", l.bodyBytes, want)
	}
	return nil
}

// CheckWaitingResults returns an error unless the jobs and this table agree with the records of the
// results that wait for their turn in a fold.
func (l *Jobs) CheckWaitingResults(tasks Tasks) (err error) {
	waiting := map[string]uint64{}
	kept := map[string]bool{}
	l.rec.Scan("o/", "", func(key string, value []byte) bool {
		job := strings.SplitN(key, "/", 3)[1]
		f := mustFinishedSpan(value)
		if f.results {
			waiting[job]++
			kept[f.task] = true
			if !l.unfolded[f.task] || tasks.Find(f.task) == nil {
				err = fmt.Errorf("task %s waits to be folded and is not kept for it", f.task)
			}
		}
		if j := l.open[job]; j == nil || j.Cancelled {
			err = fmt.Errorf("task %s waits to be folded by job %s, which is not open", f.task, job)
		}
		return true
	})
	if len(kept) != len(l.unfolded) {
		return fmt.Errorf("%d tasks are kept for their fold, %d wait", len(l.unfolded), len(kept))
	}
	for _, j := range l.AllOpen() {
		if j.Waiting != waiting[j.ID] {
			return fmt.Errorf("job %s counts %d results that wait, there are %d", j.ID, j.Waiting, waiting[j.ID])
		}
	}
	return err
}

// Check returns an error unless the sums are those of the live tasks.
func (m *MemoryBudget) Check(live *OrderedTasks) error {
	var tasks, causes uint64
	var stages [countedDepths]uint64
	for t := range live.All() {
		tasks += uint64(t.Footprint())
		causes += uint64(t.CauseFootprint())
		if t.Depth < countedDepths {
			stages[t.Depth] += uint64(t.Footprint())
		}
	}
	if tasks != m.tasks || causes != m.causes || stages != m.byDepth {
		return fmt.Errorf("the memory budget has %d bytes of tasks, %d of causes and the depths %v, want %d, %d and %v",
			m.tasks, m.causes, m.byDepth, tasks, causes, stages)
	}
	return nil
}

// CheckBacklogs returns an error unless the backlogs and the waits for memory are those of the live
// tasks.
func (m *MemoryBudget) CheckBacklogs(live *OrderedTasks) error {
	want := map[record.OwnerKey]*[record.AllDepths + 1]record.Backlog{}
	var owners []record.OwnerKey
	number, waits := 0, 0
	for t := range live.All() {
		id := m.BacklogOf(t)
		byDepth := want[id.Owner]
		if byDepth == nil {
			byDepth = new([record.AllDepths + 1]record.Backlog)
			want[id.Owner], owners = byDepth, append(owners, id.Owner)
		}
		if byDepth[id.Depth].Tasks == 0 {
			number++
		}
		byDepth[id.Depth].Add(1, uint64(t.Footprint()), t.BacklogPart())
		byDepth[record.AllDepths].Add(1, uint64(t.Footprint()), t.BacklogPart())
		if t.HasMemoryWait() && t.State == record.Queued {
			waits++
		}
	}
	l := &m.Backlogs
	for _, key := range owners {
		if got := l.byKey[key]; got == nil || got.ByDepth != *want[key] {
			return fmt.Errorf("the backlogs of %v are %v, want %v", key, got, *want[key])
		}
	}
	if len(l.byKey) != len(owners) || l.number != number {
		return fmt.Errorf("%d owners have %d backlogs, want %d and %d", len(l.byKey), l.number, len(owners), number)
	}
	for _, group := range m.Waits.groups {
		waits -= len(group.tasks)
	}
	if waits != 0 {
		return fmt.Errorf("the waits for memory lack %d tasks", waits)
	}
	return nil
}
