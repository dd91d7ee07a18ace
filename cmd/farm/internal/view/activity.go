package view

import (
	"cmp"
	"fmt"

	"farm/tasks"
)

// ActivityJSON has the tasks that concern a namespace.
type ActivityJSON struct {
	Deployment        string     `json:"deployment,omitempty" about:"pattern of its deployment"`
	DeploymentVersion uint64     `json:"deployment_version,omitempty" about:"present version of that deployment"`
	TimerCount        int        `json:"timer_count" about:"number of its timers"`
	Timers            []TaskJSON `json:"timers,omitempty" about:"its next ten timers; all lists have the fields of task list, without values and output"`
	Unfinished        []TaskJSON `json:"unfinished,omitempty" about:"its first ten other unfinished tasks, and ten that its methods have sent elsewhere"`
	Latest            []TaskJSON `json:"latest,omitempty" about:"its newest ten finished tasks"`
	Failed            []TaskJSON `json:"failed,omitempty" about:"the newest ten failed messages to it or from it, and calls whose error was no answer"`
}

// Activity returns the JSON form of the activity of a namespace, or nil for nil.
func Activity(a *tasks.NamespaceActivity) *ActivityJSON {
	if a == nil {
		return nil
	}
	brief := func(list []*tasks.Info) (out []TaskJSON) {
		for _, info := range list {
			t := Task(info)
			// A list lacks the output, so omit these fields instead of showing them as empty.
			t.Stdout, t.Stderr = nil, nil
			t.StdoutGap, t.StderrGap = 0, 0
			out = append(out, t)
		}
		return out
	}
	return &ActivityJSON{Deployment: a.Deployment, DeploymentVersion: a.DeploymentVersion, TimerCount: a.TimerCount,
		Timers: brief(a.Timers), Unfinished: brief(a.Unfinished), Latest: brief(a.Latest), Failed: brief(a.Failed)}
}

// MethodText returns the method of a task with the version that has run it, such as
// "Account.Pay v3", or "".
func MethodText(info *tasks.Info) string {
	if info.DeploymentVersion == 0 {
		return info.Method
	}
	return fmt.Sprintf("%s v%d", info.Method, info.DeploymentVersion)
}

// WorkText is like MethodText, but also names the work of other tasks, and adds the name of a
// timer. A task without a kind, such as that of "farm set", is a "change".
func WorkText(info *tasks.Info) string {
	if info.Timer != "" {
		return fmt.Sprintf("%s (timer %s)", MethodText(info), info.Timer)
	}
	return cmp.Or(MethodText(info), info.Handler, info.Kind, "change")
}
