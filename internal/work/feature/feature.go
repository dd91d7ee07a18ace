// Package feature has the table that says which feature needs which feature level, for clients and workers, and for the
// refusals of nodes. The scheduler names the levels of its own rules, and a test in replica/apiconv compares the two.
package feature

import (
	"cmp"
	"fmt"
)

// Floor is the level of the last release. Nodes, workers and clients work with no peer below it, so
// only what a higher level adds is a Feature.
const Floor = 11

// Feature is something that farms or workers have only from a feature level on.
type Feature int

// The features, by their levels.
const (
	Transactions  Feature = iota
	EncodedValues         // nodes accept the encoding of a Go value instead of JSON

	StatedKinds  // every node reads the kind of a task or job
	Resources    // the options CPUs, Memory, Resources and Duration
	Reservations // a client can reserve namespaces
	Resuming     // the farm knows whether a cancelled job has all its inputs
	Trials       // all workers and leaders know trials of large batches

	DividedFolds   // the farm divides fold tasks that fail; jobs with a fold need that for trials
	LossLimit      // the option FailAfterLosses
	Concurrency    // a limit for the running attempts of a job
	JobRules       // the farm stops jobs at their limit of failures, and a job waits for the task that begins its fold
	ExplainedJobs  // every node says why a job waits
	JobRemoval     // jobs can be removed
	RetryTimeout   // a retry can change the timeout
	FailedFiles    // a failed task can keep its files
	FileAttributes // workers read bundles with attributes, and create the folders of a task
	Here           // jobs run in the folder of their client
	Reuse          // a task can get the result of an earlier one
	Requests       // the farm finds the other changes of a request
	WorkerStop     // workers can be stopped
	TokenRenewal   // tokens can be renewed

	PlainBundles  // a bundle with attributes can have a plain twin
	LargeFiles    // a bundle can have more than a gibibyte
	RaisedLimits  // a retry can raise the timeout of cancelled tasks
	Receipts      // the farm recognizes repeated requests that have no ID
	HeldJobs      // a job has an attendance, and can be held
	CodeCheck     // nodes check the cell of a job before it starts
	RaisedRetries // an existing job can get more retries
	NamedFiles    // the farm compares the files that a run has left before it reuses the result
	Speculation   // stragglers get second attempts
	Purge         // succeeded tasks can be removed
	TokenHandOver // tokens can be handed over

	AskedSpeculation // only jobs that ask for them get second attempts
	WaitingHandlers  // a handler can wait for a change
	Methods          // programs run in namespaces
	ExactValues      // nodes convert Go values without JSON, and declare their types
	LargeMessages    // the arguments of a message can travel in chunks
	LargeVariables   // a variable can have more than EarlyVariableBytes

	RemovingCommits // a transaction can remove namespaces
	OwnAllocations  // a job in Slurm can have a label of its own
	Deployments     // a program can be deployed, and a method can remove its namespace

	Portions     // the scheduler itself spreads a large change over several log entries
	OwnBacklogs  // full memory stops only the work that adds to a backlog
	FinalAnswers // tokens can have the role call, and no selection retries their calls
	Services     // deployments have types and slots, switch together, and can be widened
	MethodLists  // a caller can ask for the methods of a namespace
	MethodFilter // nodes filter tasks by their method
	TimerRemoval // the removal of a namespace can cancel its timers
	Replies      // methods have replies and named timers
	GroupFilters // nodes filter tasks and namespaces by lists, ranges and patterns
	StepMessages // the farm knows the messages that a task has caused
	StepUndo     // a restore can state the version that it replaces
	Following    // a submission can name the task that it follows

	DistantTimes  // start times and deadlines can be a hundred years away
	Reads         // deployed methods can run without a task
	Sources       // tasks record why they exist, and whether a client waits
	Yields        // a slow batch gives its unstarted inputs to new tasks
	RecordedSteps // steps have records, and the farm can repeat them
	RoundsInCode  // running code can ask for its round and its group

	LoopJournals   // a loop keeps output, values and files of earlier rounds, and can be retried
	PausedRestores // a restored farm can begin paused
	StoreEvery     // a loop can store its variables only now and then
	KeptFailures   // a job keeps the records of its removed failures

	RestartedScripts // an interrupted step runs again, and a loop can skip a failed message
	DefaultEngine    // a request can name the engine for an empty namespace

	FreedIDs         // a new task can take the ID of a removed task of a job
	UnrepeatedParts  // an interrupted step repeats no part with the loss limit 1 that may have begun
	LastingArguments // the messages of a loop keep its arguments when it loses StoreEvery
	ReceivedFiles    // the files of a loop that a client has received give way on full disks
	DraftShortages   // a loop runs ordinary rounds while its drafts do not fit into a worker
	PlannedEnds      // a loop stores its stretch before a worker leaves on purpose
	Sprints          // the rounds of a stretch can run outside the log

	count
)

// EarlyVariableBytes is the size of the largest variable in a farm without LargeVariables.
const EarlyVariableBytes = 64 << 20

