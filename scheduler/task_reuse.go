package scheduler

import (
	"bytes"
	"cmp"
	"fmt"
	"slices"

	"farm/internal/base/wire"
	"farm/internal/chunk"
	"farm/internal/work/kinds"
)

// A program or command of a job can have a fingerprint. When it succeeds, the state records it under that fingerprint, for
// as long as it keeps the task. A later task with the same fingerprint can then ask for its result. It gets a copy of the
// outcome and references of its own to the files, and succeeds in the command that submits it. From then on, it
// does not depend on the earlier task.
//
// A run serves at most one input of a job, because a job with equal inputs asks for as many runs, as for the
// replicates of a simulation.
//
// A run that has changed files outside the farm serves only while these files are as it has left them. Its worker reports
// their state, and the client of the later task states the present one.

// WorkFingerprint identifies the work of a task. Tasks share it, so it never changes. It needs the level ReusedResults.
type WorkFingerprint struct {
	// Sum is a hash. In a command it covers all that the scheduler cannot read: the bodies of the task and of its job. In a
	// task it also covers the token, the attachments, and what the task asks of its worker.
	Sum chunk.Hash
	// Declared is a hash of the input, files and variables of a command that runs in the folder of its client, or zero. It is not in Sum, so that
	// a run with other files ends the reuse of the earlier ones, whose outputs it replaces.
	Declared chunk.Hash
	// KeepsFiles and ForFold tell whether the task has asked for its created files, and whether it was made for a fold.
	KeepsFiles, ForFold bool
	// Reuse asks for the result of an earlier task.
	Reuse bool
	// From is the task that has computed the result, if that is another one. RanAt is the time of its end, unless the
	// result was first reused below the level StagedJobs.
	From  string
	RanAt int64
	// Discarded counts the files that the result lacks, for the jobs that reuse it.
	Discarded DiscardedFiles
	// Terms need the level NamedFiles, unless they are zero.
	Terms ReuseTerms
	// Input is equal for the tasks of one token that differ at most in their files and resources. It is zero
	// below the level repairedInputs. See retention_repaired.go.
	Input [inputHashBytes]byte
}

// ReuseTerms are further conditions for the reuse of a result.
type ReuseTerms struct {
	// Named is a hash of the states of the files that a command names, or zero if it names none. When the command succeeds,
	// Complete.Named replaces it.
	Named chunk.Hash
	// Repeat is the number of the job's earlier inputs with the same work. Only tasks with the same number share a result.
	Repeat uint64
	// Job, unless it is empty, is the only job from which the task can get a result.
	Job string
}

func (r *ReuseTerms) append(b []byte) []byte {
	return wire.AppendString(wire.AppendUint(wire.AppendBytes(b, r.Named[:]), r.Repeat), r.Job)
}

func readReuseTerms(r *wire.Reader) (terms ReuseTerms) {
	copy(terms.Named[:], r.Bytes())
	terms.Repeat, terms.Job = r.Uint(), r.String()
	return terms
}

// key returns the hash under which reusableTasks lists the task.
func (f *WorkFingerprint) key() chunk.Hash {
	if f.Terms.Repeat == 0 {
		return f.Sum
	}
	return chunk.HashOf(wire.AppendUint(slices.Clone(f.Sum[:]), f.Terms.Repeat))
}

func (f *WorkFingerprint) append(b []byte) []byte {
	b = wire.AppendBytes(wire.AppendBytes(b, f.Sum[:]), f.Declared[:])
	b = wire.AppendBool(wire.AppendBool(wire.AppendBool(b, f.KeepsFiles), f.ForFold), f.Reuse)
	b = wire.AppendBool(wire.AppendUint(wire.AppendString(b, f.From), f.Discarded.Count), f.Discarded.More)
	if f.hasInput() {
		b = wire.AppendBytes(b, f.Input[:])
	}
	return b
}

func readWorkFingerprint(r *wire.Reader) *WorkFingerprint {
	f := &WorkFingerprint{}
	copy(f.Sum[:], r.Bytes())
	copy(f.Declared[:], r.Bytes())
	f.KeepsFiles, f.ForFold, f.Reuse, f.From = r.Bool(), r.Bool(), r.Bool(), r.String()
	f.Discarded = readDiscarded(r)
	if len(r.Rest()) > 0 {
		copy(f.Input[:], r.Bytes())
	}
	return f
}

