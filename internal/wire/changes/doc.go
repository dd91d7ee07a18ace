// Package changes has what the engine, the codec and the worker share, so that a small change of a large
// variable costs little. This comment explains the whole mechanism.
//
// # Outlines
//
// When a value.Tracker encodes a large unit of variables, it keeps an outline, which divides the bytes into
// pieces. A piece is the encoding of a block of memory, or of neighbouring entries of a map. After a cell, the
// tracker encodes only the pieces that may have changed, and describes the difference as a [Patch]. The child
// overwrites its own item and sends the patch. The worker keeps the item as a list of chunks, and replaces only
// the chunks that the patch touches.
//
// There are two ways to notice a change:
//
//   - Memory has a hash for each block, of 64 bits and with a random seed. So it does not matter who writes:
//     an engine, a library or another goroutine.
//   - A map has no memory that a hash could cover. The vm notes the keys that it writes in a [Journal]. If
//     compiled code could have written a map, or if the engine has no journal, all entries count as written.
//
// # Invariants
//
//  1. The patched bytes equal the bytes of a complete encoding. [Verify] checks this in tests.
//  2. Equal memory means an equal encoding. A block contains only the addresses of its strings and of the
//     values in its interfaces. These are immutable, and the outline keeps them alive, so no other value can
//     get their addresses. A piece with other hidden state, such as a big.Int or a function, is always encoded.
//  3. A patch never changes which objects and types a unit has, or their numbers. So a new piece must
//     contain the same references as the old piece, from the same objects and in the same order.
//     Only the length of a slice can differ.
//  4. No other variable that the cell can reach refers to memory of the unit.
//
// If 3 or 4 does not hold, or anything fails, the tracker forgets the outline and encodes the whole unit.
// Only that encoding reports errors. An outline is never stored, and forgetting it is always correct.
// A unit gets none while its outline would take a large part of the free memory.
package changes

import "farm/internal/base/sys/gcpace"

// Storing adapts the way in which a live namespace stores its variables to the child of a worker.
type Storing struct {
	// InPlace lets a run overwrite the items that it patches, including their spare capacity. An item is then
	// valid only until the next run.
	InPlace bool
	// Gauge, if set, hears when a run loads variables, runs code, and stores variables.
	Gauge *gcpace.Gauge
	// Notes gets the large variables that a run loads or encodes as a whole.
	Notes Notes
}

// Settings of all trackers in the process. Only tests change them.
var (
	// BlockBytes is the size of a block of memory, and of the smallest unit that gets an outline.
	BlockBytes = 16 << 10
	// Verifying makes trackers also encode everything, and panic if the bytes differ.
	Verifying = false
)

// Verify turns Verifying on, and makes blocks so small that nearly every variable has an outline with
// several pieces. Tests call it before they run cells.
func Verify() { BlockBytes, Verifying = 16, true }
