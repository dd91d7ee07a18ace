package cluster

import (
	"strings"
	"testing"
	"time"

	"farm/cmd/farm/internal/view"
	"farm/cmd/farm/internal/view/console"
	"farm/tasks"
)

func TestStatusNamesWrongClocks(t *testing.T) {
	s := &tasks.Status{Nodes: []tasks.NodeStatus{{ID: "n1", ClockAhead: 5*time.Hour + time.Millisecond}, {ID: "n2"}, {ID: "n3", ClockAhead: -90 * time.Second}}}
	if n := view.Status(s).Nodes; n[0].ClockAhead != "5h0m0s" || n[1].ClockAhead != "" || n[2].ClockAhead != "-1m30s" {
		t.Errorf("%+v", n)
	}
}

func TestStatusNamesWhatHoldsTheLevelBack(t *testing.T) {
	s := &tasks.Status{HeldBackBy: []string{"b", "c"}, Nodes: []tasks.NodeStatus{
		{ID: "a", Reachable: true, Version: "v3"}, {ID: "b", Reachable: true, Version: "v2"}, {ID: "c"}}}
	if got, want := view.LevelWaits(s), "b, which runs v2, is upgraded and c answers"; got != want {
		t.Errorf("%q, not %q", got, want)
	}
}

func TestHasLeader(t *testing.T) {
	view := func(id, leader string) tasks.NodeView {
		return tasks.NodeView{ID: id, Status: &tasks.Status{Leader: leader, Nodes: make([]tasks.NodeStatus, 3)}}
	}
	silent := tasks.NodeView{Err: tasks.ErrUnavailable}
	for _, c := range []struct {
		name  string
		views []tasks.NodeView
		want  bool
	}{
		{"a majority follows", []tasks.NodeView{view("n1", "n1"), view("n2", "n1"), silent}, true},
		{"one that does not know yet", []tasks.NodeView{view("n1", "n1"), silent, silent}, false},
		{"no leader", []tasks.NodeView{view("n1", ""), view("n2", ""), view("n3", "")}, false},
	} {
		if got := hasLeader(c.views); got != c.want {
			t.Errorf("%s: %v", c.name, got)
		}
	}
}

func TestStatusShowsProblems(t *testing.T) {
	s := &tasks.Status{Problems: make([]tasks.Problem, maxProblemsOfKind+3)}
	s.Problems = append(s.Problems, tasks.Problem{Kind: "failed", Message: "1 task has failed", Remedy: "retry it", Task: "t1", Error: "panic: no\x1b[2J"})
	var out strings.Builder
	(&actions{io: &console.Streams{Out: &out}}).showStatus(s)
	for _, want := range []string{"problem: 1 task has failed\n         for example t1: panic: no", "retry it\nand 3 more problems"} {
		if text := out.String(); !strings.Contains(text, want) || strings.Contains(text, "\x1b") {
			t.Errorf("want %q without control characters:\n%s", want, text)
		}
	}
}

func TestStatusShowsShortRetention(t *testing.T) {
	const week = 7 * 24 * time.Hour
	const want = "limits shorten the retention of 7 days: succeeded tasks stay for 13 hours, results of jobs for 7 days, failed tasks for 90 minutes\n"
	for r, shown := range map[*tasks.Retention]bool{
		nil: false,
		{Usual: week, Tasks: week, Jobs: week, Failed: week}:                         false,
		{Usual: week, Tasks: 14*time.Hour - 1, Jobs: week, Failed: 90 * time.Minute}: true,
	} {
		var out strings.Builder
		(&actions{io: &console.Streams{Out: &out}}).showStatus(&tasks.Status{Retention: r})
		if strings.Contains(out.String(), want) != shown || strings.Contains(out.String(), "retention") != shown {
			t.Errorf("%+v: %s", r, &out)
		}
	}
}
