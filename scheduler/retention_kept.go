package scheduler

import (
	"farm/internal/base/wire"
	"farm/scheduler/internal/heap"
)

// keptTasks contains the finished tasks with an extended retention period, and those that have ended with their own
// period below the level RetentionByOutcome. They are neither in the list of finished tasks nor on a shelf. Each one has a record k/<task>.
type keptTasks struct {
	rec      Records
	byID     map[string]*kept
	byExpiry heap.Heap[*kept]
	bytes    uint64

	// The wanted tasks never expire, so no limit of this list can bound them. The account of memory does.
	wanted       amount
	wantedMemory uint64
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
	wanted    bool          // it stays because of keptForObject
	heapIndex heap.Position // position in keptTasks.byExpiry
}

func (k *kept) Before(o *kept) bool {
	if k.until != o.until {
		return k.until < o.until
	}
	return k.id < o.id
}

func (k *kept) Position() *heap.Position { return &k.heapIndex }

// wantedVersion is the format of the record of a wanted task. It has the same fields.
const wantedVersion = 101

func (k *kept) record() []byte {
	version := byte(recordVersion)
	if k.wanted {
		version = wantedVersion
	}
	b := wire.AppendInt([]byte{version}, k.ended)
	b = wire.AppendInt(b, k.until)
	return append(wire.AppendUint(b, k.size), k.id...)
}

func (a *keptTasks) load(b []byte) error {
	r := wire.NewReader(b)
	v := r.Byte()
	if v != recordVersion && v != wantedVersion {
		return &VersionError{"record of a kept task", v, recordVersion}
	}
	k := &kept{ended: r.Int(), until: r.Int(), size: r.Uint(), wanted: v == wantedVersion}
	k.id = string(r.Rest())
	a.index(k)
	return r.Err()
}

func (a *keptTasks) index(k *kept) {
	a.byID[k.id] = k
	heap.Push(&a.byExpiry, k)
	a.bytes += k.size
	a.countWanted(k, 1)
}

// countWanted adds by, which is 1 or -1, to the totals if the task is wanted.
func (a *keptTasks) countWanted(k *kept, by int) {
	if k.wanted {
		a.wanted.add(k.size, by)
		a.wantedMemory += uint64(by * (keptMemory + 2*textMemory(k.id))) // package taskindex has the ID too
	}
}

// extendWanted is extend for a task that has become wanted, or still is.
func (a *keptTasks) extendWanted(k *kept, until int64) {
	if !k.wanted {
		k.wanted = true
		a.countWanted(k, 1)
	}
	a.extend(k, until)
}

func (a *keptTasks) add(k *kept) {
	if earlier := a.byID[k.id]; earlier != nil { // see job_foldid.go; a replica that has restarted would know only one
		a.remove(earlier)
	}
	a.index(k)
	a.rec.Put("k/"+k.id, k.record())
}

func (a *keptTasks) remove(k *kept) {
	heap.Remove(&a.byExpiry, k)
	delete(a.byID, k.id)
	a.bytes -= k.size
	a.countWanted(k, -1)
	a.rec.Delete("k/" + k.id)
}

// full reports whether a limit is exceeded.
func (a *keptTasks) full() bool { return len(a.byID) > MaxKept || a.bytes > MaxKeptBytes }

// canKeepForJob reports whether a further task of this size can be kept because of its job. Such tasks
// leave a tenth of each limit to those with their own retention period. Wanted tasks take none of the space.
func (a *keptTasks) canKeepForJob(size uint64) bool {
	count, bytes := uint64(len(a.byID))-a.wanted.count, a.bytes-a.wanted.bytes
	return count < MaxKept/10*9 && bytes+size <= MaxKeptBytes/10*9
}

// extend changes the end of a retention period.
func (a *keptTasks) extend(k *kept, until int64) {
	heap.Remove(&a.byExpiry, k)
	k.until = until
	heap.Push(&a.byExpiry, k)
	a.rec.Put("k/"+k.id, k.record())
}
