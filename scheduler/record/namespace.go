package record

import (
	"bytes"
	"slices"

	"farm/internal/base/wire"
	"farm/internal/chunk"
	"farm/scheduler/internal/sorted"
)

// Namespace is a durable dictionary of items. Its tasks change it one at a time.
type Namespace struct {
	Name         string
	Version      uint64 // number of committed changes
	Epoch        uint64 // of the current placement; no other placement has the same
	Worker       string // last home worker, or empty; that incarnation may have been lost since
	Incarnation  uint64
	Items        uint64
	Bytes        uint64 // of keys and values
	ChunkedBytes uint64 // of values in chunks, included in Bytes
	Cleared      uint64 // version in which an item was last removed
	Created      int64  // unix nanoseconds, also Changed
	Changed      int64

	Tasks   []*Task // the namespace queue, see scheduler/assign.go
	Running int     // tasks that run on the home worker, which excludes transactions
	Delayed int32   // tasks that wait for their time or for other tasks; they are not in tasks
	awaited int32   // calls in the namespace queue for which a client waits, see scheduler/deployment_calls.go

	CountedOn    *HomeWorkerKey // its key in Store.LargeOn, or nil
	CountedTasks int32          // length of the namespace queue in Store.Usage
	Dirty        bool
	Gone         bool
	HasUndoLog   bool // see namespaces/step_undo.go
}

// Exists reports whether a task has changed the namespace. Before that, the namespace only
// holds its waiting tasks.
func (n *Namespace) Exists() bool { return n.Version > 0 }

// Queue returns the number of tasks of the namespace that wait or run.
func (n *Namespace) Queue() int { return len(n.Tasks) }

func (n *Namespace) Append(b []byte) []byte {
	if n.ChunkedBytes > 0 {
		b = append(b, PartsVersion)
	} else {
		b = append(b, RecordVersion)
	}
	b = wire.AppendString(b, n.Name)
	b = wire.AppendUint(b, n.Version)
	b = wire.AppendUint(b, n.Epoch)
	b = wire.AppendString(b, n.Worker)
	b = wire.AppendUint(b, n.Incarnation)
	b = wire.AppendUint(b, n.Items)
	b = wire.AppendUint(b, n.Bytes)
	b = wire.AppendUint(b, n.Cleared)
	b = wire.AppendInt(b, n.Created)
	b = wire.AppendInt(b, n.Changed)
	if n.ChunkedBytes > 0 {
		b = wire.AppendUint(b, n.ChunkedBytes)
	}
	return b
}

// Item is one stored entry of a namespace. Only the engine of the namespace reads the bytes of
// Value.
type Item struct {
	Key      string
	Value    []byte
	Manifest *chunk.Manifest // manifest of a large value, instead of Value
}

// PartsVersion is the format of records that refer to chunks: of items, namespaces and undo
// records.
const PartsVersion = 2

// Size returns the bytes of the item's value.
func (it *Item) Size() uint64 {
	if it.Manifest != nil {
		return it.Manifest.Size
	}
	return uint64(len(it.Value))
}

// Same reports whether two items have equal stored values.
func (it *Item) Same(o *Item) bool {
	if it.Manifest == nil || o.Manifest == nil {
		return it.Manifest == nil && o.Manifest == nil && bytes.Equal(it.Value, o.Value)
	}
	return it.Manifest.Size == o.Manifest.Size && slices.Equal(it.Manifest.Chunks, o.Manifest.Chunks)
}

// Record encodes an item that changed in a version.
func (it *Item) Record(version uint64) []byte {
	if it.Manifest != nil {
		return it.Manifest.AppendTo(wire.AppendUint([]byte{PartsVersion}, version))
	}
	return append(wire.AppendUint([]byte{RecordVersion}, version), it.Value...)
}

// ContentVersion identifies one content of a namespace. The version alone does not, because it
// begins again after a Drop. Both numbers are 0 if the namespace does not exist.
type ContentVersion struct {
	Namespace string
	Version   uint64
	Changed   int64 // Namespace.Changed
}

// Fullest follows the greatest use that a namespace makes of one limit, so that no query visits all
// namespaces. It needs no memory for most of them, because it only counts the namespaces with each
// amount.
type Fullest struct {
	Limit   uint64
	amounts sorted.Map[uint64, int] // number of namespaces by their amount, without 0
	crowded map[string]uint64       // amounts above half of the limit, by namespace
}

// Move records that the amount of a namespace has changed.
func (f *Fullest) Move(name string, from, to uint64) {
	if from == to {
		return
	}
	if others := sorted.Get(&f.amounts, from) - 1; others > 0 {
		sorted.Put(&f.amounts, from, others)
	} else {
		sorted.Delete(&f.amounts, from)
	}
	if to > 0 {
		sorted.Put(&f.amounts, to, sorted.Get(&f.amounts, to)+1)
	}
	if to <= f.Limit/2 {
		delete(f.crowded, name)
		return
	}
	if f.crowded == nil {
		f.crowded = map[string]uint64{}
	}
	f.crowded[name] = to
}

// Usage returns the usage of the limit as a token with patterns sees it, or the whole usage if the
// token is nil.
func (f *Fullest) Usage(limitName string, t *Token) LimitUsage {
	l := Usage(limitName, 0, f.Limit)
	for name, used := range f.crowded { // only maxima
		if t == nil || MatchesAny(t.Namespaces, name) {
			l.Add(name, used)
		}
	}
	if t == nil {
		l.Used = sorted.Max(&f.amounts)
	}
	return l
}

// HomeWorkerKey names an incarnation of a worker. The zero value is no worker.
type HomeWorkerKey struct {
	Worker      string
	Incarnation uint64
}

// EarlyWorkers is an entry of Sharing.Barred that no token has as its ID. It keeps the task from
// the workers of releases without the level LargeVariables.
const EarlyWorkers = "(early workers)"

// ShownPrefix, a namespace and "/" make the key of the copy of its Namespace. The key of an item
// follows for the copy of that item.
const ReaderCopyPrefix = "Sb/"
