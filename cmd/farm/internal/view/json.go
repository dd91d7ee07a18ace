// Package view describes the objects of a farm: as JSON for --json and -o, and as text that several
// commands print. It never connects to a farm.
//
// A step runs the same code in each namespace of a group, and a part is its task in one namespace.
// A loop repeats a step in rounds. It need not make each round durable: a store does that for all
// rounds since the last one, and after a loss of those rounds, the loop repeats them. A stage is a
// job of a pipeline.
package view

import (
	"encoding/json"
	"maps"
	"slices"
	"time"

	"farm/internal/work/taskopts"
	"farm/tasks"
)

// Scripts rely on the field names below. The about tag of a field describes it in
// docs/reference/json.md, which is generated.

// TaskJSON is a task.
type TaskJSON struct {
	ID        string            `json:"id" about:"ID of the task"`
	Namespace string            `json:"namespace,omitempty" about:"its namespace; none for a private task"`
	Job       string            `json:"job,omitempty" about:"its job"`
	Parent    string            `json:"parent,omitempty" about:"task that submitted it; none if a client did"`
	Timer     string            `json:"timer,omitempty" about:"name of a named timer"`
	RepliesTo string            `json:"replies_to,omitempty" about:"for a reply: its request"`
	Source    string            `json:"source,omitempty" about:"why it exists, such as client, schedule, timer or reply"`
	Reply     string            `json:"reply,omitempty" about:"for a request: its reply"`
	Imports   []string          `json:"imports,omitempty" about:"namespaces that it uses besides its own"`
	RerunBy   string            `json:"rerun_by,omitempty" about:"namespace that caused its newest rerun"`
	Blocked   bool              `json:"blocked,omitempty" about:"whether it waits in farm.Wait"`
	By        string            `json:"by,omitempty" about:"token whose rights it has; none in an open farm"`
	Kind      string            `json:"kind,omitempty" about:"kind of work: cell, handler, program or command; none for a change of a namespace"`
	Handler   string            `json:"handler,omitempty" about:"handler that it calls; none for a cell"`
	State     tasks.State       `json:"state" about:"queued, running, succeeded, failed, cancelled"`
	Attempt   int               `json:"attempt,omitempty" about:"number of the current or last attempt, from 1"`
	Worker    string            `json:"worker,omitempty" about:"worker that runs it, or ran it last"`
	Value     json.RawMessage   `json:"value,omitempty" about:"value of the last expression, or the standard output of a command"`
	Type      string            `json:"type,omitempty" about:"Go type of the value"`
	Results   []json.RawMessage `json:"results,omitempty" about:"results of a call with several inputs, in their order"`
	Missing   string            `json:"missing,omitempty" about:"reason why the value is missing: it is too large, or has no JSON form"`
	Stdout    *string           `json:"stdout,omitempty" about:"standard output of the last attempt, after the end of the task"`
	Stderr    *string           `json:"stderr,omitempty" about:"standard error of the last attempt, after the end of the task"`
	StdoutGap int64             `json:"stdout_missing,omitempty" about:"number of bytes that are missing at the end of stdout, because farm keeps fewer; -1: unknown number"`
	StderrGap int64             `json:"stderr_missing,omitempty" about:"the same for stderr"`
	StdoutEnd string            `json:"stdout_end,omitempty" about:"if the task has failed: the last of the bytes that are missing in stdout"`
	StderrEnd string            `json:"stderr_end,omitempty" about:"the same for stderr"`
	StdoutCut bool              `json:"stdout_cut,omitempty" about:"whether the task printed more to stdout than farm keeps"`
	StderrCut bool              `json:"stderr_cut,omitempty" about:"the same for stderr"`
	Error     *ErrorJSON        `json:"error,omitempty" about:"reason why it failed or was cancelled"`
	Causes    []string          `json:"causes,omitempty" about:"reasons of unsuccessful attempts"`
	Progress  *ProgressJSON     `json:"progress,omitempty" about:"last progress of a running task; only in task show and task wait"`
	Submitted string            `json:"submitted,omitempty" about:"time of its submission"`
	Started   string            `json:"started,omitempty" about:"start of the current or last attempt"`
	Finished  string            `json:"finished,omitempty" about:"time of its end"`
	NotBefore string            `json:"not_before,omitempty" about:"time until which a queued task waits, because of its delay or a failed attempt"`
	Awaits    []string          `json:"awaits,omitempty" about:"those of after that have not finished"`
	Waiting   string            `json:"waiting,omitempty" about:"reason why a queued task waits, or that the worker of a running one is silent"`
	Alone     bool              `json:"alone,omitempty" about:"whether the unfinished task runs alone on a worker, because workers were lost with it"`
	taskopts.JSON

	Cautions     []string `json:"cautions,omitempty" about:"in task list and task show, facts that speak against a retry: seen, unique, early, late, once, no-namespace, overtaken, no-retry, refused"`
	RetryRefusal string   `json:"retry_refusal,omitempty" about:"reason for the caution refused"`
	KeySince     string   `json:"key_since,omitempty" about:"with the caution unique, says whether a task with its key has succeeded since"`

	Method            string `json:"method,omitempty" about:"method that it calls, such as Account.Deposit"`
	DeploymentVersion uint64 `json:"deployment_version,omitempty" about:"version of the deployment in its current or last attempt"`

	CheckpointBytes int64  `json:"checkpoint_bytes,omitempty" about:"size of its checkpoint, or of those of all its inputs; only in task show"`
	CheckpointSaved string `json:"checkpoint_saved,omitempty" about:"time of its newest checkpoint; only in task show"`

	UsageJSON
	Earlier []EarlierJSON `json:"earlier,omitempty" about:"failed attempts before the last one whose usage is known; only in task show"`
	Slow    []SlowJSON    `json:"slow,omitempty" about:"large variables that the last attempt has loaded or encoded as a whole"`

	Uses         []string `json:"uses,omitempty" about:"grants that it needs, as in --use"`
	CreatedBytes int64    `json:"created_bytes,omitempty" about:"size of the created files that farm keeps"`
	ReusedFrom   string   `json:"reused_from,omitempty" about:"task that has computed the result, if --reuse has taken it from there"`
	RanAt        string   `json:"ran_at,omitempty" about:"if the task had expired, and stands for the receipt in its namespace: time of the original success"`
	Discarded    string   `json:"discarded,omitempty" about:"name of one created file, if farm has not kept them"`
	Notice       string   `json:"notice,omitempty" about:"a remark, for example that the command has run without the sandbox, or that a removal leaves timers"`
	ProcessJSON           // only in task show

	Duplicate         bool              `json:"duplicate,omitempty" about:"in the answer to a submission: whether this is an existing task with the same unique key"`
	Existing          string            `json:"existing,omitempty" about:"in the answer to a submission over HTTP: state of the task, if its ID existed before"`
	DuplicateSubtasks map[string]string `json:"duplicate_subtasks,omitempty" about:"its submissions that created no task, each with the task that held the unique key"`
}

