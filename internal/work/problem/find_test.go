package problem

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"farm/internal/api"
)

const now = int64(1_800_000_000 * time.Second)

// healthy returns a farm in which each figure is at the edge of a problem.
func healthy() Facts {
	return Facts{Now: now, Expiry: map[string]int64{"ann": now + int64(ExpiryWarning), "work": 0},
		Status: &api.Status{Workers: []*api.WorkerInfo{{Id: "n1"}, {Id: "w1", By: "work"}, {Id: "w2", By: "work"}},
			Nodes: []*api.NodeInfo{{Id: "n1", Reachable: true, Applied: MaxLag, Room: 2 << 20, LeastRoom: 1 << 20}, {Id: "n2", Reachable: true}}},
		Overview: &api.Overview{Queues: []*api.QueueActivity{{Name: "q"}},
			Waiting: []*api.WaitingGroup{{Queue: "q", Reason: "a worker", Count: 2}, {Queue: "q", Reason: "a change", Count: 1, Blocked: true, Oldest: now - int64(MaxWait)}}},
		Limits: []*api.LimitUsage{{Name: "namespace_items", Object: "shop", Used: NearPercent, Max: 100}},
		Callers: []Caller{
			{Token: "web", Expires: now + int64(ExpiryWarning), Lifetime: 2 * ExpiryWarning},
			{Token: "old", Expires: now, Lifetime: 2 * ExpiryWarning},
			{Token: "rotated", Expires: now + 1, Lifetime: ExpiryWarning}},
		IdleJobs: []IdleJob{{ID: "sum", Inputs: 18, For: MaxJobIdle - 1}},
		Schedules: []*api.Schedule{{Name: "tick", By: "ann", Next: now - int64(MaxOverdue), Problem: "tick.1: task a has the unique key"},
			{Name: "resting", By: "gone", Paused: true}}}
}

func TestPauseHidesAdviceThatNeedsARunningFarm(t *testing.T) {
	found := Find(Facts{
		Paused:    true,
		Now:       int64(time.Hour),
		Status:    &api.Status{Nodes: []*api.NodeInfo{{Id: "n2"}}},
		Overview:  &api.Overview{Waiting: []*api.WaitingGroup{{Stuck: true, Count: 1}}, Tasks: map[string]uint64{"failed": 1}},
		Schedules: []*api.Schedule{{Name: "overdue", Next: 1}},
		IdleJobs:  []IdleJob{{ID: "idle", For: time.Hour}},
	})
	if len(found) != 2 || found[0].Subject != "n2" || found[1].Kind != string(Stuck) || found[1].Subject != "farm" {
		t.Errorf("got %v, want the problems of the node and of the pause", found)
	}
}

