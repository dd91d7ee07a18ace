package scheduler

import (
	"slices"

	"farm/internal/base/wire"
	"farm/scheduler/internal/placement"
)

// Several workers can run on one machine, as the nodes of a local farm do. They share its cores, so a second attempt among
// them usually only slows down the first. A second attempt therefore prefers another machine.
//
// They also share its libraries and file servers. From the level SickMachines on, the doubts and streaks of a worker therefore
// count against the other workers of its machine:
//
//   - A retry avoids the machines on which its task has failed, and then the machines on which other tasks have.
//   - Beside a worker that is set aside, one task that succeeds elsewhere sets a worker aside.
//   - Beside a worker with a long streak, the first failure of a worker without results is a long streak.
//
// A worker can also be broken alone, for example by its GPU. So it keeps getting new tasks until it has failed itself.

// hostedVersion is the mark before the rest of the record of a worker with a Host.
const hostedVersion = 74

// WorkerHost sets the Host and the DrainTimeout of a worker. It needs the level Speculation.
type WorkerHost struct {
	Worker      string
	Incarnation uint64
	Host        uint64

	DrainTimeout int64 // ignored below the level RequestedStores
}

// AppendTo implements Command.
func (c *WorkerHost) AppendTo(b []byte) []byte {
	w := extensionWriter{out: b}
	if c.DrainTimeout != 0 {
		w.put(extDrainTimeout, wire.AppendInt(nil, c.DrainTimeout))
	}
	b = wire.AppendString(append(w.out, cmdWorkerHost), c.Worker)
	return wire.AppendUint(wire.AppendUint(b, c.Incarnation), c.Host)
}

func (c *WorkerHost) setExtension(tag uint64, value *wire.Reader) bool {
	if tag != extDrainTimeout {
		return false
	}
	c.DrainTimeout = value.Int()
	return c.DrainTimeout != 0
}

// decodeOnHost decodes a host and the WorkerUp to which it belongs.
func decodeOnHost(r *wire.Reader) (Command, error) {
	host, t := r.Uint(), r.Byte()
	if host == 0 || !slices.Contains([]byte{cmdWorkerUp, cmdWorkerWith, cmdOffering, cmdHeld}, t) {
		return nil, wire.ErrCorrupt
	}
	c, err := decodeCommand(r, t)
	if up, ok := c.(*WorkerUp); ok {
		up.Host = host
	}
	return c, err
}

func (s *State) setWorkerHost(c *WorkerHost) Result {
	w := s.workers.get(c.Worker)
	switch {
	case s.Level < Speculation:
		return noSpeculation()
	case w == nil || w.Incarnation != c.Incarnation:
		return refuse(Stale, "incarnation %d of worker %s is not the current one", c.Incarnation, c.Worker)
	}
	if s.Level >= RequestedStores {
		w.DrainTimeout = c.DrainTimeout
	}
	s.health.setHost(w, c.Host)
	s.workers.touch(w)
	return Result{Code: OK}
}

// sharesHost reports whether two workers are known to run on the same machine.
func (w *Worker) sharesHost(o *Worker) bool { return w.Host != 0 && w.Host == o.Host }

// machines groups the workers by their hosts. It follows from the workers and their doubts, so it has no record.
type machines struct {
	workers *workerList
	level   *uint64
	marks   map[uint64][]placement.Mark // by host, sorted; each worker of the host has them
}

// hostOf returns the host that shares the blame for the failures of a worker, or 0.
func (m *machines) hostOf(w *Worker) uint64 {
	if *m.level < SickMachines {
		return 0
	}
	return w.Host
}

// hasNeighbour reports whether another worker on the machine of w matches.
func (m *machines) hasNeighbour(w *Worker, matches func(*Worker) bool) bool {
	return m.hostOf(w) != 0 && slices.ContainsFunc(m.workers.list, func(o *Worker) bool { return o != w && o.sharesHost(w) && matches(o) })
}

// hostMark returns the mark that all workers of a host have while one of them has the mark failed.
func (id workID) hostMark(host uint64) placement.Mark {
	return workID((uint64(id) ^ host) * hashPrime).mark(failedMark)
}

// setHost moves a worker to a host.
func (h *workerHealth) setHost(w *Worker, host uint64) {
	before := w.Host
	w.Host = host
	h.markMachine(before)
	h.mark(w)
}

// markMachine gives all workers of a host the marks that follow from their doubts.
func (h *workerHealth) markMachine(host uint64) {
	m := &h.machines
	if host == 0 || *m.level < SickMachines {
		return
	}
	var marks []placement.Mark
	for _, w := range m.workers.list {
		if w.Host != host {
			continue
		}
		for _, d := range h.byWorker[w] {
			if d.failures > 0 && !d.excused {
				marks = append(marks, d.work.hostMark(host))
			}
			if d.pending > 0 && !d.excused {
				marks = append(marks, d.work.mark(nearMark))
			}
		}
	}
	slices.Sort(marks)
	marks = slices.Compact(marks)
	if slices.Equal(marks, m.marks[host]) {
		return
	}
	m.marks[host] = marks
	if len(marks) == 0 {
		delete(m.marks, host)
	}
	for _, w := range m.workers.list {
		if w.Host == host {
			h.markWorker(w)
		}
	}
}
