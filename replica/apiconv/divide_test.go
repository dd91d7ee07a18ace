package apiconv

import (
	"slices"
	"strconv"
	"testing"

	"google.golang.org/protobuf/proto"

	"farm/internal/api"
	"farm/internal/work/mapjob"
	"farm/scheduler/record"
)

// newTrial returns a job without retries whose only task is a large batch, and a function that lets
// its attempt fail.
func newTrial(t *testing.T, inputs int) (w *jobWorld, fail func(record.Status, *api.Outcome)) {
	w = newJobWorld(t, 1)
	work := &api.Work{Divisible: true}
	for i := range inputs {
		work.Inputs = append(work.Inputs, []byte(strconv.Itoa(i)))
	}
	s, _ := Submit(&api.Submit{Id: "j.0", Job: "j", Work: work})
	AddMapSpan(w.State, s, work)
	w.do(s)
	return w, func(status record.Status, o *api.Outcome) {
		c := &record.Complete{Task: "j.0", Attempt: w.Task("j.0").Attempt, Worker: "w", Incarnation: 1, Status: status}
		c.Outcome, _ = proto.Marshal(o)
		AddParts(w.State, c)
		if r := w.do(c); r.Code != record.OK {
			t.Fatal(r)
		}
	}
}

func TestFailedTrialBecomesUsualBatches(t *testing.T) {
	for _, inputs := range []int{mapjob.UsualBatch + 1, 1000, mapjob.LargeBatch} {
		for _, status := range []record.Status{record.Failure, record.Permanent, record.Blocked} {
			for _, o := range []*api.Outcome{{}, {Failed: slices.Repeat([]*api.InputError{{Index: 7}}, mapjob.UsualBatch+1)}} {
				w, fail := newTrial(t, inputs)
				fail(status, o)
				parts := 0
				for next := 0; next < inputs; parts++ {
					task := w.Task(mapTaskID("j", uint64(next)))
					if task == nil || task.State.Final() || task.Failures > 0 {
						t.Fatalf("%d inputs, %v: the task of input %d is %+v", inputs, status, next, task)
					}
					work, _ := Work(task)
					if len(work.Inputs) > mapjob.UsualBatch || string(work.Inputs[0]) != strconv.Itoa(next) {
						t.Fatalf("%d inputs, %v: %s has %d inputs from %s on", inputs, status, task.ID, len(work.Inputs), work.Inputs[0])
					}
					next += len(work.Inputs)
				}
				if want := (inputs + mapjob.UsualBatch - 1) / mapjob.UsualBatch; parts != want {
					t.Errorf("%d inputs, %v: %d parts, want %d", inputs, status, parts, want)
				}
			}
		}
	}
}

// The limit of a trial must never become the failure of an input.
func TestTrialThatCannotBeDivided(t *testing.T) {
	w, fail := newTrial(t, 2*mapjob.UsualBatch)
	obstacle, _ := Submit(&api.Submit{Id: mapTaskID("j", mapjob.UsualBatch), Work: &api.Work{Source: "1"}})
	w.do(obstacle)
	work, _ := Work(w.Task("j.0"))
	for mapjob.IsTrial(work, w.Task("j.0").Attempt) {
		attempt := w.Task("j.0").Attempt
		fail(record.Failure, &api.Outcome{})
		if task := w.Task("j.0"); task.State != record.Running || task.Attempt != attempt+1 || task.Failures > 0 {
			t.Fatalf("after attempt %d: %+v", attempt, task)
		}
	}
}
