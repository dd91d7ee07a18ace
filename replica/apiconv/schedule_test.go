package apiconv

import (
	"slices"
	"testing"
	"time"

	"farm/scheduler/record"
)

// A schedule that is late fires for the times that its catch-up policy selects.
func TestLateSchedule(t *testing.T) {
	at := func(s string) int64 {
		x, err := time.Parse(time.RFC3339, s)
		if err != nil {
			t.Fatal(err)
		}
		return x.UnixNano()
	}
	for _, c := range []struct {
		spec, first, now string
		policy           record.CatchUp
		want             []string
		next             string
	}{
		{"0 * * * *", "2026-01-01T05:00:00Z", "2026-01-01T05:00:00Z", record.CatchUpNone, []string{"2026-01-01T05:00:00Z"}, "2026-01-01T06:00:00Z"},
		{"0 * * * *", "2026-01-01T05:00:00Z", "2026-01-01T05:00:59Z", record.CatchUpNone, []string{"2026-01-01T05:00:00Z"}, "2026-01-01T06:00:00Z"},
		{"0 * * * *", "2026-01-01T05:00:00Z", "2026-01-01T05:01:00Z", record.CatchUpNone, nil, "2026-01-01T06:00:00Z"},
		{"0 * * * *", "2026-01-01T05:00:00Z", "2026-01-01T09:00:30Z", record.CatchUpNone, []string{"2026-01-01T09:00:00Z"}, "2026-01-01T10:00:00Z"},
		{"0 * * * *", "2026-01-01T05:00:00Z", "2026-01-01T08:30:00Z", record.CatchUpOne, []string{"2026-01-01T08:00:00Z"}, "2026-01-01T09:00:00Z"},
		{"0 0 1 * *", "2025-03-01T00:00:00Z", "2026-01-20T08:30:00Z", record.CatchUpOne, []string{"2026-01-01T00:00:00Z"}, "2026-02-01T00:00:00Z"},
		{"* * * * *", "2020-03-01T00:00:00Z", "2026-01-20T08:30:30Z", record.CatchUpOne, []string{"2026-01-20T08:30:00Z"}, "2026-01-20T08:31:00Z"},
		{"0 * * * *", "2026-01-01T05:00:00Z", "2026-01-01T07:30:00Z", record.CatchUpAll, []string{"2026-01-01T05:00:00Z", "2026-01-01T06:00:00Z", "2026-01-01T07:00:00Z"}, "2026-01-01T08:00:00Z"},
		{"@every 20s", "2026-01-01T05:00:00Z", "2026-01-01T05:00:45Z", record.CatchUpNone, []string{"2026-01-01T05:00:00Z", "2026-01-01T05:00:20Z", "2026-01-01T05:00:40Z"}, "2026-01-01T05:01:00Z"},
	} {
		p, err := newPlan(c.spec, "")
		if err != nil {
			t.Fatal(err)
		}
		var want []int64
		for _, w := range c.want {
			want = append(want, at(w))
		}
		if got, next := p.due(c.policy, at(c.first), at(c.now)); !slices.Equal(got, want) || next != at(c.next) {
			t.Errorf("%s from %s at %s: %d then %d, want %d then %d", c.spec, c.first, c.now, got, next, want, at(c.next))
		}
	}
	p, _ := newPlan("* * * * *", "Europe/Berlin")
	first := at("2026-01-01T00:00:00Z")
	got, next := p.due(record.CatchUpAll, first, at("2026-02-01T00:00:00Z"))
	if len(got) != record.MaxTicks || next != got[len(got)-1]+int64(time.Minute) {
		t.Errorf("of very many: %d, then %d", len(got), next)
	}
}

func TestLargeScheduleCatchesUpInPortions(t *testing.T) {
	const hour = int64(time.Hour)
	x := &record.Schedule{Spec: "0 * * * *", CatchUp: record.CatchUpAll, Next: hour, Task: &record.Submit{Body: make([]byte, 1_000_000)}}
	for _, want := range [][]int64{{hour, 2 * hour, 3 * hour, 4 * hour}, {5 * hour, 6 * hour}} {
		c, err := FireSchedule(x, 6*hour)
		if err != nil || !slices.Equal(c.Times, want) {
			t.Fatalf("got %+v, %v, want the times %v", c, err, want)
		}
		x.Next = c.Next
	}
}

// After an outage from before 5:00 until 8:30, each of the four hours gets a task or counts as
// missed.
func TestMissedTimesAreCounted(t *testing.T) {
	const hour = int64(time.Hour)
	for policy, want := range map[record.CatchUp]uint64{record.CatchUpNone: 4, record.CatchUpOne: 3, record.CatchUpAll: 0} {
		for _, spec := range []string{"0 * * * *", "@every 1h"} {
			x := &record.Schedule{Spec: spec, CatchUp: policy, Next: 5 * hour, Task: &record.Submit{}}
			c, err := FireSchedule(x, 8*hour+hour/2)
			if err != nil || c.Missed != want || len(c.Times) != 4-int(want) {
				t.Errorf("%s with policy %d: %+v, %v", spec, policy, c, err)
			}
		}
	}
}

func TestDefaultCatchUp(t *testing.T) {
	for name, c := range map[string]struct {
		old  *record.Schedule
		want record.CatchUp
	}{
		"new":    {nil, record.CatchUpOne},
		"stored": {&record.Schedule{CatchUp: record.CatchUpNone}, record.CatchUpNone},
	} {
		if got, err := catchUpOf("", c.old); err != nil || got != c.want {
			t.Errorf("a %s schedule gets %d: %v", name, got, err)
		}
	}
}