// fingerprint returns the fingerprint in the options, or nil.
func (o *TaskOptions) fingerprint() *WorkFingerprint {
	if o == nil {
		return nil
	}
	return o.Fingerprint
}

// ReusedFrom returns the ID of the task that has computed the result of t, or "" if t has not reused one.
func (t *TaskRecord) ReusedFrom() string {
	if f := t.Options.fingerprint(); f != nil {
		return f.From
	}
	return ""
}

// fingerprintAllowed checks the fingerprint of a submission with options.
func (c *Submit) fingerprintAllowed(level uint64) Result {
	switch f := c.Options.Fingerprint; {
	case f == nil:
	case level < ReusedResults:
		return refuse(Invalid, "results can be reused only from feature level %d on", ReusedResults)
	case level < NamedFiles && f.Terms != (ReuseTerms{}), len(f.Terms.Job) > MaxIDBytes,
		f.From != "", f.RanAt != 0, f.Discarded != (DiscardedFiles{}), !c.CanReuse():
		return refuse(Invalid, "this task cannot have a fingerprint")
	}
	return Result{Code: OK}
}

// CanReuse reports whether a submission can have a fingerprint. It must be a program or command with one input of a job,
// which needs nothing but a worker.
func (c *Submit) CanReuse() bool {
	o := c.Options
	if o == nil || o.Work == "" || c.Job == "" || c.Inputs != 1 || c.Namespace != "" || c.Delay != 0 {
		return false
	}
	return o.workKind().Has(kinds.Bundles) && len(o.After) == 0 && o.At == 0 && o.Deadline == 0 && o.Within == 0
}

// withWholeFingerprint returns a submission whose fingerprint covers all of its work. j is its open job, or nil.
func (c *Submit) withWholeFingerprint(j *Job, by string, level uint64) *Submit {
	x, o, f := *c, *c.Options, *c.Options.Fingerprint
	x.Options, o.Fingerprint = &o, &f
	if level >= repairedInputs {
		f.Input = f.inputHash(by)
	}
	b := wire.AppendString(wire.AppendString(f.Sum[:len(f.Sum):len(f.Sum)], by), o.Work)
	b = c.attachmentsIn(j).append(b)
	b = appendStrings(b, kinds.GrantsIn(o.Needs))
	b = appendStrings(b, slices.DeleteFunc(slices.Clone(o.Needs), func(need string) bool { return !isLabel(need) || isAllocationLabel(need, level) }))
	f.Sum = chunk.HashOf(o.Requires.visible().append(b))
	return &x
}

// visible returns the requirements that can change a result: the CPUs and the counted resources. q can be nil.
func (q *Requirements) visible() *Requirements {
	var v Requirements
	if q != nil {
		v.Amounts = q.Amounts
	}
	v.CPUs, v.Memory = max(v.CPUs, 1), 0
	return &v
}

// setRequirements replaces the requirements of a new task. Its fingerprint ends if it no longer describes the work.
func (o *TaskOptions) setRequirements(q *Requirements) {
	if o.Requires.visible().CPUs != q.visible().CPUs {
		o.Fingerprint = nil
	}
	o.Requires = q
}

// reusableFor returns the finished task whose result a submission gets, or nil.
func (s *State) reusableFor(c *Submit) *TaskRecord {
	f := c.Options.Fingerprint
	if !f.Reuse {
		return nil
	}
	ids := reusableTasks{s.rec}.list(f.key())
	if s.Level >= separateRuns && s.tasks.mayHaveServed(ids, s.jobs.open[c.Job]) {
		return nil
	}
	for _, id := range slices.Backward(ids) {
		if t := s.Task(id); t.satisfies(f, s.Level) && !s.tasks.isOutdatedRepeat(t) {
			return t
		}
	}
	return nil
}