// table has the level of each feature, and the words of its refusal. A feature without words has no refusal of its own,
// usually because clients do without it.
var table = [count]struct {
	level   uint64
	needs   string // begins the refusal; empty: "this needs"
	instead string // another remedy than an upgrade, or empty
}{
	Transactions:  {level: 2},
	EncodedValues: {level: 2},

	StatedKinds:  {level: 3},
	Resources:    {3, "CPUs, memory, resources and a duration need", ""},
	Reservations: {level: 3},
	Resuming:     {level: 3},
	Trials:       {level: 3},

	DividedFolds:   {level: 4},
	LossLimit:      {4, "--fail-after-losses (FailAfterLosses) needs", ""},
	Concurrency:    {4, "-j (Concurrency) needs", `run "farm queue set --concurrency N NAME" and use --queue NAME`},
	JobRules:       {4, "--max-failures (StopAfter) of a detached job needs", "wait for the results"},
	ExplainedJobs:  {level: 4},
	JobRemoval:     {4, "the removal of jobs needs", ""},
	RetryTimeout:   {4, "a retry with another timeout needs", "start a new job"},
	FailedFiles:    {4, "--keep-failed-files (KeepFailedFiles) needs", ""},
	FileAttributes: {level: 4},
	Here:           {4, "--here needs", ""},
	Reuse:          {4, "--reuse (Reuse) needs", ""},
	Requests:       {level: 4},
	WorkerStop:     {4, "", "send the worker SIGTERM"},
	TokenRenewal:   {level: 4},

	PlainBundles:  {level: 5},
	LargeFiles:    {5, "more than 1GiB needs", "keep such data in a granted folder"},
	RaisedLimits:  {level: 5},
	Receipts:      {5, "receipts need", ""},
	HeldJobs:      {5, "the attendance of a job needs", ""},
	CodeCheck:     {level: 5},
	RaisedRetries: {5, "more retries for an existing job need", "start a new job"},
	NamedFiles:    {level: 5},
	Speculation:   {5, "--speculate (Speculate) needs", ""},
	Purge:         {5, "the removal of succeeded tasks needs", ""},
	TokenHandOver: {level: 5},

	AskedSpeculation: {level: 6},
	WaitingHandlers:  {6, "WaitForChange needs", "use Snooze"},
	Methods:          {6, "methods of programs need", ""},
	ExactValues:      {level: 6},
	LargeMessages:    {6, "messages of more than 1MiB need", ""},
	LargeVariables:   {6, "variables of more than 64MiB need", "divide the variable"},

	RemovingCommits: {7, "the removal of a namespace in a transaction needs", "use Namespace.Drop of a client"},
	OwnAllocations:  {level: 7},
	Deployments:     {7, "deployments need", ""},

	Portions:     {level: 8},
	OwnBacklogs:  {level: 8},
	FinalAnswers: {8, "the role call needs", ""},
	Services:     {8, "types, slots and several or wider patterns of a deployment need", ""},
	MethodLists:  {8, "the list of a namespace's methods needs", `use "farm submit --call"`},
	MethodFilter: {8, "a filter by method needs", ""},
	TimerRemoval: {8, "--cancel (DropWithTimers) needs", `"farm ns show" lists the timers`},
	Replies:      {8, "replies and named timers need", ""},
	GroupFilters: {8, "a filter with a group of namespaces needs", "name one namespace at a time"},
	StepMessages: {8, "--messages (WithMessages) needs", ""},
	StepUndo:     {8, "undoing a step needs", `use "farm ns restore"`},
	Following:    {level: 8},

	DistantTimes:  {9, "a later time needs", ""},
	Reads:         {9, "reads of objects need", "make an ordinary call"},
	Sources:       {9, "the sources of tasks need", ""},
	Yields:        {9, "batches that yield need", ""},
	RecordedSteps: {9, "--rounds (Rounds) needs", "repeat the step in a loop of your own"},
	RoundsInCode:  {9, "farm.Round, farm.Group and farm.VoteToStop need", ""},

	LoopJournals:   {10, "the output and the retry of a loop need", "repeat the loop's command with its --id"},
	PausedRestores: {10, "only a paused restore can be unpaused, and that needs", ""},
	StoreEvery:     {10, "--store-every (StoreEvery) needs", "leave it out"},
	KeptFailures:   {level: 10},

	RestartedScripts: {level: 10},
	DefaultEngine:    {10, "FARM_ENGINE=yaegi needs", "unset it and use --engine (Engine)"},

	FreedIDs:         {level: 11},
	UnrepeatedParts:  {level: 11},
	LastingArguments: {level: 11},
	ReceivedFiles:    {level: 11},
	DraftShortages:   {level: 11},
	PlannedEnds:      {level: 11},
	Sprints:          {level: 11},
}

// Level returns the first feature level that has the feature.
func (f Feature) Level() uint64 { return table[f].level }

// In reports whether a farm at some level has the feature.
func (f Feature) In(level uint64) bool { return level >= f.Level() }

// Refusal returns the reason why a farm without the feature refuses a request. Refusals of the same feature are equal.
func (f Feature) Refusal() error { return refusal(f) }

type refusal Feature

func (r refusal) Error() string {
	row := table[r]
	text := fmt.Sprintf("%s feature level %d: upgrade all nodes", cmp.Or(row.needs, "this needs"), row.level)
	if row.instead != "" {
		text += ", or " + row.instead
	}
	return text
}
