package host

import (
	"farm/internal/base/sys/gcpace"
	"farm/internal/run/program/protocol"
	"farm/internal/wire"
)

// newGauge returns the gauge for the fields of a receiver, or nil if the worker reads no measurements.
func newGauge() *gcpace.Gauge {
	if setting.Memory == 0 {
		return nil
	}
	g := gcpace.NewGauge(announce)
	g.Begin(setting.Memory, 0)
	g.Settle() // until then, the process has the room of a program that measures nothing
	return g
}

func announce(p gcpace.Phase, held int64) (goal int64) {
	worker.callMu.Lock()
	defer worker.callMu.Unlock()
	reply, err := worker.call(protocol.FramePhase, func(b []byte) []byte { return wire.AppendInt(append(b, byte(p)), held) })
	if err != nil {
		lost(err)
	}
	return wire.NewReader(reply).Int()
}

// measure gives the process the room for its next call.
func (s *state) measure() {
	if s.gauge == nil {
		return
	}
	s.gauge.End()
	s.gauge.BeforeRunning()
}

// beginMeasuring tells the gauge whose call begins.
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
