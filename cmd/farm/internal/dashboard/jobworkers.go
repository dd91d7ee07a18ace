package dashboard

import (
	"fmt"
	"strings"
)

// StragglerRemedy returns the remedy for the oldest straggler of the job, which must have one.
func (d *jobData) StragglerRemedy() string { return d.Stragglers()[0].Remedy() }

// spoilage describes a job that a broken machine may have spoiled. It names the workers on which
// the job has only failed, and the command that finishes the job elsewhere.
type spoilage struct{ Workers, Command string }

// Spoilage returns the suspected workers with the remedy. It returns nil if there are none, or if
// the job lacks the end of its input.
func (d *jobData) Spoilage() *spoilage {
	workers, retries := d.Suspects()
	if len(workers) == 0 || d.Incomplete != "" {
		return nil
	}
	return &spoilage{strings.Join(workers, ", "), fmt.Sprintf("farm job retry --retries %d %s", retries, d.ID)}
}
