package leaderstream

import (
	"context"
	"log/slog"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"farm/internal/api"
)

// scriptedLeader is a Stream and the Endpoint at its other end.
type scriptedLeader struct {
	ctx           context.Context
	instructions  chan *api.Instruction
	dials, beats  atomic.Int64
	bytesArriving atomic.Bool
}

func (s *scriptedLeader) Send(*api.FromWorker) error { s.beats.Add(1); return nil }
func (s *scriptedLeader) CloseSend() error           { return nil }
func (s *scriptedLeader) Progressed() bool           { return s.bytesArriving.Load() }
func (s *scriptedLeader) Connected() *api.Hello      { return &api.Hello{} }
func (s *scriptedLeader) Handle(*api.ToWorker) bool  { return true }
func (s *scriptedLeader) Disconnected()              {}

func (s *scriptedLeader) Recv() (*api.ToWorker, error) {
	select {
	case i := <-s.instructions:
		return &api.ToWorker{Instructions: []*api.Instruction{i}}, nil
	case <-s.ctx.Done():
		return nil, s.ctx.Err()
	}
}

func TestPaceChangesHeartbeatsAndPatience(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &scriptedLeader{instructions: make(chan *api.Instruction)}
		c := New(func(ctx context.Context) (Stream, error) {
			s.ctx = ctx
			s.dials.Add(1)
			return s, nil
		}, s, NewOutbox(), slog.New(slog.DiscardHandler))
		c.Echo = true
		go c.Run(t.Context())
		after := func(d time.Duration, dials int64) {
			t.Helper()
			time.Sleep(d)
			if s.dials.Load() != dials {
				t.Fatalf("%d streams, want %d", s.dials.Load(), dials)
			}
		}
		const slow = 8 * time.Second
		s.instructions <- &api.Instruction{Do: &api.Instruction_Welcome{Welcome: &api.Welcome{Beat: int64(usualBeat)}}}
		s.instructions <- &api.Instruction{Do: &api.Instruction_Pace{Pace: &api.Welcome{Beat: int64(slow)}}}
		after(maxMissedBeats*slow-time.Second, 1)
		if n := s.beats.Load() - 1; n != 2 && n != 3 {
			t.Errorf("%d heartbeats", n)
		}
		s.bytesArriving.Store(true)
		after(maxMissedBeats*slow, 1)
		s.bytesArriving.Store(false)
		after(2*time.Second, 2)
	})
}

func TestTimeForFirstAnswerGrows(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &scriptedLeader{}
		dialed := make(chan time.Time)
		c := New(func(ctx context.Context) (Stream, error) {
			s.ctx = ctx
			dialed <- time.Now()
			return s, nil
		}, s, NewOutbox(), slog.New(slog.DiscardHandler))
		c.Echo = true
		go c.Run(t.Context())
		last := <-dialed
		for _, want := range []time.Duration{10 * time.Second, 20 * time.Second, 40 * time.Second, 40 * time.Second} {
			next := <-dialed
			if got := next.Sub(last); got < want || got > want+outageDelayMax {
				t.Errorf("the stream has lasted %v, want %v", got, want)
			}
			last = next
		}
	})
}

func TestBackoff(t *testing.T) {
	for _, c := range []struct{ beat, takes, outage, limit time.Duration }{
		{usualBeat, 0, 2 * time.Second, dialDelayMax},
		{usualBeat, 0, time.Minute, outageDelayMax},
		{0, 3 * time.Second, time.Minute, outageDelayMax},
		{16 * usualBeat, 0, time.Minute, 16 * dialDelayMax},
	} {
		var b backoff
		now := time.Unix(1000, 0)
		b.recordWelcome(c.beat, now)
		var last time.Duration
		delays := map[time.Duration]bool{}
		for end := now.Add(c.outage); now.Before(end); now = now.Add(last + c.takes) {
			last = b.next(now)
			if last > c.limit || len(delays) == 0 && last > dialDelayMin {
				t.Fatalf("%+v: delay %d is %v", c, len(delays), last)
			}
			delays[last] = true
		}
		if last < c.limit/2 || len(delays) < 10 {
			t.Errorf("%+v: %d different delays, the last one is %v", c, len(delays), last)
		}
		b.recordWelcome(c.beat, now)
		if d := b.next(now.Add(time.Second)); d > dialDelayMin {
			t.Errorf("%+v: the delay after a good stream is %v", c, d)
		}
	}
}
