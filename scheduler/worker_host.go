package scheduler

import "farm/internal/wire"

// Several workers can run on one machine, as the nodes of a local farm do. They share its cores, so a second attempt among
// them usually only slows down the first. A second attempt therefore prefers another machine.

// hostedVersion is the mark before the rest of the record of a worker with a Host.
const hostedVersion = 74

// WorkerHost sets the Host of a worker. It needs the level Speculation.
type WorkerHost struct {
	Worker      string
	Incarnation uint64
	Host        uint64
}

// AppendTo implements Command.
func (c *WorkerHost) AppendTo(b []byte) []byte {
	b = wire.AppendString(append(b, cmdWorkerHost), c.Worker)
	return wire.AppendUint(wire.AppendUint(b, c.Incarnation), c.Host)
}

func (s *State) setWorkerHost(c *WorkerHost) Result {
	w := s.workers.get(c.Worker)
	switch {
	case s.Level < Speculation:
		return noSpeculation()
	case w == nil || w.Incarnation != c.Incarnation:
		return refuse(Stale, "incarnation %d of worker %s is not the current one", c.Incarnation, c.Worker)
	}
	w.Host = c.Host
	s.workers.touch(w)
	return Result{Code: OK}
}

// sharesHost reports whether two workers are known to run on the same machine.
func (w *Worker) sharesHost(o *Worker) bool { return w.Host != 0 && w.Host == o.Host }
