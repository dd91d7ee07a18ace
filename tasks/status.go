package tasks

import (
	"time"

	"farm/internal/api"
	"farm/internal/work/kinds"
	"farm/tasks/internal/payload"
)

// This file has Status, which is what the farm reports about its nodes, workers and queues, as in
// "farm status", and reads it from the protobuf message.

// Status describes the cluster.
type Status struct {
	Leader  string // ID of the leader; empty if there is none
	Term    uint64
	Nodes   []NodeStatus
	Workers []WorkerStatus
	Tasks   TaskCounts
	Queues  []*Queue // queues as in Client.Queues
	// Level is the feature level of the farm. It rises automatically when every node runs a version
	// of farm that supports a higher one. It never falls, so older versions can then no longer run
	// as nodes.
	Level int
	// HeldBackBy lists the IDs of the nodes that prevent a higher level: each runs an older version
	// of farm, or does not answer.
	HeldBackBy []string
	// Full is the reason why the farm accepts no new work, usually nodes with full disks. It is
	// empty while the farm accepts work.
	Full string
	// RestoredFrom is the time of the backup from which the farm was created; zero for other farms.
	RestoredFrom time.Time
	// Time is the present time of the farm's calendar; zero if no node has stated it.
	Time time.Time

	Security Security
	// Problems has only the problems of the nodes, unless the leader has looked for problems too.
	// Examined reports whether it has.
	Problems []Problem
	Examined bool
	// FileRoom is the number of bytes of programs and files that the farm can still store.
	FileRoom int64
	// Retention tells how long finished tasks really stay.
	Retention *Retention
}

// NodeStatus describes one node.
type NodeStatus struct {
	ID        string
	Raft, API string // addresses, HOST:PORT
	PID       int
	Role      string // leader, follower, candidate or unknown
	Voter     bool
	Applied   uint64 // index of the last log entry that the node has applied
	Hash      string // hash of the node's state at Applied
	Reachable bool
	Version   string
	// Refused is the number of outdated reports that the node has refused since its start. They
	// come from workers that the farm had considered lost while they were still working.
	Refused uint64
	// Withdrawn is the number of outdated attempts that such workers still had when they returned
	// to this node.
	Withdrawn  uint64
	Goroutines int
	Level      int // highest feature level that the node supports; 0 if it is not reachable
	// ClockAhead is how far the node's clock is ahead of the farm's calendar time; negative if it
	// is behind. Differences below a second count as 0.
	ClockAhead time.Duration
	// SinceRestart is the time for which the node has run. It is 0 if the node has started only
	// once.
	SinceRestart time.Duration
}

// WorkerStatus describes one worker.
type WorkerStatus struct {
	ID, Node    string
	Slots, Busy int
	State       string // ready, draining or away
	Assigned    int    // number of attempts that it has, running or waiting for a slot
	// Isolation describes how well the worker confines its child processes: "full", or the missing
	// protections, such as "no landlock, no seccomp". It is empty while the leader does not know
	// it.
	Isolation string
	Labels    map[string]string
	Handlers  []string // handlers that it offers; a worker with handlers executes no cells
	By        string   // ID of its token, unless it belongs to a node

	// Offers is what the worker has; zero if it does not say. Booked is the part for which its
	// attempts have asked.
	Offers, Booked WorkerResources
	// UsedCPUs and UsedMemory are what its running attempts use at present, in busy processors and
	// in bytes. They are 0 if the worker is away or does not measure them.
	UsedCPUs   float64
	UsedMemory int64
	Ends       time.Time // end of its lifetime; zero if it has no limit
	Awaited    int       // number of attempts for which the farm waits, although the worker is silent
	LoneTask   string    // ID of a task that runs alone after lost workers, so that this worker gets no others

	Allows []string // kinds of work that its operator has allowed: "command", "program"
	Arch   string   // architecture of the programs that it runs, as in GOARCH; empty if it allows none
	Grants []string // as in Task

	NoSandbox bool   // its programs and commands run without the sandbox
	OnlyFor   string // name or ID of the only token whose programs and commands it runs; empty if it serves all

	SetAside []SetAside // work that it does not get at present
}

