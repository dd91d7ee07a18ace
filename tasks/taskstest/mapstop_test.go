package taskstest_test

import (
	"context"
	"encoding/json"
	"errors"
	"strconv"
	"testing"
	"time"

	"farm/internal/testutil/faketime"
	"farm/tasks"
)

func endlessNumbers(yield func(json.RawMessage, error) bool) {
	for n := 0; yield([]byte(strconv.Itoa(n)), nil); n++ {
		time.Sleep(time.Millisecond)
	}
}

// failOdd fails for odd inputs. Input 0 is slow, so that later ones fail before it ends.
func failOdd(_ context.Context, n int) (int, error) {
	if n == 0 {
		time.Sleep(time.Second)
	}
	if n%2 == 1 {
		return 0, errors.New("odd")
	}
	return n, nil
}

func TestStopEndsEndlessMaps(t *testing.T) {
	faketime.Test(t, func(t *testing.T) {
		ctx, c, serve := startWorker(t, tasks.WorkerOptions{Slots: 2}, failOdd)
		serve()
		var got string
		var last error
		for result, err := range c.Map(tasks.Map{ID: "attached", Handler: "h", StopAfter: 2}, endlessNumbers).Results(ctx) {
			got, last = got+string(result)+",", err
		}
		if got != "0,,2,,," || !errors.Is(last, tasks.ErrStopped) {
			t.Errorf("attached: %q, %v", got, last)
		}
		if _, err := c.Map(tasks.Map{ID: "detached", Handler: "h", StopAfter: 2}, endlessNumbers).Submit(ctx); !errors.Is(err, tasks.ErrStopped) {
			t.Errorf("detached: %v", err)
		}
		for _, id := range []string{"attached", "detached"} {
			j, err := c.JobHandle(id).Wait(ctx)
			if err != nil || j.State != "cancelled" || j.StoppedAt != 3 {
				t.Errorf("%s: %+v, %v", id, j, err)
			}
			if i, err := c.Get(ctx, id+".0"); err != nil || i.State != tasks.Succeeded {
				t.Errorf("the slow input of %s: %+v, %v", id, i, err)
			}
		}
	})
}

func TestDetachedMapKeepsItsJob(t *testing.T) {
	faketime.Test(t, func(t *testing.T) {
		ctx, c, serve := startWorker(t, tasks.WorkerOptions{Slots: 2}, failOdd)
		serve()
		for cause, want := range map[error]string{tasks.ErrDetached: "succeeded", context.Canceled: "cancelled"} {
			short, cancel := context.WithCancelCause(ctx)
			time.AfterFunc(time.Second/2, func() { cancel(cause) })
			run := c.Map(tasks.Map{Handler: "h"}, tasks.Values([]int{0, 2}))
			for _, err := range run.Results(short) {
				if !errors.Is(err, cause) {
					t.Errorf("%v: %v", cause, err)
				}
			}
			if j, err := c.JobHandle(run.ID).Wait(ctx); err != nil || j.State != want {
				t.Errorf("%v: %+v, %v", cause, j, err)
			}
		}
	})
}
