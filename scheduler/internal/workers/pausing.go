package workers

import (
	"fmt"
	"slices"

	"farm/internal/base/wire"
	"farm/scheduler/record"
)

// A work is a set of similar tasks, such as those of one job. It is "pausing" while a worker is
// quarantined or cools down for it, and for some time afterwards. Only the tasks of pausing works
// carry the rules that avoid such workers (see avoidRules), because these rules cost the placement
// time and memory. This file keeps the list of the pausing works.

// MaxPausingWorks limits the works for which workers are quarantined or cool down at the same time.
// Beyond it, no worker pauses for a further work.
const MaxPausingWorks = 32

// pausingWork is a work whose tasks avoid the workers that pause for it. Adding or removing such a
// work moves all its live tasks in the placement, so a work stays in the list for longer than the
// pauses last.
type pausingWork struct {
	work  record.WorkID
	until int64 // log time
}

// pausingWorksKey is the key of the record with the pausing works.
const pausingWorksKey = "H"

// keepPausing keeps a work among the pausing works at least until a time. It returns false if there
// are too many.
func (h *Health) keepPausing(work record.WorkID, until int64) bool {
	i := h.indexOfPausing(work)
	if i < 0 {
		if len(h.pausingWorks) == MaxPausingWorks {
			return false
		}
		i = len(h.pausingWorks)
		h.pausingWorks = append(h.pausingWorks, pausingWork{work: work})
		h.worksChanged = true
	}
	h.pausingWorks[i].until = max(h.pausingWorks[i].until, until)
	h.storeWorks()
	return true
}

func (h *Health) indexOfPausing(work record.WorkID) int {
	return slices.IndexFunc(h.pausingWorks, func(p pausingWork) bool { return p.work == work })
}

// expireWorks removes the pausing works whose time is over.
func (h *Health) expireWorks(now int64) {
	before := len(h.pausingWorks)
	h.pausingWorks = slices.DeleteFunc(h.pausingWorks, func(p pausingWork) bool { return p.until <= now })
	if len(h.pausingWorks) < before {
		h.worksChanged = true
		h.storeWorks()
	}
}

func (h *Health) storeWorks() {
	if len(h.pausingWorks) == 0 {
		h.rec.Delete(pausingWorksKey)
		return
	}
	b := wire.AppendUint([]byte{record.RecordVersion}, uint64(len(h.pausingWorks)))
	for _, p := range h.pausingWorks {
		b = wire.AppendInt(wire.AppendUint(b, uint64(p.work)), p.until)
	}
	h.rec.Put(pausingWorksKey, b)
}

// LoadWorks reads the works for which workers pause.
func (h *Health) LoadWorks() error {
	if err := h.decodeWorks(h.rec.Get(pausingWorksKey)); err != nil {
		return fmt.Errorf("record %q: %w", pausingWorksKey, err)
	}
	return nil
}

func (h *Health) decodeWorks(b []byte) error {
	if b == nil {
		return nil
	}
	r := wire.NewReader(b)
	if format := r.Byte(); format != record.RecordVersion {
		return &record.VersionError{What: "record of the works with failing workers", Got: format, Want: record.RecordVersion}
	}
	for range r.Count() {
		h.pausingWorks = append(h.pausingWorks, pausingWork{work: record.WorkID(r.Uint()), until: r.Int()})
	}
	return r.Done()
}
