package apiconv

import (
	"slices"
	"testing"

	"farm/scheduler/record"
)

// newSerialJob returns a job with a concurrency of 1 and all its inputs. Each even input is slow.
func newSerialJob(t *testing.T, inputs uint64) *jobWorld {
	w := newJobWorld(t, 1)
	w.inputs, w.bad, w.fatal, w.slow = inputs, map[uint64]bool{}, nil, map[uint64]bool{}
	for n := range inputs {
		w.slow[n] = n%2 == 0
	}
	w.do(&record.LimitJob{ID: "j", Concurrency: 1})
	for !w.Job("j").Sealed {
		w.submit()
	}
	return w
}

// The job has more unfinished tasks than one page of the list.
func TestResumedJobContinuesWithItsParts(t *testing.T) {
	w := newSerialJob(t, 5*listedPerRead)
	for submitted := w.Job("j").Total; w.Job("j").Total < submitted+2; { // until some parts exist
		w.work()
	}
	w.do(&record.CancelJob{ID: "j"})
	w.finish()
	if left := len(w.Unfinished("j", 0, 2*listedPerRead)); left <= listedPerRead {
		t.Fatalf("only %d tasks are unfinished", left)
	}
	next := w.Job("j").Done
	w.started = nil
	w.retry(true)
	for w.pending != nil {
		w.retry(true)
	}
	for len(w.started) < 20 {
		w.work()
	}
	for i, n := range w.started {
		if n != next+uint64(i) {
			t.Fatalf("the inputs have run in the order %v", w.started)
		}
	}
	if w.Job("j").Resuming {
		t.Error("the retry has left tasks")
	}
}

func TestRetryRunsFailedInputsInOrder(t *testing.T) {
	w := newSerialJob(t, 3*failedPerRead)
	var want []uint64
	for n := range w.inputs {
		w.bad[n] = true
		want = append(want, n)
	}
	w.finish()
	if !slices.Equal(w.started, want) {
		t.Fatalf("the inputs have run in the order %v", w.started)
	}
	w.bad, w.started = nil, nil
	w.retry(false)
	w.finish()
	if !slices.Equal(w.started, want) {
		t.Errorf("the retry has run the inputs in the order %v", w.started)
	}
}
