package dashboard

import (
	"fmt"
	"strings"
)

// StragglerRemedy returns the remedy for the oldest straggler of the job: a task that runs much
// longer than the others. The job must have one.
func (d *jobData) StragglerRemedy() string { return d.Stragglers()[0].Remedy() }

// suspectedWorkers names the workers on which a job has only failed, so that their machines may be
// broken, and the command that finishes the job elsewhere.
type suspectedWorkers struct{ Workers, Command string }

// Spoilage returns the suspected workers with the remedy. It returns nil if there are none, or if
// the job lacks the end of its input.
func (d *jobData) Spoilage() *suspectedWorkers {
	workers, retries := d.Suspects()
	if len(workers) == 0 || d.Incomplete != "" {
		return nil
	}
	return &suspectedWorkers{Workers: strings.Join(workers, ", "), Command: fmt.Sprintf("farm job retry --retries %d %s", retries, d.ID)}
}
