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

// This file measures the demand: the number of further workers that the waiting work could use.
// Measure does so for all work of a farm, and MeasureJob for one job. Both compare the needs of
// waiting tasks with the Shape of the workers that allocations give.

// sampledTasks is the number of tasks of a group that Measure lists if the oldest one does not fit.
const sampledTasks = 200

// Shape describes the workers that one command starts in allocations, which are its fleet. Until
// one has joined, only the labels and the time limit are certain.
type Shape struct {
	Options Options
	Labels  map[string]string
	Slots   int // at least 1

	worker   *tasks.WorkerStatus // with the largest offers so far; nil before the first
	lifetime time.Duration       // the longest so far
}

// Learn records a worker that has just joined. The shape keeps the largest offer of each resource.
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
	s.worker = &w
	s.Labels = w.Labels
	s.Slots = max(w.Slots, 1)
	s.lifetime = max(s.lifetime, lifetime)
}

// unmetNeed returns the need of a task that no worker of this shape meets, or "".
func (s *Shape) unmetNeed(task *tasks.Info) string {
	if task.Handler != "" {
		return "the handler " + task.Handler
	}
	for name, value := range task.Labels {
		if !s.hasLabel(name, value) {
			return "the label " + name + "=" + value
		}
	}
	if task.Options == nil { // a task from a list or a search
		return ""
	}
	if s.worker != nil {
		return s.unmetByWorker(task)
	}
	if limit := s.Options.timeLimit(); limit > 0 && task.Options.Duration >= limit {
		return fmt.Sprintf("a lifetime above %v, but the time limit is %v", task.Options.Duration, limit)
	}
	return ""
}

// hasLabel reports whether the workers have a label that a task needs. The label of a job's own
// allocations is a hash of the Slurm options with a mark of that job. A worker with only the hash
// (shared) meets that need too.
func (s *Shape) hasLabel(name, value string) bool {
	shared, isShared := kinds.SharedAllocation(name, value)
	return s.Labels[name] == value || (isShared && s.Labels[name] == shared)
}

// unmetByWorker is the part of unmetNeed that needs the offers of a worker that has joined.
func (s *Shape) unmetByWorker(task *tasks.Info) string {
	worker, opts := s.worker, task.Options
	switch {
	case task.Kind != "" && task.Kind != string(kinds.Cell) && !slices.Contains(worker.Allows, task.Kind):
		return "--allow " + kinds.Name(task.Kind).Plural()
	case opts.CPUs > worker.Offers.CPUs:
		return fmt.Sprintf("%d CPUs instead of %d", opts.CPUs, worker.Offers.CPUs)
	case opts.Memory > worker.Offers.Memory:
		return fmt.Sprintf("%s of memory instead of %s", resources.FormatSize(opts.Memory), resources.FormatSize(worker.Offers.Memory))
	case opts.Duration > s.lifetime:
		return fmt.Sprintf("a lifetime of %v instead of %v", opts.Duration, s.lifetime.Round(time.Second))
	}
	for name, n := range opts.Resources {
		if n > worker.Offers.Counted[name] {
			return fmt.Sprintf("%s=%d instead of %d", name, n, worker.Offers.Counted[name])
		}
	}
	for _, grant := range task.Grants {
		writeGrant := strings.Replace(grant, "read:", "write:", 1) // it includes the right to read
		if !slices.Contains(worker.Grants, grant) && !slices.Contains(worker.Grants, writeGrant) {
			return "the grant " + grant
		}
	}
	return ""
}

// workersFor returns the number of workers that run some copies of a fitting task at once.
func (s *Shape) workersFor(t *tasks.Info, copies int) int {
	perWorker := s.capacityFor(t)
	return (copies + perWorker - 1) / perWorker
}

