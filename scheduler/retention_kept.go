package scheduler

import (
	"farm/internal/wire"
	"farm/scheduler/internal/heap"
)

// keptTasks contains the finished tasks with an extended retention period, and those that have ended with their own
// period below the level RetentionByOutcome. They are neither in the list of finished tasks nor on a shelf. Each one has a record k/<task>.
type keptTasks struct {
	rec      Records
	byID     map[string]*kept
	byExpiry heap.Heap[*kept]
	bytes    uint64
}

// Limits of kept tasks. Below the level RetentionByOutcome, the tasks that would expire next are removed if one is exceeded.
const (
	MaxKept      = 100_000
	MaxKeptBytes = 1 << 30
)

// kept is a task of keptTasks.
type kept struct {
	id        string
	ended     int64
	until     int64
	size      uint64        // result of TaskRecord.retainedBytes
	heapIndex heap.Position // position in keptTasks.byExpiry
}

func (k *kept) Before(o *kept) bool {
	if k.until != o.until {
		return k.until < o.until
	}
	return k.id < o.id
}

func (k *kept) Position() *heap.Position { return &k.heapIndex }

func (k *kept) record() []byte {
	b := wire.AppendInt([]byte{recordVersion}, k.ended)
	b = wire.AppendInt(b, k.until)
	return append(wire.AppendUint(b, k.size), k.id...)
}

func (a *keptTasks) load(b []byte) error {
	r := wire.NewReader(b)
	if v := r.Byte(); v != recordVersion {
		return &VersionError{"record of a kept task", v, recordVersion}
	}
	k := &kept{ended: r.Int(), until: r.Int(), size: r.Uint()}
	k.id = string(r.Rest())
	a.index(k)
	return r.Err()
}

func (a *keptTasks) index(k *kept) {
	a.byID[k.id] = k
	heap.Push(&a.byExpiry, k)
	a.bytes += k.size
}

func (a *keptTasks) add(k *kept) {
	a.index(k)
	a.rec.Put("k/"+k.id, k.record())
}

func (a *keptTasks) remove(k *kept) {
	heap.Remove(&a.byExpiry, k)
	delete(a.byID, k.id)
	a.bytes -= k.size
	a.rec.Delete("k/" + k.id)
}

// full reports whether a limit is exceeded.
func (a *keptTasks) full() bool { return len(a.byID) > MaxKept || a.bytes > MaxKeptBytes }

// hasRoomForJobs reports whether a further task of this size can be kept because of its job. Such tasks
// leave a tenth of each limit to those with their own retention period.
func (a *keptTasks) hasRoomForJobs(size uint64) bool {
	return len(a.byID) < MaxKept/10*9 && a.bytes+size <= MaxKeptBytes/10*9
}

// extend changes the end of a retention period.
func (a *keptTasks) extend(k *kept, until int64) {
	heap.Remove(&a.byExpiry, k)
	k.until = until
	heap.Push(&a.byExpiry, k)
	a.rec.Put("k/"+k.id, k.record())
}
