package record

import (
	"encoding/binary"
	"slices"

	"farm/internal/base/wire"
	"farm/internal/chunk"
	"farm/internal/work/kinds"
	"farm/scheduler/since"
)

// With --reuse, a task of a job takes the result of an earlier task that has done the same work,
// and does not run. A fingerprint decides what counts as the same work. The client hashes the code
// and the input, and Submit.WithWholeFingerprint adds what only the state knows. Task.Satisfies
// then tells whether the earlier result has all that the new task needs.

// WorkFingerprint identifies the work of a task. Tasks share it, so it never changes. It needs the
// level ReusedResults.
type WorkFingerprint struct {
	// Sum is a hash. In a command it covers all that the scheduler cannot read: the bodies of the
	// task and of its job. In a task it also covers the token, the attachments, and what the task
	// asks of its worker.
	Sum chunk.Hash
	// Declared is a hash of the input, files and variables of a command that runs in the folder of
	// its client, or zero. It is not in Sum, so that a run with other files ends the reuse of the
	// earlier ones, whose outputs it replaces.
	Declared chunk.Hash
	// KeepsFiles and ForFold tell whether the task has asked for its created files, and whether it
	// was made for a fold.
	KeepsFiles, ForFold bool
	// Reuse asks for the result of an earlier task.
	Reuse bool
	// From is the task that has computed the result, if that is another one. RanAt is the time of
	// its end, unless the result was first reused below the level StagedJobs.
	From  string
	RanAt int64
	// Discarded counts the files that the result lacks, for the jobs that reuse it.
	Discarded DiscardedFiles
	// Terms need the level NamedFiles, unless they are zero.
	Terms ReuseTerms
	// Input is a hash that is equal for the tasks of one token that differ at most in their files
	// and resources. It is zero below the level RepairedInputs. When such a task succeeds, the farm
	// finds the failed tasks of earlier jobs with the same Input, and dismisses them.
	Input [inputHashBytes]byte
}

// ReuseTerms are further conditions for the reuse of a result.
type ReuseTerms struct {
	// Named is a hash of the states of the files that a command names, or zero if it names none.
	// When the command succeeds, Complete.Named replaces it.
	Named chunk.Hash
	// Repeat is the number of the job's earlier inputs with the same work. Only tasks with the same
	// number share a result.
	Repeat uint64
	// Job, unless it is empty, is the only job from which the task can get a result.
	Job string
	// CachedSince is the log time from which the job of a cached result must have begun.
	CachedSince int64
	// Since is the same for any result.
	Since int64
}

// Key returns the hash under which active.ReusableTasks lists a task with this fingerprint.
func (f *WorkFingerprint) Key() chunk.Hash {
	if f.Terms.Repeat == 0 {
		return f.Sum
	}
	return chunk.HashOf(wire.AppendUint(slices.Clone(f.Sum[:]), f.Terms.Repeat))
}

const inputHashBytes = 16

// inputHash returns the value for WorkFingerprint.Input. f must be the fingerprint as the client
// has sent it, and by is the client's token.
func (f *WorkFingerprint) inputHash(by string) (input [inputHashBytes]byte) {
	b := wire.AppendString(slices.Clip(f.Sum[:]), by) // Clip makes the append copy Sum
	sum := chunk.HashOf(wire.AppendUint(b, f.Terms.Repeat))
	copy(input[:], sum[:])
	return input
}

// HasInput reports whether the field Input is set. f can be nil.
func (f *WorkFingerprint) HasInput() bool { return f != nil && f.Input != [inputHashBytes]byte{} }

// FailuresOfInput returns the prefix of the records that list the failed tasks with this input.
func (f *WorkFingerprint) FailuresOfInput() string { return "gi/" + string(f.Input[:]) }

// FailedInputKey returns the key of the record that lists a failed task under its input.
func (t *Task) FailedInputKey() string {
	return string(binary.BigEndian.AppendUint64([]byte(t.Options.Fingerprint.FailuresOfInput()), t.Order))
}

// FingerprintOrNil returns the fingerprint in the options, or nil.
func (o *TaskOptions) FingerprintOrNil() *WorkFingerprint {
	if o == nil {
		return nil
	}
	return o.Fingerprint
}

