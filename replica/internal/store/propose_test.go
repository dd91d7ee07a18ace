package store

import (
	"context"
	"testing"
	"testing/synctest"

	"farm/replica/internal/logtypes"
	"farm/scheduler"
)

// stalledLog takes all commands, and leaves their answers to the test.
type stalledLog struct {
	Log
	waiting chan func(logtypes.Result, error)
}

func (l stalledLog) ProposeAsync(_ []byte, done func(logtypes.Result, error)) error {
	l.waiting <- done
	return nil
}

func TestLargeReportsWaitOutsideTheLog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const reports, size = 200, 400_000
		log := stalledLog{waiting: make(chan func(logtypes.Result, error), reports)}
		n := &Store{Log: log}
		report := &scheduler.Complete{Task: "a", Attempt: 1, Worker: "w", Incarnation: 1, Status: scheduler.Success, Outcome: make([]byte, size)}
		go func() {
			for range reports {
				err := n.ProposeInTurn(context.Background(), report, func(scheduler.Result, error) {})
				if err != nil {
					t.Error(err)
				}
			}
		}()
		synctest.Wait()
		if got, want := len(log.waiting), turnWindow/size+1; got != want {
			t.Errorf("the log has %d reports without an answer, want %d", got, want)
		}
		for range reports { // each answer makes space
			(<-log.waiting)(nil, logtypes.ErrOverloaded)
		}
	})
}
