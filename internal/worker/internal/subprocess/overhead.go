package subprocess

import (
	"farm/internal/base/memory/gcpace"
	"farm/internal/base/wire"
	"farm/internal/work/resources"
)

// A process holds the variables of its namespace, which must not count against the memory of its
// task. So it gets extra memory, the namespace overhead. The process measures what its namespace
// takes with a gcpace.Gauge. Nothing can be measured while farm loads or stores variables, so these
// phases get the greatest overhead.

const (
	// maxExpansion is the most bytes of memory that a process may claim for each stored byte of its
	// namespace. It is no estimate: it limits what a process gains by a leak or a false
	// measurement. Of real values, a list of tiny maps comes closest to it.
	maxExpansion = 128
	// minOverhead is the least measurement that counts, in bytes. The caches of an engine can take
	// as much.
	minOverhead = 16 << 20
	// storingFactor times the memory of a task is the further namespace overhead for encoding
	// variables that its code has just made.
	storingFactor = 4
)

// MaxOverhead returns the greatest namespace overhead for a namespace with so many stored bytes, on
// a worker that offers this much memory.
func MaxOverhead(stored, offered int64) int64 { return min(maxExpansion*stored, offered) }

// StoringOverhead returns the namespace overhead with which a process encodes its variables after a
// task with this much memory. It exceeds maxOverhead, because the worker does not know the size of
// new variables yet.
func StoringOverhead(maxOverhead, memory, offered int64) int64 {
	return min(maxOverhead+storingFactor*memory, offered)
}

// NamespaceOverhead returns the namespace overhead with which the code of a task runs, if its
// process claims to hold so many bytes.
func NamespaceOverhead(held, maxOverhead int64) int64 {
	if min(held, maxOverhead) < minOverhead {
		return 0
	}
	return min(gcpace.WithGarbage(held), maxOverhead)
}

// Oversized reports whether a namespace has shrunk so much that its process holds mostly garbage.
// The arguments are the overhead of the process, and the present MaxOverhead of the namespace. The
// overhead after a task counts the old and the new variables, so it can be twice the
// maximum although nothing has shrunk.
func Oversized(overhead, maxOverhead int64) bool { return maxOverhead < overhead/4 }

// Outgrows reports whether a process holds more than the stored size of its namespace can explain.
// If such a process has a working copy, it must encode its variables, so that the stored size, and
// with it MaxOverhead, catches up with them.
func Outgrows(held, stored int64) bool {
	return held >= minOverhead && gcpace.WithGarbage(held) > maxExpansion*stored
}

// ReadPhase decodes the frame with which a child announces a phase.
func ReadPhase(body []byte) (p gcpace.Phase, held int64, err error) {
	r := wire.NewReader(body)
	p = gcpace.Phase(r.Byte())
	held = ReadBytes(r)
	if p > gcpace.Storing {
		return 0, 0, wire.ErrCorrupt
	}
	return p, held, r.Done()
}

// ReadBytes reads an amount of memory that a child claims.
func ReadBytes(r *wire.Reader) int64 { return min(max(r.Int(), 0), resources.MaxMemory) }
