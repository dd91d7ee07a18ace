package dispatch

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"farm/internal/api"
	"farm/internal/base/wire"
	"farm/replica/internal/background"
	"farm/replica/internal/logtypes"
	"farm/replica/internal/security"
	"farm/replica/internal/store"
	"farm/replica/internal/streams"
	"farm/scheduler"
	"farm/scheduler/record"
)

// slowFarm has a fixed state, and a log that needs a second for each answer.
type slowFarm struct {
	store.Log
	store.Machine
	state    *scheduler.State
	proposed chan string // the types of the commands
}

func (f slowFarm) BeginView() (*scheduler.State, uint64) { return f.state, 0 }
func (f slowFarm) EndView()                              {}

func (f slowFarm) ProposeWeighted(b []byte, _ int, done func(logtypes.Result, error)) error {
	c, err := record.DecodeCommand(wire.NewReader(b))
	f.proposed <- fmt.Sprintf("%T", c)[len("*record."):]
	time.AfterFunc(time.Second, func() { done(&record.Result{Code: record.OK}, nil) })
	return err
}

// endingStream is the stream of a worker that has sent its last message.
type endingStream struct {
	streams.Worker
	messages []*api.FromWorker
	end      error
}

func (*endingStream) Context() context.Context { return context.Background() }

func (s *endingStream) Recv() (*api.FromWorker, error) {
	if len(s.messages) == 0 {
		return nil, s.end
	}
	m := s.messages[0]
	s.messages = s.messages[1:]
	return m, nil
}

func TestNothingOfAWorkerPassesItsQueuedReports(t *testing.T) {
	for end, want := range map[error][]string{
		io.EOF:           {"Complete", "Return", "Tick", "WorkerLost", "WorkerUp"},
		context.Canceled: {"Complete", "Return", "WorkerLost", "WorkerUp"},
	} {
		synctest.Test(t, func(t *testing.T) {
			s, err := scheduler.Load(noRecords{})
			if err != nil {
				t.Fatal(err)
			}
			s.Step(&record.WorkerUp{Worker: "w", Incarnation: 1, Slots: 1})
			farm, log := slowFarm{state: s, proposed: make(chan string, 2000)}, slog.New(slog.DiscardHandler)
			st := &store.Store{Log: farm, FSM: store.State{Machine: farm}}
			d := New(st, security.NewGuard(security.EmptyKeyring(), st, nil, log), nil, nil, nil, 0, background.NewGroup(), log)
			d.SetLeading(true)
			x, err := d.openSession(&api.Hello{Worker: "w", Incarnation: 1, Slots: 1}, "", func(error) {})
			if err != nil {
				t.Fatal(err)
			}
			report := &api.FromWorker{Completes: []*api.Complete{{Task: "a", Attempt: 1, Ending: api.Ending_SUCCESS}}}
			stream := &endingStream{messages: slices.Repeat([]*api.FromWorker{report}, 1000), end: end}
			stream.messages = append(stream.messages, &api.FromWorker{Returns: []*api.AttemptRef{{Task: "b", Attempt: 1}}})
			received := make(chan error)
			go func() { received <- x.receiveMessages(stream) }()
			synctest.Wait()
			if unread := len(stream.messages); unread > 0 || !d.delaysWorker("w", x) {
				t.Errorf("a crash would lose %d messages; the lease waits: %t", unread, d.delaysWorker("w", x))
			}
			<-received
			if err := d.admitWorker(t.Context(), &api.Hello{Worker: "w", Incarnation: 2, Slots: 1}, ""); err != nil {
				t.Fatal(err)
			}
			d.forgetSender(x)
			var got []string
			for len(farm.proposed) > 0 {
				got = append(got, <-farm.proposed)
			}
			got = slices.Compact(got)
			if !slices.Equal(got, want) || len(d.senders) > 0 {
				t.Errorf("after %v, the log has %v, want %v; %d senders are left", end, got, want, len(d.senders))
			}
		})
	}
}
