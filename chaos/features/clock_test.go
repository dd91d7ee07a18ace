package features

import (
	"fmt"
	"os"
	"sync"
	"testing"
	"time"

	"farm/internal/testutil/tier"
	"farm/tasks"
)

// TestClocksRecover sets the clocks of all nodes wrong for a while. Meanwhile the leader
// changes and all nodes restart. When the clocks are correct again, the calendar time must be
// correct too. Delays must not change, and no schedule may submit two tasks for one time.
func TestClocksRecover(t *testing.T) {
	tier.Nightly(t)
	f := startFarm(t)
	delayed := f.submit(1, handlerTask("nothing", tasks.Task{Delay: 4 * time.Hour}))[0]
	date := time.Now().Add(24 * time.Hour)
	dated := f.submit(1, handlerTask("nothing", tasks.Task{At: date}))[0]
	spec := fmt.Sprint((date.UTC().Minute()+30)%60, " * * * *") // none of its times comes while the test runs
	_, err := f.Schedule(f.ctx, tasks.Schedule{Name: "hourly", Spec: spec, Zone: "UTC", CatchUp: tasks.CatchUpOne, Task: handlerTask("nothing", tasks.Task{})})
	f.must(err)

	f.setClocks(5 * time.Hour)
	f.waitUntil("the schedule catches up", func() bool { return f.hourlySchedule().Submitted == 1 })
	killed := f.killLeader()
	f.setClocks(0)
	f.must(f.nodes.Restart(f.ctx, killed))
	if s := f.hourlySchedule(); s.Submitted != 1 || !s.Next.Equal(s.Last.Add(time.Hour)) {
		t.Errorf("the schedule must continue after its newest time: %+v", s)
	}

	f.setClocks(-3 * time.Hour)
	var restarts sync.WaitGroup
	for i := range f.nodes.Nodes() {
		f.must(f.nodes.Kill(i))
	}
	for i := range f.nodes.Nodes() {
		restarts.Go(func() {
			if err := f.nodes.Restart(f.ctx, i); err != nil {
				t.Error(err)
			}
		})
	}
	restarts.Wait()
	f.setClocks(0)

	if i := f.get(delayed); i.State != tasks.Queued {
		t.Errorf("a task with a delay of four hours is %s", i.State)
	}
	if i := f.get(dated); i.State != tasks.Queued || i.NotBefore.Sub(date).Abs() > time.Millisecond {
		t.Errorf("a task for %v is %s and starts at %v", date, i.State, i.NotBefore)
	}
}

// setClocks sets the wall clocks of all nodes ahead by off, and waits until the calendar time
// follows.
func (f *farm) setClocks(off time.Duration) {
	f.t.Helper()
	f.must(os.WriteFile(f.clock, []byte(off.String()), 0o600))
	f.waitUntil("the calendar follows the clocks", func() bool { return (time.Until(f.logTime()) - off).Abs() < time.Minute })
}

// hourlySchedule returns the schedule of TestClocksRecover.
func (f *farm) hourlySchedule() *tasks.ScheduleInfo {
	f.t.Helper()
	s, err := f.GetSchedule(f.ctx, "hourly")
	f.must(err)
	return s
}
