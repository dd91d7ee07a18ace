package scheduler

import (
	"slices"
	"strings"

	"farm/internal/wire"
)

// workerList contains the workers. Each one has a record w/<worker>.
type workerList struct {
	rec   Records
	list  []*Worker // by ID
	dirty []*Worker
}

func (l *workerList) index(id string) (int, bool) {
	return slices.BinarySearchFunc(l.list, id, func(w *Worker, id string) int { return strings.Compare(w.ID, id) })
}

// get returns a worker, or nil.
func (l *workerList) get(id string) *Worker {
	if i, ok := l.index(id); ok {
		return l.list[i]
	}
	return nil
}

func (l *workerList) add(w *Worker) {
	i, _ := l.index(w.ID)
	l.list = slices.Insert(l.list, i, w)
}

func (l *workerList) remove(w *Worker) {
	i, _ := l.index(w.ID)
	l.list = slices.Delete(l.list, i, i+1)
	l.rec.Delete("w/" + w.ID)
}

func (l *workerList) touch(w *Worker) {
	if !w.dirty {
		w.dirty = true
		l.dirty = append(l.dirty, w)
	}
}

// settle writes the changed workers to the records.
func (l *workerList) settle() {
	for _, w := range l.dirty {
		w.dirty = false
		if l.get(w.ID) == w {
			l.rec.Put("w/"+w.ID, w.append(nil))
		}
	}
	l.dirty = l.dirty[:0]
}

func (w *Worker) append(b []byte) []byte {
	if len(w.Has) > 0 {
		b = append(b, optionsVersion)
	} else {
		b = append(b, recordVersion)
	}
	b = wire.AppendString(b, w.ID)
	b = wire.AppendUint(b, w.Incarnation)
	b = wire.AppendString(b, w.Node)
	b = wire.AppendUint(b, uint64(w.Slots))
	b = wire.AppendBool(b, w.Drain)
	b = wire.AppendInt(b, w.Average)
	if len(w.Has) > 0 {
		b = appendStrings(b, w.Has)
	}
	return b
}

func (l *workerList) load(b []byte) error {
	r := wire.NewReader(b)
	v := r.Byte()
	if v != recordVersion && v != optionsVersion {
		return &VersionError{"worker record", v, optionsVersion}
	}
	w := &Worker{ID: r.String(), Incarnation: r.Uint(), Node: r.String(), Slots: uint32(r.Uint()), Drain: r.Bool(), Average: r.Int()}
	var has []string
	if v == optionsVersion {
		has = readStrings(r)
	}
	w.equip(has)
	l.list = append(l.list, w)
	return r.Done()
}
