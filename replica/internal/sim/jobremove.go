package sim

import (
	"maps"
	"slices"

	"farm/scheduler"
	"farm/scheduler/record"
)

// checkRemovals removes the jobs of a finished history from a copy of the state. Their tasks must
// go, and the other ones must stay.
func (c *checker) checkRemovals() {
	if len(c.jobs) == 0 {
		return
	}
	c.state.Settle()
	s, err := scheduler.Load(maps.Clone(c.records))
	if err != nil {
		c.w.fail("job", "the state cannot be loaded: %v", err)
	}
	for _, id := range slices.Sorted(maps.Keys(c.jobs)) {
		if r := s.Step(&record.RemoveJob{ID: id}); r.Code != record.OK || s.Job(id) != nil {
			c.w.fail("job", "job %s cannot be removed: %+v", id, r)
		}
	}
	for _, id := range slices.Sorted(maps.Keys(c.tasks)) {
		if job := c.state.Task(id).Job; (s.Task(id) == nil) != (job != "") {
			c.w.fail("job", "after the removal of all jobs, task %s of job %q exists: %v", id, job, s.Task(id) != nil)
		}
	}
	s.Settle()
	if err := s.CheckRecords(func() error { return nil }); err != nil {
		c.w.fail("job", "after the removal of all jobs: %v", err)
	}
}
