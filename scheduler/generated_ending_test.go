package scheduler_test

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"farm/internal/api"
	"farm/internal/work/problem"
	"farm/replica/apiconv"
	. "farm/scheduler/record"
)

const (
	unseenStandstill faultKind = "work neither finishes nor is a problem in the status"
	leaked           faultKind = "a record outlasts all work"
)

// end checks that all work finishes, or is a problem in the status. The farm gets healthy workers,
// on which each attempt succeeds. Then an operator removes what the status names, and nothing else.
// Work that remains after that would wait for ever, and unseen.
func (h *history) end() {
	h.beginEnd()
	for h.finishWork(); len(h.unfinished()) > 0; h.finishWork() {
		if !h.solveProblems() {
			h.fail(unseenStandstill, "%s", strings.Join(h.unfinished(), "; "))
			return
		}
	}
	h.restartReplica()
	h.checkLeaks()
}

// beginEnd ends all disturbances.
func (h *history) beginEnd() {
	h.dice, h.actor = dice(h.plan.seed).with("end"), h.tokens["admin"]
	h.plan = h.plan.without("busy entry", "shared entry", "outage", "repeated report", "abandoned upload", "new leader")
	h.log("the end")
	h.upgrade()
	h.restartReplica()
	if h.happens("late workers", 2) {
		h.wait(200 * second)
	}
	h.heal()
}

func (h *history) heal() {
	if h.s.Paused() {
		h.do(&EndPause{})
	}
	h.do(&SetFull{})
	h.do(&SetMemory{})
	for _, name := range queueNames {
		h.do(&SetQueue{Name: name, Paused: new(false), Rate: &Rate{}, KeyRate: &Rate{}})
	}
	for _, w := range slices.Clone(h.s.Workers()) {
		h.do(&WorkerLost{Worker: w.ID, Incarnation: w.Incarnation})
	}
	h.do(h.ableWorker("last", false))
	h.do(h.ableWorker("last-h", true))
}

// finishWork lets attempts succeed and time pass, until nothing happens any more.
func (h *history) finishWork() {
	const maxReports, longestDelay = 5000, 13 * day
	for reports, idle := 0, 0; idle < 3; reports++ {
		if reports == maxReports {
			h.abort(endless, "%q still run", idsOf(h.running()))
		}
		h.catchUp()
		switch running := h.running(); {
		case len(running) > 0:
			h.newAttempt(running[0]).deliver()
			idle = 0
		case h.leadFastPaths():
			idle = 0
		case len(h.unfinished()) == 0:
			return
		default:
			h.wait([]int64{200 * second, 200 * second, longestDelay}[idle])
			idle++
			h.catchUp()
			if len(h.running()) > 0 || len(h.s.FastPaths(0)) > 0 {
				idle = 0
			}
		}
	}
}

// unfinished describes the live tasks, open jobs and running loops.
func (h *history) unfinished() (list []string) {
	for _, t := range h.live() {
		list = append(list, fmt.Sprintf("task %s waits for %s", t.ID, h.s.WaitsFor(t)))
	}
	for _, j := range h.s.OpenJobs() {
		list = append(list, "job "+j.ID+" is open")
	}
	for _, x := range h.s.Loops(nil) {
		if x.State == Running || x.State == Failed {
			list = append(list, fmt.Sprintf("loop %s is %s after %d rounds", x.ID, x.State, x.Done))
		}
	}
	return list
}

// problems returns those of "farm status" that concern work.
func (h *history) problems() []*api.Problem {
	overview, err := h.index.OverviewOfProblems(context.Background(), nil, 0)
	if err != nil {
		h.abort(inconsistent, "%v", err)
	}
	f := problem.Facts{Now: overview.Time, Status: &api.Status{Level: h.s.Level}, Overview: overview}
	f.Loops = apiconv.OperationOf(&api.Call{Op: &api.Call_ListLoops{}}).Reply(h.s).GetLoops().GetLoops()
	// The status also reports a loop that stands still for no known reason. That is a fault all the
	// same.
	f.Loops = slices.DeleteFunc(f.Loops, func(l *api.Step) bool { return strings.Contains(l.Problem, "no task") })
	for _, j := range h.s.OpenJobs() {
		if (!j.Sealed || j.Resuming) && j.Succeeded+j.Failed == j.Total {
			f.IdleJobs = append(f.IdleJobs, problem.IdleJob{ID: j.ID, For: problem.MaxJobIdle})
		}
	}
	return problem.Find(f)
}

