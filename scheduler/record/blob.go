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

// AttachedVersion is the format byte before the attachments in the record of a job.
const AttachedVersion = 34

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

// ReadAttachments decodes attachments. It returns nil if there are none.
func ReadAttachments(r *wire.Reader) *Attachments {
	a := &Attachments{}
	for range r.Count() {
		a.Program = append(a.Program, Executable{r.String(), chunk.ReadManifest(r)})
	}
	a.Shared, a.PlainShared = readBundle(r)
	a.Input, a.PlainInput = readBundle(r)
	if a.Parts() == 0 {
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

// SameAttachments reports whether two attachments have the same values, apart from plain twins.
// Both can be nil.
func SameAttachments(a, b *Attachments) bool {
	return a == b || bytes.Equal(a.withoutPlain().append(nil), b.withoutPlain().append(nil))
}

// Inherit returns the attachments, completed with the program and the shared bundle of a job,
// deployment or parent, as far as the kind of work can have these. a and from can be nil.
func (a *Attachments) Inherit(from *Attachments, k *kinds.Kind) *Attachments {
	if from == nil || !k.Has(kinds.Bundles) { // the kind can have no files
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
	if x.Parts() == 0 {
		return nil
	}
	return &x
}

// AttachedOrNil returns the attachments in the options. o can be nil.
func (o *TaskOptions) AttachedOrNil() *Attachments {
	if o == nil {
		return nil
	}
	return o.Attached
}

// AttachmentsIn returns the attachments of a submission, together with the program and the shared
// bundle that it inherits from j, its open job. j can be nil, but c.Options cannot.
func (c *Submit) AttachmentsIn(j *Job) *Attachments {
	if j == nil {
		return c.Options.Attached
	}
	return c.Options.Attached.Inherit(j.Attached, c.Options.WorkKind())
}

// ProgramAllowed checks that a submission has a program if its kind needs one. j is its open job,
// or nil.
func (c *Submit) ProgramAllowed(j *Job) Result {
	if c.Options == nil || c.Options.Work == "" { // a cell or a handler
		return Result{Code: OK}
	}
	// The result of &^ is not 0 if the kind needs executables and the attachments have none.
	if k := c.Options.WorkKind(); k.Needs&kinds.Executables&^c.AttachmentsIn(j).Parts() != 0 {
		return Refuse(Invalid, "a task of the kind %s needs a compiled program, or a job that has one", k.Name)
	}
	return Result{Code: OK}
}

// Options returns options with the kind of the job's tasks.
func (c *OpenJob) Options() *TaskOptions { return &TaskOptions{Work: c.Work} }

// AreArguments reports whether the attachments are the large arguments of a message: a cell with an
// input bundle and nothing else. k is the kind of the task. a can be nil.
func (a *Attachments) AreArguments(k *kinds.Kind, level uint64) bool {
	return level >= since.LargeMessages && k.Name == kinds.Cell && len(a.Manifests()) == 1 && a.Input != nil
}

// HasMethodArguments reports whether a submission calls a method with attached arguments.
func (c *Submit) HasMethodArguments(level uint64) bool {
	a := c.Options.AttachedOrNil()
	return level >= since.Methods && c.Namespace != "" && c.Options.WorkKind().Name == kinds.Program && a != nil && a.Input != nil
}

// Holds reports whether a task has attachments that it has not released, so that the farm must keep
// their chunks.
func (t *Task) Holds() bool { return t.Options.AttachedOrNil() != nil && !t.Options.Released }

// LacksAttachments reports whether a task has released its attachments, so that it cannot run
// again.
func (t *Task) LacksAttachments() bool { return t.Options != nil && t.Options.Released }

// size returns the bytes of all values. a can be nil.
func (a *Attachments) size() (bytes uint64) {
	for _, m := range a.Manifests() {
		bytes += m.Size
	}
	return bytes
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
	bytes := t.RetainedBytes(len(t.Body) + len(t.Outcome))
	for i := range t.Earlier {
		bytes += uint64(len(t.Earlier[i].Outcome))
	}
	if t.Holds() {
		bytes += t.Options.Attached.size()
	}
	if m := t.OutputFiles(); m != nil {
		bytes += m.Size
	}
	return bytes
}

// OutputFiles returns the bundle of the files that a task has created, or nil.
func (t *Task) OutputFiles() *chunk.Manifest {
	if t.Options == nil {
		return nil
	}
	return t.Options.Files
}

// decodeJobWork decodes the kind and the attachments of a job, and the OpenJob to which they
// belong.
func decodeJobWork(r *wire.Reader) (Command, error) {
	work, attached, t := r.String(), ReadAttachments(r), r.Byte()
	if work == "" && attached == nil || t != cmdOpenJob && t != cmdOpenOrdered {
		return nil, wire.ErrCorrupt
	}
	c := readPlain(t, r).(*OpenJob)
	c.Work, c.Attached = work, attached
	return c, r.Err()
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
	return plain.AppendTo(bundle.AppendTo(append(b, twinBundles)))
}

// readBundle is the opposite of appendBundle.
func readBundle(r *wire.Reader) (bundle, plain *chunk.Manifest) {
	if rest := r.Rest(); len(rest) > 0 && rest[0] == twinBundles {
		r.Byte()
		bundle = new(chunk.ReadManifest(r))
		return bundle, new(chunk.ReadManifest(r))
	}
	if r.Bool() { // noBundle and singleBundle read as false and true
		bundle = new(chunk.ReadManifest(r))
	}
	return bundle, nil
}
