package farmtest

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"farm"
	"farm/internal/api"
	"farm/internal/work/taskopts"
	"farm/replica/apiconv"
	"farm/replica/validate"
)

// refusalOfFarm passes the options of a subtask through the checks of a worker and a node.
func refusalOfFarm(t farm.Task, now time.Time) error {
	var options taskopts.Values
	text, _ := json.Marshal(t)
	if err := json.Unmarshal(text, &options); err != nil {
		return err
	}
	options.Delay = taskopts.SubtaskDelay(options.Delay)
	request := &api.Submit{Id: t.ID, Work: &api.Work{Source: "1"}}
	if err := options.FillRequest(request); err != nil {
		return err
	}
	c, err := apiconv.Submit(request)
	if err != nil {
		return err
	}
	if r := validate.Command(c, now.UnixNano); r != nil {
		return errors.New(r.Message)
	}
	return nil
}

func TestOptionsAreCheckedAsOnAFarm(t *testing.T) {
	now := time.Unix(1_800_000_000, 0)
	list := []farm.Task{{Delay: 1, At: now}, {Within: 1, Deadline: now}, {At: now.AddDate(-70, 0, 0)}, {At: now.AddDate(500, 0, 0)}}
	for _, edge := range []time.Duration{-1, time.Second - 1, day, maxKeep, year, maxHorizon} {
		for _, d := range []time.Duration{edge, edge + 1} {
			list = append(list, []farm.Task{{Delay: d}, {Within: d}, {At: now.Add(d)}, {Deadline: now.Add(d)}, {Timeout: d}, {Keep: d},
				{Backoff: d}, {BackoffMax: d}, {Retries: 1, Backoff: d}, {Retries: 1, BackoffMax: d}, {Unique: farm.Unique{Key: "k", For: d}}}...)
		}
	}
	for _, n := range []int{-1, maxRetries, maxRetries + 1, 1<<31 - 1, 1 << 31} {
		list = append(list, farm.Task{Retries: n}, farm.Task{Priority: n})
	}
	long := strings.Repeat("k", maxKeyBytes)
	for _, s := range []string{"a b", "a:b", "-a", "queued", "any", long, long + "k"} {
		list = append(list, []farm.Task{{ID: s}, {Queue: s}, {Key: s}, {AfterWhen: s}, {After: []string{"a"}, AfterWhen: s}}...)
		for _, u := range []farm.Unique{{Key: s}, {While: s}, {Key: "k", While: s}, {Key: "k", While: s, For: 1}} {
			list = append(list, farm.Task{Unique: u})
		}
	}
	var ids []string
	for i := range maxAfter + 1 {
		ids = append(ids, fmt.Sprint("t", i))
	}
	for _, task := range append(list, farm.Task{After: ids}, farm.Task{After: ids[1:]}) {
		task.ID = cmp.Or(task.ID, "message")
		if got, want := checkOptions(&task, now), refusalOfFarm(task, now); (got == nil) != (want == nil) {
			t.Errorf("%+v: farmtest answers %v, and a farm %v", task, got, want)
		}
	}
}

// The documentation of Advance recommends this form.
func TestSynctestMovesTheClockOfMethods(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, start := New(t, &Cart{}), time.Now()
		var seen []time.Duration
		do(f, func(*Cart) error {
			seen = append(seen, time.Since(start))
			farm.To("cart").At(time.Now().Add(2 * year)).Send((*Cart).Do)
			return nil
		})
		for range 5 {
			time.Sleep(year)
			f.Advance(year)
		}
		wantEqual(t, "times", seen, []time.Duration{0, 2 * year, 4 * year})
	})
}