// solveProblems gives up the work that the status names, and reports whether there was any.
func (h *history) solveProblems() (solved bool) {
	h.nextEntry()
	for _, p := range h.problems() {
		h.log("the status says: %s", p.Message)
		for _, c := range h.remedies(p) {
			solved = h.request(c) || solved
		}
	}
	return solved
}

func (h *history) remedies(p *api.Problem) (list []Command) {
	switch problem.Kind(p.Kind) {
	case problem.Stuck, problem.Waiting:
		return []Command{&Cancel{ID: p.Task}}
	case problem.Job:
		return []Command{&CancelJob{ID: p.Subject}}
	case problem.Loop:
		return []Command{&ChangeStep{ID: p.Subject, Change: RemoveStep}}
	case problem.Failed:
		owed := h.search(&api.SearchTasks{List: &api.ListTasks{State: "cancelled"}, Source: "reply"})
		for _, id := range slices.Concat(h.inState("unheard"), h.inState("unconfirmed"), owed) {
			list = append(list, &RemoveTask{ID: id})
		}
	}
	return list
}

// search returns the IDs that "farm task list" shows.
func (h *history) search(q *api.SearchTasks) (ids []string) {
	q.List.Limit, q.List.Brief = apiconv.MaxListed, true
	reply := h.index.Answer(context.Background(), &api.Call{Op: &api.Call_SearchTasks{SearchTasks: q}}, nil, 0)
	if reply.GetTasks() == nil {
		h.abort(inconsistent, "the search %v has the reply %v", q, reply)
	}
	for _, t := range reply.GetTasks().Tasks {
		ids = append(ids, t.Id)
	}
	return ids
}

func (h *history) inState(state string) []string {
	return h.search(&api.SearchTasks{List: &api.ListTasks{State: state}})
}

// lastingRecords has the prefixes of the records that belong to no work.
var lastingRecords = []string{"w", "F", "Q", "Sd", "Se", "Sg", "St", "O", "T", "TH", "rq", "A", "N"}

// checkLeaks removes all that has no expiry, and waits for the rest to expire.
func (h *history) checkLeaks() {
	h.do(&ChangeSchedule{Name: scheduleName, Change: Remove})
	h.s.Settle()
	for _, key := range slices.Clone(h.replicas[0].records.keys) { // Loops lacks those that were stopped long ago
		id, isStep := strings.CutPrefix(key, "Sg/")
		x := h.s.StepInfo(id, nil)
		isLoop := isStep && x != nil && x.Rounds > 0
		if isLoop && x.State != Succeeded {
			h.do(&ChangeStep{ID: id, Change: RemoveStep})
		}
	}
	for _, name := range slices.Concat(allNamespaces, modelGroup, []string{samplesLoop}) {
		h.do(&Submit{ID: "remove-" + name, Namespace: name, Kind: Drop})
	}
	for _, d := range slices.Clone(h.s.Deployments()) {
		h.do(&RemoveDeployment{Pattern: d.Pattern, Force: true})
	}
	h.wait(100 * day)
	h.catchUp()
	for _, t := range h.finished() {
		if t.State == Failed && t.Parent != "" && t.Job == "" { // only failed subtasks may stay
			h.do(&RemoveTask{ID: t.ID})
		}
	}
	for range 4 {
		h.wait(100 * day)
		h.catchUp()
	}
	h.do(&FreeFiles{Bytes: MaxFileBytes}) // only full disks end the cache of results
	h.s.Settle()
	for _, key := range h.replicas[0].records.keys {
		if prefix, _, hasPrefix := strings.Cut(key, "/"); hasPrefix && !slices.Contains(lastingRecords, prefix) {
			h.fail(leaked, "%q", key)
		}
	}
}
