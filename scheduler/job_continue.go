package scheduler

import (
	"slices"

	"farm/internal/base/wire"
)

// The retry of a job can give its tasks another timeout, and lets them continue from the checkpoints of their inputs.

// continues reports whether the command has fields of the level ContinuedRetries.
func (c *Replace) continues() bool { return c.Timeout != 0 || len(c.Checkpoints) > 0 }

// appendContinued appends these fields before the rest of the command.
func (c *Replace) appendContinued(b []byte) []byte {
	if !c.continues() {
		return b
	}
	b = wire.AppendUint(wire.AppendInt(append(b, cmdContinued), c.Timeout), uint64(len(c.Checkpoints)))
	for _, input := range c.Checkpoints {
		b = wire.AppendUint(b, uint64(input))
	}
	return b
}

// decodeContinued decodes the timeout and the checkpoints of a Replace, and the Replace.
func decodeContinued(r *wire.Reader) (Command, error) {
	timeout := r.Int()
	var checkpoints []uint32
	for range r.Count() {
		checkpoints = append(checkpoints, uint32(r.Uint()))
	}
	t := r.Byte()
	if timeout == 0 && checkpoints == nil || t != cmdReplace && t != cmdResized {
		return nil, wire.ErrCorrupt
	}
	cmd, err := decodeCommand(r, t)
	if err != nil {
		return nil, err
	}
	c := cmd.(*Replace)
	c.Timeout, c.Checkpoints = timeout, checkpoints
	return c, nil
}

// continuedAllowed checks the timeout and the checkpoints of a command.
func (c *Replace) continuedAllowed(level uint64) Result {
	switch {
	case c.continues() && level < ContinuedRetries:
		return refuse(Invalid, "a retry can change the timeout and keep checkpoints only from feature level %d on", ContinuedRetries)
	case c.Timeout < 0:
		return refuse(Invalid, "the timeout of a retry cannot be negative")
	case len(c.Checkpoints) > 0 && len(c.Checkpoints) != len(c.Items):
		return refuse(Invalid, "the retry names %d checkpoints for %d tasks", len(c.Checkpoints), len(c.Items))
	}
	return Result{Code: OK}
}

// handOver moves the checkpoint of an input, if it has one, to a new task that has only this input.
func (l *checkpointList) handOver(from string, input uint32, to string) {
	i, found := l.find(from, input)
	if !found {
		return
	}
	old := l.byTask[from][i]
	data := slices.Clone(l.rec.Get(old.key(checkpointDataPrefix))[1:])
	// It belongs to no attempt of the new task, whose numbers begin again.
	l.put(&checkpoint{task: to, saved: old.saved, size: old.size, basis: old.basis, files: old.files}, data)
	l.delete(old)
	l.byTask[from] = slices.Delete(l.byTask[from], i, i+1)
	if len(l.byTask[from]) == 0 {
		delete(l.byTask, from)
	}
}
