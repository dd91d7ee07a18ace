package value

import "farm/internal/value/internal/track"

// Tracker encodes the same variables repeatedly, and of large variables only the parts that may
// have changed.
type Tracker = track.Tracker
