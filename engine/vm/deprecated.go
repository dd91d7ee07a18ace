package vm

import "farm/internal/wire/changes"

// Journal returns a value for the field Journal of a value.Tracker.
//
// Deprecated: a tracker finds the writes to maps by itself.
func (m *Machine) Journal() *changes.Journal { return new(changes.Journal) }