// ProgressJSON is the progress of an attempt.
type ProgressJSON struct {
	Done    int64  `json:"done" about:"finished amount"`
	Total   int64  `json:"total,omitempty" about:"total amount, if known"`
	Message string `json:"message,omitempty" about:"description of the current step"`
}

// ErrorJSON is the reason for a failure.
type ErrorJSON struct {
	Kind    string   `json:"kind" about:"compile, not-allowed, panic, exit, crash, timeout, memory, cancelled, unserializable, limit, goroutine, call, conflict, not-found, invalid, lost, expired, dependency, interrupted or internal; for a handler also error (a returned error) and stuck"`
	Message string   `json:"message" about:"text for people; positions in a cell are line:column"`
	Stack   []string `json:"stack,omitempty" about:"stack of a panic, innermost function first"`
}

// optionsOfInfo copies the options that are fields of tasks.Info itself. A task from a list has
// only these, and lacks Info.Options.
var optionsOfInfo = taskopts.NewCopier[taskopts.Values, tasks.Info]()

// Task returns the object for a task.
func Task(info *tasks.Info) TaskJSON {
	out := TaskJSON{
		ID: info.ID, Namespace: info.Namespace, Job: info.Job, Parent: info.Parent, By: info.By, Source: info.Source,
		Timer: info.Timer, RepliesTo: info.RepliesTo, Reply: info.Reply, Imports: info.Imports, RerunBy: info.RerunBy,
		Kind: info.Kind, Handler: info.Handler, Method: info.Method, DeploymentVersion: info.DeploymentVersion,
		State: info.State, Attempt: info.Attempt, Worker: info.Worker, Causes: info.Causes,
		Value: info.Value, Type: info.Type, Results: info.Results, Missing: info.Missing, Error: errorJSON(info.Error),
		Submitted: Time(info.Submitted), Started: Time(info.Started), Finished: Time(info.Finished),
		Waiting: info.Waiting, Alone: info.Alone, Blocked: info.Blocked, NotBefore: Time(info.NotBefore), Awaits: info.Awaits,
		Cautions: info.Cautions, RetryRefusal: info.RetryRefusal, KeySince: info.KeySince,
		CheckpointBytes: info.CheckpointBytes, CheckpointSaved: Time(info.CheckpointSaved),
		UsageJSON: usageJSON(info.Usage), Uses: info.Grants, CreatedBytes: info.CreatedBytes, Discarded: info.Discarded,
		ReusedFrom: info.ReusedFrom, RanAt: Time(info.RanAt), Notice: info.Notice,
		Duplicate: info.Duplicate, DuplicateSubtasks: info.DuplicateSubtasks,
	}
	for _, slow := range info.Slow {
		out.Slow = append(out.Slow, SlowJSON(slow))
	}
	for _, attempt := range EarlierUsage(info) {
		out.Earlier = append(out.Earlier, EarlierJSON{Attempt: attempt.Number, UsageJSON: usageJSON(attempt.Usage)})
	}
	options := taskopts.Of(info.Options)
	optionsOfInfo.Copy(options, info)
	options.Unique.Key = info.UniqueKey
	out.JSON = options.JSON()
	if info.State.Final() { // the output is known only after the end
		out.Stdout, out.Stderr = &info.Stdout, &info.Stderr
		out.StdoutGap = unkeptBytes(info.StdoutCut, info.StdoutBytes, info.Stdout)
		out.StderrGap = unkeptBytes(info.StderrCut, info.StderrBytes, info.Stderr)
		out.StdoutEnd, out.StderrEnd = info.StdoutEnd, info.StderrEnd
		out.StdoutCut, out.StderrCut = info.StdoutCut, info.StderrCut
	}
	if p := info.Progress; p != nil {
		out.Progress = &ProgressJSON{Done: p.Done, Total: p.Total, Message: p.Message}
	}
	return out
}

// errorJSON returns the object for an error, or nil for nil.
func errorJSON(e *tasks.TaskError) *ErrorJSON {
	if e == nil {
		return nil
	}
	return &ErrorJSON{Kind: e.Kind, Message: e.Message, Stack: e.Stack}
}

