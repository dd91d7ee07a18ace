package record

import (
	"bytes"
	"slices"
	"strings"

	"farm/internal/base/wire"
	"farm/internal/chunk"
	"farm/scheduler/internal/sorted"
)

// This file has the records of a namespace and of its items, the types that describe its earlier
// versions, and the helpers with which queries read many namespaces.

// Namespace is a durable dictionary of items. Its tasks change it one at a time.
type Namespace struct {
	Name    string
	Version uint64 // number of committed changes
	Epoch   uint64 // renewed each time that the namespace is placed on a worker, and unique in the farm
	// Worker and Incarnation name the last home worker, which keeps a copy of the namespace and
	// runs its tasks. Worker can be empty, and that incarnation may have been lost since.
	Worker       string
	Incarnation  uint64
	Items        uint64
	Bytes        uint64 // of keys and values
	ChunkedBytes uint64 // of values in chunks, included in Bytes
	Cleared      uint64 // version in which an item was last removed
	Created      int64  // log time
	Changed      int64  // log time of the last change

	Tasks   []*Task // the namespace queue, in the order of the turns
	Running int     // tasks that run on the home worker; transactions do not count
	Delayed int32   // tasks that wait for their time or for other tasks; they are not in Tasks
	awaited int32   // calls in the namespace queue for which a client waits

	CountedOn    *HomeWorkerKey // the worker on which it counts as large, or nil
	CountedTasks int32          // length of Tasks that the usage of the limits has counted
	Dirty        bool           // its record must be written
	Gone         bool           // the store has removed it
	HasUndoLog   bool           // it has an [UndoLog], with which the last steps can be undone
}

// Exists reports whether a task has changed the namespace. Before that, the namespace only
// holds its waiting tasks.
func (n *Namespace) Exists() bool { return n.Version > 0 }

// Queue returns the number of tasks of the namespace that wait or run.
func (n *Namespace) Queue() int { return len(n.Tasks) }

// Append appends the record of the namespace.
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

// HomeWorkerKey names an incarnation of a worker. The zero value is no worker.
type HomeWorkerKey struct {
	Worker      string
	Incarnation uint64
}

// Item is one stored entry of a namespace. Only the engine of the namespace reads the bytes of
// Value.
type Item struct {
	Key      string
	Value    []byte
	Manifest *chunk.Manifest // manifest of a large value, instead of Value
}

// VariablePrefix begins the key of an item that is a variable.
const VariablePrefix = "v/"

// declarationPrefix begins the key of an item that is a declaration.
const declarationPrefix = "d/"

// PartsVersion is the format of the records of items, namespaces and undos that refer to chunks.
const PartsVersion = 2

// Size returns the bytes of the item's value.
func (it *Item) Size() uint64 {
	if it.Manifest != nil {
		return it.Manifest.Size
	}
	return uint64(len(it.Value))
}

// Same reports whether two items have equal stored values.
func (it *Item) Same(other *Item) bool {
	if it.Manifest == nil || other.Manifest == nil {
		return it.Manifest == nil && other.Manifest == nil && bytes.Equal(it.Value, other.Value)
	}
	return it.Manifest.Size == other.Manifest.Size && slices.Equal(it.Manifest.Chunks, other.Manifest.Chunks)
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

// Limits of the history of a namespace, and of forks.
const (
	HistoryVersions = 10       // versions that are kept, including the current one
	MaxUndoBytes    = 1 << 20  // bytes of the undo record of one version; see also MaxPastBytes for values in chunks
	MaxForkBytes    = 32 << 20 // bytes of a namespace that can be forked, without values in chunks
)

// RestoreBody returns the Body of a Restore task that restores a version. From the level
// GuardedRestores on, a client can append a second RestoreBody, with the version that the namespace
// must have now.
func RestoreBody(version uint64) []byte { return wire.AppendUint(nil, version) }

// ForkBody returns the Body of a Fork task that copies the given namespace.
func ForkBody(from string) []byte { return wire.AppendString(nil, from) }

// Version is one version of a namespace.
type Version struct {
	Number     uint64
	Made       int64  // unix nanoseconds
	Task       string // task that made the version
	Changed    int    // number of items that it put or removed
	Restorable bool   // a Restore can return to this version
}

// ChangedItem is an item that a version of a namespace put or removed.
type ChangedItem struct {
	Key            string
	Added, Removed bool // both are false if the value changed, or if the history does not tell
}

// IsNamespaceRecord reports whether scheduler.LoadNamespaces, which loads only some namespaces of a
// state, can read the record with this key.
func IsNamespaceRecord(key string) bool {
	if strings.HasPrefix(key, ChunkFilePrefix) || strings.HasPrefix(key, ReaderCopyPrefix) {
		return true
	}
	table, name, _ := strings.Cut(key, "/")
	return name != "" && (table == "n" || table == "i" || table == "p") // a namespace, an item or a chunk
}

// ScanMoment describes the log index at which a scan of namespaces has begun. It has the facts that
// the records of namespaces do not tell.
type ScanMoment struct {
	// Removed has namespaces that the readers of the moment may see, although the state has lost
	// them. The owner of the ScanMoment adds the namespaces that are removed later.
	Removed []string

	Clock   int64           // log time of the moment
	Exposed map[string]bool // members of loops whose readers see the middle of a round
}

// Follows reports whether the last change of a namespace has certainly come before the moment.
func (m *ScanMoment) Follows(ns *Namespace) bool { return ns.Changed < m.Clock }

// Fullest tracks the greatest use that any namespace makes of one limit, so that no query visits
// all namespaces. It remembers names only above half of the limit. For the others, it counts how
// many namespaces have each amount.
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
	if remaining := sorted.Get(&f.amounts, from) - 1; remaining > 0 {
		sorted.Put(&f.amounts, from, remaining)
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
func (f *Fullest) Usage(limitName string, token *Token) LimitUsage {
	usage := Usage(limitName, 0, f.Limit)
	// The mark below tells TestPurity that the order of the map cannot affect the result.
	for name, used := range f.crowded { // only maxima
		if token == nil || MatchesAny(token.Namespaces, name) {
			usage.Add(name, used)
		}
	}
	if token == nil {
		usage.Used = sorted.Max(&f.amounts)
	}
	return usage
}

// ReaderCopyPrefix begins the keys of the copies that readers see while a loop is in the middle of
// a round. "Sb/NAMESPACE/" has the copy of a Namespace record, and "Sb/NAMESPACE/KEY" has the copy
// of an item.
const ReaderCopyPrefix = "Sb/"
