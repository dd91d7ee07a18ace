package sim

import (
	"maps"
	"slices"

	"farm/scheduler"
	"farm/scheduler/record"
)

// checkJobRemovals removes the jobs of a finished history from a copy of the state. Their tasks
// must go, and the other ones must stay.
func (c *checker) checkJobRemovals() {
	if len(c.jobs) == 0 {
		return
	}
	c.state.Settle()
	s, err := scheduler.Load(maps.Clone(c.records))
	if err != nil {
		c.world.fail("job", "the state cannot be loaded: %v", err)
	}
	for _, id := range slices.Sorted(maps.Keys(c.jobs)) {
		if result := s.Step(&record.RemoveJob{ID: id}); result.Code != record.OK || s.Job(id) != nil {
			c.world.fail("job", "job %s cannot be removed: %+v", id, result)
		}
	}
	for _, id := range slices.Sorted(maps.Keys(c.tasks)) {
		job := c.state.Task(id).Job
		if isRemoved, isOfJob := s.Task(id) == nil, job != ""; isRemoved != isOfJob {
			c.world.fail("job", "after the removal of all jobs, task %s of job %q exists: %v", id, job, s.Task(id) != nil)
		}
	}
	s.Settle()
	if err := s.CheckRecords(func() error { return nil }); err != nil {
		c.world.fail("job", "after the removal of all jobs: %v", err)
	}
}
