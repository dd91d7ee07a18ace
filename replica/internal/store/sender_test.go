package store

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"farm/replica/internal/logtypes"
	"farm/scheduler/record"
)

// stalledLog takes all commands, and leaves their answers to the test.
type stalledLog struct {
	Log
	waiting chan func(logtypes.Result, error)
}

func (l stalledLog) ProposeWeighted(_ []byte, _ int, done func(logtypes.Result, error)) error {
	l.waiting <- done
	return nil
}

func newStalledLog() stalledLog {
	return stalledLog{waiting: make(chan func(logtypes.Result, error), 10_000)}
}

func (l stalledLog) answer(commands int) {
	for range commands {
		(<-l.waiting)(nil, nil)
	}
}

// The test counts the reports behind which another command would wait, while a worker has plenty.
func TestWindowFollowsTheSpeedOfTheLog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		log := newStalledLog()
		n := &Store{Log: log}
		ignore := func(record.Result, error) {}
		report := &record.Complete{Task: "a", Attempt: 1, Worker: "w", Incarnation: 1, Status: record.Success}
		go func() {
			for sender := n.NewSender(); sender.Propose(t.Context(), report, ignore) == nil; {
			}
		}()
		for _, c := range []struct{ perSecond, want int }{{600, 256}, {10_000, 2000}, {2500, 500}, {100, 256}} {
			for range 800 {
				time.Sleep(10 * time.Millisecond)
				log.answer(c.perSecond / 100)
			}
			synctest.Wait()
			if got := len(log.waiting); got < c.want*9/10 || got > c.want*11/10 {
				t.Errorf("a log with %d answers a second has %d reports, want about %d", c.perSecond, got, c.want)
			}
		}
		n.NewSender().Propose(t.Context(), report, ignore) // another worker passes the full window
		for range 1000 {
			n.Propose(&record.Tick{}, ignore)
		}
		log.answer(1)
		synctest.Wait()
		if got := len(log.waiting) - 1001; got != 1000 {
			t.Errorf("beside 1000 single commands, the worker has %d reports in the log, want as many", got)
		}
	})
}

func TestLargeReportsWaitOutsideTheLog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const reports, size = 200, 400_000
		log := newStalledLog()
		sender := (&Store{Log: log}).NewSender()
		report := &record.Complete{Task: "a", Attempt: 1, Worker: "w", Incarnation: 1, Status: record.Success, Outcome: make([]byte, size)}
		go func() {
			for range reports {
				err := sender.Propose(context.Background(), report, func(record.Result, error) {})
				if err != nil {
					t.Error(err)
				}
			}
		}()
		synctest.Wait()
		if got, want := len(log.waiting), maxSentBytes/size+1; got != want {
			t.Errorf("the log has %d reports without an answer, want %d", got, want)
		}
		for range reports { // each answer admits another report
			(<-log.waiting)(nil, logtypes.ErrOverloaded)
		}
	})
}