// unkeptBytes returns the number of bytes of an output that farm has not kept, or -1 if it is
// unknown.
func unkeptBytes(cut bool, wrote int64, kept string) int64 {
	switch {
	case !cut:
		return 0
	case wrote == 0: // a task that an early release has stored lacks the number
		return -1
	}
	return wrote - int64(len(kept))
}

// Time returns a time in UTC, or "" for the zero time.
func Time(t time.Time) string {
	if t.IsZero() {
		return ""
	}
	return t.UTC().Format(time.RFC3339Nano)
}

// VariableJSON is a variable with its value.
type VariableJSON struct {
	Namespace string          `json:"namespace" about:"its namespace"`
	Key       string          `json:"key" about:"name of the variable"`
	Value     json.RawMessage `json:"value" about:"its value"`
	Type      string          `json:"type" about:"its Go type"`
	Version   uint64          `json:"version" about:"version of the namespace that changed it last"`
	Index     uint64          `json:"index,omitempty" about:"log index to which all printed values belong"`
	Warning   string          `json:"warning,omitempty" about:"how the JSON differs from the value, if it does"`
}

// NamespaceJSON is a namespace.
type NamespaceJSON struct {
	Name         string            `json:"name" about:"name of the namespace"`
	Version      uint64            `json:"version" about:"number of committed changes"`
	Epoch        uint64            `json:"epoch" about:"number of its placements on workers"`
	Worker       string            `json:"worker,omitempty" about:"worker that holds it"`
	Engine       string            `json:"engine,omitempty" about:"engine of its cells: ssa, which is vm, or yaegi"`
	Items        int               `json:"items" about:"number of variables, declarations and imports, and the entry for the engine"`
	Bytes        int64             `json:"bytes" about:"encoded size of all items"`
	Queue        int               `json:"queue" about:"number of unfinished tasks"`
	Created      string            `json:"created,omitempty" about:"time of its first change"`
	Changed      string            `json:"changed,omitempty" about:"time of its last change"`
	Variables    []VarInfoJSON     `json:"variables,omitempty" about:"variables, ordered by name; only in ns show"`
	Declarations []DeclarationJSON `json:"declarations,omitempty" about:"declarations, in the order of their dependencies; only in ns show"`
	Activity     *ActivityJSON     `json:"activity,omitempty" about:"deployment, timers and tasks; only in ns show for a single namespace"`
}

// VersionJSON is a version of a namespace.
type VersionJSON struct {
	Version    uint64 `json:"version" about:"number of the version"`
	Made       string `json:"made" about:"time of the change"`
	Task       string `json:"task" about:"task that made the change"`
	Changed    int    `json:"changed" about:"number of changed and removed items"`
	Restorable bool   `json:"restorable" about:"whether farm ns restore can bring it back"`
	Namespace  string `json:"namespace" about:"its namespace"`
}

// ExportJSON describes the file of an exported namespace.
type ExportJSON struct {
	Namespace string `json:"namespace" about:"exported namespace"`
	Version   uint64 `json:"version" about:"its version"`
	Items     int    `json:"items" about:"number of variables and declarations"`
	Bytes     int    `json:"bytes" about:"size of the file"`
	File      string `json:"file" about:"name of the file"`
}

// VarInfoJSON is a variable without its value.
type VarInfoJSON struct {
	Name    string `json:"name" about:"name of the variable"`
	Type    string `json:"type" about:"its Go type"`
	Bytes   int64  `json:"bytes" about:"encoded size of its value"`
	Version uint64 `json:"version" about:"version of the namespace that changed it last"`
}

// DeclarationJSON is a declaration of a namespace.
type DeclarationJSON struct {
	Name   string `json:"name" about:"name of the declaration"`
	Kind   string `json:"kind" about:"import, const, var, type, func, …"`
	Source string `json:"source" about:"Go source; the path of an import"`
}

// Namespace returns the object for a namespace.
func Namespace(n *tasks.NamespaceInfo) NamespaceJSON {
	out := NamespaceJSON{Name: n.Name, Version: n.Version, Epoch: n.Epoch, Worker: n.Worker, Engine: n.Engine, Items: n.Items, Bytes: n.Bytes, Queue: n.Queue,
		Created: Time(n.Created), Changed: Time(n.Changed)}
	for _, v := range n.Variables {
		out.Variables = append(out.Variables, VarInfoJSON(v))
	}
	for _, d := range n.Declarations {
		out.Declarations = append(out.Declarations, DeclarationJSON(d))
	}
	return out
}

// StatusJSON is the status of a farm.
type StatusJSON struct {
	Leader  string       `json:"leader" about:"ID of the leader; empty while there is none"`
	Term    uint64       `json:"term" about:"term of the leader"`
	Nodes   []NodeJSON   `json:"nodes" about:"members of the cluster"`
	Workers []WorkerJSON `json:"workers" about:"known workers"`
	Tasks   CountsJSON   `json:"tasks" about:"numbers of tasks"`
	Queues  []QueueJSON  `json:"queues" about:"queues, as in queue list"`
	Level   int          `json:"level" about:"feature level of the farm"`
	// HeldBackBy is absent if nothing prevents a higher level.
	HeldBackBy []string `json:"held_back_by,omitempty" about:"nodes that prevent a higher level: older versions of farm, started with --hold-level, or not reachable"`
	Confirmed  bool     `json:"confirmed" about:"whether a majority of the nodes confirms this status; if not, nodes has the view of each node, and the other fields are empty"`
	Full       string   `json:"full,omitempty" about:"reason why the farm accepts no new tasks: nodes, their folders and their free space"`
	Security   string   `json:"security,omitempty" about:"open, secured, or mixed if clients with and without a token are accepted"`

	FileRoom     int64         `json:"file_room,omitempty" about:"bytes of programs and files that the farm can still store"`
	RestoredFrom string        `json:"restored_from,omitempty" about:"time of the backup from which the farm was created"`
	Problems     []ProblemJSON `json:"problems,omitempty" about:"reasons why work fails, has stopped or is about to stop"`
	Loops        []LoopJSON    `json:"loops,omitempty" about:"loops that run, have failed or are stopped; task show and task wait print the same fields for the ID of a loop"`

	Pipelines []PipelineJSON `json:"pipelines,omitempty" about:"the five newest pipelines that have not ended, and the one with the failure that a problem names"`

	FinishedLoops []LoopJSON `json:"finished_loops,omitempty" about:"other loops whose output, values or files the farm still keeps: at most 100, the largest first"`

	Retention *RetentionJSON `json:"retention,omitempty" about:"how long finished tasks without --keep really stay"`
}