// FingerprintAllowed checks the fingerprint of a submission with options.
func (c *Submit) FingerprintAllowed(level uint64) Result {
	f := c.Options.Fingerprint
	if f == nil {
		return Result{Code: OK}
	}
	if level < since.ReusedResults {
		return Refuse(Invalid, "results can be reused only from feature level %d on", since.ReusedResults)
	}
	hasEarlyTerms := level < since.NamedFiles && f.Terms != (ReuseTerms{})
	hasFieldsOfState := f.From != "" || f.RanAt != 0 || f.Discarded != (DiscardedFiles{})
	if hasEarlyTerms || hasFieldsOfState || len(f.Terms.Job) > MaxIDBytes || !c.CanReuse() {
		return Refuse(Invalid, "this task cannot have a fingerprint")
	}
	return Result{Code: OK}
}

// CanReuse reports whether a submission can have a fingerprint. It must be a program or command
// with one input of a job, which needs nothing but a worker.
func (c *Submit) CanReuse() bool {
	options := c.Options
	if options == nil || options.Work == "" || c.Job == "" || c.Inputs != 1 || c.Namespace != "" || c.Delay != 0 {
		return false
	}
	hasTimes := options.At != 0 || options.Deadline != 0 || options.Within != 0
	return options.WorkKind().Has(kinds.Bundles) && len(options.After) == 0 && !hasTimes
}

// WithWholeFingerprint returns a copy of a submission whose fingerprint covers all of its work. job
// is its open job, or nil, and by is its token.
func (c *Submit) WithWholeFingerprint(job *Job, by string, level uint64) *Submit {
	copied, options, fingerprint := *c, *c.Options, *c.Options.Fingerprint
	copied.Options = &options
	options.Fingerprint = &fingerprint
	if level >= since.RepairedInputs {
		fingerprint.Input = fingerprint.inputHash(by)
	}
	isNoUserLabel := func(need string) bool { return !isLabel(need) || IsAllocationLabel(need, level) }
	userLabels := slices.DeleteFunc(slices.Clone(options.Needs), isNoUserLabel)
	b := wire.AppendString(slices.Clip(fingerprint.Sum[:]), by) // Clip makes the append copy Sum
	b = wire.AppendString(b, options.Work)
	b = c.AttachmentsIn(job).append(b)
	b = AppendStrings(b, kinds.GrantsIn(options.Needs))
	b = AppendStrings(b, userLabels)
	b = options.Requires.affectingResult().append(b)
	fingerprint.Sum = chunk.HashOf(b)
	return &copied
}

// affectingResult returns the requirements that can change a result: the CPUs and the counted
// resources. r can be nil.
func (r *Requirements) affectingResult() *Requirements {
	var kept Requirements
	if r != nil {
		kept.Amounts = r.Amounts
	}
	kept.CPUs = max(kept.CPUs, 1) // a task that states none counts as having one
	kept.Memory = 0
	return &kept
}

// SetRequirements replaces the requirements of a new task. Its fingerprint ends if it no longer
// describes the work.
func (o *TaskOptions) SetRequirements(requires *Requirements) {
	if o.Requires.affectingResult().CPUs != requires.affectingResult().CPUs {
		o.Fingerprint = nil
	}
	o.Requires = requires
}

// Reusable reports whether a finished task can give its result to others.
func (t *Task) Reusable() bool { return t.State == Succeeded && t.Options.FingerprintOrNil() != nil }

// Satisfies reports whether the task's result has all that a new task needs. wanted is the
// fingerprint of the new task, and has the same Sum. The leader can adapt a small result to a fold,
// but not a large one.
func (t *Task) Satisfies(wanted *WorkFingerprint, level uint64) bool {
	offered := t.Options.Fingerprint
	sameFiles := offered.Declared == wanted.Declared && offered.Terms.Named == wanted.Terms.Named
	rightJob := (wanted.Terms.Job == "" || wanted.Terms.Job == t.Job) && t.Submitted >= wanted.Terms.Since
	lacksNoFiles := t.OutputFiles() != nil || offered.Discarded == DiscardedFiles{}
	keepsEnough := offered.KeepsFiles || !wanted.KeepsFiles || (lacksNoFiles && level >= since.DefaultFiles)
	suitsFold := offered.ForFold || !wanted.ForFold || t.LargeResult == nil
	return sameFiles && rightJob && keepsEnough && suitsFold
}