// WouldReuse returns the finished task whose result a submission with the given token would get now, or nil. For a
// stage that is not known yet.
func (s *State) WouldReuse(c *Submit, by string) *TaskRecord {
	if c.Options.fingerprint() == nil || s.Pipelines.IsOpenStage(c.Job) {
		return nil
	}
	return s.reusableFor(s.withProgram(c, nil).withWholeFingerprint(s.jobs.open[c.Job], by, s.Level))
}

// Superseded reports whether a later task with the same work has ended the reuse of a successful one.
func (s *State) Superseded(t *TaskRecord) bool {
	if !t.reusable() {
		return false
	}
	ids := reusableTasks{s.rec}.list(t.Options.Fingerprint.key())
	if slices.Contains(ids, t.ID) {
		return false
	}
	return len(ids) == 0 || s.Task(ids[0]).ReusedFrom() != cmp.Or(t.ReusedFrom(), t.ID)
}

// isOutdatedRepeat reports whether a task has repeated an input of its job, and the first of these inputs has run again since.
func (l taskTable) isOutdatedRepeat(t *TaskRecord) bool {
	f := t.Options.Fingerprint
	if f.Terms.Repeat == 0 {
		return false
	}
	return !slices.ContainsFunc(reusableTasks{l.rec}.list(f.Sum), func(id string) bool { return l.find(id).Job == t.Job })
}

// mayHaveServed reports whether the run behind a record of reusable tasks may have given a result to a job. j can be nil.
func (l taskTable) mayHaveServed(ids []string, j *Job) bool {
	if j == nil {
		return false
	}
	for i, id := range ids {
		t := l.find(id)
		if t.Finished < j.Created {
			continue
		}
		// The record has lost the tasks before this one, and they may have belonged to the job.
		followsLostTasks := i == 0 && t.ReusedFrom() != ""
		if t.Job == j.ID || followsLostTasks {
			return true
		}
	}
	return false
}

// satisfies reports whether the result of t has all that a task with the same sum needs. The leader can adapt a small
// result to a fold, but not a large one.
func (t *TaskRecord) satisfies(wanted *WorkFingerprint, level uint64) bool {
	has := t.Options.Fingerprint
	sameFiles := has.Declared == wanted.Declared && has.Terms.Named == wanted.Terms.Named
	rightJob := wanted.Terms.Job == "" || wanted.Terms.Job == t.Job
	lacksNoFiles := t.OutputFiles() != nil || has.Discarded == DiscardedFiles{}
	keepsEnough := has.KeepsFiles || !wanted.KeepsFiles || (lacksNoFiles && level >= DefaultFiles)
	suitsFold := has.ForFold || !wanted.ForFold || t.LargeResult == nil
	return sameFiles && rightJob && keepsEnough && suitsFold
}

// recordNamedFiles stores the state in which a successful run has left its named files. Zero matches no later task.
func (t *TaskRecord) recordNamedFiles(left chunk.Hash) {
	if f := t.Options.fingerprint(); f != nil && f.Terms.Named != (chunk.Hash{}) {
		own := *f
		own.Terms.Named = left
		t.Options.Fingerprint = &own
	}
}

// endsReuse reports whether a task ends the reuse of the earlier ones with the same work, even if it does not succeed.
func (t *TaskRecord) endsReuse(level uint64) bool {
	return level >= NamedFiles || t.Options.folder() != ""
}

// applyFingerprint applies the fingerprint of a submitted task that must run.
func (l *jobTable) applyFingerprint(t *TaskRecord, level uint64) {
	f := t.Options.fingerprint()
	if f != nil && f.Reuse {
		j := l.open[t.Job]
		j.Reuse.Asked = true
		l.touch(j)
	}
	if f != nil && t.endsReuse(level) {
		reusableTasks{l.rec}.put(f.key(), nil)
	}
}

// submitReusing creates a task with the result of an earlier one. The farm need not have its input files.
func (s *State) submitReusing(c *Submit, earlier, replaced *TaskRecord, by string) Result {
	x, o := *c, *c.Options
	x.Options, o.Attached = &o, c.Options.Attached.withoutInput()
	if r := s.submitAllowed(&x, nil, nil); r.Code != OK {
		return r
	}
	s.retention.freeID(replaced, s.moment())
	t := s.createTask(&x, nil, by)
	byDefault := s.Level >= DefaultFiles && !c.Options.Fingerprint.KeepsFiles
	s.blobs.keepOutputFiles(t, earlier.OutputFiles(), byDefault, s.Clock)
	t.Options.Attached, t.Options.released = c.Options.Attached, c.Options.Attached != nil // for a repeated client call
	s.blobs.dropRepeatedInput(t, c)
	s.jobs.passResult(earlier, t, s.Level)
	s.finish(t, Succeeded, bytes.Clone(earlier.Outcome))
	return Result{Code: OK, Order: t.Order}
}

