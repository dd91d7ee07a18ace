package record

import (
	"slices"

	"farm/internal/base/wire"
	"farm/internal/chunk"
	"farm/internal/work/kinds"
	"farm/scheduler/since"
)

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
}

// Key returns the hash under which active.ReusableTasks lists a task with this fingerprint.
func (f *WorkFingerprint) Key() chunk.Hash {
	if f.Terms.Repeat == 0 {
		return f.Sum
	}
	return chunk.HashOf(wire.AppendUint(slices.Clone(f.Sum[:]), f.Terms.Repeat))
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
	switch f := c.Options.Fingerprint; {
	case f == nil: // nothing to check
	case level < since.ReusedResults:
		return Refuse(Invalid, "results can be reused only from feature level %d on", since.ReusedResults)
	// From, RanAt and Discarded belong to the state, so no client may set them.
	case level < since.NamedFiles && f.Terms != (ReuseTerms{}), len(f.Terms.Job) > MaxIDBytes,
		f.From != "", f.RanAt != 0, f.Discarded != (DiscardedFiles{}), !c.CanReuse():
		return Refuse(Invalid, "this task cannot have a fingerprint")
	}
	return Result{Code: OK}
}

// CanReuse reports whether a submission can have a fingerprint. It must be a program or command
// with one input of a job, which needs nothing but a worker.
func (c *Submit) CanReuse() bool {
	o := c.Options
	if o == nil || o.Work == "" || c.Job == "" || c.Inputs != 1 || c.Namespace != "" || c.Delay != 0 {
		return false
	}
	return o.WorkKind().Has(kinds.Bundles) && len(o.After) == 0 && o.At == 0 && o.Deadline == 0 && o.Within == 0
}

// WithWholeFingerprint returns a submission whose fingerprint covers all of its work. j is its open
// job, or nil.
func (c *Submit) WithWholeFingerprint(j *Job, by string, level uint64) *Submit {
	x, o, f := *c, *c.Options, *c.Options.Fingerprint
	x.Options, o.Fingerprint = &o, &f
	if level >= since.RepairedInputs {
		f.Input = f.inputHash(by)
	}
	// Sum covers the token, the kind, the attachments, the grants, the labels that the user has
	// chosen, and the resources that can change a result.
	b := wire.AppendString(wire.AppendString(f.Sum[:len(f.Sum):len(f.Sum)], by), o.Work)
	b = c.AttachmentsIn(j).append(b)
	b = AppendStrings(b, kinds.GrantsIn(o.Needs))
	b = AppendStrings(b, slices.DeleteFunc(slices.Clone(o.Needs), func(need string) bool { return !isLabel(need) || IsAllocationLabel(need, level) }))
	f.Sum = chunk.HashOf(o.Requires.visible().append(b))
	return &x
}

// visible returns the requirements that can change a result: the CPUs and the counted resources. r
// can be nil.
func (r *Requirements) visible() *Requirements {
	var v Requirements
	if r != nil {
		v.Amounts = r.Amounts
	}
	v.CPUs, v.Memory = max(v.CPUs, 1), 0
	return &v
}

// SetRequirements replaces the requirements of a new task. Its fingerprint ends if it no longer
// describes the work.
func (o *TaskOptions) SetRequirements(q *Requirements) {
	if o.Requires.visible().CPUs != q.visible().CPUs {
		o.Fingerprint = nil
	}
	o.Requires = q
}

// Reusable reports whether a finished task can give its result to others.
func (t *Task) Reusable() bool { return t.State == Succeeded && t.Options.FingerprintOrNil() != nil }

// Satisfies reports whether the result of t has all that a new task needs, whose fingerprint wanted
// has the same Sum. The leader can adapt a small result to a fold, but not a large one.
func (t *Task) Satisfies(wanted *WorkFingerprint, level uint64) bool {
	has := t.Options.Fingerprint
	sameFiles := has.Declared == wanted.Declared && has.Terms.Named == wanted.Terms.Named
	rightJob := wanted.Terms.Job == "" || wanted.Terms.Job == t.Job
	lacksNoFiles := t.OutputFiles() != nil || has.Discarded == DiscardedFiles{}
	keepsEnough := has.KeepsFiles || !wanted.KeepsFiles || (lacksNoFiles && level >= since.DefaultFiles)
	suitsFold := has.ForFold || !wanted.ForFold || t.LargeResult == nil
	return sameFiles && rightJob && keepsEnough && suitsFold
}

// ReusedFrom returns the ID of the task that has computed the result of t, or "" if t has not
// reused one.
func (t *Task) ReusedFrom() string {
	if f := t.Options.FingerprintOrNil(); f != nil {
		return f.From
	}
	return ""
}

// RecordNamedFiles stores left, a hash of the state in which a successful run has left the files
// that its command names. The zero hash matches no later task.
func (t *Task) RecordNamedFiles(left chunk.Hash) {
	if f := t.Options.FingerprintOrNil(); f != nil && f.Terms.Named != (chunk.Hash{}) {
		own := *f
		own.Terms.Named = left
		t.Options.Fingerprint = &own
	}
}

// EndsReuse reports whether a task ends the reuse of the earlier ones with the same work, even if
// it does not succeed.
func (t *Task) EndsReuse(level uint64) bool {
	// Folder is set if the task runs in the folder of its client.
	return level >= since.NamedFiles || t.Options.Folder() != ""
}

// WithoutInput returns the attachments without the files of the input. a and the result can be nil.
func (a *Attachments) WithoutInput() *Attachments {
	if a == nil || len(a.Program) == 0 && a.Shared == nil {
		return nil
	}
	return &Attachments{Program: a.Program, Shared: a.Shared}
}

// JobReuse is the part of a job's record that counts reused results.
type JobReuse struct {
	Asked  bool   // a task of the job has asked for an earlier result
	Inputs uint64 // inputs that have got one; they are among Job.Done
}

// ReusingVersion is the mark before the format of a job's record with JobReuse.Asked.
const ReusingVersion = 41

func (f *WorkFingerprint) append(b []byte) []byte {
	b = wire.AppendBytes(wire.AppendBytes(b, f.Sum[:]), f.Declared[:])
	b = wire.AppendBool(wire.AppendBool(wire.AppendBool(b, f.KeepsFiles), f.ForFold), f.Reuse)
	b = wire.AppendBool(wire.AppendUint(wire.AppendString(b, f.From), f.Discarded.Count), f.Discarded.More)
	if f.HasInput() {
		b = wire.AppendBytes(b, f.Input[:])
	}
	return b
}

func readWorkFingerprint(r *wire.Reader) *WorkFingerprint {
	f := &WorkFingerprint{}
	copy(f.Sum[:], r.Bytes())
	copy(f.Declared[:], r.Bytes())
	f.KeepsFiles, f.ForFold, f.Reuse, f.From = r.Bool(), r.Bool(), r.Bool(), r.String()
	f.Discarded = ReadDiscarded(r)
	if len(r.Rest()) > 0 {
		copy(f.Input[:], r.Bytes())
	}
	return f
}

func (r *ReuseTerms) append(b []byte) []byte {
	return wire.AppendString(wire.AppendUint(wire.AppendBytes(b, r.Named[:]), r.Repeat), r.Job)
}

func readReuseTerms(r *wire.Reader) (terms ReuseTerms) {
	copy(terms.Named[:], r.Bytes())
	terms.Repeat, terms.Job = r.Uint(), r.String()
	return terms
}
