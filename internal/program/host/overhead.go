package host

import (
	"farm/internal/base/memory/gcpace"
	"farm/internal/base/wire"
	"farm/internal/program/protocol"
)

// The fields of an object stay in this process between calls. If they counted against the memory of
// a call, a small method of a large object would fail. So the worker adds a namespace overhead for
// them to the limit of the process. The worker cannot tell fields from other memory, so the process
// measures itself with a gcpace.Gauge, and announces each phase that needs another limit.
//
// For example, the first call of a large object announces these phases:
//
//	Loading  the worker raises the limit, so that the process can decode the fields
//	Running  the limit falls to the call's memory plus the namespace overhead for the measured fields
//	Storing  the limit rises again, so that the process can encode the changes
//	Running  the namespace overhead follows the new size of the fields, ready for the next call
//
// A call that allocates little in a small object usually announces nothing.

// newGauge returns the gauge for the fields of a receiver, or nil if no worker limits the memory.
func newGauge() *gcpace.Gauge {
	if setting.Memory == 0 {
		return nil
	}
	g := gcpace.NewGauge(announce)
	g.Begin(setting.Memory, 0)
	// Until this first announcement, the worker takes the process for an older program that
	// measures nothing.
	g.Settle()
	return g
}

// announce tells the worker that a phase begins, and how many bytes the process holds for its
// objects. It waits until the worker has set the limit, and returns the soft limit for the Go
// runtime.
func announce(phase gcpace.Phase, held int64) (softLimit int64) {
	worker.callMu.Lock()
	defer worker.callMu.Unlock()
	reply, err := worker.call(protocol.FramePhase, func(b []byte) []byte { return wire.AppendInt(append(b, byte(phase)), held) })
	if err != nil {
		exitOnPipeError(err)
	}
	return wire.NewReader(reply).Int()
}

// measure measures the process after a call. The next call then starts with a namespace overhead
// that covers any growth of the fields, and without the higher limit for storing them.
func (s *state) measure() {
	if s.gauge == nil {
		return
	}
	s.gauge.End()
	s.gauge.BeforeRunning()
}

// beginMeasuring tells the gauge that a call begins, and the stored size of its object.
func (s *state) beginMeasuring() {
	if s.gauge == nil {
		return
	}
	var stored int64
	for _, u := range s.units {
		stored += int64(len(u.Data))
	}
	s.gauge.Begin(setting.Memory, stored)
}