// RetentionJSON is the real retention in the status.
type RetentionJSON struct {
	Usual  int64 `json:"usual_seconds" about:"time for which they stay unless a limit removes them earlier"`
	Tasks  int64 `json:"tasks_seconds" about:"time for succeeded and cancelled tasks without a job"`
	Jobs   int64 `json:"jobs_seconds" about:"time for jobs, and for their succeeded and cancelled tasks"`
	Failed int64 `json:"failed_seconds" about:"time for failed tasks, in the queue with the shortest one"`
}

// ProblemJSON is a problem in the status.
type ProblemJSON struct {
	Kind    string `json:"kind" about:"node, disk, limit, stuck, paused, waiting, schedule, token, job, retrying, failed or lost"`
	Subject string `json:"subject" about:"text that identifies the problem among those of its kind"`
	Message string `json:"message" about:"description for people"`
	Remedy  string `json:"remedy" about:"what to do, for people: a few words, a colon and one command"`
	Task    string `json:"task,omitempty" about:"ID of one affected task"`
	Error   string `json:"error,omitempty" about:"the error of that task in one line"`
}

// NodeJSON is a node.
type NodeJSON struct {
	ID         string            `json:"id" about:"ID of the node"`
	Raft       string            `json:"raft" about:"address for replication"`
	API        string            `json:"api" about:"address for clients"`
	PID        int               `json:"pid,omitempty" about:"process ID"`
	Role       string            `json:"role" about:"leader, follower, candidate, unknown"`
	Voter      bool              `json:"voter" about:"whether it counts for a majority"`
	Applied    uint64            `json:"applied" about:"last log entry that it has applied"`
	Hash       string            `json:"hash" about:"hash of its state after that entry; equal on all nodes"`
	Reachable  bool              `json:"reachable" about:"whether it answered"`
	Version    string            `json:"version,omitempty" about:"version of its binary"`
	Refused    uint64            `json:"refused" about:"number of refused reports of replaced attempts since its start"`
	Withdrawn  uint64            `json:"withdrawn" about:"number of attempts that returning workers still had, but that belonged to others"`
	Goroutines int               `json:"goroutines" about:"number of goroutines"`
	Labels     map[string]string `json:"labels,omitempty" about:"labels of its worker"`
	Level      int               `json:"level,omitempty" about:"highest feature level that it supports"`
	ClockAhead string            `json:"clock_ahead,omitempty" about:"how far its clock is ahead of the farm's calendar, such as 5h0m0s or -1m30s; absent if it is right"`

	// The fields below are set only if no majority confirms the status of the cluster.
	Unconfirmed bool     `json:"unconfirmed,omitempty" about:"whether this is only the view of the node, which no majority confirms"`
	Leader      string   `json:"leader,omitempty" about:"only in an unconfirmed status: the leader in the view of this node"`
	Reaches     []string `json:"reaches,omitempty" about:"only in an unconfirmed status: other members that answer this node"`
	Silent      []string `json:"silent,omitempty" about:"only in an unconfirmed status: other members that do not answer this node"`
	Problem     string   `json:"problem,omitempty" about:"only in an unconfirmed status: reason why the node did not answer"`
}

// WorkerJSON is a worker.
type WorkerJSON struct {
	ID        string            `json:"id" about:"ID of the worker"`
	Node      string            `json:"node" about:"its node; empty for a worker machine and for a program with handlers"`
	Slots     int               `json:"slots" about:"number of attempts that it can run at the same time"`
	Busy      int               `json:"busy" about:"number of used slots"`
	Assigned  int               `json:"assigned" about:"number of attempts that it has, running or waiting"`
	State     string            `json:"state" about:"ready, draining, away"`
	Isolation string            `json:"isolation,omitempty" about:"protection of its child processes: full, or the missing parts"`
	Labels    map[string]string `json:"labels,omitempty" about:"its labels"`
	Handlers  []string          `json:"handlers,omitempty" about:"its handlers; a worker with handlers runs no cells"`
	By        string            `json:"by,omitempty" about:"its token, unless it belongs to a node"`
	Allows    []string          `json:"allows,omitempty" about:"kinds of work that its operator has allowed: command, program"`
	Arch      string            `json:"arch,omitempty" about:"architecture of the programs that it runs"`
	Grants    []string          `json:"grants,omitempty" about:"what programs and commands can ask of it with --use"`
	NoSandbox bool              `json:"no_sandbox,omitempty" about:"its programs and commands run without the sandbox"`
	OnlyFor   string            `json:"only_for,omitempty" about:"the only token whose programs and commands it runs; none if it serves all"`

	Offers     *ResourcesJSON `json:"offers,omitempty" about:"what it has; none if it does not say"`
	Booked     *ResourcesJSON `json:"booked,omitempty" about:"the part of its offer for which its attempts have asked"`
	UsedCPUs   float64        `json:"used_cpus,omitempty" about:"number of processors that its attempts keep busy at present"`
	UsedMemory int64          `json:"used_memory,omitempty" about:"bytes of memory that its attempts use at present"`
	Ends       string         `json:"ends,omitempty" about:"end of its lifetime; none if it has no limit"`
	Awaited    int            `json:"awaited,omitempty" about:"number of attempts for which the farm waits, although the worker is silent"`
	LoneTask   string         `json:"lone_task,omitempty" about:"task that runs alone after lost workers, so that this worker gets no others"`
	SetAside   []SetAsideJSON `json:"set_aside,omitempty" about:"work that it does not get at present, because tasks that failed there have succeeded elsewhere"`
}

