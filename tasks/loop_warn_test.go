package tasks

import "testing"

func TestKeepsResultsOfLoop(t *testing.T) {
	version := func(task, change, variable string) VersionChanges {
		return VersionChanges{Task: task, Items: []ItemChange{{Name: variable, Variable: true, Change: change}}}
	}
	setup, part, message := version("heat-setup", "added", "u"), version("heat/r9-0-1", "changed", "u"), version("heat/r9-1-1/0", "changed", "sum")
	large := version("heat/r9-0-1", "changed", "sum")
	large.Partial = true
	for name, c := range map[string]struct {
		history []VersionChanges
		want    bool
	}{
		"a new namespace":              {nil, false},
		"only the setup":               {[]VersionChanges{setup}, false},
		"another loop":                 {[]VersionChanges{version("heat2/r9-0-1", "changed", "u")}, false},
		"a skipped setup":              {[]VersionChanges{message, part, setup}, true},
		"a new parameter":              {[]VersionChanges{version("set", "changed", "rate"), part}, true},
		"a new setup":                  {[]VersionChanges{version("again", "changed", "u"), message, part}, false},
		"an analysis of a large state": {[]VersionChanges{version("look", "added", "mean"), large}, true},
		"a new setup of a large state": {[]VersionChanges{version("again", "changed", "u"), large}, false},
	} {
		if got := keepsResultsOfLoop(c.history, "heat"); got != c.want {
			t.Errorf("%s: got %t, want %t", name, got, c.want)
		}
	}
}
