package workers

import (
	"slices"

	"farm/scheduler/internal/placement"
	"farm/scheduler/record"
	"farm/scheduler/since"
)

// Several workers can run on one machine, as the nodes of a local farm do. They share its libraries
// and file servers. From the level SickMachines on, the track records of a worker therefore count
// against its neighbours, the other workers with the same Worker.Host:
//
//   - A retry avoids the machines on which its task has failed, and then the machines on which
//     other tasks have.
//   - One confirmed failure quarantines a worker whose neighbour is quarantined.
//   - One failure is a long streak for a worker without results whose neighbour has a long streak.
//
// A worker can also be broken alone, for example by its GPU. So its neighbours keep getting new
// tasks until they have failed themselves.

// unknownHost is the Host of a worker whose machine is not known.
const unknownHost = 0

// HostOf returns the host that shares the blame for the failures of a worker, or 0.
func (h *Health) HostOf(worker *record.Worker) uint64 {
	if *h.level < since.SickMachines {
		return unknownHost
	}
	return worker.Host
}

// SetHost moves a worker to a host.
func (h *Health) SetHost(worker *record.Worker, host uint64) {
	oldHost := worker.Host
	worker.Host = host
	h.markMachine(oldHost)
	h.updateMarks(worker)
}

// MarkMachines gives the workers the marks of their machines, after the feature level has risen.
func (h *Health) MarkMachines() {
	for _, worker := range h.workers.all {
		h.markMachine(worker.Host)
	}
}

// hasNeighbour reports whether another worker of the same machine has a matching track record for
// the same work and trigger.
func (h *Health) hasNeighbour(track *trackRecord, trig trigger, matches func(*trackRecord) bool) bool {
	if h.HostOf(track.worker) == unknownHost {
		return false
	}
	return slices.ContainsFunc(h.workers.all, func(worker *record.Worker) bool {
		if worker == track.worker || !worker.SharesHost(track.worker) {
			return false
		}
		other := h.find(worker, track.work, trig)
		return other != nil && matches(other)
	})
}

// markMachine gives all workers of a host the marks that follow from the failures of any of them.
func (h *Health) markMachine(host uint64) {
	if host == unknownHost || *h.level < since.SickMachines {
		return
	}
	marks := h.marksOfHost(host)
	if slices.Equal(marks, h.hostMarks[host]) {
		return
	}
	h.hostMarks[host] = marks
	if len(marks) == 0 {
		delete(h.hostMarks, host)
	}
	for _, worker := range h.workers.all {
		if worker.Host == host {
			h.markWorker(worker)
		}
	}
}

// marksOfHost returns the sorted marks that follow from the failures of the workers of a host.
func (h *Health) marksOfHost(host uint64) []placement.Mark {
	var marks []placement.Mark
	for _, worker := range h.workers.all {
		if worker.Host != host {
			continue
		}
		for _, track := range h.tracks[worker][quarantine] {
			// Excused failures are too old to give marks. Pending failures are those of tasks that
			// have not ended.
			if track.failures.count > 0 && !track.failures.excused {
				marks = append(marks, track.work.HostMark(host))
			}
			if track.failures.pending > 0 && !track.failures.excused {
				// NearMark means that some worker of the machine has the mark "pending".
				marks = append(marks, track.work.Mark(record.NearMark))
			}
		}
	}
	slices.Sort(marks)
	return slices.Compact(marks)
}
