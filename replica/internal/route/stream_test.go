package route

import (
	"context"
	"errors"
	"testing"

	"google.golang.org/protobuf/proto"

	"farm/internal/api"
)

// A reply that is too large for clients becomes an error, and the other replies arrive.
func TestLargeReplies(t *testing.T) {
	s := NewStream()
	for seq, size := range []int{10, api.MaxMessage, 10, maxReply - 100} {
		s.reply(&api.Reply{Seq: uint64(seq), Result: &api.Reply_Task{Task: &api.Task{Value: make([]byte, size)}}})
	}
	got := map[uint64]api.Code{}
	over := errors.New("all are sent")
	err := s.write(context.Background(), func(v any) error {
		m := v.(*api.Replies)
		if n := proto.Size(m); n > api.MaxMessage {
			t.Errorf("a message has %d bytes", n)
		}
		for _, r := range m.Replies {
			got[r.Seq] = r.GetError().GetCode()
		}
		if len(got) == 4 {
			return over
		}
		return nil
	})
	if !errors.Is(err, over) || got[1] != api.Code_LIMIT || got[0]+got[2]+got[3] != 0 {
		t.Errorf("%v, %v", got, err)
	}
}
