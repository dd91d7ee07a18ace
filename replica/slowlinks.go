package replica

import (
	"context"
	"time"

	"farm/api"
	"farm/internal/slowlink"
)

// whileReceiving calls progressed after each BeatTime in which the connection of a stream has
// received data. It returns when the stream's context ends.
func whileReceiving(stream context.Context, progressed func()) {
	probe := slowlink.NewProbe(stream)
	for sleep(stream, BeatTime) {
		if probe.Progressed() {
			progressed()
		}
	}
}

// acknowledgeBytes requests an empty message, which tells the client that its bytes arrive. A node
// that hangs in a call sends none, so that the client leaves it.
func (s *stream) acknowledgeBytes() {
	if !s.handling.Load() {
		signal(s.acknowledge)
	}
}

// extendLease counts arriving bytes as a heartbeat, because the worker's heartbeats wait behind its
// large messages. Other streams can share the connection, so extendLease does this only for the
// time that the largest message needs.
func (x *session) extendLease() {
	x.d.mu.Lock()
	defer x.d.mu.Unlock()
	if now := time.Now(); now.Sub(x.lastWholeMessage) < slowlink.Allowance(api.MaxMessage) {
		x.RecordMessage(&api.FromWorker{}, now)
	}
}
