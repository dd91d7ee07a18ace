package scheduler

import (
	"cmp"

	"farm/internal/base/wire"
)

// The retry of a job can ask for other CPUs and memory, so that inputs which ran out of memory get more.

func (c *Replace) resizes() bool { return c.CPUs != 0 || c.Memory != 0 }

// decodeResized decodes the amounts of a Replace, and the Replace.
func decodeResized(r *wire.Reader) (Command, error) {
	cpus, memory := uint32(r.Uint()), r.Int()
	if cpus == 0 && memory == 0 || r.Byte() != cmdReplace {
		return nil, wire.ErrCorrupt
	}
	c := readReplace(r)
	c.CPUs, c.Memory = cpus, memory
	return c, nil
}

// resized returns the requirements of the tasks that replace t, or nil if they keep those of t. A fold
// asks for nothing.
func (l queueList) resized(c *Replace, t *TaskRecord, level uint64) (*Requirements, Result) {
	if !c.resizes() || len(c.Items) == 0 || t.FoldOf != "" {
		return nil, Result{Code: OK}
	}
	o := TaskOptions{Requires: &Requirements{}}
	if old := t.Requirements(); old != nil {
		o.Requires.Amounts, o.Requires.Duration = old.Amounts, old.Duration
	}
	if t.Options != nil {
		o.Key = t.Options.Key
	}
	o.Requires.CPUs, o.Requires.Memory = cmp.Or(c.CPUs, o.Requires.CPUs), cmp.Or(c.Memory, o.Requires.Memory)
	return o.Requires, l.requirementsAllowed(&o, level)
}
