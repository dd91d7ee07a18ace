package tasks

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"farm/internal/api"
	"farm/internal/testutil/faketime"
	"farm/internal/work/warning/caution"
)

func TestRetryAllLeavesOutCautions(t *testing.T) {
	var clock int64
	failed := func(id, codes string, change func(*api.Task)) *api.Task {
		clock++
		x := &api.Task{Id: id, State: "failed", Source: "message", Attempt: 1, Submitted: clock, Finished: clock,
			Cautions: &api.Cautions{Codes: strings.Fields(codes)}}
		if change != nil {
			change(x)
		}
		return x
	}
	keyed := func(key, since string) func(*api.Task) {
		return func(x *api.Task) { x.Unique, x.Cautions.KeySince = key, since }
	}
	after := func(id string) func(*api.Task) {
		return func(x *api.Task) { x.After, x.Attempt = []string{id}, 0 }
	}
	list := []*api.Task{
		failed("first", "", func(x *api.Task) { x.Finished = 3 }), // it has failed again
		failed("second", "", nil),
		failed("overtaken", "overtaken", func(x *api.Task) { x.Finished = 4 }),
		failed("both", "late overtaken", nil),
		failed("input", "seen", func(x *api.Task) { x.Source = "job" }),
		failed("unused", "unique", keyed("a", caution.KeyUnused)),
		failed("used", "unique", keyed("b", caution.KeySucceeded)),
		failed("held", "unique", keyed("c", caution.KeyHeld)),
		failed("older", "unique", keyed("d", caution.KeyUnused)),
		failed("newer", "unique", keyed("d", caution.KeyUnused)),
		failed("report", "seen refused", after("second")),
		failed("orphan", "seen refused", after("both")),
	}
	faketime.Test(t, func(t *testing.T) {
		f, c := newParkedFarm(t)
		f.tasks = list
		for _, x := range []struct {
			filter        Filter
			retried, text string
			err           error
		}{
			{Filter{}, "first second input unused newer report", "left out 6 tasks", ErrConflict},
			{Filter{Accept: []string{"overtaken"}}, "first second overtaken input unused newer report", "--accept late or --accept seen or", ErrConflict},
			{Filter{WithoutCautions: true}, "first second report", "", nil},
			{Filter{Accept: []string{"typo"}}, "", "use one of early", ErrInvalid},
		} {
			var last error
			f.done = nil
			for _, last = range c.RetryAll(testContext(t), x.filter) {
			}
			got := strings.Join(f.done, " ")
			if got != x.retried || !errors.Is(last, x.err) || !strings.Contains(fmt.Sprint(last), x.text) {
				t.Errorf("%+v has retried %q with the error %v, want %q and %q", x.filter, got, last, x.retried, x.text)
			}
		}
	})
}
