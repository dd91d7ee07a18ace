package leases

import (
	"testing"

	"google.golang.org/protobuf/proto"

	"farm/internal/api"
	"farm/scheduler/record"
)

// programLink records the newest program of a job that a worker has received.
type programLink struct {
	link
	source string
}

func (l *programLink) Push(i *api.Instruction) {
	if spec := i.GetAssign().GetSpec(); spec != nil {
		l.source = spec.Source
	}
}

func TestJobWithTheIDOfAnExpiredOne(t *testing.T) {
	l, worker := newLeader(t), &programLink{}
	l.step(&record.WorkerUp{Worker: "w", Incarnation: 1, Slots: 1})
	if _, err := l.r.Open(l.s, &api.Hello{Worker: "w", Incarnation: 1}, worker, l.now); err != nil {
		t.Fatal(err)
	}
	run := func(id, job string) {
		l.step(&record.Submit{ID: id, Job: job, Kind: record.Run})
		l.step(&record.Complete{Task: id, Attempt: 1, Worker: "w", Incarnation: 1, Status: record.Success})
	}
	for _, source := range []string{"old", "new"} {
		l.s.Advance(l.s.Clock + 2*record.Retention)
		run("before-"+source, "") // lets the earlier job expire
		run("also-before-"+source, "")
		body, _ := proto.Marshal(&api.JobSpec{Source: source})
		l.step(&record.OpenJob{ID: "daily", Body: body})
		run(source, "daily")
		l.step(&record.SealJob{ID: "daily", Total: 1})
		if worker.source != source {
			t.Errorf("the worker runs the program %q instead of %q", worker.source, source)
		}
	}
}