// ReusedFrom returns the ID of the task that has computed the task's result, or "" if the result is
// not reused.
func (t *Task) ReusedFrom() string {
	if f := t.Options.FingerprintOrNil(); f != nil {
		return f.From
	}
	return ""
}

// CachedResult returns a copy of a reusable task with only what a later task takes from it.
func (t *Task) CachedResult() *Task {
	fingerprint := *t.Options.Fingerprint
	if fingerprint.From == "" {
		fingerprint.From, fingerprint.RanAt = t.ID, t.Finished
	}
	options := &TaskOptions{Work: t.Options.Work, Fingerprint: &fingerprint, RunState: RunState{Files: t.Options.Files}}
	if passed := t.Passed(); passed != nil {
		options.SetPassed(passed)
	}
	return &Task{
		ID: t.ID, Job: t.Job, Kind: t.Kind, State: t.State, Submitted: t.Submitted, Finished: t.Finished,
		Outcome: t.Outcome, LargeResult: t.LargeResult, Options: options,
	}
}

// RecordNamedFiles stores a hash of the state in which a successful run has left the files
// that its command names. The zero hash matches no later task.
func (t *Task) RecordNamedFiles(named chunk.Hash) {
	if f := t.Options.FingerprintOrNil(); f != nil && f.Terms.Named != (chunk.Hash{}) {
		copied := *f
		copied.Terms.Named = named
		t.Options.Fingerprint = &copied
	}
}

// EndsReuse reports whether a task ends the reuse of the earlier ones with the same work, even if
// it does not succeed. The reason is that even a failed run can have replaced their output files.
func (t *Task) EndsReuse(level uint64) bool {
	// Folder is set if the task runs in the folder of its client.
	return level >= since.NamedFiles || t.Options.Folder() != ""
}

// WithoutInput returns the attachments without the files of the input. a and the result can be nil.
func (a *Attachments) WithoutInput() *Attachments {
	if a == nil || (len(a.Program) == 0 && a.Shared == nil) {
		return nil
	}
	return &Attachments{Program: a.Program, Shared: a.Shared}
}

// JobReuse is the part of a job's record that counts reused results.
type JobReuse struct {
	Asked  bool   // a task of the job has asked for an earlier result
	Inputs uint64 // inputs that have got one; they are among Job.Done
}

// ReusingVersion is the prefix of JobReuse.Inputs in the record of a job with JobReuse.Asked.
const ReusingVersion = 41

// append encodes the fingerprint without Terms and RanAt, which have their own tags in the options.
func (f *WorkFingerprint) append(b []byte) []byte {
	b = wire.AppendBytes(wire.AppendBytes(b, f.Sum[:]), f.Declared[:])
	b = wire.AppendBool(b, f.KeepsFiles)
	b = wire.AppendBool(b, f.ForFold)
	b = wire.AppendBool(b, f.Reuse)
	b = wire.AppendString(b, f.From)
	b = wire.AppendUint(b, f.Discarded.Count)
	b = wire.AppendBool(b, f.Discarded.More)
	if f.HasInput() {
		b = wire.AppendBytes(b, f.Input[:])
	}
	return b
}

func readWorkFingerprint(r *wire.Reader) *WorkFingerprint {
	f := &WorkFingerprint{}
	f.Sum, f.Declared = readHash(r), readHash(r)
	f.KeepsFiles, f.ForFold, f.Reuse, f.From = r.Bool(), r.Bool(), r.Bool(), r.String()
	f.Discarded = ReadDiscarded(r)
	if hasMore(r) {
		copy(f.Input[:], r.Bytes())
	}
	return f
}

func (r *ReuseTerms) append(b []byte) []byte {
	b = wire.AppendBytes(b, r.Named[:])
	b = wire.AppendUint(b, r.Repeat)
	b = wire.AppendString(b, r.Job)
	if r.CachedSince != 0 || r.Since != 0 {
		b = wire.AppendInt(wire.AppendInt(b, r.CachedSince), r.Since)
	}
	return b
}

func readReuseTerms(r *wire.Reader) (terms ReuseTerms) {
	copy(terms.Named[:], r.Bytes())
	terms.Repeat, terms.Job = r.Uint(), r.String()
	if hasMore(r) {
		terms.CachedSince, terms.Since = r.Int(), r.Int()
	}
	return terms
}