// SetAsideJSON is work for which a worker is set aside.
type SetAsideJSON struct {
	Work   string `json:"work" about:"the job, handler or kind of work"`
	Reason string `json:"reason" about:"cause of the last failure on the worker"`
	Task   string `json:"task" about:"task of that failure"`
	Until  string `json:"until" about:"time at which the farm tries the worker again"`
}

// CountsJSON has the numbers of tasks in each state.
type CountsJSON struct {
	Queued    uint64 `json:"queued" about:"tasks that wait now"`
	Running   uint64 `json:"running" about:"tasks that run now"`
	Succeeded uint64 `json:"succeeded" about:"tasks that have succeeded since the start of the farm"`
	Failed    uint64 `json:"failed" about:"tasks that have failed since then"`
	Cancelled uint64 `json:"cancelled" about:"tasks that were cancelled since then"`
}

// Status returns the object for a confirmed status.
func Status(s *tasks.Status) StatusJSON {
	out := StatusJSON{
		Leader: s.Leader, Term: s.Term, Tasks: CountsJSON(s.Tasks), Level: s.Level, HeldBackBy: s.HeldBackBy, Confirmed: true,
		Full: s.Full, Security: string(s.Security.Mode), RestoredFrom: Time(s.RestoredFrom), FileRoom: s.FileRoom,
		Nodes: []NodeJSON{}, Workers: []WorkerJSON{}, Queues: []QueueJSON{}, // [] instead of null
	}
	if r := s.Retention; r != nil {
		out.Retention = &RetentionJSON{
			Usual: int64(r.Usual.Seconds()), Tasks: int64(r.Tasks.Seconds()),
			Jobs: int64(r.Jobs.Seconds()), Failed: int64(r.Failed.Seconds()),
		}
	}
	for _, p := range s.Problems {
		out.Problems = append(out.Problems, ProblemJSON(p))
	}
	labels := LabelsOfNodes(s)
	for _, n := range s.Nodes {
		out.Nodes = append(out.Nodes, Node(n, labels[n.ID]))
	}
	for _, w := range s.Workers {
		out.Workers = append(out.Workers, Worker(w))
	}
	for _, q := range s.Queues {
		out.Queues = append(out.Queues, Queue(q))
	}
	return out
}

// Node returns the object for a node whose worker has these labels.
func Node(n tasks.NodeStatus, labels map[string]string) NodeJSON {
	return NodeJSON{ID: n.ID, Raft: n.Raft, API: n.API, PID: n.PID, Role: n.Role, Voter: n.Voter, Applied: n.Applied, Hash: n.Hash, Reachable: n.Reachable, Version: n.Version,
		Refused: n.Refused, Withdrawn: n.Withdrawn, Goroutines: n.Goroutines, Labels: labels, Level: n.Level, ClockAhead: clockAhead(n)}
}

// Worker returns the object for a worker.
func Worker(w tasks.WorkerStatus) WorkerJSON {
	out := WorkerJSON{ID: w.ID, Node: w.Node, Slots: w.Slots, Busy: w.Busy, Assigned: w.Assigned, State: w.State, Isolation: w.Isolation, Labels: nilIfEmpty(w.Labels),
		Handlers: w.Handlers, By: w.By, UsedCPUs: w.UsedCPUs, UsedMemory: w.UsedMemory, Ends: Time(w.Ends), Awaited: w.Awaited,
		Allows: w.Allows, Arch: w.Arch, Grants: w.Grants, NoSandbox: w.NoSandbox, OnlyFor: w.OnlyFor, LoneTask: w.LoneTask}
	if w.Offers.CPUs > 0 || w.Offers.Memory > 0 || len(w.Offers.Counted) > 0 {
		out.Offers, out.Booked = new(ResourcesJSON(w.Offers)), new(ResourcesJSON(w.Booked))
	}
	for _, a := range w.SetAside {
		out.SetAside = append(out.SetAside, SetAsideJSON{Work: a.Work, Reason: a.Reason, Task: a.Task, Until: Time(a.Until)})
	}
	return out
}

