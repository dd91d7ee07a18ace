package slurm

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"farm/internal/work/kinds"
	"farm/internal/work/resources"
	"farm/internal/work/warning/waiting"
	"farm/tasks"
)

// sampled is the number of tasks of a group that Measure lists if the oldest one does not fit.
const sampled = 200

// Shape describes the workers that one command starts in allocations, which are its fleet. Until
// one has joined, only the labels and the time limit are certain.
type Shape struct {
	Options Options
	Labels  map[string]string
	Slots   int // at least 1

	worker   *tasks.WorkerStatus // with the largest offers so far; nil before the first
	lifetime time.Duration       // the longest so far
}

// Learn records a worker that has just joined.
func (s *Shape) Learn(w tasks.WorkerStatus, now time.Time) {
	lifetime := time.Duration(math.MaxInt64)
	if !w.Ends.IsZero() {
		lifetime = w.Ends.Sub(now)
	}
	if old := s.worker; old != nil {
		w.Offers.CPUs, w.Offers.Memory = max(w.Offers.CPUs, old.Offers.CPUs), max(w.Offers.Memory, old.Offers.Memory)
		counted := map[string]int{}
		for _, offers := range []map[string]int{w.Offers.Counted, old.Offers.Counted} {
			for name, n := range offers {
				counted[name] = max(counted[name], n)
			}
		}
		w.Offers.Counted = counted
	}
	s.worker, s.Labels, s.Slots, s.lifetime = &w, w.Labels, max(w.Slots, 1), max(s.lifetime, lifetime)
}

// lacks returns the need of a task that no worker of this shape meets, or "".
func (s *Shape) lacks(t *tasks.Info) string {
	if t.Handler != "" {
		return "the handler " + t.Handler
	}
	for name, value := range t.Labels {
		// The label of a job's own allocations is a hash of the Slurm options with a mark of that
		// job. A worker with only the hash (shared) meets that need too.
		shared, isShared := kinds.SharedAllocation(name, value)
		if own := s.Labels[name]; own != value && (!isShared || own != shared) {
			return "the label " + name + "=" + value
		}
	}
	w, o := s.worker, t.Options
	switch {
	case o == nil:
		return ""
	case w == nil:
		if limit := s.Options.timeLimit(); limit > 0 && o.Duration >= limit {
			return fmt.Sprintf("a lifetime above %v, but the time limit is %v", o.Duration, limit)
		}
		return ""
	case t.Kind != "" && t.Kind != string(kinds.Cell) && !slices.Contains(w.Allows, t.Kind):
		return "--allow " + kinds.Name(t.Kind).Plural()
	case o.CPUs > w.Offers.CPUs:
		return fmt.Sprintf("%d CPUs instead of %d", o.CPUs, w.Offers.CPUs)
	case o.Memory > w.Offers.Memory:
		return fmt.Sprintf("%s of memory instead of %s", resources.FormatSize(o.Memory), resources.FormatSize(w.Offers.Memory))
	case o.Duration > s.lifetime:
		return fmt.Sprintf("a lifetime of %v instead of %v", o.Duration, s.lifetime.Round(time.Second))
	}
	for name, n := range o.Resources {
		if n > w.Offers.Counted[name] {
			return fmt.Sprintf("%s=%d instead of %d", name, n, w.Offers.Counted[name])
		}
	}
	for _, grant := range t.Grants {
		if !slices.Contains(w.Grants, grant) && !slices.Contains(w.Grants, strings.Replace(grant, "read:", "write:", 1)) {
			return "the grant " + grant
		}
	}
	return ""
}

// workersFor returns the number of workers that run some copies of a fitting task at once.
func (s *Shape) workersFor(t *tasks.Info, copies int) int {
	each := s.capacityFor(t)
	return (copies + each - 1) / each
}

// capacityFor returns the number of copies of a fitting task that one worker runs at once.
func (s *Shape) capacityFor(t *tasks.Info) int {
	each, offers := s.Slots, tasks.WorkerResources{CPUs: s.Slots}
	if s.worker != nil {
		offers = s.worker.Offers
	}
	limit := func(offered, asked int64) {
		if offered > 0 && asked > 0 {
			each = int(min(int64(each), max(offered/asked, 1)))
		}
	}
	if o := t.Options; o != nil {
		limit(int64(offers.CPUs), int64(o.CPUs))
		limit(offers.Memory, o.Memory)
		for name, n := range o.Resources {
			limit(int64(max(offers.Counted[name], 1)), int64(n))
		}
	}
	return each
}

// Demand is the work that waits for workers.
type Demand struct {
	Workers  int // that could start fitting work at once
	ForLoops int // further workers for the loops whose rounds run without tasks
	// Misfit names a need of waiting work that neither the fleet nor another worker meets. It can
	// be empty.
	Misfit string
	// Unasked names a resource that waiting work needs, but that the user's Slurm options do not
	// request. It is a guess, and is empty once a worker has joined and shown its offers.
	Unasked string
}