// capacityFor returns the number of copies of a fitting task that one worker runs at once.
func (s *Shape) capacityFor(t *tasks.Info) int {
	capacity := s.Slots
	offers := tasks.WorkerResources{CPUs: s.Slots}
	if s.worker != nil {
		offers = s.worker.Offers
	}
	limit := func(offered, asked int64) {
		if offered > 0 && asked > 0 {
			capacity = int(min(int64(capacity), max(offered/asked, 1)))
		}
	}
	if opts := t.Options; opts != nil {
		limit(int64(offers.CPUs), int64(opts.CPUs))
		limit(offers.Memory, opts.Memory)
		for name, n := range opts.Resources {
			limit(int64(max(offers.Counted[name], 1)), int64(n))
		}
	}
	return capacity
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
func (d *Demand) add(ctx context.Context, farm *tasks.Client, shape *Shape, id string, copies int, stuck bool) (fits bool, err error) {
	task, err := farm.Get(ctx, id)
	if err != nil {
		return false, err
	}
	unmet := shape.unmetNeed(task)
	switch {
	case unmet == "":
		d.Workers += shape.workersFor(task, copies)
		if stuck && shape.worker == nil && task.Options != nil {
			d.Unasked = cmp.Or(d.Unasked, shape.Options.mayLack(task.Options))
		}
	case stuck && task.Handler == "":
		d.Misfit = unmet
	}
	return unmet == "", nil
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
func Measure(ctx context.Context, farm *tasks.Client, shape *Shape) (demand Demand, err error) {
	groups, err := groupsWithoutWorkers(ctx, farm)
	if err != nil {
		return demand, err
	}
	for _, g := range groups {
		if err := demand.addGroup(ctx, farm, shape, g); err != nil {
			return demand, err
		}
	}
	err = demand.addLoops(ctx, farm, shape)
	return demand, err
}

// addGroup counts the tasks that wait for one reason. In a farm without workers, these can have
// different needs.
func (d *Demand) addGroup(ctx context.Context, farm *tasks.Client, shape *Shape, g tasks.WaitingGroup) error {
	if fits, err := d.add(ctx, farm, shape, g.Task, g.Count, g.Stuck); err != nil || fits || g.Count == 1 {
		return err
	}
	// The oldest task does not fit, but a later one may.
	page, err := farm.Search(ctx, tasks.Filter{State: tasks.Queued, Queue: g.Queue, Waiting: g.Reason, Limit: sampledTasks}, "")
	if err != nil {
		return err
	}
	possible := slices.DeleteFunc(page.Tasks, func(t *tasks.Info) bool { return shape.unmetNeed(t) != "" })
	// A search returns tasks without their options, so unmetNeed has checked only labels and
	// handlers. Read one candidate in full, and count only that task, because the needs of the
	// others are unknown.
	if len(possible) > 0 {
		const copies, stuck = 1, false
		_, err = d.add(ctx, farm, shape, possible[len(possible)-1].ID, copies, stuck)
	}
	return err
}

// MeasureJob returns the demand of a job from Client.InspectJob. The job's client sends only a few
// inputs ahead, so the total number of inputs counts too; 0 means that it is unknown.
func MeasureJob(ctx context.Context, farm *tasks.Client, shape *Shape, job *tasks.Job, totalInputs int64) (demand Demand, err error) {
	wait, err := waitingTasks(ctx, farm, job)
	if err != nil {
		return demand, err
	}
	// Fold means that the waiting tasks belong to the job's fold. These need a further worker only
	// if they are stuck, which means that no present worker can run them.
	if !LacksWorker(wait.Cause) || (wait.Fold && !wait.Stuck) {
		return demand, nil
	}
	copies := int(wait.Tasks)
	if !wait.Fold {
		unsent := max(totalInputs-int64(job.Inputs), 0)
		copies += int(unsent)
	}
	if job.Concurrency > 0 {
		copies = min(copies, max(job.Concurrency-int(job.Running), 0))
	}
	_, err = demand.add(ctx, farm, shape, wait.Task, copies, wait.Stuck)
	return demand, err
}

// waitingTasks describes the waiting tasks of a job. That is usually Job.Waiting, but this field
// omits the tasks that wait for busy workers while others run, so waitingTasks searches for them.
func waitingTasks(ctx context.Context, farm *tasks.Client, job *tasks.Job) (tasks.JobWait, error) {
	groups, err := groupsWithoutWorkers(ctx, farm)
	if err != nil {
		return tasks.JobWait{}, err
	}
	begun := job.Succeeded + job.Failed + job.Running
	if LacksWorker(job.Waiting.Cause) || begun >= job.Total {
		return job.Waiting, nil
	}
	for _, g := range groups {
		page, err := farm.Search(ctx, tasks.Filter{Job: job.ID, State: tasks.Queued, Queue: g.Queue, Waiting: g.Reason, Limit: 1}, "")
		if err != nil {
			return tasks.JobWait{}, err
		}
		if len(page.Tasks) == 0 {
			continue
		}
		if isFold := page.Tasks[0].Namespace != ""; !isFold { // a fold runs one task at a time
			return tasks.JobWait{Cause: g.Cause, Task: page.Tasks[0].ID, Tasks: min(uint64(g.Count), job.Total-begun)}, nil
		}
	}
	return tasks.JobWait{}, nil
}
