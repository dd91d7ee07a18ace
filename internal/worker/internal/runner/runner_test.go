package runner

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"farm/internal/agent"
	"farm/internal/agent/attempts"
	"farm/internal/api"
	"farm/internal/work/kinds"
	"farm/internal/worker/internal/outcome"
	"farm/internal/worker/internal/workdir"
)

const budgetBytes = 100

// begin returns an attempt whose result has reserved a part of the budget.
func begin() *Attempt {
	log := slog.New(slog.DiscardHandler)
	b := New(kinds.Command, Shared{Agent: agent.New(agent.Config{Slots: 1, Log: log}), Log: log, Budget: outcome.NewBudget(budgetBytes)})
	r := &Attempt{}
	b.Begin(r, &attempts.Attempt{Assign: &api.Assign{}, Work: &api.Work{}}, nil)
	r.Reserved = b.Budget.Reserve(budgetBytes/2, nil)
	return r
}

func TestReportHoldsItsMemoryUntilItIsReleased(t *testing.T) {
	r := begin()
	report := r.Seal(r.NewReport(), nil)
	if free := r.base.Budget.Free(); report.Ending != api.Ending_SUCCESS || free == budgetBytes {
		t.Errorf("%v, with %d free bytes", report.Complete, free)
	}
	report.Release()
	if free := r.base.Budget.Free(); free != budgetBytes {
		t.Errorf("%d bytes are free", free)
	}
}

func TestErrorsEndAnAttempt(t *testing.T) {
	for _, c := range []struct {
		err    error
		ending api.Ending // unused after a fault
		wait   time.Duration
	}{
		{TaskError{outcome.Stopped()}, api.Ending_STOPPED, 0},
		{fmt.Errorf("files: %w", &workdir.TaskError{Err: errors.New("too many")}), api.Ending_FAILURE, 0},
		{&workdir.TaskError{Err: errors.New("invalid"), Permanent: true}, api.Ending_PERMANENT, 0},
		{syscall.ENOSPC, api.Ending_DISTURBED, faultDelay},
	} {
		synctest.Test(t, func(t *testing.T) {
			r, began := begin(), time.Now()
			report := r.ReportError(t.Context(), c.err, Blame(c.err))
			if report.Complete == nil || report.GetEnding() != c.ending || time.Since(began) != c.wait {
				t.Errorf("%v: %v after %v", c.err, report.Complete, time.Since(began))
			}
			if free := r.base.Budget.Free(); free != budgetBytes || report.Release != nil {
				t.Errorf("%v: %d bytes are free, and the report can release more: %t", c.err, free, report.Release != nil)
			}
		})
	}
}

func TestStopEndsTheWaitAfterAFault(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), faultDelay/2)
		defer cancel()
		began := time.Now()
		begin().ReportError(ctx, syscall.ENOSPC, nil)
		if took := time.Since(began); took != faultDelay/2 {
			t.Errorf("it took %v", took)
		}
	})
}

func TestProcessorTimeCountsOnce(t *testing.T) {
	r := begin()
	r.Watch(nil, nil, 10*time.Second) // of earlier attempts
	r.countCPU(12 * time.Second)
	r.countCPU(0) // the process has been reaped
	r.Unwatch(13 * time.Second)
	r.Watch(nil, nil, 0) // a second process
	r.Unwatch(time.Second)
	if used := r.base.usedCPU; used != 4*time.Second {
		t.Errorf("the attempt has used %v", used)
	}
}