// JobJSON is a job.
type JobJSON struct {
	ID         string `json:"id" about:"ID of the job"`
	State      string `json:"state" about:"open (its client still submits tasks), running, succeeded, failed, cancelled"`
	Total      uint64 `json:"total" about:"number of its tasks; a task has many inputs"`
	Spawned    uint64 `json:"spawned,omitempty" about:"number of these tasks that other tasks submitted"`
	By         string `json:"by,omitempty" about:"token that opened the job"`
	Succeeded  uint64 `json:"succeeded" about:"number of successful tasks"`
	Failed     uint64 `json:"failed" about:"number of failed and cancelled tasks, without the skipped ones"`
	Folds      uint64 `json:"folds,omitempty" about:"number of tasks that fold results"`
	Folded     uint64 `json:"folded,omitempty" about:"number of successful ones"`
	FoldFailed uint64 `json:"fold_failed,omitempty" about:"number of failed ones"`
	LastFold   string `json:"last_fold,omitempty" about:"newest successful fold task; its value is the value of the fold"`
	FirstError string `json:"first_error,omitempty" about:"first unsuccessful task"`
	Inputs     uint64 `json:"inputs,omitempty" about:"number of inputs"`
	Done       uint64 `json:"done,omitempty" about:"number of inputs with a result"`
	Reused     uint64 `json:"reused,omitempty" about:"number of those that --reuse has taken from earlier tasks; the others were computed"`
	Retries    uint64 `json:"retries,omitempty" about:"number of retries of the job"`
	Created    string `json:"created" about:"time of its creation"`
	Finished   string `json:"finished,omitempty" about:"end of its last task"`
	Incomplete string `json:"incomplete,omitempty" about:"if it has not received the end of its input: a sentence that says so, and how to continue it"`

	Cancelled     uint64 `json:"cancelled,omitempty" about:"number of cancelled tasks, which failed includes"`
	FoldCancelled uint64 `json:"fold_cancelled,omitempty" about:"number of cancelled fold tasks, which fold_failed includes"`

	Concurrency int `json:"concurrency,omitempty" about:"largest number of its inputs that run at the same time (-j); none: no limit"`

	MaxFailures *int   `json:"max_failures,omitempty" about:"number of inputs that may fail before the farm stops the job; none: any number"`
	Stopped     string `json:"stopped,omitempty" about:"why the farm has stopped the job"`

	Disturbed  string `json:"disturbed,omitempty" about:"why the total of its fold is wrong; such a job does not succeed"`
	OutOfOrder bool   `json:"out_of_order,omitempty" about:"whether its fold has taken the results of retried inputs after later ones"`

	CPUSeconds float64 `json:"cpu_seconds,omitempty" about:"processor time of all attempts of its tasks"`
	PeakMemory int64   `json:"peak_memory,omitempty" about:"greatest peak memory of these attempts in bytes, without those of the fold"`

	DiscardedFiles uint64 `json:"discarded_files,omitempty" about:"number of files that its inputs with a result have created, and that farm has not kept"`
	MoreDiscarded  bool   `json:"more_discarded,omitempty" about:"whether there are further such files, which a worker could not count"`

	Kind         string `json:"kind,omitempty" about:"kind of work of its tasks; for cells only in job list and job show"`
	Call         string `json:"call,omitempty" about:"function or handler that they call"`
	Command      string `json:"command,omitempty" about:"their command line, with its placeholders; job list shortens a long one"`
	KeepFiles    bool   `json:"keep_files,omitempty" about:"whether farm keeps the files that they create"`
	ProgramBytes int64  `json:"program_bytes,omitempty" about:"size of their program for all architectures"`
	SharedBytes  int64  `json:"shared_bytes,omitempty" about:"size of the files of --file of their program or command"`

	Folder string `json:"folder,omitempty" about:"folder in which its commands run with --here"`
	Unseen string `json:"unseen,omitempty" about:"names the workers that have lately not seen that folder, and says why; only in job show"`

	Options *taskopts.JSON `json:"options,omitempty" about:"options of the first task of a map, with the limits that retries have changed, while farm keeps that task; only in job show"`

	StoredBytes      int64        `json:"stored_bytes,omitempty" about:"size of its code and files, and of its inputs, results and created files; this field and the next three are only in job list and job show"`
	Running          uint64       `json:"running,omitempty" about:"number of its tasks that workers have"`
	RemainingSeconds float64      `json:"remaining_seconds,omitempty" about:"estimated time for the inputs that it has received; none while nothing runs"`
	Waiting          *JobWaitJSON `json:"waiting,omitempty" about:"reason why nothing of it runs, or why some of its tasks cannot start"`

	LeastRetries int             `json:"least_retries,omitempty" about:"number of retries that a later --retries has given each input"`
	Stragglers   []StragglerJSON `json:"stragglers,omitempty" about:"the ten oldest attempts that take many times as long as its typical input; only in job list and job show"`
	Workers      []JobWorkerJSON `json:"workers,omitempty" about:"what each of its first 256 workers has done; only in job show"`

	SecondAttempts    uint64  `json:"second_attempts,omitempty" about:"number of second attempts that its slow inputs have got (--speculate)"`
	SecondAttemptsWon uint64  `json:"second_attempts_won,omitempty" about:"number of these that have succeeded before the first attempt"`
	ExtraSeconds      float64 `json:"extra_seconds,omitempty" about:"time for which inputs have had two attempts, all added up"`

	From         []string    `json:"from,omitempty" about:"jobs of which each input gets its own result (--from)"`
	FromAll      []string    `json:"from_all,omitempty" about:"jobs of which each input gets all results (--from-all)"`
	GroupBy      []string    `json:"group_by,omitempty" about:"placeholders by which it groups the inputs of from (--group-by)"`
	After        []string    `json:"after,omitempty" about:"further jobs that must succeed first (--after)"`
	Skipped      uint64      `json:"skipped,omitempty" about:"number of inputs that have not run, because an earlier job lacks a result"`
	SkippedTasks uint64      `json:"skipped_tasks,omitempty" about:"number of tasks that have skipped inputs and no failed one"`
	Stages       []StageJSON `json:"stages,omitempty" about:"all jobs of its pipeline, each after its earlier jobs; only in job show and job retry"`
}

