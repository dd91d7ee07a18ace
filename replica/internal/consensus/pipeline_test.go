package consensus

import (
	"errors"
	"testing"
	"time"

	"github.com/hashicorp/raft"
)

// raft stops reading answers after a refusal, and may send any number of further messages. The
// pipeline must then fail instead of blocking.
func TestPipelineEndsAfterARefusal(t *testing.T) {
	for _, refused := range []uint64{1, 2, 5} {
		from, to := &outbound{ackTransport: newTestTransport(t), needs: map[raft.ServerID]followerNeed{}}, newTestTransport(t)
		p, err := from.AppendEntriesPipeline("b", to.LocalAddr())
		if err != nil {
			t.Fatal(err)
		}
		defer p.Close()
		go func() { // the follower
			for {
				select {
				case rpc := <-to.Consumer():
					rpc.Respond(&raft.AppendEntriesResponse{Success: rpc.Command.(*raft.AppendEntriesRequest).PrevLogEntry != refused}, nil)
				case <-t.Context().Done():
					return
				}
			}
		}()
		go func() { // raft's reader
			for more := true; more; {
				more = (<-p.Consumer()).Response().Success
			}
		}()
		ended := make(chan error, 1)
		go func() {
			var err error
			for i := uint64(1); err == nil; i++ {
				_, err = p.AppendEntries(&raft.AppendEntriesRequest{PrevLogEntry: i}, &raft.AppendEntriesResponse{})
			}
			ended <- err
		}()
		select {
		case err := <-ended:
			if !errors.Is(err, errPipelineRefused) {
				t.Errorf("message %d is refused: %v", refused, err)
			}
		case <-time.After(testTimeout):
			t.Fatalf("the pipeline blocks after the refusal of message %d", refused)
		}
		if got := from.needs["b"].index; got != refused-1 {
			t.Errorf("the follower needs entry %d, want %d", got, refused-1)
		}
	}
}
