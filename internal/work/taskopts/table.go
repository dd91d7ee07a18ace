package taskopts

import (
	"math"
	"time"

	"farm/internal/work/resources"
)

// Values are the options of one task. Zero values mean the defaults. Each field has a row in Table.
type Values struct {
	Timeout    time.Duration // for one attempt
	Delay      time.Duration // before the task can start
	At         time.Time     // earliest start, instead of Delay
	Deadline   time.Time     // the task fails if it has not ended by then
	Within     time.Duration // the same as Deadline, relative to the submission
	Retries    int
	Backoff    time.Duration // wait before the first retry; 0: DefaultBackoff; negative: none
	BackoffMax time.Duration // longest wait; 0: see DefaultBackoffMax
	Priority   int
	Queue      string
	Key        string
	Unique     UniqueKey
	After      []string // IDs of tasks that must end before
	AfterWhen  string   // "all", "any" or "finished"; empty: "all"
	Keep       time.Duration
	Labels     map[string]string // the worker must have them
	CPUs       int
	Memory     int64          // bytes
	Resources  map[string]int // counted resources by name
	Duration   time.Duration  // expected time of an attempt

	FailAfterLosses int // number of lost workers that fails the task; 0: the default; NeverFail: none does
}

// UniqueKey is a unique key: only one task can hold it at a time.
type UniqueKey struct {
	Key   string
	While string        // "queued" or "running"; empty: "running", unless For is given
	For   time.Duration // holds the key for this time after the submission
}

// Option describes a field of Values.
type Option struct {
	Name        string // field of Values, and of each other struct that has the option. JSON has it in snake case
	Noun        string // name for people. Options with the same noun share a line, see Values.Lines
	About       string // description of its field in JSON. Empty: JSON does not have the option
	Flag        string // name of the flag
	Help        string // help text of the flag, with the name of the value in backquotes. Empty: each command defines the flag
	Least, Most int64  // limits of a number, or of a duration in nanoseconds
	NoMap       bool   // tasks.Map does not have the option
	NoSchedule  bool   // a schedule refuses the option
}

// These are MaxAhead and MaxHorizon in the type of Option.Most.
const (
	ahead   = int64(MaxAhead)
	horizon = int64(MaxHorizon)
)

// Table lists the options of a task, in the order in which the command line shows them.
var Table = []Option{
	{Name: "Delay", Noun: "delay", About: "time from the submission to the start; only for a schedule", Most: horizon, NoMap: true,
		Flag: "delay", Help: "start the task `TIME` after its submission, for example 1h30m"},
	{Name: "At", Noun: "start", NoMap: true, NoSchedule: true, Flag: "at"},
	{Name: "Timeout", Noun: "timeout", About: "time limit of an attempt, such as 1m0s; none: the default", Most: ahead,
		Flag: "timeout", Help: "stop an attempt that takes longer than `TIME` (default: 10m)"},
	{Name: "Retries", Noun: "retries", About: "number of attempts that may follow failed ones", Most: MaxRetries,
		Flag: "retries", Help: "retry a failed task up to `N` times (default: 0)"},
	{Name: "Backoff", Noun: "backoff", About: "wait before the first retry, or 0s; only with retries", Least: math.MinInt64, Most: math.MaxInt64,
		Flag: "backoff", Help: "wait `TIME` before the first retry, and twice as long before each further one; 0 means no wait (default: 1s)"},
	{Name: "BackoffMax", Noun: "backoff", About: "longest wait before a retry", Most: ahead,
		Flag: "backoff-max", Help: "wait at most `TIME` before a retry (default: 5m, or 16 times --backoff if that is longer)"},
	{Name: "FailAfterLosses", Noun: "loss limit", About: "number of lost workers that fails the task; -1: no number does; none: 6",
		Least: NeverFail, Most: MaxLossLimit, Flag: "fail-after-losses",
		Help: "fail a task when `N` workers were lost with it. 1 never repeats it after a loss, and \"never\" allows any number (default: 6)"},
	{Name: "Priority", Noun: "priority", About: "priority of the task", Least: math.MinInt32, Most: math.MaxInt32,
		Flag: "priority", Help: "set the priority to `N`. Among waiting tasks, the highest priority starts first (default: 0)"},
	{Name: "Queue", Noun: "queue", About: "queue of the task; for a schedule, none means default",
		Flag: "queue", Help: "submit to `QUEUE` (default: the queue that is called default)"},
	{Name: "Key", Noun: "key", About: "key of the task for the limits per key of the queue",
		Flag: "key", Help: "submit with `KEY`, for example the name of a customer. Each key of a queue gets a fair share of the workers, and can have limits"},
	{Name: "Unique", Noun: "unique key", About: "unique key of the task", NoMap: true, Flag: "unique"},
	{Name: "Labels", Noun: "labels", About: "labels that the worker must have",
		Flag: "label", Help: "run only on workers with the label `KEY=VALUE`; may be repeated"},
	{Name: "CPUs", Noun: "CPUs", About: "number of CPUs that each attempt needs", Most: resources.MaxCPUs,
		Flag: "cpus", Help: "run only when the worker has `N` CPUs free, and keep them for the task"},
	{Name: "Memory", Noun: "memory", About: "bytes of memory that each attempt needs", Least: math.MinInt64, Most: math.MaxInt64,
		Flag: "memory", Help: "run only when the worker has `SIZE` of memory free, such as 20GiB. This is also the memory limit of a cell"},
	{Name: "Resources", Noun: "resources", About: "counted resources that each attempt needs, by name",
		Flag: "resource", Help: "run only when the worker has a counted resource free, given as `NAME=COUNT` such as gpu=2; may be repeated"},
	{Name: "Duration", Noun: "duration", About: "expected time of an attempt for each input, such as 2h0m0s", Most: ahead,
		Flag: "duration", Help: "run only on workers that live for at least another `TIME`. Without --timeout, the timeout is at least twice this time"},
	{Name: "After", Noun: "after", About: "tasks on which the task depends", NoMap: true, NoSchedule: true, Flag: "after"},
	{Name: "AfterWhen", Noun: "after", About: "condition for these tasks: all have succeeded (all), one has succeeded (any), or all have finished (finished)",
		NoMap: true, NoSchedule: true},
	{Name: "Deadline", Noun: "deadline", About: "time at which the task fails if it has not finished; for a schedule the same as within",
		NoMap: true, NoSchedule: true, Flag: "deadline"},
	{Name: "Within", Noun: "deadline", About: "time limit from the submission, such as 1h0m0s", Most: horizon, NoMap: true, Flag: "deadline"},
	{Name: "Keep", Noun: "keep", About: "retention after the end of the task, such as 48h0m0s; none: the default", Most: int64(MaxKeep),
		Flag: "keep", Help: "keep finished tasks and their results for `TIME`, from 1s to 2160h (default: 168h)"},
}