// passResult prepares a live task to succeed with the outcome of an earlier one.
func (l *jobTable) passResult(earlier, t *TaskRecord, level uint64) {
	f := *earlier.Options.Fingerprint
	if f.From == "" {
		f.From = earlier.ID
		if level >= StagedJobs {
			f.RanAt = earlier.Finished
		}
	}
	t.Options.Fingerprint, t.LargeResult, t.inputsDone = &f, earlier.LargeResult, 1
	j := l.open[t.Job]
	j.Reuse = JobReuse{Asked: true, Inputs: j.Reuse.Inputs + 1}
	l.countDiscarded(t, f.Discarded, level)
}

// withoutInput returns the attachments without the files of the input. a and the result can be nil.
func (a *Attachments) withoutInput() *Attachments {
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

// reusingVersion is the mark before the format of a job's record with JobReuse.Asked.
const reusingVersion = 41

// reusableTasks has a record r/<key> with the IDs of the newest successful tasks that have this key, the oldest first.
type reusableTasks struct{ rec Records }

const (
	reusablePrefix = "r/"
	// maxReusable is the number of tasks in one record. All have the same result, and the earlier ones serve when the newest is removed.
	maxReusable = 8
)

func reusableKey(sum chunk.Hash) string { return reusablePrefix + string(sum[:]) }

func decodeReusable(b []byte) ([]string, error) {
	r := wire.NewReader(b)
	if v := r.Byte(); v != recordVersion {
		return nil, &VersionError{"record of reusable tasks", v, recordVersion}
	}
	ids := readStrings(r)
	return ids, r.Done()
}

func (l reusableTasks) list(sum chunk.Hash) []string {
	b := l.rec.Get(reusableKey(sum))
	if b == nil {
		return nil
	}
	ids, err := decodeReusable(b)
	if err != nil {
		panic("scheduler: reusable tasks: " + err.Error())
	}
	return ids
}

func (l reusableTasks) put(sum chunk.Hash, ids []string) {
	if len(ids) == 0 {
		l.rec.Delete(reusableKey(sum))
		return
	}
	l.rec.Put(reusableKey(sum), appendStrings([]byte{recordVersion}, ids))
}

// reusable reports whether a finished task can give its result to others.
func (t *TaskRecord) reusable() bool { return t.State == Succeeded && t.Options.fingerprint() != nil }

// add records a task that has just become final. A computed result replaces the earlier ones, because something that farm
// cannot see may have changed. A failed run can have replaced their outputs too.
func (l reusableTasks) add(t *TaskRecord, level uint64) {
	if f := t.Options.fingerprint(); f != nil && f.From == "" && (t.reusable() || t.endsReuse(level)) {
		l.put(f.key(), nil)
	}
	if t.reusable() {
		sum := t.Options.Fingerprint.key()
		ids := append(l.list(sum), t.ID)
		l.put(sum, ids[max(len(ids)-maxReusable, 0):])
	}
}

// remove forgets a finished task.
func (l reusableTasks) remove(t *TaskRecord) {
	if t.reusable() {
		sum := t.Options.Fingerprint.key()
		l.put(sum, slices.DeleteFunc(l.list(sum), func(id string) bool { return id == t.ID }))
	}
}

// check returns an error unless a record names only tasks that belong there.
func (l reusableTasks) check(key string, b []byte) error {
	ids, err := decodeReusable(b)
	for _, id := range ids {
		t, err := decodeTask(l.rec.Get("t/" + id))
		if err != nil || !t.reusable() || reusableKey(t.Options.Fingerprint.key()) != key {
			return fmt.Errorf("there is no successful task %s with this fingerprint", id)
		}
	}
	return err
}
