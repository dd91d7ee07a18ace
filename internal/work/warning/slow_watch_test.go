package warning

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"farm/internal/api"
	"farm/internal/base/wire/changes"
)

func stepIn(namespace, variable string, cause changes.Cause) []*api.SlowStep {
	return []*api.SlowStep{{Namespace: namespace, Variable: variable, Cause: string(cause)}}
}

func TestWarningComesOnceForRepeatedSteps(t *testing.T) {
	same := func(cause changes.Cause) func(int) []*api.SlowStep {
		return func(int) []*api.SlowStep { return stepIn("n", "x", cause) }
	}
	for _, c := range []struct {
		name     string
		steps    func(task int) []*api.SlowStep
		pause    time.Duration
		versions uint64
		want     []int // tasks with a warning, from 1
	}{
		{name: "reads", steps: same(SlowMoved), want: []int{5}},
		{name: "longest gaps", steps: same(SlowMoved), pause: maxPause, versions: maxVersions, want: []int{5}},
		{name: "rare in time", steps: same(SlowMoved), pause: maxPause + 1},
		{name: "rare in versions", steps: same(SlowMoved), versions: maxVersions + 1},
		{name: "necessary", steps: same(changes.Fresh)},
		{name: "cause of a later release", steps: same("later")},
		{name: "first loads", steps: func(i int) []*api.SlowStep { return stepIn("n", fmt.Sprint("x", i), SlowArrived) }},
		{name: "two variables", steps: func(i int) []*api.SlowStep { return stepIn("n", fmt.Sprint("x", i%2), SlowMoved) }, want: []int{9}},
		{name: "two namespaces", steps: func(i int) []*api.SlowStep { return stepIn(fmt.Sprint("n", i%2), "x", SlowMoved) }, want: []int{9, 10}},
	} {
		var w SlowWatch
		var warned []int
		for task := 1; task <= 30; task++ {
			if w.Add(c.steps(task), uint64(task)*c.versions, time.Unix(1e9, 0).Add(time.Duration(task)*c.pause)) != "" {
				warned = append(warned, task)
			}
		}
		if !slices.Equal(warned, c.want) {
			t.Errorf("%s: the tasks %v get a warning, want %v", c.name, warned, c.want)
		}
	}
}

func TestWatchIsBounded(t *testing.T) {
	var w SlowWatch
	now := time.Unix(1e9, 0)
	for i := range maxWatched + 1 {
		w.Add(stepIn(fmt.Sprint("n", i), "x", SlowMoved), 0, now)
	}
	if len(w.series) != maxWatched {
		t.Errorf("the watch has %d series", len(w.series))
	}
	w.Add(stepIn("later", "x", SlowMoved), 0, now.Add(2*maxPause))
	if len(w.series) != 1 {
		t.Errorf("after a pause the watch has %d series, want only the new one", len(w.series))
	}
}