// FailureJSON is a failed input of a job.
type FailureJSON struct {
	Task     string          `json:"task" about:"task that had the input"`
	Position uint64          `json:"position" about:"position of the input in the job, from 0"`
	Input    json.RawMessage `json:"input,omitempty" about:"the input"`
	Fold     bool            `json:"fold,omitempty" about:"whether it is a fold task; position and input are then those of its first result"`
	Joined   bool            `json:"joined,omitempty" about:"whether another task has submitted it into the job, so that it has no position there"`
	Error    *ErrorJSON      `json:"error" about:"reason why it failed or was cancelled"`
}

// Failure returns the object for a failed input.
func Failure(f *tasks.InputError) FailureJSON {
	e := f.Err
	if e == nil {
		e = &tasks.TaskError{}
	}
	return FailureJSON{Task: f.Task, Position: f.Position, Input: f.Input, Fold: f.Fold, Joined: f.Joined, Error: errorJSON(e)}
}

// maxFailures returns the number of inputs that may fail without stopping a job, or nil for any
// number. Job.StopAfter also counts the failure that stops the job.
func maxFailures(j *tasks.Job) *int {
	if j.StopAfter == 0 {
		return nil
	}
	return new(j.StopAfter - 1)
}

// Job returns the object for a job.
func Job(j *tasks.Job) JobJSON {
	from, fromAll, after := j.Earlier()
	return JobJSON{
		ID: j.ID, State: j.State, Total: j.Total, Spawned: j.Spawned, By: j.By,
		Succeeded: j.Succeeded, Failed: j.Failed - j.SkippedTasks,
		Folds: j.Folds, Folded: j.Folded, FoldFailed: j.FoldFailed, LastFold: j.LastFold, FirstError: j.FirstError,
		Inputs: j.Inputs, Done: j.Done, Reused: j.Reused, Retries: j.Retries,
		Created: Time(j.Created), Finished: Time(j.Finished), Incomplete: j.Incomplete,
		Cancelled: j.Cancelled, FoldCancelled: j.FoldCancelled,
		Concurrency: j.Concurrency, MaxFailures: maxFailures(j), Stopped: j.Stopped,
		Disturbed: j.Disturbed, OutOfOrder: j.OutOfOrder, CPUSeconds: j.CPUSeconds, PeakMemory: j.PeakMemory,
		DiscardedFiles: j.DiscardedFiles, MoreDiscarded: j.MoreDiscarded,
		Kind: j.Kind, Call: j.Call, Command: j.Command, KeepFiles: j.KeepFiles, ProgramBytes: j.ProgramBytes, SharedBytes: j.SharedBytes,
		Folder: j.Folder, Unseen: j.Unseen,
		StoredBytes: j.StoredBytes, Running: j.Running, RemainingSeconds: j.Remaining().Seconds(), Waiting: jobWait(j),
		LeastRetries: j.LeastRetries, Stragglers: stragglers(j), Workers: jobWorkers(j),
		SecondAttempts: j.SecondAttempts, SecondAttemptsWon: j.SecondAttemptsWon, ExtraSeconds: j.ExtraTime.Seconds(),
		From: from, FromAll: fromAll, After: after, GroupBy: j.GroupBy(),
		Skipped: j.Skipped, SkippedTasks: j.SkippedTasks, Stages: Pipeline(j.Stages()).Stages,
	}
}

// IDJSON is the ID of a task.
type IDJSON struct {
	ID        string `json:"id" about:"ID of the task"`
	Duplicate bool   `json:"duplicate,omitempty" about:"whether this is an existing task with the same unique key"`
	Existing  string `json:"existing,omitempty" about:"state of the task, if its ID existed before the submission"`
}

// QueueJSON is a queue.
type QueueJSON struct {
	Name           string         `json:"name" about:"name of the queue"`
	Paused         bool           `json:"paused" about:"whether it is paused"`
	Waiting        int            `json:"waiting" about:"number of tasks that wait for a worker, for their turn in a namespace, or for a limit"`
	Running        int            `json:"running" about:"number of attempts on workers"`
	Delayed        int            `json:"delayed" about:"number of tasks that wait for a time or for other tasks"`
	Parked         *int           `json:"parked,omitempty" about:"number of failed tasks that farm keeps; none in farms that an early version founded"`
	By             string         `json:"by,omitempty" about:"token that last changed the settings"`
	Limited        int            `json:"limited" about:"number of waiting tasks that only a limit or a pause delays"`
	Concurrency    int            `json:"concurrency" about:"largest number of attempts at the same time; 0: no limit"`
	Rate           string         `json:"rate" about:"largest rate of starts, such as 10/s; none: no limit"`
	Burst          int            `json:"burst,omitempty" about:"number of starts at once after a pause"`
	KeyConcurrency int            `json:"key_concurrency" about:"the same for each key"`
	KeyRate        string         `json:"key_rate" about:"the same for each key"`
	KeyBurst       int            `json:"key_burst,omitempty" about:"the same for each key"`
	Keys           int            `json:"keys" about:"number of known keys"`
	Busiest        []QueueKeyJSON `json:"busiest,omitempty" about:"keys with the most running and waiting tasks; only in queue show and after changes"`
}

// QueueKeyJSON is a key of a queue.
type QueueKeyJSON struct {
	Key     string `json:"key" about:"the key"`
	Running int    `json:"running" about:"number of attempts on workers"`
	Waiting int    `json:"waiting" about:"number of tasks that wait for a worker or a limit"`
}

