package problem

import (
	"cmp"
	"fmt"
	"strings"
	"time"

	"farm/internal/api"
)

// Kind is a class of problems. It is the label of a metric, so the set is small and fixed.
type Kind string

// The kinds of problems.
const (
	Node     Kind = "node"     // a node is silent, cut off or behind, lacks chunks, or has a wrong clock
	Silent   Kind = "silent"   // the farm waits for long attempts of a silent worker
	Aside    Kind = "aside"    // a worker is quarantined, because tasks that fail there succeed elsewhere
	Disk     Kind = "disk"     // a disk is full or nearly full
	Limit    Kind = "limit"    // a limit is near
	Stuck    Kind = "stuck"    // tasks cannot start
	Paused   Kind = "paused"   // tasks are in a paused queue
	Waiting  Kind = "waiting"  // old tasks still wait for a condition
	Schedule Kind = "schedule" // a schedule cannot submit its task
	Token    Kind = "token"    // the token of a schedule, worker or caller expires soon
	Job      Kind = "job"      // a job gets no further input, or its retry was interrupted
	Loop     Kind = "loop"     // a loop has failed, or cannot submit the tasks of its round
	Round    Kind = "round"    // the round of a loop waits for other work
	Slow     Kind = "slow"     // a job runs only attempts that take far longer than its others have
	Slots    Kind = "slots"    // calls of deployments wait for slots while the processors idle
	Reads    Kind = "reads"    // reads of a deployment keep timing out, or have no worker
	Retrying Kind = "retrying" // attempts fail, and their tasks have retries left
	Failed   Kind = "failed"   // tasks have failed for good
	Lost     Kind = "lost"     // a limit has removed failed tasks before the end of their retention period
)

// Kinds lists all kinds.
var Kinds = []Kind{Node, Silent, Aside, Disk, Limit, Stuck, Paused, Waiting, Schedule, Token, Job, Loop, Round, Slow, Slots, Reads, Retrying, Failed, Lost}

// The points at which a state becomes a problem.
const (
	MaxLag        = 1000                // log entries that a node lacks
	NearPercent   = 80                  // usage of a limit
	ExpiryWarning = 14 * 24 * time.Hour // until a token expires
	MaxJobIdle    = time.Minute         // of a job that has finished all inputs that it has received
	MaxStall      = 10 * time.Minute    // age of a straggler whose job runs nothing else
	MaxOverdue    = 2 * time.Minute     // since the time of a schedule
	MaxWait       = 24 * time.Hour      // age of a task that waits for a condition
)

// Facts describe a farm as one token sees it. All except Status can be missing.
type Facts struct {
	Now       int64 // calendar time in nanoseconds, like all other times here
	Status    *api.Status
	Paused    bool // the farm was restored with a pause, which has not ended
	Overview  *api.Overview
	Limits    []*api.LimitUsage // of the state
	Backlog   string            // describes the largest part of the memory budget
	Schedules []*api.Schedule
	Loops     []*api.Step
	// RoundWaits describes, by the ID of a loop, the other work for which its round waits.
	RoundWaits map[string]string
	// LargestLoops has the loops with the most files first, also finished ones. It is empty unless
	// LacksSpace.
	LargestLoops []*api.Step
	// Expiry has the time at which the token of a schedule or worker expires, or 0 for never. It
	// lacks revoked tokens.
	Expiry   map[string]int64
	Callers  []Caller
	IdleJobs []IdleJob
	// StrandedStages has the IDs of the stages that lack only a retry: they have skipped inputs
	// whose earlier jobs have succeeded since.
	StrandedStages []string
	// ExpiredFailures has the failed tasks that their own retention period has removed early, by
	// queue.
	ExpiredFailures map[string]ExpiredFailures
	// SlotOccupants has, by worker ID, the deployments that fill slots for which other calls wait.
	SlotOccupants map[string][]SlotOccupant
	// Shortages has, by worker ID, the deployments whose slots the worker cannot fill.
	Shortages map[string][]*api.SlotShortage
	// Reads has the methods whose reads get no answer. Those without a worker come first.
	Reads []FailingReads
	// LostUsers names the work whose chunks are lost, as in "job render".
	LostUsers []string
}

