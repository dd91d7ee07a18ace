package scheduler

import (
	"bytes"
	"slices"

	"farm/internal/base/wire"
	"farm/internal/chunk"
	"farm/internal/work/kinds"
)

// A task, a job or a schedule holds its attachments while it can still run: a task until it succeeds, a
// retry of its job replaces it, or it is removed; a job until it succeeds or expires. Their records keep
// the manifests, so that a repeated client call can be compared. A task holds its output files until it is removed.
//
// A task does not hold what it gets from its job, because it runs only while that job is open. Nor does it hold
// the program of its deployment, which holds the attachments of all its kept versions.

// Attachments are the stored values that a program or a command needs on its worker. They need the level
// StatedKinds. Tasks share them, so they never change.
type Attachments struct {
	Program []Executable    // sorted by architecture
	Shared  *chunk.Manifest // bundle that all inputs of a job can read
	Input   *chunk.Manifest // bundle of one input
	// PlainShared and PlainInput are the plain twins of these bundles, or nil. See blob_plain.go.
	PlainShared, PlainInput *chunk.Manifest
}

// Executable is a program for one architecture.
type Executable struct {
	Arch    string
	Content chunk.Manifest
}

// attachedVersion is the mark before the format of a job's record that has attachments.
const attachedVersion = 34

// append encodes the attachments. a can be nil.
func (a *Attachments) append(b []byte) []byte {
	if a == nil {
		a = &Attachments{}
	}
	b = wire.AppendUint(b, uint64(len(a.Program)))
	for _, x := range a.Program {
		b = x.Content.AppendTo(wire.AppendString(b, x.Arch))
	}
	return appendBundle(appendBundle(b, a.Shared, a.PlainShared), a.Input, a.PlainInput)
}

// readAttachments returns nil if there are none.
func readAttachments(r *wire.Reader) *Attachments {
	a := &Attachments{}
	for range r.Count() {
		a.Program = append(a.Program, Executable{r.String(), chunk.ReadManifest(r)})
	}
	a.Shared, a.PlainShared = readBundle(r)
	a.Input, a.PlainInput = readBundle(r)
	if a.parts() == 0 {
		return nil
	}
	return a
}

// parts returns the parts of a task that the attachments provide. a can be nil.
func (a *Attachments) parts() kinds.Parts {
	if a == nil {
		return 0
	}
	return kinds.Executables.If(len(a.Program) > 0) | kinds.Bundles.If(a.Shared != nil || a.Input != nil)
}

// Manifests returns the manifests of all values. a can be nil.
func (a *Attachments) Manifests() (list []*chunk.Manifest) {
	if a == nil {
		return nil
	}
	for i := range a.Program {
		list = append(list, &a.Program[i].Content)
	}
	return slices.DeleteFunc(append(list, a.Shared, a.Input, a.PlainShared, a.PlainInput), func(m *chunk.Manifest) bool { return m == nil })
}

func sameAttachments(a, b *Attachments) bool {
	return a == b || bytes.Equal(a.withoutPlain().append(nil), b.withoutPlain().append(nil))
}

// inherit returns the attachments with the program and the shared bundle of others, as far as they lack
// these and their kind of work can have them. a and from can be nil.
func (a *Attachments) inherit(from *Attachments, k *kinds.Kind) *Attachments {
	if from == nil || !k.Has(kinds.Bundles) {
		return a
	}
	var x Attachments
	if a != nil {
		x = *a
	}
	if len(x.Program) == 0 && k.Has(kinds.Executables) {
		x.Program = from.Program
	}
	if x.Shared == nil {
		x.Shared, x.PlainShared = from.Shared, from.PlainShared
	}
	if x.parts() == 0 {
		return nil
	}
	return &x
}

// attached returns the attachments in the options. o can be nil.
func (o *TaskOptions) attached() *Attachments {
	if o == nil {
		return nil
	}
	return o.Attached
}

// AttachmentsOf returns the attachments of a task together with those that it gets from its job or its deployment, or nil.
func (s *State) AttachmentsOf(t *TaskRecord) *Attachments {
	if d := t.Deployment(); d != nil {
		if own := t.Options.Attached.onlyInput(); own != nil {
			return own.inherit(d.Attached, t.Options.workKind())
		}
		return d.Attached
	}
	if t.Options == nil || t.Options.Work == "" || t.Job == "" {
		return t.Options.attached()
	}
	j := s.Job(t.Job)
	if j == nil || j.Created > t.Submitted { // a later job can have the same ID
		return t.Options.Attached
	}
	return t.Options.Attached.inherit(j.Attached, t.Options.workKind())
}

// attachmentsIn is State.AttachmentsOf for a submission with options. j is its open job, or nil.
func (c *Submit) attachmentsIn(j *Job) *Attachments {
	if j == nil {
		return c.Options.Attached
	}
	return c.Options.Attached.inherit(j.Attached, c.Options.workKind())
}

