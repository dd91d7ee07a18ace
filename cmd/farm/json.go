package main

import (
	"encoding/json"
	"maps"
	"slices"
	"time"

	"farm/bench"
	"farm/chaos"
	"farm/internal/taskopts"
	"farm/tasks"
)

// printJSON writes an object as one line of JSON, or through the template of -o.
func (a *app) printJSON(v any) error {
	if a.template != nil {
		return execute(a.io.out, a.template, v)
	}
	e := json.NewEncoder(a.io.jsonOut())
	e.SetEscapeHTML(false)
	return e.Encode(v)
}

// Scripts rely on the field names below. The about tag of a field describes it in
// docs/reference/json.md, which is generated.

type taskJSON struct {
	ID        string            `json:"id" about:"ID of the task"`
	Namespace string            `json:"namespace,omitempty" about:"its namespace; none for a private task"`
	Job       string            `json:"job,omitempty" about:"its job"`
	Parent    string            `json:"parent,omitempty" about:"task that submitted it; none if a client did"`
	Imports   []string          `json:"imports,omitempty" about:"namespaces that it uses besides its own"`
	RerunBy   string            `json:"rerun_by,omitempty" about:"namespace that caused its newest rerun"`
	Blocked   bool              `json:"blocked,omitempty" about:"whether it waits in farm.Wait"`
	By        string            `json:"by,omitempty" about:"token whose rights it has; none in an open farm"`
	Handler   string            `json:"handler,omitempty" about:"handler that it calls; none for a cell"`
	State     tasks.State       `json:"state" about:"queued, running, succeeded, failed, cancelled"`
	Attempt   int               `json:"attempt,omitempty" about:"number of the current or last attempt, from 1"`
	Worker    string            `json:"worker,omitempty" about:"worker that runs it, or ran it last"`
	Value     json.RawMessage   `json:"value,omitempty" about:"value of the last expression"`
	Type      string            `json:"type,omitempty" about:"Go type of the value"`
	Results   []json.RawMessage `json:"results,omitempty" about:"results of a call with several inputs, in their order"`
	Missing   string            `json:"missing,omitempty" about:"reason why the value is missing: it is too large, or has no JSON form"`
	Stdout    *string           `json:"stdout,omitempty" about:"standard output of the last attempt, after the end of the task"`
	Stderr    *string           `json:"stderr,omitempty" about:"standard error of the last attempt, after the end of the task"`
	StdoutGap int64             `json:"stdout_missing,omitempty" about:"number of bytes that are missing at the end of stdout, because farm keeps fewer; -1: unknown number"`
	StderrGap int64             `json:"stderr_missing,omitempty" about:"the same for stderr"`
	StdoutCut bool              `json:"stdout_cut,omitempty" about:"whether the task printed more to stdout than farm keeps"`
	StderrCut bool              `json:"stderr_cut,omitempty" about:"the same for stderr"`
	Error     *errorJSON        `json:"error,omitempty" about:"reason why it failed or was cancelled"`
	Causes    []string          `json:"causes,omitempty" about:"reasons of unsuccessful attempts"`
	Progress  *progressJSON     `json:"progress,omitempty" about:"last progress of a running task; only in task show and task wait"`
	Submitted string            `json:"submitted,omitempty" about:"time of its submission"`
	Started   string            `json:"started,omitempty" about:"start of the current or last attempt"`
	Finished  string            `json:"finished,omitempty" about:"time of its end"`
	NotBefore string            `json:"not_before,omitempty" about:"time until which a queued task waits, because of its delay or a failed attempt"`
	Awaits    []string          `json:"awaits,omitempty" about:"those of after that have not finished"`
	Waiting   string            `json:"waiting,omitempty" about:"reason why a queued task waits"`
	taskopts.JSON
}

type progressJSON struct {
	Done    int64  `json:"done" about:"finished amount"`
	Total   int64  `json:"total,omitempty" about:"total amount, if known"`
	Message string `json:"message,omitempty" about:"description of the current step"`
}

