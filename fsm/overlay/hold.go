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
	age    time.Duration // since the start of the newest scan, counted by the sweeps
	bytes  int           // the share of this hold in past.bytes
}

func (x *pin) moment() *record.ScanMoment {
	if x == nil || x.hold == nil {
		return nil
	}
	return x.hold.moment
}

// Hold is Pin for a scan, which identifies itself by a random number. current is the state at the
// index.
func (o *Overlay) Hold(scan, index uint64, current *scheduler.State, lock sync.Locker, settle func()) {
	x := o.pin(index, lock, settle)
	if x.hold == nil {
		x.hold = &hold{scans: map[uint64]bool{}, moment: current.Moment()}
		o.past.held = append(o.past.held, x)
	}
	x.hold.scans[scan], x.hold.age = true, 0
	x.hold.bytes += pastEntryBytes
	o.past.grow(pastEntryBytes)
}

// Release ends the hold of a scan, unless it has ended. The caller must hold the lock of the state.
func (o *Overlay) Release(scan, index uint64) {
	p := o.past
	at, found := p.find(index)
	if !found || p.pins[at].hold == nil {
		return
	}
	x := p.pins[at]
	delete(x.hold.scans, scan)
	switch {
	case len(x.hold.scans) > 0:
	case x.isShared: // readers other than scans still use the pin
		p.endHold(x)
	default:
		p.end(at)
	}
}

func (p *past) endHold(x *pin) {
	if x.hold != nil {
		p.held = slices.DeleteFunc(p.held, func(other *pin) bool { return other == x })
		p.bytes -= x.hold.bytes
		x.hold = nil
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
	for _, x := range p.held {
		x.hold.moment.Removed = append(x.hold.moment.Removed, name)
		x.hold.bytes += size
	}
	p.grow(size * len(p.held))
}