// withProgram returns a submission with all that follows from its program. A program that parent submits
// inherits the attachments of parent that its job lacks too. A program for only one architecture needs that one.
// A call of a deployed method has no program. parent can be nil.
func (s *State) withProgram(c *Submit, parent *TaskRecord) *Submit {
	if s.deployments.deploymentFor(c) != nil {
		return s.deployments.withoutCode(c)
	}
	if c.Options == nil || c.Options.Work == "" || !c.Options.workKind().Has(kinds.Executables) {
		return c
	}
	x, o := *c, *c.Options
	x.Options = &o
	if parent != nil && parent.Options.workKind() == o.workKind() {
		from := parent.Options.Attached
		if c.Job != parent.Job || parent.Deployment() != nil {
			from = s.AttachmentsOf(parent)
		}
		o.Attached = o.Attached.inherit(from, o.workKind())
	}
	if a := x.attachmentsIn(s.jobs.open[c.Job]); a != nil && len(a.Program) == 1 {
		need := kinds.ArchCapability(a.Program[0].Arch)
		if i, found := slices.BinarySearch(o.Needs, need); !found {
			o.Needs = slices.Insert(slices.Clone(o.Needs), i, need)
		}
	}
	return &x
}

// attachmentsAllowed checks the attachments of a submission. earlier has the earlier submissions of the same report,
// and can be nil.
func (b *blobStore) attachmentsAllowed(c *Submit, earlier *batch, level uint64) Result {
	o := c.Options
	if o.attached() == nil {
		return Result{Code: OK}
	}
	added := &newFiles{}
	if earlier != nil {
		added = &earlier.files
	}
	return b.admitAttachments(o.Attached, o.workKind(), added, level)
}

// programAllowed checks that a submission has a program if its kind needs one. j is its open job, or nil.
func (c *Submit) programAllowed(j *Job) Result {
	if c.Options == nil || c.Options.Work == "" {
		return Result{Code: OK}
	}
	if k := c.Options.workKind(); k.Needs&kinds.Executables&^c.attachmentsIn(j).parts() != 0 {
		return refuse(Invalid, "a task of the kind %s needs a compiled program, or a job that has one", k.Name)
	}
	return Result{Code: OK}
}

// jobWorkAllowed checks the kind and the attachments of a new job.
func (s *State) jobWorkAllowed(c *OpenJob) Result {
	o := c.options()
	if r := firstRefusal(s.access.kindAllowed(o, s.Level), c.Attached.plainAllowed(s.Level)); r.Code != OK {
		return r
	}
	if c.Attached != nil && c.Attached.Input != nil {
		return refuse(Invalid, "a job cannot have input files: they belong to its tasks")
	}
	return s.blobs.admitAttachments(c.Attached, o.workKind(), &newFiles{}, s.Level)
}

// options returns options with the kind of the job's tasks.
func (c *OpenJob) options() *TaskOptions { return &TaskOptions{Work: c.Work} }

// admitAttachments checks that work of a kind can have attachments, and that the state can hold them.
func (b *blobStore) admitAttachments(a *Attachments, k *kinds.Kind, added *newFiles, level uint64) Result {
	if a == nil {
		return Result{Code: OK}
	}
	if a.parts() == 0 || !(k.Has(a.parts()) || a.areArguments(k, level)) {
		return refuse(Invalid, "work of the kind %s cannot have these attachments", k.Name)
	}
	for i := range a.Program {
		x := &a.Program[i]
		if !slices.Contains(kinds.Architectures, x.Arch) || i > 0 && a.Program[i-1].Arch >= x.Arch {
			return refuse(Invalid, "a program cannot be for the architecture %.64q: use amd64 and arm64, sorted, each once", x.Arch)
		}
		if r := b.files.admit(&x.Content, MaxAttachedBytes, "the program", added); r.Code != OK {
			return r
		}
	}
	if r := b.files.admit(a.Shared, maxBundle(level), "the shared files", added); r.Code != OK {
		return r
	}
	if r := b.files.admit(a.PlainShared, MaxAttachedBytes, "the shared files", added); r.Code != OK {
		return r
	}
	if r := b.files.admit(a.PlainInput, MaxAttachedBytes, "the input files", added); r.Code != OK {
		return r
	}
	return b.files.admit(a.Input, maxBundle(level), "the input files", added)
}

// areArguments reports whether the attachments of work of a kind are the arguments of a message. a can be nil.
func (a *Attachments) areArguments(k *kinds.Kind, level uint64) bool {
	return level >= LargeMessages && k.Name == kinds.Cell && len(a.Manifests()) == 1 && a.Input != nil
}

// hasMethodArguments reports whether a submission calls a method with attached arguments.
func (c *Submit) hasMethodArguments(level uint64) bool {
	a := c.Options.attached()
	return level >= Methods && c.Namespace != "" && c.Options.workKind().Name == kinds.Program && a != nil && a.Input != nil
}