// LacksWorker reports whether a further worker could end a cause of waiting.
func LacksWorker(cause string) bool {
	return slices.Contains([]waiting.Cause{waiting.Busy, waiting.NoWorker, waiting.Kind, waiting.Label, waiting.Arch, waiting.Grant, waiting.Folder,
		waiting.Level, waiting.Token, waiting.CPUs, waiting.Memory, waiting.Resource, waiting.Lifetime, waiting.Draining}, waiting.Cause(cause))
}

// add counts the workers for a number of equal tasks, of which id names one. It reports whether
// that task fits the shape. stuck means that no present worker of the farm can run the tasks.
func (d *Demand) add(ctx context.Context, farm *tasks.Client, s *Shape, id string, copies int, stuck bool) (fits bool, err error) {
	t, err := farm.Get(ctx, id)
	if err != nil {
		return false, err
	}
	lack := s.lacks(t)
	switch {
	case lack == "":
		d.Workers += s.workersFor(t, copies)
		if stuck && s.worker == nil && t.Options != nil {
			d.Unasked = cmp.Or(d.Unasked, s.Options.mayLack(t.Options))
		}
	case stuck && t.Handler == "":
		d.Misfit = lack
	}
	return lack == "", nil
}

// groupsWithoutWorkers returns the tasks that only lack a worker.
func groupsWithoutWorkers(ctx context.Context, farm *tasks.Client) ([]tasks.WaitingGroup, error) {
	overview, err := farm.Overview(ctx)
	if err != nil {
		return nil, err
	}
	return slices.DeleteFunc(overview.Waiting, func(g tasks.WaitingGroup) bool { return !LacksWorker(g.Cause) }), nil
}

// Measure returns the demand of all work in a farm.
func Measure(ctx context.Context, farm *tasks.Client, s *Shape) (d Demand, err error) {
	groups, err := groupsWithoutWorkers(ctx, farm)
	if err != nil {
		return d, err
	}
	for _, g := range groups {
		if err := d.addGroup(ctx, farm, s, g); err != nil {
			return d, err
		}
	}
	err = d.addLoops(ctx, farm, s)
	return d, err
}

// addGroup counts the tasks that wait for one reason. In a farm without workers, these can have
// different needs.
func (d *Demand) addGroup(ctx context.Context, farm *tasks.Client, s *Shape, g tasks.WaitingGroup) error {
	if fits, err := d.add(ctx, farm, s, g.Task, g.Count, g.Stuck); err != nil || fits || g.Count == 1 {
		return err
	}
	page, err := farm.Search(ctx, tasks.Filter{State: tasks.Queued, Queue: g.Queue, Waiting: g.Reason, Limit: sampled}, "")
	if err != nil {
		return err
	}
	possible := slices.DeleteFunc(page.Tasks, func(t *tasks.Info) bool { return s.lacks(t) != "" })
	// A search returns tasks without their options, so lacks has checked only labels and handlers.
	// Read one candidate in full, and count only that task, because the needs of the others are
	// unknown.
	if len(possible) > 0 {
		_, err = d.add(ctx, farm, s, possible[len(possible)-1].ID, 1, false)
	}
	return err
}

// MeasureJob returns the demand of a job from Client.InspectJob. The job's client sends only a few
// inputs ahead, so the total number of inputs counts too; 0 means that it is unknown.
func MeasureJob(ctx context.Context, farm *tasks.Client, s *Shape, j *tasks.Job, total int64) (d Demand, err error) {
	w, err := waitOf(ctx, farm, j)
	if err != nil {
		return d, err
	}
	// Fold means that the waiting tasks belong to the job's fold. These need a further worker only
	// if they are stuck, which means that no present worker can run them.
	if !LacksWorker(w.Cause) || (w.Fold && !w.Stuck) {
		return d, nil
	}
	copies := int(w.Tasks)
	if !w.Fold {
		copies += int(max(total-int64(j.Inputs), 0))
	}
	if j.Concurrency > 0 {
		copies = min(copies, max(j.Concurrency-int(j.Running), 0))
	}
	_, err = d.add(ctx, farm, s, w.Task, copies, w.Stuck)
	return d, err
}

// waitOf returns Job.Waiting. That field omits the tasks that wait for busy workers while others
// run, so waitOf searches for them.
func waitOf(ctx context.Context, farm *tasks.Client, j *tasks.Job) (none tasks.JobWait, err error) {
	groups, err := groupsWithoutWorkers(ctx, farm)
	if err != nil {
		return none, err
	}
	begun := j.Succeeded + j.Failed + j.Running
	if LacksWorker(j.Waiting.Cause) || begun >= j.Total {
		return j.Waiting, nil
	}
	for _, g := range groups {
		page, err := farm.Search(ctx, tasks.Filter{Job: j.ID, State: tasks.Queued, Queue: g.Queue, Waiting: g.Reason, Limit: 1}, "")
		if err != nil {
			return none, err
		}
		if len(page.Tasks) == 0 {
			continue
		}
		if isFold := page.Tasks[0].Namespace != ""; !isFold { // a fold runs one task at a time
			return tasks.JobWait{Cause: g.Cause, Task: page.Tasks[0].ID, Tasks: min(uint64(g.Count), j.Total-begun)}, nil
		}
	}
	return none, nil
}
