package job

import (
	"strings"
	"testing"

	"farm/cmd/farm/internal/remote"
	"farm/tasks"
)

func TestWorkersOnWhichAJobCanBegin(t *testing.T) {
	w := tasks.WorkerStatus{State: "ready", Slots: 2, Allows: []string{"command"}, Labels: map[string]string{"os": "linux"},
		Offers: tasks.WorkerResources{CPUs: 2, Memory: 100}}
	for _, c := range []struct {
		needs tasks.Map
		can   bool
	}{
		{tasks.Map{}, true},
		{tasks.Map{CPUs: 2, Memory: 100, Labels: map[string]string{"os": "linux"}}, true},
		{tasks.Map{Labels: map[string]string{"via": "ssh"}}, false},
		{tasks.Map{CPUs: 3}, false},
		{tasks.Map{Memory: 101}, false},
		{tasks.Map{Resources: map[string]int{"gpu": 1}}, false},
		{tasks.Map{Here: true}, false},
	} {
		o := jobOptions{Map: c.needs, addr: "far:7401"}
		o.Command = []string{"true"}
		if o.canBeginOn(w) != c.can {
			t.Errorf("%+v: want %v", c.needs, c.can)
		}
	}
	w.Allows = nil
	if o := (jobOptions{Map: tasks.Map{Command: []string{"true"}}}); o.canBeginOn(w) {
		t.Error("a worker that allows no commands can begin")
	}
}

func TestAdviceWithHosts(t *testing.T) {
	for _, c := range []struct{ cause, hosts, want string }{
		{"label", "lab1 lab2", "farm is trying to connect lab1, lab2"},
		{"kind", "a b c d e f g", "farm is trying to connect a, b, c, d, e and 2 more"},
		{"label", "", "act"},
		{"paused", "lab1", "act"},
	} {
		w := tasks.JobWait{Cause: c.cause, Remedy: "act"}
		explainHostsWait(&w, strings.Fields(c.hosts))
		if w.Remedy != c.want {
			t.Errorf("%+v: %s", c, w.Remedy)
		}
	}
	if text := new(jobOptions).noticeText(remote.Notice{Host: "lab1", Text: "choose another --work-dir"}); !strings.Contains(text, "export FARM_WORKER_WORK_DIR") {
		t.Error(text)
	}
}