// hold adds a reference to each value of the attachments, which can be nil.
func (b *blobStore) hold(a *Attachments) {
	for _, m := range a.Manifests() {
		b.files.hold(m)
	}
}

// release removes the references of hold.
func (b *blobStore) release(a *Attachments, now int64) {
	if a == nil {
		return
	}
	for i := range a.Program {
		b.files.release(&a.Program[i].Content, now+spareTime)
	}
	b.files.release(a.Shared, now+spareTime)
	b.files.release(a.PlainShared, now+spareTime)
	b.files.release(a.Input, 0)
	b.files.release(a.PlainInput, 0)
}

// holds reports whether a task holds attachments.
func (t *TaskRecord) holds() bool { return t.Options.attached() != nil && !t.Options.released }

// lacksAttachments reports whether a task has released its attachments, so that it cannot run again.
func (t *TaskRecord) lacksAttachments() bool { return t.Options != nil && t.Options.released }

// releaseTask releases the attachments of a task, and reports whether it held any. The caller must store
// or remove its record.
func (b *blobStore) releaseTask(t *TaskRecord, now int64) bool {
	if !t.holds() {
		return false
	}
	b.release(t.Options.Attached, now)
	t.Options.released = true
	return true
}

// releaseJob is releaseTask for a job.
func (b *blobStore) releaseJob(j *Job, now int64) {
	if j.Attached != nil && !j.released {
		b.release(j.Attached, now)
		j.released = true
	}
}

// dropRepeatedInput removes the uploads of a submission that repeats a task which has released its input.
// A job that is submitted again would otherwise reach the limits of uploads.
func (b *blobStore) dropRepeatedInput(t *TaskRecord, c *Submit) {
	if a := c.Options.attached(); a != nil && a.Input != nil && t.lacksAttachments() && sameAttachments(a, t.Options.Attached) {
		b.chunks.endLeases(a.Input)
	}
}

// size returns the bytes of all values. a can be nil.
func (a *Attachments) size() (bytes uint64) {
	for _, m := range a.Manifests() {
		bytes += m.Size
	}
	return bytes
}

// StoredBytes returns the size of the job's body, and of the attachments that it still holds.
func (j *Job) StoredBytes() uint64 {
	if j.released {
		return uint64(len(j.Body))
	}
	return uint64(len(j.Body)) + j.Attached.size()
}

// StoredBytes returns the size of the task's body, outcomes, result and files. Tasks can share the chunks of the last two.
func (t *TaskRecord) StoredBytes() uint64 {
	bytes := t.retainedBytes(len(t.Body) + len(t.Outcome))
	for i := range t.Earlier {
		bytes += uint64(len(t.Earlier[i].Outcome))
	}
	if t.holds() {
		bytes += t.Options.Attached.size()
	}
	if m := t.OutputFiles(); m != nil {
		bytes += m.Size
	}
	return bytes
}

// ---- output files ----

// OutputFiles returns the bundle of the files that a task has created, or nil.
func (t *TaskRecord) OutputFiles() *chunk.Manifest {
	if t.Options == nil {
		return nil
	}
	return t.Options.files
}

// outputFilesAllowed checks the files in a report.
func (b *blobStore) outputFilesAllowed(t *TaskRecord, c *Complete, level uint64) Result {
	if c.Files != nil && !t.Options.workKind().Has(kinds.KeptFiles) {
		return refuse(Invalid, "a task of this kind cannot have output files")
	}
	if c.hasDefaultFiles(level) {
		if r := b.files.admitDefault(c.Files, c.DefaultSpace); r.Code != OK {
			return r
		}
	}
	return b.files.admit(c.Files, maxBundle(level), "the output files", &newFiles{})
}

// keepOutputFiles gives a task that succeeds its files, and releases its attachments.
func (b *blobStore) keepOutputFiles(t *TaskRecord, m *chunk.Manifest, byDefault bool, now int64) {
	b.holdOutputFiles(t, m, byDefault)
	b.releaseTask(t, now)
}

// holdOutputFiles gives a task its files. m can be nil.
func (b *blobStore) holdOutputFiles(t *TaskRecord, m *chunk.Manifest, byDefault bool) {
	if m != nil {
		b.files.holdCreated(m, byDefault)
		t.Options.files = m
	}
}

// keepsFailedFiles reports whether a report has files, and a failure that ends its running task.
func keepsFailedFiles(t *TaskRecord, c *Complete, level uint64) bool {
	if c.Files == nil || level < AccountedFiles {
		return false
	}
	return t.endsWith(c.Status)
}

// decodeJobWork decodes the kind and the attachments of a job, and the OpenJob to which they belong.
func decodeJobWork(r *wire.Reader) (Command, error) {
	work, attached, t := r.String(), readAttachments(r), r.Byte()
	if work == "" && attached == nil || t != cmdOpenJob && t != cmdOpenOrdered {
		return nil, wire.ErrCorrupt
	}
	c := readPlain(t, r).(*OpenJob)
	c.Work, c.Attached = work, attached
	return c, r.Err()
}