// singleProblems has changes of a healthy farm, by the beginning of the one problem that each
// causes.
var singleProblems = map[string]func(*Facts){
	"node: node n2 does not answer":                                       func(f *Facts) { f.Status.Nodes[1].Reachable = false },
	"node: node n2 cannot reach its leader n1":                            func(f *Facts) { f.Status.Leader, f.Status.Nodes[1].CutOff = "n1", true },
	"node: node n2 is 1001 log entries behind":                            func(f *Facts) { f.Status.Nodes[0].Applied++ },
	"node: the clock of n1 is wrong: it is 5h0m0s ahead of":               func(f *Facts) { f.Status.Nodes[0].ClockAhead = int64(5*time.Hour + 1) },
	"node: the clock of n1 is wrong: it is 1m30s behind":                  func(f *Facts) { f.Status.Nodes[0].ClockAhead = int64(-90 * time.Second) },
	"token: the calls with token web stop when it expires":                func(f *Facts) { f.Callers[0].Expires-- },
	"disk: node n1 has 1 MiB":                                             func(f *Facts) { f.Status.Nodes[0].Room-- },
	"disk: no new work until there is room on the disks: n1":              func(f *Facts) { f.Status.Full, f.Overview.Waiting[0].Stuck = "n1", true },
	"limit: the limit namespace_items of shop is near: 81 of 100":         func(f *Facts) { f.Limits[0].Used++ },
	"limit: the limit watches of node n2 is near":                         func(f *Facts) { f.Status.Nodes[1].NearLimits = []*api.LimitUsage{{Name: "watches", Used: 9, Max: 9}} },
	"stuck: in queue q, 2 tasks wait for a worker":                        func(f *Facts) { f.Overview.Waiting[0].Stuck = true },
	"stuck: in queue q, 1 task waits for a change":                        func(f *Facts) { f.Overview.Waiting[1].Stuck = true },
	"paused: in queue q":                                                  func(f *Facts) { f.Overview.Waiting[0].Stuck, f.Overview.Queues[0].Paused = true, true },
	"waiting: in queue q, 1 task waits for a change":                      func(f *Facts) { f.Overview.Waiting[1].Oldest-- },
	"schedule: schedule tick submits nothing, because token ann w":        func(f *Facts) { delete(f.Expiry, "ann") },
	"schedule: schedule tick submits nothing, because token ann h":        func(f *Facts) { f.Expiry["ann"] = now },
	"schedule: schedule tick was due":                                     func(f *Facts) { f.Schedules[0].Next-- },
	"schedule: schedule tick could not submit tick.1: limit":              func(f *Facts) { f.Schedules[0].Problem, f.Schedules[0].Next = "tick.1: limit", now+1 },
	"schedule: schedule tick waits to submit tick.1: limit":               func(f *Facts) { f.Schedules[0].Problem = "tick.1: limit" },
	"token: schedule tick stops at 2027-01-29T07:59:59Z":                  func(f *Facts) { f.Expiry["ann"]-- },
	"token: the workers with token work, such as w1":                      func(f *Facts) { f.Expiry["work"] = now + 1 },
	"job: job sum lacks the end of its input":                             func(f *Facts) { f.IdleJobs[0].For++ },
	"job: job total has skipped inputs whose earlier jobs have succeeded": func(f *Facts) { f.StrandedStages = []string{"total"} },
	"job: the retry of job sum was interrupted":                           func(f *Facts) { f.IdleJobs[0].For, f.IdleJobs[0].Retrying = MaxJobIdle, true },
	"silent: worker w1 is silent, and 1 task waits for it":                func(f *Facts) { f.Status.Workers[1].Awaited = 1 },
	"silent: 2 workers, such as n1, are silent, and 5 tasks wait":         func(f *Facts) { f.Status.Workers[0].Awaited, f.Status.Workers[2].Awaited = 2, 3 },
	"aside: worker w1 is set aside for job a, because":                    func(f *Facts) { f.Status.Workers[1].SetAside = []*api.SetAside{{Work: "job a"}} },
	"lost: farm has removed failed tasks of queue pay early, because there are too many: they stay for 47 hours instead of 7 days": func(f *Facts) {
		f.Status.Retention = &api.Retention{Usual: int64(168 * time.Hour), Queues: []*api.QueueRetention{{Queue: "pay", Failed: int64(48*time.Hour - 1)}}}
	},
	"retrying: 3 tasks try again": func(f *Facts) { f.Overview.RetryingTasks = 3 },
	"failed: 1 task has failed":   func(f *Facts) { f.Overview.Tasks = map[string]uint64{"failed": 1} },
}

func TestFind(t *testing.T) {
	if found := Find(healthy()); len(found) > 0 {
		t.Fatalf("a healthy farm has %v", found)
	}
	for want, change := range singleProblems {
		f := healthy()
		change(&f)
		if found := Find(f); len(found) != 1 || !strings.HasPrefix(found[0].Kind+": "+found[0].Message, want) {
			t.Errorf("%v, want %s", found, want)
		}
	}
}

func TestRemedyForSilentNodes(t *testing.T) {
	for silent, want := range map[int]string{1: "farm node remove", 2: "farm node recover"} {
		var f Facts
		f.Status = &api.Status{}
		for i := range 3 {
			f.Status.Nodes = append(f.Status.Nodes, &api.NodeInfo{Voter: true, Reachable: i >= silent})
		}
		if found := Find(f); len(found) != silent || !strings.Contains(found[0].Remedy, want) {
			t.Errorf("%d silent nodes: %v, want the remedy %s", silent, found, want)
		}
	}
}

func TestManyWorkersAreQuarantined(t *testing.T) {
	f := Facts{Status: &api.Status{}}
	for i := range 25 {
		f.Status.Workers = append(f.Status.Workers, &api.WorkerInfo{Id: fmt.Sprint("w", i), SetAside: []*api.SetAside{{Work: "cells", Reason: fmt.Sprint("reason ", i)}}})
	}
	found := Find(f)
	if len(found) != maxQuarantineProblems || found[1].Error != "reason 1" || !strings.HasPrefix(found[9].Message, "16 further workers, such as w9, are") {
		t.Errorf("%v", found)
	}
}