type errorJSON struct {
	Kind    string   `json:"kind" about:"compile, not-allowed, panic, exit, crash, timeout, memory, cancelled, unserializable, limit, goroutine, call, conflict, not-found, invalid, lost, expired, dependency, interrupted or internal; for a handler also error (a returned error) and stuck"`
	Message string   `json:"message" about:"text for people; positions in a cell are line:column"`
	Stack   []string `json:"stack,omitempty" about:"stack of a panic, innermost function first"`
}

// optionsOfInfo copies the options that a task has in lists too.
var optionsOfInfo = taskopts.NewCopier[taskopts.Values, tasks.Info]()

func jsonTask(i *tasks.Info) taskJSON {
	t := taskJSON{ID: i.ID, Namespace: i.Namespace, Job: i.Job, Parent: i.Parent, By: i.By, Handler: i.Handler, State: i.State, Attempt: i.Attempt, Worker: i.Worker, Value: i.Value, Type: i.Type,
		Results: i.Results, Causes: i.Causes, Submitted: jsonTime(i.Submitted), Started: jsonTime(i.Started), Finished: jsonTime(i.Finished),
		Waiting: i.Waiting, Imports: i.Imports, RerunBy: i.RerunBy, Blocked: i.Blocked, NotBefore: jsonTime(i.NotBefore), Awaits: i.Awaits}
	options := taskopts.Of(i.Options)
	optionsOfInfo.Copy(options, i)
	options.Unique.Key = i.UniqueKey
	t.JSON = options.JSON()
	if i.State.Final() { // the output is known only after the end
		t.Stdout, t.Stderr = &i.Stdout, &i.Stderr
		t.StdoutGap, t.StderrGap = unkeptBytes(i.StdoutCut, i.StdoutBytes, i.Stdout), unkeptBytes(i.StderrCut, i.StderrBytes, i.Stderr)
		t.StdoutCut, t.StderrCut = i.StdoutCut, i.StderrCut
	}
	if p := i.Progress; p != nil {
		t.Progress = &progressJSON{p.Done, p.Total, p.Message}
	}
	t.Missing = i.Missing
	if e := i.Error; e != nil {
		t.Error = &errorJSON{e.Kind, e.Message, e.Stack}
	}
	return t
}

// unkeptBytes returns the number of bytes of an output that farm has not kept, or -1 if it is
// unknown.
func unkeptBytes(cut bool, wrote int64, kept string) int64 {
	switch {
	case !cut:
		return 0
	case wrote == 0:
		return -1
	}
	return wrote - int64(len(kept))
}

func jsonTime(t time.Time) string {
	if t.IsZero() {
		return ""
	}
	return t.UTC().Format(time.RFC3339Nano)
}

type variableJSON struct {
	Namespace string          `json:"namespace" about:"its namespace"`
	Key       string          `json:"key" about:"name of the variable"`
	Value     json.RawMessage `json:"value" about:"its value"`
	Type      string          `json:"type" about:"its Go type"`
	Version   uint64          `json:"version" about:"version of the namespace that changed it last"`
	Index     uint64          `json:"index,omitempty" about:"log index to which all printed values belong"`
}

type namespaceJSON struct {
	Name         string            `json:"name" about:"name of the namespace"`
	Version      uint64            `json:"version" about:"number of committed changes"`
	Epoch        uint64            `json:"epoch" about:"number of its placements on workers"`
	Worker       string            `json:"worker,omitempty" about:"worker that holds it"`
	Engine       string            `json:"engine,omitempty" about:"engine of its cells: ssa, which is vm, or yaegi; only in ns show"`
	Items        int               `json:"items" about:"number of variables, declarations and imports, and the entry for the engine"`
	Bytes        int64             `json:"bytes" about:"encoded size of all items"`
	Queue        int               `json:"queue" about:"number of unfinished tasks"`
	Created      string            `json:"created,omitempty" about:"time of its first change"`
	Changed      string            `json:"changed,omitempty" about:"time of its last change"`
	Variables    []varInfoJSON     `json:"variables,omitempty" about:"variables, ordered by name; only in ns show"`
	Declarations []declarationJSON `json:"declarations,omitempty" about:"declarations, in the order of their dependencies; only in ns show"`
}

