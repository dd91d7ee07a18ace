package tasks

import (
	"context"
	"fmt"
	"slices"
	"time"

	"farm/internal/api"
	"farm/internal/work/kinds"
	"farm/internal/work/warning"
)

// NamespaceActivity has the tasks that concern a namespace, as far as the token applies to them.
// Each list has only its first ten tasks, without their results and output.
type NamespaceActivity struct {
	Deployment        string // pattern of its deployment, or empty
	DeploymentVersion uint64 // the present version

	Timers     []*Info // its unfinished tasks with a delay or a start time, the next one first
	TimerCount int     // number of all its timers
	Unfinished []*Info // its other unfinished tasks, and then up to ten that its methods have sent elsewhere
	Latest     []*Info // its finished tasks, the newest first
	// Failed has the failed messages to the namespace and from its methods, and its failed calls
	// whose error was no answer to a caller. The newest comes first.
	Failed   []*Info
	Indexing bool // see TaskPage

	openRequests string // describes the requests that await replies, for warnings
}

// IsObject reports whether the namespace has a deployment, or whether one of its listed tasks calls
// a method.
func (a *NamespaceActivity) IsObject() bool {
	listed := slices.Concat(a.Timers, a.Unfinished, a.Latest)
	return a.Deployment != "" || slices.ContainsFunc(listed, func(t *Info) bool { return t.Method != "" })
}

// Activity returns the timers, calls and failed messages of the namespace, even if it has no
// content.
func (n *Namespace) Activity(ctx context.Context) (*NamespaceActivity, error) {
	if err := n.checkName(); err != nil {
		return nil, err
	}
	return n.activity(ctx, &api.GetActivity{Namespace: n.name})
}

func (n *Namespace) activity(ctx context.Context, q *api.GetActivity) (*NamespaceActivity, error) {
	r, err := n.c.do(ctx, &api.Call{Stale: n.stale, Op: &api.Call_GetActivity{GetActivity: q}})
	if err != nil {
		return nil, fmt.Errorf("activity of %s: %w", n.name, err)
	}
	infos := func(list []*api.Task) (out []*Info) {
		for _, t := range list {
			out = append(out, newInfo(t))
		}
		return out
	}
	answer := r.GetActivity()
	return &NamespaceActivity{Deployment: answer.GetDeployment(), DeploymentVersion: answer.GetDeploymentVersion(), Indexing: answer.GetIndexing(),
		Timers: infos(answer.GetTimers()), TimerCount: int(answer.GetTimerCount()), openRequests: answer.GetOpenRequests(),
		Unfinished: infos(answer.GetUnfinished()), Latest: infos(answer.GetLatest()), Failed: infos(answer.GetFailed())}, nil
}

// timerList describes the timers for a warning.
func (a *NamespaceActivity) timerList() string {
	var titles []string
	for _, t := range a.Timers {
		titles = append(titles, kinds.TimerTitle(t.ID, t.Method))
	}
	return kinds.TimerList(a.TimerCount, titles)
}

// timersForWarning returns the timers and open requests of the namespace, after an export or import
// that has succeeded. It turns its own error into a warning, which cannot be mistaken for the
// failure of that operation.
func (n *Namespace) timersForWarning(ctx context.Context) *NamespaceActivity {
	a, err := n.activity(ctx, &api.GetActivity{Namespace: n.name, OnlyTimers: true})
	if err != nil {
		warnUser(ctx, "cannot look for timers: %v", err)
		return &NamespaceActivity{}
	}
	return a
}

// warnAboutExport names the timers and replies of the namespace, which are tasks and therefore no
// part of its exported content.
func (n *Namespace) warnAboutExport(ctx context.Context) {
	a := n.timersForWarning(ctx)
	if a.openRequests != "" {
		warnUser(ctx, "the export lacks the replies for %s, which has %s", n.name, a.openRequests)
	}
	if a.TimerCount > 0 {
		warnUser(ctx, "the export lacks the timers of %s, which has %s", n.name, a.timerList())
	}
}

// warnAboutImport names the timers and replies that will reach the imported content, or warns that
// a deployed object has no timer.
func (n *Namespace) warnAboutImport(ctx context.Context) {
	a := n.timersForWarning(ctx)
	if a.openRequests != "" {
		warnUser(ctx, "the new content of %s still gets the replies to %s", n.name, a.openRequests)
	}
	switch {
	case a.TimerCount > 0:
		warnUser(ctx, "the new content brings no timers, but %s still has %s", n.name, a.timerList())
	case a.Deployment != "":
		warnUser(ctx, "%s has no timer, because the new content brings none; if it needs one, call the method that sets it", n.name)
	}
}

// warnUser passes a warning to the receiver that package warning has put into the context. Without
// a receiver, it logs the warning.
func warnUser(ctx context.Context, format string, args ...any) {
	if text := fmt.Sprintf(format, args...); !warning.Tell(ctx, text) {
		warnOnce(text)
	}
}

// CallCounts has the figures of a deployment for about the last hour. Of the time before its start,
// the leader knows only the calls that the farm still keeps, and not their durations.
type CallCounts struct {
	Methods []MethodCounts // those that were called, sorted by name
	Partial bool           // the leader is still reading its tasks, or more than 2,000 methods were called
}

// MethodCounts has the figures of one method.
type MethodCounts struct {
	Method        string
	Calls         int           // calls that have succeeded or failed
	Errors        int           // failed calls whose error was an answer to the caller
	Failures      int           // the other failed calls, such as messages, panics and timeouts
	Mean, Longest time.Duration // of an attempt; 0 if that is not known
}

// CountCalls returns the recent figures of the deployments that a pattern includes.
func (c *Client) CountCalls(ctx context.Context, pattern string) (*CallCounts, error) {
	r, err := c.do(ctx, &api.Call{Op: &api.Call_CountCalls{CountCalls: &api.CountCalls{Pattern: pattern}}})
	if err != nil {
		return nil, fmt.Errorf("calls of %s: %w", pattern, err)
	}
	counts := &CallCounts{Partial: r.GetCallCounts().GetPartial()}
	for _, m := range r.GetCallCounts().GetMethods() {
		counts.Methods = append(counts.Methods, MethodCounts{Method: m.Method, Calls: int(m.Calls), Errors: int(m.Errors), Failures: int(m.Failures),
			Mean: time.Duration(m.Mean), Longest: time.Duration(m.Longest)})
	}
	return counts, nil
}
