package route

import (
	"errors"
	"io"
	"testing"

	"farm/internal/api"
	"farm/replica/internal/background"
	"farm/replica/internal/streams"
)

// A worker that stops closes its side, and must still get all answers and the leader's error.
func TestOwnStreamDeliversAllBeforeItsEnd(t *testing.T) {
	ended := errors.New("ended")
	n := &Router{life: background.NewGroup()}
	defer n.life.Wait()
	defer n.life.Cancel()
	n.local.Attach = func(g streams.Worker) error {
		for {
			m, err := g.Recv()
			if errors.Is(err, io.EOF) {
				return ended
			}
			if err == nil {
				err = g.Send(&api.ToWorker{Instructions: []*api.Instruction{{Do: &api.Instruction_Forget{Forget: m.Forgot[0]}}}})
			}
			if err != nil {
				return err
			}
		}
	}
	s := n.attachInProcess(t.Context())
	names := []string{"a", "b", "c", "d", "e", "f"}
	reused := &api.FromWorker{Forgot: []string{""}}
	for _, name := range names {
		reused.Forgot[0] = name
		if err := s.Send(reused); err != nil {
			t.Fatal(err)
		}
	}
	if err := s.CloseSend(); err != nil {
		t.Fatal(err)
	}
	n.life.Wait()
	for _, name := range names {
		if m, err := s.Recv(); err != nil || m.Instructions[0].GetForget() != name {
			t.Fatalf("want %s: %v, %v", name, m, err)
		}
	}
	if _, err := s.Recv(); !errors.Is(err, ended) {
		t.Errorf("the end of the stream: %v", err)
	}
}
