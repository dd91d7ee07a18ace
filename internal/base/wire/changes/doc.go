// Package changes has the types with which the process of a task tells its worker how its variables
// have changed, so that a small change of a large variable costs little. Package
// farm/internal/value/track explains the whole mechanism.
//
// An item is a stored entry of a namespace, and a unit is the encoding of the variables that share
// memory. A tracker keeps an outline of each large unit, which divides its bytes into pieces. After
// a task it encodes only the pieces that may have changed, and describes the difference as a
// [Patch].
package changes

import "farm/internal/base/memory/gcpace"

// Storing has the options with which a worker's child process stores the variables of a namespace
// that it keeps loaded.
type Storing struct {
	// InPlace lets a run overwrite the items that it patches, including their spare capacity. An
	// item is then valid only until the next run.
	InPlace bool
	// Gauge, if set, is told when a run loads variables, runs code, and stores variables.
	Gauge *gcpace.Gauge
	// Notes gets the large variables that a run loads or encodes as a whole.
	Notes Notes
	// OmitsJSON, if set, reports whether the receivers of the present run's messages can do without
	// the JSON of arguments.
	OmitsJSON func() bool
}

// Settings of all trackers in the process. Only tests change them.
var (
	// BlockBytes is the size of a block of memory, and of the smallest unit that gets an outline.
	BlockBytes = 16 << 10
	// Verifying makes trackers also encode everything, and panic if a patched unit differs from
	// that.
	Verifying = false
)

// Verify turns Verifying on, and makes blocks so small that nearly every variable has an outline
// with several pieces. Tests call it before they run cells.
func Verify() { BlockBytes, Verifying = 16, true }
