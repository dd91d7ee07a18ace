package taskindex

import (
	"fmt"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"farm/internal/api"
	"farm/replica/apiconv"
	"farm/scheduler/record"
)

func TestStragglers(t *testing.T) {
	for name, c := range map[string]struct {
		done         int    // attempts with one input that have succeeded
		running      int    // attempts that have not ended
		inputs       uint64 // of each of these
		typical, age time.Duration
		want         int
	}{
		"hung":                     {5, 2, 1, 200 * time.Millisecond, 10 * time.Second, 2},
		"too young to tell":        {5, 2, 1, 200 * time.Millisecond, 9 * time.Second, 0},
		"less than five times":     {5, 1, 1, time.Minute, 299 * time.Second, 0},
		"five times":               {5, 1, 1, time.Minute, 300 * time.Second, 1},
		"a batch may take longer":  {5, 1, 10, time.Second, 49 * time.Second, 0},
		"a slow batch":             {5, 1, 10, time.Second, 50 * time.Second, 1},
		"one of two inputs":        {1, 1, 1, time.Second, time.Hour, 1},
		"one quick input of many":  {1, 8, 1, time.Second, time.Hour, 0},
		"nothing to compare with":  {0, 1, 1, 0, time.Hour, 0},
		"more than a job can name": {5, 20, 1, time.Second, time.Hour, maxStragglers},
	} {
		f := newIndexedState(t, record.NewestLevel)
		f.apply(&record.WorkerUp{Worker: "w", Incarnation: 1, Slots: 32}, &record.OpenJob{ID: "j"})
		submit := func(first, count uint64) string {
			id := fmt.Sprint("j.", first)
			body, err := proto.Marshal(&api.Work{First: first, Input: fmt.Appendf(nil, `"in%d"`, first)})
			if err != nil {
				t.Fatal(err)
			}
			f.apply(&record.Submit{ID: id, Job: "j", Kind: record.Run, Body: body, Inputs: count,
				Options: &record.TaskOptions{Span: record.Span{First: first, Count: count}}})
			return id
		}
		for i := range uint64(c.done) {
			id := submit(i, 1)
			f.now += int64(c.typical)
			f.apply(&record.Complete{Task: id, Attempt: 1, Worker: "w", Incarnation: 1, Status: record.Success, InputsDone: 1, Duration: int64(c.typical)})
		}
		for i := range uint64(c.running) {
			submit(uint64(c.done)+i*c.inputs, c.inputs)
		}
		f.reload()
		now, j := f.now+int64(c.age), apiconv.Job(f.state.Job("j"))
		if err := f.index.Describe(t.Context(), []*api.Job{j}, nil, now); err != nil || len(j.Stragglers) != c.want {
			t.Errorf("%s: %d stragglers, %v; want %d", name, len(j.Stragglers), err, c.want)
			continue
		}
		stalling := f.index.Answer(t.Context(), &api.Call{Op: &api.Call_GetOverview{}}, nil, now).GetOverview().GetStalling()
		if len(stalling) != min(c.want, 1) {
			t.Errorf("%s: the overview has %v", name, stalling)
		}
		want := &api.Straggler{Job: "j", Task: fmt.Sprint("j.", c.done), Worker: "w", First: uint64(c.done), Inputs: c.inputs, Age: int64(c.age), Typical: int64(c.typical)}
		if c.inputs == 1 {
			want.Input = fmt.Sprintf(`"in%d"`, c.done)
		}
		if c.want > 0 && !proto.Equal(j.Stragglers[0], want) {
			t.Errorf("%s: the first straggler is %v, want %v", name, j.Stragglers[0], want)
		}
	}
}

// One long input does not hide a straggler, and a job of handlers learns that it can ask for second
// attempts.
func TestStragglerOfHandlers(t *testing.T) {
	f := newIndexedState(t, record.NewestLevel)
	needs := []string{"handler:h"}
	f.apply(&record.WorkerUp{Worker: "w", Incarnation: 1, Slots: 1, Has: needs}, &record.OpenJob{ID: "j"})
	for i, took := range []time.Duration{time.Second, time.Hour, time.Second, 0} {
		id := fmt.Sprint("j.", i)
		f.apply(&record.Submit{ID: id, Job: "j", Kind: record.Run, Inputs: 1,
			Options: &record.TaskOptions{Needs: needs, Span: record.Span{First: uint64(i), Count: 1}}})
		if took > 0 {
			f.pass(took)
			f.apply(&record.Complete{Task: id, Attempt: 1, Worker: "w", Incarnation: 1, Status: record.Success, InputsDone: 1, Duration: int64(took)})
		}
	}
	want := func(canSpeculate bool, failedOn string) {
		t.Helper()
		f.pass(time.Minute)
		j := apiconv.Job(f.state.Job("j"))
		if err := f.index.Describe(t.Context(), []*api.Job{j}, nil, f.now); err != nil || len(j.Stragglers) != 1 {
			t.Fatal(j.Stragglers, err)
		}
		if s := j.Stragglers[0]; s.Typical != int64(time.Second) || s.CanSpeculate != canSpeculate || s.FailedOn != failedOn {
			t.Errorf("the straggler is %v, want %v and %q", s, canSpeculate, failedOn)
		}
	}
	want(false, "")
	f.apply(&record.WorkerUp{Worker: "v", Incarnation: 1, Slots: 1, Has: needs})
	want(true, "")
	f.apply(&record.SpeculateJob{ID: "j", Mode: record.SpeculateAlways}, &record.Speculate{},
		&record.Complete{Task: "j.3", Attempt: 2, Worker: "v", Incarnation: 1, Status: record.Failure})
	want(false, "v")
}
