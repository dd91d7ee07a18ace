// Package waiting defines the causes for which work waits, and their remedies. The scheduler finds
// the cause of each task, and package taskindex chooses the cause that is shown for a job.
//
// To explain the lack of a new capability, add a row to missingCapabilities.
package waiting

import "strings"

// Cause is the code of a reason why work waits. Clients receive it, so its text never changes.
type Cause string

// The causes that a worker with other properties would end.
const (
	NoWorker Cause = "no-worker" // the farm has no worker for this work, or none has all its needs together
	Kind     Cause = "kind"      // no worker allows its kind of work
	Handler  Cause = "handler"
	Label    Cause = "label"
	Arch     Cause = "arch"
	Grant    Cause = "grant"
	Folder   Cause = "folder" // no worker sees the folder of a job with --here
	Level    Cause = "level"  // the workers have an earlier version of farm
	Token    Cause = "token"  // the tokens of the workers do not apply to it
	CPUs     Cause = "cpus"
	Memory   Cause = "memory"
	Resource Cause = "resource" // a counted resource, such as a GPU
	Lifetime Cause = "lifetime" // the workers end before its duration
	Draining Cause = "draining"
)

// The other causes.
const (
	Busy       Cause = "busy" // the workers run other work
	Paused     Cause = "paused"
	FarmPaused Cause = "farm-paused" // the whole farm was restored with a pause
	QueueLimit Cause = "queue-limit"
	KeyLimit   Cause = "key-limit"
	JobLimit   Cause = "job-limit"
	Held       Cause = "held" // a local farm holds the job of an earlier command
	Disk       Cause = "disk"
	NodeMemory Cause = "node-memory" // the nodes have no memory for its subtasks or new namespaces
	Failures   Cause = "failures"    // it submits work of which the farm keeps too many failures
	Turn       Cause = "turn"        // other tasks are before it in its namespace
	Condition  Cause = "condition"
	Deadlock   Cause = "deadlock"
	Dependency Cause = "dependency"
	EarlierJob Cause = "earlier-job" // its stage of a pipeline needs a result or the end of another job
	Backoff    Cause = "backoff"
	StartTime  Cause = "start-time"
	Input      Cause = "input" // a job lacks the end of its input
	Retry      Cause = "retry" // the retry of a job has not handled all its tasks
)

// FreeMemory is the remedy for NodeMemory.
const FreeMemory = "shrink the largest backlog, or give the nodes more memory: the tasks then continue by themselves"

// Repair is the remedy for Failures.
const Repair = `"farm status" names the failed tasks: after their retry or removal, the waiting tasks continue by themselves`

// Unpause is the remedy for FarmPaused.
const Unpause = `an administrator ends the pause with "farm restore --unpause"`

// missingCapability describes the capabilities that begin with a prefix. In remedy, "%s" stands for
// the rest of the capability, and "%a" for the flag --allow with the kind of work.
type missingCapability struct {
	prefix string
	cause  Cause
	remedy string
}

// missingCapabilities is ordered by importance: a worker that allows nothing has no grants either.
// A row has no remedy if the description of the task's reason contains it.
var missingCapabilities = []missingCapability{
	{"kind:", Kind, ""},
	{"handler:", Handler, "start a program that serves the handler %s"},
	{"arch:", Arch, ""},
	{"grant:", Grant, ""},
	{"label:", Label, `start a worker with "%a--label %s"`},
	{"folder:", Folder, ""},
	{"level:", Level, "upgrade a worker to a version of farm with feature level %s"},
}

// Lacking returns the cause and the remedy for a task whose needs no single worker meets. missing
// lists the needs that no worker has at all. allowWord is the value for --allow that the kind of
// work requires, such as "commands", or empty.
func Lacking(missing []string, allowWord string) (cause Cause, remedy string) {
	flag := ""
	if allowWord != "" {
		flag = "--allow " + allowWord + " "
	}
	for _, row := range missingCapabilities {
		for _, need := range missing {
			if rest, ok := strings.CutPrefix(need, row.prefix); ok {
				return row.cause, strings.NewReplacer("%s", rest, "%a", flag).Replace(row.remedy)
			}
		}
	}
	return NoWorker, "start a worker that fits"
}

// Reason is the reason why a task waits.
type Reason struct {
	Code   Cause
	Text   string // for people; it continues "waits for"
	Remedy string // empty if nobody needs to act, or if Text contains it
}
