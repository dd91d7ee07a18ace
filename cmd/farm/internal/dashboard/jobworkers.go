package dashboard

import (
	"fmt"
	"strings"
)

// StragglerRemedy returns the remedy for the oldest straggler of the job, which must have one.
func (d *jobData) StragglerRemedy() string { return d.Stragglers()[0].Remedy() }

// spoilage names the workers on which a job has only failed, and the command that finishes it
// elsewhere.
type spoilage struct{ Workers, Command string }

// Spoilage returns nil unless the job has suspects.
func (d *jobData) Spoilage() *spoilage {
	workers, retries := d.Suspects()
	if len(workers) == 0 || d.Incomplete != "" {
		return nil
	}
	return &spoilage{strings.Join(workers, ", "), fmt.Sprintf("farm job retry --retries %d %s", retries, d.ID)}
}
