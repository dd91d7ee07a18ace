package replica

import (
	"math"
	"testing"
	"time"

	"farm/internal/api"
	"farm/internal/testutil/faketime"
	"farm/scheduler/record"
	"farm/tasks"
)

// scriptedWorker is a worker for the handler h whose test writes all messages.
type scriptedWorker struct {
	t *testing.T
	api.Workers_AttachClient
}

func (w scriptedWorker) send(m *api.FromWorker) {
	w.t.Helper()
	if err := w.Send(m); err != nil {
		w.t.Fatal(err)
	}
}

// report ends the next attempt that the worker gets.
func (w scriptedWorker) report(ending api.Ending, u *api.Usage) {
	w.t.Helper()
	for {
		m, err := w.Recv()
		if err != nil {
			w.t.Fatal(err)
		}
		for _, i := range m.Instructions {
			if a := i.GetAssign(); a != nil {
				w.send(&api.FromWorker{Completes: []*api.Complete{{Task: a.Task, Attempt: a.Attempt, Ending: ending, Cause: "scripted", Outcome: &api.Outcome{Stdout: []byte("x")}, Usage: u}}})
				return
			}
		}
	}
}

func TestUsageReachesClients(t *testing.T) {
	faketime.Test(t, func(t *testing.T) {
		n, ctx := startFakeNode(t, t.TempDir()), testContext(t)
		eventually(t, "the newest level", func() bool { return n.store.Level() == record.NewestLevel })
		must := func(err error) {
			t.Helper()
			if err != nil {
				t.Fatal(err)
			}
		}
		c, err := tasks.Options{NoToken: true}.Dial(ctx, n.API())
		must(err)
		defer c.Close()
		job, err := c.OpenJob(ctx, tasks.JobSpec{})
		must(err)
		task, err := c.Submit(ctx, tasks.Task{Handler: "h", Job: job, Retries: 2, Backoff: -1})
		must(err)
		w := scriptedWorker{t, attachMany(ctx, t, n, 1, "scripted")[0]}
		w.report(api.Ending_FAILURE, &api.Usage{Cpu: int64(2 * time.Second), PeakMemory: 3 << 30})
		w.report(api.Ending_FAILURE, &api.Usage{Cpu: math.MaxInt64, PeakMemory: -1})
		w.report(api.Ending_SUCCESS, &api.Usage{Cpu: 1, PeakMemory: 1})
		want := []tasks.Usage{{CPU: 2 * time.Second, PeakMemory: 3 << 30}, {}, {CPU: time.Microsecond, PeakMemory: 1024}}

		_, err = task.Wait(ctx)
		must(err)
		i, err := task.Get(ctx)
		must(err)
		if len(i.Earlier) != 2 || i.Earlier[0].Usage != want[0] || i.Earlier[1].Usage != want[1] || i.Usage != want[2] {
			t.Errorf("the task has the usage %v, and before %+v", i.Usage, i.Earlier)
		}
		line, err := c.Attempts(ctx, tasks.AttemptFilter{Task: task.ID})
		must(err)
		if len(line.Attempts) != len(want) {
			t.Fatalf("the attempts are %+v", line.Attempts)
		}
		for k, a := range line.Attempts {
			if a.Usage != want[k] {
				t.Errorf("attempt %d has the usage %v", a.Number, a.Usage)
			}
		}
		j, err := c.JobHandle(job).Get(ctx)
		must(err)
		if j.CPUSeconds != 2.000001 || j.PeakMemory != 3<<30 {
			t.Errorf("the job is %+v", j)
		}

		for _, step := range []struct {
			use    *api.Use
			cpus   float64
			memory int64
		}{
			{&api.Use{Millicpus: 1500, Memory: 5 << 20}, 1.5, 5 << 20},
			{&api.Use{Millicpus: math.MaxUint32, Memory: 6 << 20}, 0, 6 << 20},
			{&api.Use{Millicpus: 250, Memory: math.MaxInt64}, 0.25, 0},
		} {
			w.send(&api.FromWorker{Use: step.use})
			eventually(t, "the use of the worker", func() bool {
				w.send(&api.FromWorker{}) // a heartbeat keeps the metrics
				s, err := c.Status(ctx)
				must(err)
				last := s.Workers[len(s.Workers)-1]
				return last.ID == "scripted0" && last.UsedCPUs == step.cpus && last.UsedMemory == step.memory
			})
		}
	})
}
