package attempts

import (
	"container/list"

	"google.golang.org/protobuf/proto"

	"farm/internal/api"
)

// Limits of jobSpecCache. If the program of a job is missing, the worker opens a new
// stream, on which the leader sends it again.
const (
	maxJobSpecs     = 4096
	maxJobSpecBytes = 128 << 20
)

// jobSpecCache keeps the programs of jobs, which the tasks of a job share. The least
// recently used one is removed first. The zero value is ready for use.
type jobSpecCache struct {
	byJob map[string]*list.Element
	used  list.List // of *jobSpecEntry, the most recently used one first
	bytes int
}

type jobSpecEntry struct {
	job  string
	spec *api.JobSpec
}

func (c *jobSpecCache) get(job string) *api.JobSpec {
	e := c.byJob[job]
	if e == nil {
		return nil
	}
	c.used.MoveToFront(e)
	return e.Value.(*jobSpecEntry).spec
}

func (c *jobSpecCache) put(job string, spec *api.JobSpec) {
	if c.byJob == nil {
		c.byJob = map[string]*list.Element{}
	}
	if e := c.byJob[job]; e != nil {
		c.remove(e)
	}
	c.byJob[job] = c.used.PushFront(&jobSpecEntry{job: job, spec: spec})
	c.bytes += jobSpecSize(spec)
	for c.used.Len() > 1 && (c.used.Len() > maxJobSpecs || c.bytes > maxJobSpecBytes) {
		c.remove(c.used.Back())
	}
}

func (c *jobSpecCache) remove(e *list.Element) {
	s := c.used.Remove(e).(*jobSpecEntry)
	delete(c.byJob, s.job)
	c.bytes -= jobSpecSize(s.spec)
}

func jobSpecSize(s *api.JobSpec) int { return proto.Size(s) + jobSpecOverhead }

// jobSpecOverhead is the estimated size of an entry without its spec, in bytes.
const jobSpecOverhead = 128