// SetAside is work that a worker gets only if no other worker could run it, because tasks that
// failed on the worker have succeeded elsewhere.
type SetAside struct {
	Work   string    // such as "job sweep", "handler resize" or "commands"
	Reason string    // cause of the last failure on the worker
	Task   string    // task of that failure
	Until  time.Time // time at which the farm tries the worker again
}

// TaskCounts counts tasks by state: unfinished tasks at present, and all tasks that ever ended.
type TaskCounts struct{ Queued, Running, Succeeded, Failed, Cancelled uint64 }

// newStatus converts the farm's description of itself.
func newStatus(s *api.Status) *Status {
	out := &Status{
		Leader: s.GetLeader(), Term: s.GetTerm(), Full: s.GetFull(), Security: newSecurity(s.GetSecurity()),
		Level:    max(1, int(s.GetLevel())), // a farm of the first release states no level
		Tasks:    TaskCounts{Queued: s.GetQueued(), Running: s.GetRunning(), Succeeded: s.GetSucceeded(), Failed: s.GetFailed(), Cancelled: s.GetCancelled()},
		Problems: newProblems(s), Examined: s.GetExamined(), FileRoom: payload.FileSpace(s),
		Retention: newRetention(s.GetRetention()), RestoredFrom: unixTime(s.GetRestoredFrom()),
	}
	for _, n := range s.GetNodes() {
		out.Nodes = append(out.Nodes, NodeStatus{ID: n.Id, Raft: n.Raft, API: n.Api, PID: int(n.Pid), Role: n.Role, Voter: n.Voter,
			Applied: n.Applied, Hash: n.Hash, Reachable: n.Reachable, Version: n.Version, Refused: n.Refused, Withdrawn: n.Withdrawn, Goroutines: int(n.Goroutines), Level: levelOf(n),
			ClockAhead: time.Duration(n.ClockAhead), SinceRestart: time.Duration(n.SinceRestart)})
		if n.Reachable && n.Clock != 0 {
			out.Time = unixTime(n.Clock - n.ClockAhead)
		}
	}
	out.HeldBackBy = heldBackBy(out)
	for _, q := range s.GetQueues() {
		out.Queues = append(out.Queues, newQueue(q))
	}
	for _, w := range s.GetWorkers() {
		out.Workers = append(out.Workers, newWorker(w))
	}
	return out
}

// levelOf returns the feature level that a node supports. Nodes that support only the first level
// do not send it.
func levelOf(n *api.NodeInfo) int {
	if !n.Reachable {
		return 0
	}
	return max(1, int(n.Level))
}

// heldBackBy returns the nodes that support less than the best node, if the farm is still below the
// level of that node.
func heldBackBy(s *Status) (ids []string) {
	newest := s.Level
	for _, n := range s.Nodes {
		newest = max(newest, n.Level)
	}
	if newest == s.Level {
		return nil
	}
	for _, n := range s.Nodes {
		if n.Level < newest {
			ids = append(ids, n.ID)
		}
	}
	return ids
}

func newWorker(w *api.WorkerInfo) WorkerStatus {
	labels, handlers := kinds.SplitCapabilities(w.Has)
	owner, noSandbox := kinds.NoSandboxIn(w.Has)
	return WorkerStatus{ID: w.Id, Node: w.Node, Slots: int(w.Slots), Busy: int(w.Busy), State: w.State, Assigned: int(w.Assigned), Isolation: w.Isolation, By: w.By,
		Labels: labels, Handlers: handlers, Offers: newWorkerResources(w.Offers), Booked: newWorkerResources(w.Booked),
		UsedCPUs: float64(w.UsedMillicpus) / 1000, UsedMemory: w.UsedMemory, Ends: unixTime(w.Ends), Awaited: int(w.Awaited), LoneTask: w.LoneTask,
		Allows: allowedIn(w.Has), Arch: archIn(w.Has), Grants: grantsIn(w.Has), NoSandbox: noSandbox, OnlyFor: owner, SetAside: newSetAside(w.SetAside)}
}

func newSetAside(list []*api.SetAside) (out []SetAside) {
	for _, a := range list {
		out = append(out, SetAside{Work: a.Work, Reason: a.Reason, Task: a.Task, Until: unixTime(a.Until)})
	}
	return out
}
