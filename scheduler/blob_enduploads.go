package scheduler

import (
	"slices"

	"farm/internal/work/names"
)

// An interrupted upload leaves chunks without references. They usually stay until their leases end, so that the sender can
// continue. A sender that refers to them after an earlier end gets the answer Missing, and sends them again.

// EndUploads removes all chunks without references. It needs the level EndedUploads.
type EndUploads struct{}

// AppendTo implements Command.
func (*EndUploads) AppendTo(b []byte) []byte { return append(b, cmdEndUploads) }

func (c *chunkStore) endUploads(level uint64) Result {
	if level < EndedUploads {
		return refuse(Invalid, "uploads can be ended only from feature level %d on", EndedUploads)
	}
	for len(c.leasesByEnd) > 0 {
		c.endLease(c.leasesByEnd[0])
	}
	return Result{Code: OK}
}

// endUploadsOfJob ends the leases of the chunks that were sent for a job.
func (c *chunkStore) endUploadsOfJob(job string, level uint64) {
	owner := names.JobUploader(job)
	if level < EndedUploads || c.uploaders[owner] == 0 {
		return
	}
	for _, l := range c.leasesOf(owner) {
		c.endLease(l)
	}
}

// leasesOf returns the leases of an uploader, the oldest first.
func (c *chunkStore) leasesOf(owner string) []*lease {
	own := slices.DeleteFunc(slices.Clone(c.leasesByEnd), func(l *lease) bool { return l.owner != owner })
	slices.SortFunc(own, compareLeases)
	return own
}