// IdleJob is a job that lacks the end of its input, and has no unfinished task. It can also be one
// whose retry was interrupted.
type IdleJob struct {
	ID       string
	Inputs   uint64
	Retrying bool // the job has all its inputs
	For      time.Duration
}

// Find returns the problems of a farm: first those of its nodes, then stopped work, then failures.
func Find(facts Facts) []*api.Problem {
	f := finder{Facts: facts}
	f.nodes()
	f.chunks()
	f.limits("", f.Limits)
	f.filesOfLoops()
	if f.Paused {
		f.pause()
		return f.problems
	}
	f.waitingTasks()
	f.schedules()
	f.workerTokens()
	f.callerTokens()
	f.silentWorkers()
	f.quarantinedWorkers()
	f.idleJobs()
	f.strandedStages()
	f.stalledJobs()
	f.loops()
	f.heldSlots()
	f.reads()
	f.failures()
	f.lostFailures()
	f.expiredFailures()
	return f.problems
}

// pause takes the place of all problems of work, whose remedies need a farm that runs.
func (f *finder) pause() {
	unpause := remedy{"To end the pause", "farm restore --unpause"}
	f.add(Stuck, "farm", unpause, "the farm is paused after a restore: it starts no tasks, and takes no new work")
	f.workerTokens()
	f.callerTokens()
}

// finder collects problems. Each of its checks adds those of one subject.
type finder struct {
	Facts
	problems []*api.Problem
}

// Near reports whether the usage of a limit is a problem.
func Near(used, limit uint64) bool { return used*100 > limit*NearPercent }

// A disk is low if its free space is less than lowFactor times the space that its node needs.
const lowFactor = 2

func hasLowDisk(n *api.NodeInfo) bool { return n.Room < lowFactor*n.LeastRoom }

func (f *finder) nodes() {
	freeDiskSpace := remedy{"Enlarge the disk, or see what jobs store", "farm job list"}
	if full := f.Status.GetFull(); full != "" {
		f.add(Disk, "farm", freeDiskSpace, "no new work until there is room on the disks: %s", full)
	}
	var newest uint64         // the last log entry that any node has applied
	answering, silent := 0, 0 // voters
	for _, node := range f.Status.GetNodes() {
		newest = max(newest, node.Applied)
		if node.Voter && node.Reachable {
			answering++
		} else if node.Voter {
			silent++
		}
	}
	for _, node := range f.Status.GetNodes() {
		if !node.Reachable {
			r := remedy{"Start it, or if it is lost for good", "farm node remove " + node.Id}
			if answering <= silent { // a removal needs a leader, and so a majority
				r = remedy{"Start it, or if most nodes are lost for good, see", "farm node recover --help"}
			}
			f.add(Node, node.Id, r, "node %s does not answer", node.Id)
			continue
		}
		if leader := f.Status.GetLeader(); node.CutOff && leader != "" && leader != node.Id {
			r := remedy{"Check the network between their addresses", "farm node list"}
			f.add(Node, "leader of "+node.Id, r, "node %s cannot reach its leader %s", node.Id, leader)
		}
		if lag := newest - node.Applied; lag > MaxLag {
			r := remedy{"Check its disk and network, and watch it catch up", "farm node list"}
			f.add(Node, "log of "+node.Id, r, "node %s is %d log entries behind", node.Id, lag)
		}
		if ahead := time.Duration(node.ClockAhead); ahead != 0 {
			direction := "ahead of"
			if ahead < 0 {
				direction = "behind"
			}
			r := remedy{"Synchronise that clock, and check again", "farm status"}
			f.add(Node, "clock of "+node.Id, r, "the clock of %s is wrong: it is %v %s the farm's calendar",
				node.Id, ahead.Abs().Round(time.Second), direction)
		}
		if hasLowDisk(node) {
			f.add(Disk, node.Id, freeDiskSpace, "node %s has %d MiB of free disk space, and needs %d MiB to take new work", node.Id, node.Room>>20, node.LeastRoom>>20)
		}
		f.limits(" of node "+node.Id, node.NearLimits)
	}
}

