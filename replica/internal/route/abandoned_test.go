package route

import (
	"slices"
	"testing"

	"farm/internal/api"
)

// fakeLeader records the abandoned reads of which a follower tells it.
type fakeLeader struct {
	api.Farm_DoClient
	abandoned []uint64
}

func (l *fakeLeader) Send(m *api.Calls) error {
	l.abandoned = append(l.abandoned, m.Abandoned...)
	return nil
}

func TestFollowerPassesOnAbandonedReads(t *testing.T) {
	leader := &fakeLeader{}
	link := &leaderLink{stream: leader, pending: map[uint64]*Call{}, objectReads: map[uint64]*Call{}}
	service, command := NewStream(), NewStream()
	forward := func(s *Stream, seq, forwardedAs uint64) {
		s.trackObjectRead(seq)
		c := &Call{Call: &api.Call{Seq: seq}, Stream: s, Reply: s.reply}
		link.pending[forwardedAs], link.objectReads[forwardedAs] = c, c
	}
	expect := func(want ...uint64) {
		t.Helper()
		link.reportAbandoned()
		if !slices.Equal(leader.abandoned, want) {
			t.Errorf("the leader hears of %v, want %v", leader.abandoned, want)
		}
		leader.abandoned = nil
	}
	forward(service, 1, 11)
	forward(service, 2, 12)
	forward(command, 1, 13)
	expect()
	service.markAbandoned([]uint64{2, 99})
	expect(12)
	command.close()
	expect(13)
	link.handleReply(&api.Reply{Seq: 11})
	link.handleReply(&api.Reply{Seq: 12})
	service.markAbandoned([]uint64{1})
	expect()
	if link.hasReads() || len(service.objectReads) > 0 {
		t.Errorf("answered reads are left: %v and %v", link.objectReads, service.objectReads)
	}
}