// Queue returns the object for a queue.
func Queue(q *tasks.Queue) QueueJSON {
	out := QueueJSON{
		Name: q.Name, Paused: q.Paused, By: q.By, Keys: q.Keys,
		Waiting: q.Waiting, Running: q.Running, Delayed: q.Delayed, Limited: q.Limited,
		Concurrency: q.Concurrency, Rate: q.Rate.String(), Burst: q.Rate.Burst,
		KeyConcurrency: q.KeyConcurrency, KeyRate: q.KeyRate.String(), KeyBurst: q.KeyRate.Burst,
	}
	if q.Parked >= 0 { // -1 if the farm does not count them
		out.Parked = new(q.Parked)
	}
	for _, k := range q.Busiest {
		out.Busiest = append(out.Busiest, QueueKeyJSON(k))
	}
	return out
}

// ScatterJSON is the result of "farm scatter".
type ScatterJSON struct {
	Key        string   `json:"key" about:"name of the variable"`
	Elements   int      `json:"elements" about:"length of the list"`
	Namespaces []string `json:"namespaces" about:"namespaces in the order of their runs"`
}

// GatherJSON is the result of "farm gather".
type GatherJSON struct {
	Key        string            `json:"key" about:"name of the variable"`
	Elements   int               `json:"elements" about:"length of the list"`
	Namespaces []string          `json:"namespaces" about:"namespaces in the order of their runs"`
	Values     []json.RawMessage `json:"values" about:"the list"`
}

func nilIfEmpty(m map[string]string) map[string]string {
	if len(m) == 0 {
		return nil
	}
	return m
}

// ScheduleJSON is a schedule.
type ScheduleJSON struct {
	Name      string        `json:"name" about:"name of the schedule"`
	Spec      string        `json:"spec" about:"specification of its times"`
	Zone      string        `json:"zone,omitempty" about:"time zone of the specification; none: UTC"`
	CatchUp   tasks.CatchUp `json:"catch_up" about:"missed times for which it submits tasks: none, one, all"`
	Paused    bool          `json:"paused" about:"whether it is paused"`
	Created   string        `json:"created" about:"time of its creation"`
	Next      string        `json:"next,omitempty" about:"next time; none while it is paused"`
	Last      string        `json:"last,omitempty" about:"newest time for which it submitted a task"`
	LastTask  string        `json:"last_task,omitempty" about:"newest task"`
	Submitted int           `json:"submitted" about:"number of submitted tasks"`
	Problem   string        `json:"problem,omitempty" about:"reason why it could not submit the newest task"`
	By        string        `json:"by,omitempty" about:"token whose rights its tasks have"`
	Expires   string        `json:"token_expires,omitempty" about:"time at which that token expires, which stops the schedule"`
	Skipped   int           `json:"skipped,omitempty" about:"number of times without a task: the farm has missed them, another task had the unique key, or the submission was refused"`
	LastSkip  string        `json:"last_skip,omitempty" about:"newest skipped task, and the reason"`
	TemplateJSON
}

// TemplateJSON describes the task that a schedule submits.
type TemplateJSON struct {
	Namespace   string            `json:"namespace,omitempty" about:"namespace of its task; none for a private one"`
	Source      string            `json:"source,omitempty" about:"source of its task; not in cron list"`
	Engine      string            `json:"engine,omitempty" about:"engine of its task: ssa, which is vm, or yaegi; not in cron list"`
	Handler     string            `json:"handler,omitempty" about:"handler that its task calls"`
	Args        map[string]string `json:"args,omitempty" about:"arguments of its task; not in cron list"`
	Files       []string          `json:"files,omitempty" about:"names of the files of its task; not in cron list"`
	Uses        []string          `json:"uses,omitempty" about:"grants that its task needs, as in --use"`
	ProcessJSON                   // not in cron list
	taskopts.JSON
}

func jsonTemplate(info *tasks.ScheduleInfo) TemplateJSON {
	t := &info.Task
	return TemplateJSON{Namespace: t.Namespace, Source: t.Source, Engine: t.Engine, Handler: t.Handler, Uses: t.Grants, ProcessJSON: ScheduledProcess(info),
		Args: t.Args, Files: slices.Sorted(maps.Keys(t.Files)), JSON: taskopts.Of(t).JSON()}
}

// Schedule returns the object for a schedule, or nil if info is nil.
func Schedule(info *tasks.ScheduleInfo) any {
	if info == nil {
		return nil
	}
	return ScheduleJSON{Name: info.Name, Spec: info.Spec, Zone: info.Zone, CatchUp: info.CatchUp, Paused: info.Paused,
		Created: Time(info.Created), Next: Time(info.Next), Last: Time(info.Last), LastTask: info.LastTask, Submitted: info.Submitted,
		Problem: info.Problem, By: info.By, Expires: Time(info.TokenExpires), Skipped: info.Skipped, LastSkip: info.LastSkip,
		TemplateJSON: jsonTemplate(info)}
}

// VerifyJSON is the result of "farm verify".
type VerifyJSON struct {
	Applied  uint64 `json:"applied" about:"last log entry in the state"`
	Hash     string `json:"hash" about:"hash of the state"`
	First    uint64 `json:"first" about:"first log entry in the folder"`
	Last     uint64 `json:"last" about:"last log entry in the folder"`
	Replayed bool   `json:"replayed" about:"whether the log is complete, and its replay gives the same state"`

	LackingChunks uint64 `json:"lacking_chunks,omitempty" about:"chunks that the node has not fetched from the other nodes yet"`
}
