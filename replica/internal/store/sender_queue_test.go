package store

import (
	"errors"
	"slices"
	"testing"
	"testing/synctest"

	"farm/replica/internal/logtypes"
	"farm/scheduler/record"
)

func TestQueuedReportsKeepTheirOrder(t *testing.T) {
	for _, size := range []int{0, maxQueuedBytes / 300} { // the larger reports overflow the queue
		synctest.Test(t, func(t *testing.T) {
			const reports = 1000
			log := newStalledLog()
			n := &Store{Log: log}
			report := &record.Complete{Task: "a", Attempt: 1, Worker: "w", Incarnation: 1, Status: record.Success, Outcome: make([]byte, size)}
			var answered []int
			go func() {
				sender := n.NewSender()
				for i := range reports {
					sender.Propose(t.Context(), report, func(record.Result, error) { answered = append(answered, i) })
				}
				sender.Flush(t.Context())
				n.Propose(&record.Tick{}, func(record.Result, error) { answered = append(answered, reports) })
			}()
			synctest.Wait()
			if got := n.queuedBytes.Load(); got == 0 || got > maxQueuedBytes {
				t.Errorf("%d bytes are queued", got)
			}
			log.answer(reports + 1)
			if !slices.IsSorted(answered) || n.queuedBytes.Load() != 0 {
				t.Errorf("%d bytes are left after the answers %v", n.queuedBytes.Load(), answered)
			}
		})
	}
}

// refusingLog refuses one command for each error that the test gives it.
type refusingLog struct {
	stalledLog
	refusals chan error
}

func (l refusingLog) ProposeWeighted(cmd []byte, weight int, done func(logtypes.Result, error)) error {
	select {
	case err := <-l.refusals:
		return err
	default:
		return l.stalledLog.ProposeWeighted(cmd, weight, done)
	}
}

func TestQueueFailsAtAChangeOfLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		log := refusingLog{newStalledLog(), make(chan error, 1)}
		deposed, result := errors.New("deposed"), make(chan error, 1)
		commands := slices.Repeat([]record.Command{&record.Tick{}}, 2*minWindow)
		(&Store{Log: log}).ProposeAll(t.Context(), commands, func(_ []record.Result, err error) { result <- err })
		log.refusals <- deposed
		log.answer(minWindow)
		if err := <-result; !errors.Is(err, deposed) || len(log.waiting) > 0 {
			t.Errorf("got %v, and %d commands have followed the refused one", err, len(log.waiting))
		}
	})
}