// limits adds the limits of a list that are near. owner follows the name of a limit, as in " of
// node n1", and can be empty.
func (f *finder) limits(owner string, list []*api.LimitUsage) {
	for _, limit := range list {
		switch unit, isKeptFailures := keptFailureUnits[limit.Name]; {
		case limit.Name == memoryLimit:
			f.memory(limit)
		case isKeptFailures:
			f.keptFailures(limit, unit)
		case Near(limit.Used, limit.Max):
			name := limit.Name + owner
			if limit.Object != "" {
				name += " of " + limit.Object
			}
			f.add(Limit, name, see(listCommandOf(limit)), "the limit %s is near: %d of %d", name, limit.Used, limit.Max)
		}
	}
}

// listCommandOf returns the command that lists what counts towards a limit.
func listCommandOf(limit *api.LimitUsage) string {
	if list, ok := listCommands[limit.Name]; ok {
		return list
	}
	if strings.HasPrefix(limit.Name, "namespace_") && limit.Object != "" {
		return "farm ns show " + limit.Object
	}
	return "farm status"
}

// listCommands has, by the name of a limit, the command that lists what counts towards it.
var listCommands = map[string]string{
	"tasks": "farm queue list", "queues": "farm queue list", "queue_tasks": "farm queue list",
	"keys": "farm queue list", "queue_keys": "farm queue list", "namespaces": "farm ns list",
	"jobs": "farm job list", "file_bytes": "farm job list", "schedules": "farm cron list",
	"workers": "farm worker list", "tokens": "farm token list",
	"kept_tasks": "farm task list --state succeeded", "kept_bytes": "farm task list --state succeeded",
}

// memoryLimit is the name of the scheduler's memory budget among the limits.
const memoryLimit = "memory"

func (f *finder) memory(limit *api.LimitUsage) {
	r := see("farm queue list")
	const refused = "no new work for backlogs"
	memory := fmt.Sprintf("node %s's %d MiB of memory, and the largest backlog has %s", limit.Object, limit.Max>>20, f.Backlog)
	switch {
	case limit.Used >= limit.Max:
		f.add(Limit, memoryLimit, r, "%s: tasks and namespaces fill %s", refused, memory)
	case Near(limit.Used, limit.Max):
		f.add(Limit, memoryLimit, r, "tasks and namespaces use %d MiB of %s", limit.Used>>20, memory)
	}
}

// silentWorkers adds one problem for all silent workers, because one broken network can silence
// thousands.
func (f *finder) silentWorkers() {
	var first string
	var workers, attempts uint64
	for _, w := range f.Status.GetWorkers() {
		if w.Awaited > 0 { // the number of its attempts for which the farm still waits
			first = cmp.Or(first, w.Id)
			workers++
			attempts += uint64(w.Awaited)
		}
	}
	if workers == 0 {
		return
	}
	who, whom := "worker "+first+" is", "it"
	if workers > 1 {
		who, whom = fmt.Sprintf("%d workers, such as %s, are", workers, first), "them"
	}
	r := remedy{"Restore the connection, or to stop waiting", "farm worker drain " + first}
	f.add(Silent, "workers", r, "%s silent, and %s for %s", who, tasksThat(attempts, "waits", "wait"), whom)
}

// maxQuarantineProblems limits the problems about quarantined workers, because a whole rack can be
// broken.
const maxQuarantineProblems = 10

// quarantinedWorkers adds a problem for each worker that is quarantined. The last one stands for
// all that exceed the limit.
func (f *finder) quarantinedWorkers() {
	var quarantined []*api.WorkerInfo
	for _, worker := range f.Status.GetWorkers() {
		if len(worker.SetAside) > 0 { // SetAside lists the work for which the worker is quarantined
			quarantined = append(quarantined, worker)
		}
	}
	for i, worker := range quarantined[:min(len(quarantined), maxQuarantineProblems)] {
		who := "worker " + worker.Id + " is"
		if i == maxQuarantineProblems-1 && len(quarantined) > maxQuarantineProblems {
			who = fmt.Sprintf("%d further workers, such as %s, are", len(quarantined)-i, worker.Id)
		}
		r := remedy{"Repair the machine, or to end its worker", "farm worker stop " + worker.Id}
		if worker.Node != "" {
			r = remedy{"Repair the machine, or to spare it", "farm node drain " + worker.Node}
		}
		last := worker.SetAside[len(worker.SetAside)-1]
		p := f.add(Aside, worker.Id, r, "%s set aside for %s, because tasks that failed there have succeeded elsewhere", who, last.Work)
		p.Task, p.Error = last.Task, last.Reason
	}
}