type versionJSON struct {
	Version    uint64 `json:"version" about:"number of the version"`
	Made       string `json:"made" about:"time of the change"`
	Task       string `json:"task" about:"task that made the change"`
	Changed    int    `json:"changed" about:"number of changed and removed items"`
	Restorable bool   `json:"restorable" about:"whether farm ns restore can bring it back"`
}

type exportJSON struct {
	Namespace string `json:"namespace" about:"exported namespace"`
	Version   uint64 `json:"version" about:"its version"`
	Items     int    `json:"items" about:"number of variables and declarations"`
	Bytes     int    `json:"bytes" about:"size of the file"`
	File      string `json:"file" about:"name of the file"`
}

type varInfoJSON struct {
	Name    string `json:"name" about:"name of the variable"`
	Type    string `json:"type" about:"its Go type"`
	Bytes   int64  `json:"bytes" about:"encoded size of its value"`
	Version uint64 `json:"version" about:"version of the namespace that changed it last"`
}

type declarationJSON struct {
	Name   string `json:"name" about:"name of the declaration"`
	Kind   string `json:"kind" about:"import, const, var, type, func, …"`
	Source string `json:"source" about:"Go source; the path of an import"`
}

func jsonNamespace(n *tasks.NamespaceInfo) namespaceJSON {
	out := namespaceJSON{Name: n.Name, Version: n.Version, Epoch: n.Epoch, Worker: n.Worker, Engine: n.Engine, Items: n.Items, Bytes: n.Bytes, Queue: n.Queue,
		Created: jsonTime(n.Created), Changed: jsonTime(n.Changed)}
	for _, v := range n.Variables {
		out.Variables = append(out.Variables, varInfoJSON(v))
	}
	for _, d := range n.Declarations {
		out.Declarations = append(out.Declarations, declarationJSON(d))
	}
	return out
}

type statusJSON struct {
	Leader  string       `json:"leader" about:"ID of the leader; empty while there is none"`
	Term    uint64       `json:"term" about:"term of the leader"`
	Nodes   []nodeJSON   `json:"nodes" about:"members of the cluster"`
	Workers []workerJSON `json:"workers" about:"known workers"`
	Tasks   countsJSON   `json:"tasks" about:"numbers of tasks"`
	Queues  []queueJSON  `json:"queues" about:"queues, as in queue list"`
	Level   int          `json:"level" about:"feature level of the farm"`
	// HeldBackBy is absent if nothing prevents a higher level.
	HeldBackBy []string `json:"held_back_by,omitempty" about:"nodes that prevent a higher level: older versions of farm, started with --hold-level, or not reachable"`
	Confirmed  bool     `json:"confirmed" about:"whether a majority of the nodes confirms this status; if not, nodes has the view of each node, and the other fields are empty"`
	Full       string   `json:"full,omitempty" about:"reason why the farm accepts no new tasks: nodes, their folders and their free space"`
	Security   string   `json:"security,omitempty" about:"open, secured, or mixed if clients with and without a token are accepted"`

	RestoredFrom string        `json:"restored_from,omitempty" about:"time of the backup from which the farm was created"`
	Problems     []problemJSON `json:"problems,omitempty" about:"reasons why work fails, has stopped or is about to stop"`
}

type problemJSON struct {
	Kind    string `json:"kind" about:"node, disk, limit, stuck, paused, waiting, schedule, token, job, retrying or failed"`
	Subject string `json:"subject" about:"text that identifies the problem among those of its kind"`
	Message string `json:"message" about:"description for people"`
	Remedy  string `json:"remedy" about:"advice for people"`
	Task    string `json:"task,omitempty" about:"ID of one affected task"`
	Error   string `json:"error,omitempty" about:"first line of the error of that task"`
}

