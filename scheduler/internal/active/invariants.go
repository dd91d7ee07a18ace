package active

import (
	"bytes"
	"fmt"
	"strings"

	"farm/scheduler/internal/heap"
	"farm/scheduler/record"
)

// The tables keep their counters and indexes up to date with each change. The Check methods of this
// file compute these anew from the live tasks or the records, and compare the two. The scheduler's
// generated tests call them after each command.

// Check returns an error unless the list has exactly the live tasks, in order.
func (o *OrderedTasks) Check(tasks Tasks) error {
	listed, lastOrder := 0, uint64(0)
	folded := map[string]bool{}
	for i, entry := range o.entries {
		if entry.order <= lastOrder && i > 0 {
			return fmt.Errorf("entry %d of the live tasks is out of order", i)
		}
		lastOrder = entry.order
		task := entry.task
		if task == nil { // the gap of a removed task
			continue
		}
		listed++
		if tasks.Live(task.ID) != task || int(task.LiveIndex) != i || task.Order != entry.order {
			return fmt.Errorf("task %s is in the list of live tasks at %d", task.ID, i)
		}
		if task.FoldOf != "" {
			folded[task.FoldOf] = true
		}
	}
	if listed != tasks.Len() || len(o.entries)-listed != o.gaps {
		return fmt.Errorf("%d tasks are live, %d listed", tasks.Len(), listed)
	}
	if len(folded) != len(o.folds) {
		return fmt.Errorf("live tasks fold the results of %d tasks, %d are noted", len(folded), len(o.folds))
	}
	return nil
}

// Check returns an error unless the lists have exactly the live messages.
func (m Messages) Check(live *OrderedTasks) error {
	seen := map[string]bool{} // namespaces
	listed, messages := 0, 0
	for task := range live.All() {
		if isMessage := task.CallsMethod() && task.Parent != ""; !isMessage {
			continue
		}
		messages++
		list := m.In(task.Namespace)
		if i := int(task.Options.MessageIndex); i >= len(list) || list[i] != task {
			return fmt.Errorf("message %s is not in its list", task.ID)
		}
		if !seen[task.Namespace] {
			seen[task.Namespace] = true
			listed += len(list)
		}
	}
	if listed != messages || len(seen) != len(m.byNamespace) {
		return fmt.Errorf("the lists have %d messages and %d namespaces too many", listed-messages, len(m.byNamespace)-len(seen))
	}
	return nil
}

// Check returns an error unless the table knows exactly the IDs for which live tasks wait, and has
// passed on all ends.
func (d *Dependencies) Check(live *OrderedTasks) error {
	awaited := map[string]bool{}
	for task := range live.All() {
		for _, id := range task.Awaits() {
			awaited[id] = true
		}
	}
	if len(awaited) != len(d.waiting) || len(d.ended) > 0 {
		return fmt.Errorf("%d tasks are waited for, %d are noted, %d have not fired", len(awaited), len(d.waiting), len(d.ended))
	}
	return nil
}

// Check returns an error unless the heap is in order, and all tasks wait for a later log time than
// due.
func (d *DelayedTasks) Check(due int64) error {
	for i, item := range d.byTime {
		if !inOrder(d.byTime, i) || item.task.NotBefore <= due {
			return fmt.Errorf("the delayed heap is out of order at %d", i)
		}
	}
	return nil
}

// Check returns an error unless the table has the wanted number of live tasks, in order.
func (d *Deadlines) Check(tasks Tasks, want int) error {
	for i, item := range d.byTime {
		if !inOrder(d.byTime, i) || tasks.Live(item.task.ID) != item.task {
			return fmt.Errorf("the heap of deadlines is wrong at %d", i)
		}
	}
	if want != len(d.byTime) {
		return fmt.Errorf("%d live tasks have deadlines, %d are in the heap", want, len(d.byTime))
	}
	return nil
}

// Check returns an error unless the records have exactly these schedules, and those that are not
// paused are in order.
func (s *Schedules) Check() error {
	running, stored := 0, 0
	for _, schedule := range s.All() {
		if !schedule.Paused {
			running++
		}
		if s.byName[schedule.Name] != schedule || !bytes.Equal(s.rec.Get(schedulePrefix+schedule.Name), schedule.Record()) {
			return fmt.Errorf("schedule %s is not stored as it is", schedule.Name)
		}
	}
	s.rec.Scan(schedulePrefix, "", func(string, []byte) bool {
		stored++
		return true
	})
	for i, item := range s.due {
		if !inOrder(s.due, i) || item.Paused || s.byName[item.Name] != item.Schedule {
			return fmt.Errorf("the heap of schedules is wrong at %d", i)
		}
	}
	if running != len(s.due) || stored != len(s.byName) {
		return fmt.Errorf("%d schedules run, %d are in the heap; %d are stored", running, len(s.due), stored)
	}
	return nil
}

