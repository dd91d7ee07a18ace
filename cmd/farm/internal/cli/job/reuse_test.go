package job

import (
	"strings"
	"testing"

	"farm/tasks"
)

func TestUnfinishedRefresh(t *testing.T) {
	// The histories have the newest job first.
	for history, want := range map[string]bool{
		"cut whole": true, "reusing cut whole": true, "other cut reusing": true,
		"": false, "cut": false, "whole cut whole": false, "cut other": false, "reusing-cut whole": false, "other-cut whole": false,
	} {
		jobs := []*tasks.Job{{ID: "own", Total: 1, Reuse: true}}
		for kind := range strings.FieldsSeq(history) {
			j := &tasks.Job{ID: kind, Total: 1, Reuse: strings.HasPrefix(kind, "reusing")}
			if strings.HasPrefix(kind, "other") {
				j.Command = "other"
			}
			if strings.HasSuffix(kind, "cut") {
				j.Incomplete = "it lacks inputs"
			}
			jobs = append(jobs, j)
		}
		if got := unfinishedRefresh(jobs, "own"); (got != nil) != want {
			t.Errorf("after %q: %+v", history, got)
		}
	}
}