type nodeJSON struct {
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

type workerJSON struct {
	ID        string            `json:"id" about:"ID of the worker"`
	Node      string            `json:"node" about:"its node; empty for a worker of your own"`
	Slots     int               `json:"slots" about:"number of attempts that it can run at the same time"`
	Busy      int               `json:"busy" about:"number of used slots"`
	Assigned  int               `json:"assigned" about:"number of attempts that it has, running or waiting"`
	State     string            `json:"state" about:"ready, draining, away"`
	Isolation string            `json:"isolation,omitempty" about:"protection of its child processes: full, or the missing parts"`
	Labels    map[string]string `json:"labels,omitempty" about:"its labels"`
	Handlers  []string          `json:"handlers,omitempty" about:"its handlers; a worker with handlers runs no cells"`
}

type countsJSON struct {
	Queued    uint64 `json:"queued" about:"tasks that wait now"`
	Running   uint64 `json:"running" about:"tasks that run now"`
	Succeeded uint64 `json:"succeeded" about:"tasks that have succeeded since the start of the farm"`
	Failed    uint64 `json:"failed" about:"tasks that have failed since then"`
	Cancelled uint64 `json:"cancelled" about:"tasks that were cancelled since then"`
}

func jsonStatus(s *tasks.Status) statusJSON {
	out := statusJSON{Leader: s.Leader, Term: s.Term, Nodes: []nodeJSON{}, Workers: []workerJSON{}, Tasks: countsJSON(s.Tasks), Queues: []queueJSON{}, Level: s.Level, HeldBackBy: s.HeldBackBy, Confirmed: true, Full: s.Full, Security: string(s.Security.Mode)}
	out.RestoredFrom = jsonTime(s.RestoredFrom)
	for _, p := range s.Problems {
		out.Problems = append(out.Problems, problemJSON(p))
	}
	labels := labelsOfNodes(s)
	for _, n := range s.Nodes {
		out.Nodes = append(out.Nodes, jsonNode(n, labels[n.ID]))
	}
	for _, w := range s.Workers {
		out.Workers = append(out.Workers, jsonWorker(w))
	}
	for _, q := range s.Queues {
		out.Queues = append(out.Queues, jsonQueue(q))
	}
	return out
}

func jsonNode(n tasks.NodeStatus, labels map[string]string) nodeJSON {
	return nodeJSON{ID: n.ID, Raft: n.Raft, API: n.API, PID: n.PID, Role: n.Role, Voter: n.Voter, Applied: n.Applied, Hash: n.Hash, Reachable: n.Reachable, Version: n.Version,
		Refused: n.Refused, Withdrawn: n.Withdrawn, Goroutines: n.Goroutines, Labels: labels, Level: n.Level, ClockAhead: clockAhead(n)}
}

func jsonWorker(w tasks.WorkerStatus) workerJSON {
	return workerJSON{w.ID, w.Node, w.Slots, w.Busy, w.Assigned, w.State, w.Isolation, nilIfEmpty(w.Labels), w.Handlers}
}

type jobJSON struct {
	ID         string `json:"id" about:"ID of the job"`
	State      string `json:"state" about:"open (its client still submits tasks), running, succeeded, failed, cancelled"`
	Total      uint64 `json:"total" about:"number of its tasks; a task has many inputs"`
	Spawned    uint64 `json:"spawned,omitempty" about:"number of these tasks that other tasks submitted"`
	By         string `json:"by,omitempty" about:"token that opened the job"`
	Succeeded  uint64 `json:"succeeded" about:"number of successful tasks"`
	Failed     uint64 `json:"failed" about:"number of failed and cancelled tasks"`
	Folds      uint64 `json:"folds,omitempty" about:"number of tasks that fold results"`
	Folded     uint64 `json:"folded,omitempty" about:"number of successful ones"`
	FoldFailed uint64 `json:"fold_failed,omitempty" about:"number of failed ones"`
	LastFold   string `json:"last_fold,omitempty" about:"newest successful fold task; its value is the value of the fold"`
	FirstError string `json:"first_error,omitempty" about:"first unsuccessful task"`
	Inputs     uint64 `json:"inputs,omitempty" about:"number of inputs"`
	Done       uint64 `json:"done,omitempty" about:"number of inputs with a result"`
	Retries    uint64 `json:"retries,omitempty" about:"number of retries of the job"`
	Created    string `json:"created" about:"time of its creation"`
	Finished   string `json:"finished,omitempty" about:"end of its last task"`
	Incomplete string `json:"incomplete,omitempty" about:"if it has not received the end of its input: a sentence that says so, and how to continue it"`

	Options *taskopts.JSON `json:"options,omitempty" about:"options of the first task of a map, while farm keeps that task; only in job show"`
}

type failureJSON struct {
	Task     string          `json:"task" about:"task that had the input"`
	Position uint64          `json:"position" about:"position of the input in the job, from 0"`
	Input    json.RawMessage `json:"input,omitempty" about:"the input"`
	Fold     bool            `json:"fold,omitempty" about:"whether it is a fold task, which has no input"`
	Error    *errorJSON      `json:"error" about:"reason why it failed or was cancelled"`
}

func jsonFailure(f *tasks.InputError) failureJSON {
	e := f.Err
	if e == nil {
		e = &tasks.TaskError{}
	}
	return failureJSON{f.Task, f.Position, f.Input, f.Fold, &errorJSON{e.Kind, e.Message, e.Stack}}
}

func jsonJob(j *tasks.Job) jobJSON {
	return jobJSON{j.ID, j.State, j.Total, j.Spawned, j.By, j.Succeeded, j.Failed, j.Folds, j.Folded, j.FoldFailed, j.LastFold, j.FirstError,
		j.Inputs, j.Done, j.Retries, jsonTime(j.Created), jsonTime(j.Finished), j.Incomplete, nil}
}

type idJSON struct {
	ID        string `json:"id" about:"ID of the task"`
	Duplicate bool   `json:"duplicate,omitempty" about:"whether this is an existing task with the same unique key"`
}

type queueJSON struct {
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
	Busiest        []queueKeyJSON `json:"busiest,omitempty" about:"keys with the most running and waiting tasks; only in queue show and after changes"`
}

type queueKeyJSON struct {
	Key     string `json:"key" about:"the key"`
	Running int    `json:"running" about:"number of attempts on workers"`
	Waiting int    `json:"waiting" about:"number of tasks that wait for a worker or a limit"`
}

func jsonQueue(q *tasks.Queue) queueJSON {
	out := queueJSON{q.Name, q.Paused, q.Waiting, q.Running, q.Delayed, nil, q.By, q.Limited, q.Concurrency, q.Rate.String(), q.Rate.Burst,
		q.KeyConcurrency, q.KeyRate.String(), q.KeyRate.Burst, q.Keys, nil}
	if q.Parked >= 0 {
		out.Parked = new(q.Parked)
	}
	for _, k := range q.Busiest {
		out.Busiest = append(out.Busiest, queueKeyJSON(k))
	}
	return out
}

type scatterJSON struct {
	Key        string   `json:"key" about:"name of the variable"`
	Elements   int      `json:"elements" about:"length of the list"`
	Namespaces []string `json:"namespaces" about:"namespaces in the order of their runs"`
}

type gatherJSON struct {
	Key        string            `json:"key" about:"name of the variable"`
	Elements   int               `json:"elements" about:"length of the list"`
	Namespaces []string          `json:"namespaces" about:"namespaces in the order of their runs"`
	Values     []json.RawMessage `json:"values" about:"the list"`
}

// nilIfEmpty returns m, or nil if m is empty, so that JSON omits the field.
func nilIfEmpty(m map[string]string) map[string]string {
	if len(m) == 0 {
		return nil
	}
	return m
}

type scheduleJSON struct {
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
	templateJSON
}

// templateJSON describes the task that a schedule submits.
type templateJSON struct {
	Namespace string            `json:"namespace,omitempty" about:"namespace of its task; none for a private one"`
	Source    string            `json:"source,omitempty" about:"source of its task; not in cron list"`
	Engine    string            `json:"engine,omitempty" about:"engine of its task: ssa, which is vm, or yaegi; not in cron list"`
	Handler   string            `json:"handler,omitempty" about:"handler that its task calls"`
	Input     json.RawMessage   `json:"input,omitempty" about:"input of the handler; not in cron list"`
	Call      string            `json:"call,omitempty" about:"function that its task calls; not in cron list"`
	Inputs    []json.RawMessage `json:"inputs,omitempty" about:"inputs of that function; not in cron list"`
	Args      map[string]string `json:"args,omitempty" about:"arguments of its task; not in cron list"`
	Files     []string          `json:"files,omitempty" about:"names of the files of its task; not in cron list"`
	taskopts.JSON
}

func jsonTemplate(t *tasks.Task) templateJSON {
	return templateJSON{Namespace: t.Namespace, Source: t.Source, Engine: t.Engine, Handler: t.Handler, Input: t.Input, Call: t.Call, Inputs: t.Inputs,
		Args: t.Args, Files: slices.Sorted(maps.Keys(t.Files)), JSON: taskopts.Of(t).JSON()}
}

func jsonSchedule(i *tasks.ScheduleInfo) any {
	if i == nil {
		return nil
	}
	return scheduleJSON{i.Name, i.Spec, i.Zone, i.CatchUp, i.Paused, jsonTime(i.Created), jsonTime(i.Next), jsonTime(i.Last), i.LastTask, i.Submitted, i.Problem, i.By, jsonTime(i.TokenExpires),
		jsonTemplate(&i.Task)}
}

type verifyJSON struct {
	Applied  uint64 `json:"applied" about:"last log entry in the state"`
	Hash     string `json:"hash" about:"hash of the state"`
	First    uint64 `json:"first" about:"first log entry in the folder"`
	Last     uint64 `json:"last" about:"last log entry in the folder"`
	Replayed bool   `json:"replayed" about:"whether the log is complete, and its replay gives the same state"`
}

// schema describes the objects that some verbs print with --json. If object is nil, about
// describes the output alone.
type schema struct {
	verbs  []string
	about  string
	object any
}

// schemas has an entry for every verb with --json.
var schemas = []schema{
	{[]string{"submit", "exec", "task list", "task show", "task wait", "task cancel", "task retry", "cron run-now", "logs"}, "One line for each task. `submit --detach` prints only the ID, and so do `task retry` and `task cancel` for many tasks. Only `task show` is sure to print all options of a task.", taskJSON{}},
	{[]string{"task remove"}, "The ID of each removed task if the command selects many, otherwise nothing.", idJSON{}},
	{[]string{"map"}, "With `--fold` the last fold task, with `--detach` the job. Otherwise the results, which are always JSON.", nil},
	{[]string{"job list", "job show", "job wait", "job retry", "job cancel"}, "One line for each job.", jobJSON{}},
	{[]string{"job failures"}, "One line for each input without a result.", failureJSON{}},
	{[]string{"cron add", "cron list", "cron show", "cron pause", "cron resume", "cron hand-over"}, "One line for each schedule.", scheduleJSON{}},
	{[]string{"get"}, "One line for each namespace.", variableJSON{}},
	{[]string{"scatter"}, "One object.", scatterJSON{}},
	{[]string{"gather"}, "One object.", gatherJSON{}},
	{[]string{"ns list", "ns show"}, "One line for each namespace.", namespaceJSON{}},
	{[]string{"ns history"}, "One line for each version.", versionJSON{}},
	{[]string{"ns export"}, "One object.", exportJSON{}},
	{[]string{"queue list", "queue show", "queue pause", "queue resume", "queue set"}, "One line for each queue.", queueJSON{}},
	{[]string{"status"}, "One object.", statusJSON{}},
	{[]string{"node list"}, "One line for each node, as in `nodes` of the [status](#farm-status).", nodeJSON{}},
	{[]string{"node drain"}, "One line for each worker, as in `workers` of the [status](#farm-status).", workerJSON{}},
	{[]string{"token create", "token list"}, "One line for each token.", tokenJSON{}},
	{[]string{"audit"}, "One line for each event.", auditJSON{}},
	{[]string{"bench"}, "One object; `go doc farm/bench Report` describes the fields.", bench.Measurement{}},
	{[]string{"chaos"}, "One line for each scenario; `go doc farm/chaos Report` describes the fields. Times are nanoseconds.", chaos.Report{}},
	{[]string{"backup", "backup verify", "restore"}, "One object. `restore --ns` prints nothing.", backupJSON{}},
	{[]string{"verify"}, "One object if the folder is sound.", verifyJSON{}},
	{[]string{"set", "remove", "ns remove", "ns restore", "ns fork", "ns import", "node remove", "cron remove", "token remove"}, "Nothing. The exit code 0 reports success.", nil},
}
