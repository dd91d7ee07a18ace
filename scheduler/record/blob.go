package record

import (
	"bytes"
	"errors"
	"slices"

	"farm/internal/base/wire"
	"farm/internal/chunk"
	"farm/internal/work/kinds"
	"farm/scheduler/since"
)

// A program or a command needs files on its worker: an executable, and bundles, which are archives
// of files. The farm stores each as a large value in chunks. Tasks, jobs and deployments have only
// the manifests of these values, as their [Attachments].

// Attachments are the stored values that a program or a command needs on its worker. They need the
// level StatedKinds. Tasks share them, so they never change.
type Attachments struct {
	Program []Executable    // sorted by architecture
	Shared  *chunk.Manifest // bundle of the files that all inputs of a job can read
	Input   *chunk.Manifest // bundle of one input
	// PlainShared and PlainInput are the plain twins of these bundles: the same files without their
	// attributes. Only old logs and records have them.
	PlainShared, PlainInput *chunk.Manifest
}

// Executable is a program for one architecture.
type Executable struct {
	Arch    string
	Content chunk.Manifest
}

// AttachedVersion is the prefix of the attachments in the record of a job.
const AttachedVersion = 34

// append encodes the attachments. a can be nil.
func (a *Attachments) append(b []byte) []byte {
	if a == nil {
		a = &Attachments{}
	}
	b = wire.AppendUint(b, uint64(len(a.Program)))
	for _, executable := range a.Program {
		b = executable.Content.AppendTo(wire.AppendString(b, executable.Arch))
	}
	b = appendBundle(b, a.Shared, a.PlainShared)
	return appendBundle(b, a.Input, a.PlainInput)
}

// ReadAttachments decodes attachments. It returns nil if there are none.
func ReadAttachments(r *wire.Reader) *Attachments {
	a := &Attachments{}
	for range r.Count() {
		a.Program = append(a.Program, Executable{Arch: r.String(), Content: chunk.ReadManifest(r)})
	}
	a.Shared, a.PlainShared = readBundle(r)
	a.Input, a.PlainInput = readBundle(r)
	if a.isEmpty() {
		return nil
	}
	return a
}

// Parts returns a set of flags that tells whether the attachments have a program, and whether they
// have a bundle of files. a can be nil.
func (a *Attachments) Parts() kinds.Parts {
	if a == nil {
		return 0
	}
	return kinds.Executables.If(len(a.Program) > 0) | kinds.Bundles.If(a.Shared != nil || a.Input != nil)
}

func (a *Attachments) isEmpty() bool { return a.Parts() == 0 }

// hasProgram reports whether the attachments, which can be nil, have an executable.
func (a *Attachments) hasProgram() bool { return a.Parts()&kinds.Executables != 0 }

// Manifests returns the manifests of all values. a can be nil.
func (a *Attachments) Manifests() (list []*chunk.Manifest) {
	if a == nil {
		return nil
	}
	for i := range a.Program {
		list = append(list, &a.Program[i].Content)
	}
	list = append(list, a.Shared, a.Input, a.PlainShared, a.PlainInput)
	return slices.DeleteFunc(list, func(m *chunk.Manifest) bool { return m == nil })
}

// SameAttachments reports whether two attachments have the same values, apart from plain twins.
// Both can be nil.
func SameAttachments(a, b *Attachments) bool {
	return a == b || bytes.Equal(a.withoutPlain().append(nil), b.withoutPlain().append(nil))
}

// Inherit returns the attachments, completed with the program and the shared bundle of a job,
// deployment or parent, as far as the kind of work can have these. a and from can be nil.
func (a *Attachments) Inherit(from *Attachments, kind *kinds.Kind) *Attachments {
	if from == nil || !kind.Has(kinds.Bundles) { // the kind can have no files
		return a
	}
	var merged Attachments
	if a != nil {
		merged = *a
	}
	if len(merged.Program) == 0 && kind.Has(kinds.Executables) {
		merged.Program = from.Program
	}
	if merged.Shared == nil {
		merged.Shared, merged.PlainShared = from.Shared, from.PlainShared
	}
	if merged.isEmpty() {
		return nil
	}
	return &merged
}

// AttachedOrNil returns the attachments in the options. o can be nil.
func (o *TaskOptions) AttachedOrNil() *Attachments {
	if o == nil {
		return nil
	}
	return o.Attached
}

// AttachmentsIn returns the attachments of a submission, together with the program and the shared
// bundle that it inherits from its open job. job can be nil, but c.Options cannot.
func (c *Submit) AttachmentsIn(job *Job) *Attachments {
	if job == nil {
		return c.Options.Attached
	}
	return c.Options.Attached.Inherit(job.Attached, c.Options.WorkKind())
}

