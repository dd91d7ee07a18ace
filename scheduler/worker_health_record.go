package scheduler

import (
	"farm/internal/base/wire"
	"farm/scheduler/internal/heap"
)

// Keys of the records of workerHealth.
const (
	asideWorksKey = "H"
	doubtsPrefix  = "H/"
	streaksPrefix = "HS/"
)

func (h *workerHealth) store(w *Worker) {
	list := h.byWorker[w]
	if len(list) == 0 {
		h.rec.Delete(doubtsPrefix + w.ID)
		return
	}
	b := wire.AppendString([]byte{recordVersion}, w.ID)
	b = wire.AppendUint(b, uint64(len(list)))
	for _, d := range list {
		b = wire.AppendUint(b, uint64(d.work))
		for _, text := range d.texts() {
			b = wire.AppendString(b, *text)
		}
		for _, t := range d.times() {
			b = wire.AppendInt(b, *t)
		}
		b = wire.AppendUint(b, uint64(d.failures))
		b = wire.AppendUint(b, uint64(d.pending))
		b = append(b, d.confirmed)
		b = wire.AppendBool(b, d.excused)
		b = wire.AppendBool(b, d.unfit)
		b = wire.AppendBool(b, d.aside)
	}
	h.rec.Put(doubtsPrefix+w.ID, b)
}

func (d *doubt) texts() [5]*string { return [...]*string{&d.job, &d.name, &d.by, &d.task, &d.cause} }

func (d *doubt) times() [4]*int64 { return [...]*int64{&d.since, &d.failedAt, &d.pause, &d.reviewAt} }

// loadDoubts loads the doubts of one worker.
func (h *workerHealth) loadDoubts(b []byte, workers *workerList) error {
	r := wire.NewReader(b)
	if v := r.Byte(); v != recordVersion {
		return &VersionError{"record of a worker's failures", v, recordVersion}
	}
	w := workers.get(r.String())
	if w == nil {
		return wire.ErrCorrupt
	}
	for range r.Count() {
		d := &doubt{worker: w, work: workID(r.Uint())}
		for _, text := range d.texts() {
			*text = r.String()
		}
		for _, t := range d.times() {
			*t = r.Int()
		}
		d.failures, d.pending, d.confirmed = uint32(r.Uint()), uint32(r.Uint()), r.Byte()
		d.excused, d.unfit, d.aside = r.Bool(), r.Bool(), r.Bool()
		h.byWorker[w] = append(h.byWorker[w], d)
		heap.Update(&h.reviews, d, d.reviewAt != 0)
	}
	h.mark(w)
	return r.Done()
}

func (h *workerHealth) storeStreaks(w *Worker) {
	list := h.streaks[w]
	if len(list) == 0 {
		h.rec.Delete(streaksPrefix + w.ID)
		return
	}
	b := wire.AppendString([]byte{recordVersion}, w.ID)
	b = wire.AppendUint(b, uint64(len(list)))
	for _, x := range list {
		b = wire.AppendString(wire.AppendUint(b, uint64(x.work)), x.job)
		b = wire.AppendUint(b, uint64(x.failures))
		b = wire.AppendBool(wire.AppendBool(b, x.long), x.proven)
		b = append(b, byte(x.phase))
		for _, t := range x.times() {
			b = wire.AppendInt(b, *t)
		}
	}
	h.rec.Put(streaksPrefix+w.ID, b)
}

func (x *streak) times() [4]*int64 { return [...]*int64{&x.failedAt, &x.longest, &x.pause, &x.until} }

// loadStreaks loads the streaks of one worker.
func (h *workerHealth) loadStreaks(b []byte, workers *workerList) error {
	r := wire.NewReader(b)
	if v := r.Byte(); v != recordVersion {
		return &VersionError{"record of a worker's streaks", v, recordVersion}
	}
	w := workers.get(r.String())
	if w == nil {
		return wire.ErrCorrupt
	}
	for range r.Count() {
		x := &streak{worker: w, work: workID(r.Uint()), job: r.String(), failures: uint32(r.Uint()), long: r.Bool(), proven: r.Bool(), phase: streakPhase(r.Byte())}
		for _, t := range x.times() {
			*t = r.Int()
		}
		h.streaks[w] = append(h.streaks[w], x)
		heap.Update(&h.cooldowns, x, x.until != 0)
	}
	h.mark(w)
	return r.Done()
}

func (h *workerHealth) storeWorks() {
	if len(h.asideWorks) == 0 {
		h.rec.Delete(asideWorksKey)
		return
	}
	b := wire.AppendUint([]byte{recordVersion}, uint64(len(h.asideWorks)))
	for _, a := range h.asideWorks {
		b = wire.AppendUint(b, uint64(a.work))
		b = wire.AppendInt(b, a.until)
	}
	h.rec.Put(asideWorksKey, b)
}

func (h *workerHealth) loadWorks() error {
	b := h.rec.Get(asideWorksKey)
	if b == nil {
		return nil
	}
	r := wire.NewReader(b)
	if v := r.Byte(); v != recordVersion {
		return &VersionError{"record of the works with failing workers", v, recordVersion}
	}
	for range r.Count() {
		h.asideWorks = append(h.asideWorks, asideWork{workID(r.Uint()), r.Int()})
	}
	return r.Done()
}