// inOrder reports whether item i of a heap knows its position and is not before its parent.
func inOrder[T heap.Item[T]](h heap.Heap[T], i int) bool {
	knowsPosition := int(*h[i].Position()) == i+1 // positions count from 1
	return knowsPosition && (i == 0 || !h[i].Before(h[(i-1)/2]))
}

// CheckFootprint returns an error unless Footprint counts the bodies of the open jobs.
func (js *Jobs) CheckFootprint() error {
	var want uint64
	for _, job := range js.AllOpen() {
		want += uint64(len(job.Body))
	}
	if want != js.bodyBytes {
		return fmt.Errorf("the memory budget has %d bytes of jobs, want %d", js.bodyBytes, want)
	}
	return nil
}

// CheckWaitingResults returns an error unless the jobs and this table agree with the records of the
// results that wait for their turn in a fold.
func (js *Jobs) CheckWaitingResults(tasks Tasks) (err error) {
	waiting := map[string]uint64{}
	kept := map[string]bool{}
	js.rec.Scan(allFoldsPrefix, "", func(key string, value []byte) bool {
		jobID := strings.SplitN(key, "/", 3)[1] // the key is o/<job>/<position>
		entry := mustDecodeFoldEntry(value)
		if entry.hasResults {
			waiting[jobID]++
			kept[entry.task] = true
			if !js.unfolded[entry.task] || tasks.Find(entry.task) == nil {
				err = fmt.Errorf("task %s waits to be folded and is not kept for it", entry.task)
			}
		}
		if job := js.open[jobID]; job == nil || job.Cancelled {
			err = fmt.Errorf("task %s waits to be folded by job %s, which is not open", entry.task, jobID)
		}
		return true
	})
	if len(kept) != len(js.unfolded) {
		return fmt.Errorf("%d tasks are kept for their fold, %d wait", len(js.unfolded), len(kept))
	}
	for _, job := range js.AllOpen() {
		if job.Waiting != waiting[job.ID] {
			return fmt.Errorf("job %s counts %d results that wait, there are %d", job.ID, job.Waiting, waiting[job.ID])
		}
	}
	return err
}

// Check returns an error unless the sums are those of the live tasks.
func (m *MemoryBudget) Check(live *OrderedTasks) error {
	var taskBytes, causeBytes uint64
	var byDepth [countedDepths]uint64
	for task := range live.All() {
		taskBytes += uint64(task.Footprint())
		causeBytes += uint64(task.CauseFootprint())
		if task.Depth < countedDepths {
			byDepth[task.Depth] += uint64(task.Footprint())
		}
	}
	if taskBytes != m.taskBytes || causeBytes != m.causeBytes || byDepth != m.byDepth {
		return fmt.Errorf("the memory budget has %d bytes of tasks, %d of causes and the depths %v, want %d, %d and %v",
			m.taskBytes, m.causeBytes, m.byDepth, taskBytes, causeBytes, byDepth)
	}
	return nil
}

// CheckBacklogs returns an error unless the backlogs and the waits for memory are those of the live
// tasks.
func (m *MemoryBudget) CheckBacklogs(live *OrderedTasks) error {
	if err := m.checkOwners(live); err != nil {
		return err
	}
	missing := 0
	for task := range live.All() {
		if task.HasMemoryWait() && task.State == record.Queued {
			missing++
		}
	}
	for _, group := range m.Waits.groups {
		missing -= len(group.tasks)
	}
	if missing != 0 {
		return fmt.Errorf("the waits for memory lack %d tasks", missing)
	}
	return nil
}

// checkOwners returns an error unless each owner has the backlogs of its live tasks.
func (m *MemoryBudget) checkOwners(live *OrderedTasks) error {
	type byDepth = [record.AllDepths + 1]record.Backlog // the last element is the total
	want := map[record.OwnerKey]*byDepth{}
	var owners []record.OwnerKey // the keys of want, in a fixed order
	wantNonEmpty := 0
	for task := range live.All() {
		id := m.BacklogOf(task)
		backlogs := want[id.Owner]
		if backlogs == nil {
			backlogs = new(byDepth)
			want[id.Owner] = backlogs
			owners = append(owners, id.Owner)
		}
		if backlogs[id.Depth].Tasks == 0 {
			wantNonEmpty++
		}
		backlogs[id.Depth].Add(1, uint64(task.Footprint()), task.BacklogPart())
		backlogs[record.AllDepths].Add(1, uint64(task.Footprint()), task.BacklogPart())
	}
	for _, key := range owners {
		if got := m.Backlogs.byKey[key]; got == nil || got.ByDepth != *want[key] {
			return fmt.Errorf("the backlogs of %v are %v, want %v", key, got, *want[key])
		}
	}
	if len(m.Backlogs.byKey) != len(owners) || m.Backlogs.nonEmpty != wantNonEmpty {
		return fmt.Errorf("%d owners have %d backlogs, want %d and %d", len(m.Backlogs.byKey), m.Backlogs.nonEmpty, len(owners), wantNonEmpty)
	}
	return nil
}