// ProgramAllowed checks that a submission has a program if its kind needs one. job is its open job,
// or nil.
func (c *Submit) ProgramAllowed(job *Job) Result {
	if c.Options == nil || c.Options.Work == "" { // a cell or a handler
		return Result{Code: OK}
	}
	kind := c.Options.WorkKind()
	missing := kind.Needs &^ c.AttachmentsIn(job).Parts()
	if missing&kinds.Executables != 0 {
		return Refuse(Invalid, "a task of the kind %s needs a compiled program, or a job that has one", kind.Name)
	}
	return Result{Code: OK}
}

// AreArguments reports whether the attachments are the large arguments of a message: a cell with an
// input bundle and nothing else. a can be nil.
func (a *Attachments) AreArguments(kind *kinds.Kind, level uint64) bool {
	return level >= since.LargeMessages && kind.Name == kinds.Cell && len(a.Manifests()) == 1 && a.Input != nil
}

// HasMethodArguments reports whether a submission calls a method with attached arguments.
func (c *Submit) HasMethodArguments(level uint64) bool {
	if level < since.Methods || c.Namespace == "" || c.Options.WorkKind().Name != kinds.Program {
		return false
	}
	attached := c.Options.AttachedOrNil()
	return attached != nil && attached.Input != nil
}

// HoldsAttachments reports whether a task has attachments that it has not released, so that the farm must keep
// their chunks.
func (t *Task) HoldsAttachments() bool {
	return t.Options.AttachedOrNil() != nil && !t.Options.Released
}

// LacksAttachments reports whether a task has released its attachments, so that it cannot run
// again.
func (t *Task) LacksAttachments() bool { return t.Options != nil && t.Options.Released }

// size returns the bytes of all values. a can be nil.
func (a *Attachments) size() (size uint64) {
	for _, m := range a.Manifests() {
		size += m.Size
	}
	return size
}

// StoredBytes returns the size of the job's body, and of the attachments that it still holds.
func (j *Job) StoredBytes() uint64 {
	if j.Released {
		return uint64(len(j.Body))
	}
	return uint64(len(j.Body)) + j.Attached.size()
}

// StoredBytes returns the size of the task's body, outcomes, result and files. Tasks can share the
// chunks of the last two.
func (t *Task) StoredBytes() uint64 {
	size := t.RetainedBytes(len(t.Body) + len(t.Outcome))
	for i := range t.Earlier {
		size += uint64(len(t.Earlier[i].Outcome))
	}
	if t.HoldsAttachments() {
		size += t.Options.Attached.size()
	}
	if m := t.OutputFiles(); m != nil {
		size += m.Size
	}
	return size
}

// OutputFiles returns the bundle of the files that a task has created, or nil.
func (t *Task) OutputFiles() *chunk.Manifest {
	if t.Options == nil {
		return nil
	}
	return t.Options.Files
}

// A bundle with attributes can have a plain twin, which has the same files without their
// attributes, and shares most chunks with it. Clients up to release 0.11 have sent twins for
// workers of release 0.3. No worker reads them, but logs and records have them.

// errPlainBundles is the error for a plain twin below the level PlainBundles.
var errPlainBundles = errors.New("files for workers of several releases need feature level 5: upgrade all nodes")

// The numbers of manifests that a bundle can have. The first two are encoded like a bool.
const (
	noBundle = iota
	singleBundle
	twinBundles
)

// hasPlain reports whether a bundle has a plain twin. a can be nil.
func (a *Attachments) hasPlain() bool {
	return a != nil && (a.PlainShared != nil || a.PlainInput != nil)
}

// withoutPlain returns the attachments without their plain twins. a can be nil.
func (a *Attachments) withoutPlain() *Attachments {
	if !a.hasPlain() {
		return a
	}
	return &Attachments{Program: a.Program, Shared: a.Shared, Input: a.Input}
}

// PlainAllowed checks the plain twins. a can be nil.
func (a *Attachments) PlainAllowed(level uint64) Result {
	if !a.hasPlain() {
		return Result{Code: OK}
	}
	lacksShared := a.PlainShared != nil && a.Shared == nil
	lacksInput := a.PlainInput != nil && a.Input == nil
	switch {
	case level < since.PlainBundles:
		return Refuse(Invalid, "%v", errPlainBundles)
	case lacksShared || lacksInput:
		return Refuse(Invalid, "a plain twin needs its bundle")
	}
	return Result{Code: OK}
}

// appendBundle encodes a bundle and its twin, which can both be nil.
func appendBundle(b []byte, bundle, plain *chunk.Manifest) []byte {
	switch {
	case bundle == nil:
		return append(b, noBundle)
	case plain == nil:
		return bundle.AppendTo(append(b, singleBundle))
	}
	b = append(b, twinBundles)
	b = bundle.AppendTo(b)
	return plain.AppendTo(b)
}

// readBundle is the opposite of appendBundle.
func readBundle(r *wire.Reader) (bundle, plain *chunk.Manifest) {
	if skipPrefix(r, twinBundles) {
		bundle = new(chunk.ReadManifest(r))
		return bundle, new(chunk.ReadManifest(r))
	}
	if r.Bool() { // noBundle and singleBundle read as false and true
		bundle = new(chunk.ReadManifest(r))
	}
	return bundle, nil
}
