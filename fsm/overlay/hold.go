package overlay

import (
	"slices"
	"sync"
	"time"

	"farm/scheduler"
	"farm/scheduler/record"
)

// A pin keeps the namespaces of one log index readable while the state changes. A scan, which reads
// any number of namespaces at one index, holds its pin. A held pin differs from the others in three
// ways. It ends as soon as its last scan releases it. It outlasts the other pins when memory is
// short. And it has a moment (record.ScanMoment) with the namespaces that were removed since, so
// that the node can match a pattern against the names at that index.

// MaxHold is the longest time for which a scan can hold a log index.
const MaxHold = time.Hour

// hold is the part of a pin that only scans need.
type hold struct {
	scans  map[uint64]bool // the scans that have not released the pin
	moment *record.ScanMoment
	age    time.Duration // since the start of the newest scan, counted by SweepPins
	bytes  int           // the share of this hold in past.bytes
}

// moment returns the moment of a held pin, and nil for other pins and for a nil pin.
func (p *pin) moment() *record.ScanMoment {
	if p == nil || p.hold == nil {
		return nil
	}
	return p.hold.moment
}

// Hold is Pin for a scan, which identifies itself by a random number. current is the state at the
// index.
func (o *Overlay) Hold(scan, index uint64, current *scheduler.State, lock sync.Locker, settle func()) {
	pinned := o.pin(index, lock, settle)
	if pinned.hold == nil {
		pinned.hold = &hold{scans: map[uint64]bool{}, moment: current.Moment()}
		o.past.held = append(o.past.held, pinned)
	}
	pinned.hold.scans[scan] = true
	pinned.hold.age = 0
	pinned.hold.bytes += pastEntryBytes
	o.past.addBytes(pastEntryBytes)
}

// Release ends the hold of a scan, unless it has ended. The caller must hold the lock of the state.
func (o *Overlay) Release(scan, index uint64) {
	p := o.past
	at, found := p.find(index)
	if !found || p.pins[at].hold == nil {
		return
	}
	pinned := p.pins[at]
	delete(pinned.hold.scans, scan)
	if len(pinned.hold.scans) > 0 {
		return
	}
	if pinned.hasPlainReader { // readers other than scans still use the pin
		p.endHold(pinned)
	} else {
		p.endPinAt(at)
	}
}

// endHold makes a held pin an ordinary one.
func (p *past) endHold(pinned *pin) {
	if pinned.hold != nil {
		p.held = slices.DeleteFunc(p.held, func(other *pin) bool { return other == pinned })
		p.bytes -= pinned.hold.bytes
		pinned.hold = nil
	}
}

// Moment returns the moment of a log index, or nil unless a scan holds that index.
func (o *Overlay) Moment(index uint64) *record.ScanMoment { return o.past.use(index).moment() }

// NamespaceRemoved adds a namespace to the moments that scans hold. The scheduler calls it.
func (o *Overlay) NamespaceRemoved(name string) {
	p := o.past
	if p == nil {
		return
	}
	const stringBytes = 32 // in a slice that grows by doubling
	size := stringBytes + len(name)
	for _, pinned := range p.held {
		pinned.hold.moment.Removed = append(pinned.hold.moment.Removed, name)
		pinned.hold.bytes += size
	}
	p.addBytes(size * len(p.held))
}
