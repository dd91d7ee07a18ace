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
	Shared  *chunk.Manifest // bundle that all inputs of a job can read
	Input   *chunk.Manifest // bundle of one input
	// PlainShared and PlainInput are the plain twins of these bundles, or nil. See blob.go.
	PlainShared, PlainInput *chunk.Manifest
}

// Executable is a program for one architecture.
type Executable struct {
	Arch    string
	Content chunk.Manifest
}

// AttachedVersion is the mark before the format of a job's record that has attachments.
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

// ReadAttachments returns nil if there are none.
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

// Parts returns the parts of a task that the attachments provide. a can be nil.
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

func SameAttachments(a, b *Attachments) bool {
	return a == b || bytes.Equal(a.withoutPlain().append(nil), b.withoutPlain().append(nil))
}

// Inherit returns the attachments with the program and the shared bundle of others, as far as they
// lack these and their kind of work can have them. a and from can be nil.
func (a *Attachments) Inherit(from *Attachments, k *kinds.Kind) *Attachments {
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

// AttachmentsIn is State.AttachmentsOf for a submission with options. j is its open job, or nil.
func (c *Submit) AttachmentsIn(j *Job) *Attachments {
	if j == nil {
		return c.Options.Attached
	}
	return c.Options.Attached.Inherit(j.Attached, c.Options.WorkKind())
}

// ProgramAllowed checks that a submission has a program if its kind needs one. j is its open job,
// or nil.
func (c *Submit) ProgramAllowed(j *Job) Result {
	if c.Options == nil || c.Options.Work == "" {
		return Result{Code: OK}
	}
	if k := c.Options.WorkKind(); k.Needs&kinds.Executables&^c.AttachmentsIn(j).Parts() != 0 {
		return Refuse(Invalid, "a task of the kind %s needs a compiled program, or a job that has one", k.Name)
	}
	return Result{Code: OK}
}

// Options returns options with the kind of the job's tasks.
func (c *OpenJob) Options() *TaskOptions { return &TaskOptions{Work: c.Work} }

// AreArguments reports whether the attachments of work of a kind are the arguments of a message. a
// can be nil.
func (a *Attachments) AreArguments(k *kinds.Kind, level uint64) bool {
	return level >= since.LargeMessages && k.Name == kinds.Cell && len(a.Manifests()) == 1 && a.Input != nil
}

// HasMethodArguments reports whether a submission calls a method with attached arguments.
func (c *Submit) HasMethodArguments(level uint64) bool {
	a := c.Options.AttachedOrNil()
	return level >= since.Methods && c.Namespace != "" && c.Options.WorkKind().Name == kinds.Program && a != nil && a.Input != nil
}

// Holds reports whether a task holds attachments.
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

// ---- output files ----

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

// ErrPlainBundles is the error for a plain twin below the level PlainBundles.
var errPlainBundles = errors.New("files for workers of several releases need feature level 5: upgrade all nodes")

// The numbers of manifests that a bundle can have. The first two are encoded like a bool.
const (
	noBundle = iota
	singleBundle
	twinBundles
)

// HasPlain reports whether a bundle has a plain twin. a can be nil.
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
	if r.Bool() {
		bundle = new(chunk.ReadManifest(r))
	}
	return bundle, nil
}

// The result of a task that is too large for its outcome is stored in chunks, like a large
// variable. The task refers to them from its end until it expires, is removed or is retried.
// The limits of retention count the size of the result.

// MaxResultBytes is the greatest size of a task's result.
const MaxResultBytes = 256 << 20

// appendLargeResult appends the manifest of a large result before the Complete to which it
// belongs.
func appendLargeResult(b []byte, m *chunk.Manifest) []byte {
	if m == nil {
		return b
	}
	return m.AppendTo(append(b, cmdLargeResult))
}

// decodeLargeResult decodes a manifest and the Complete to which it belongs.
func decodeLargeResult(r *wire.Reader) (Command, error) {
	m, t := chunk.ReadManifest(r), r.Byte()
	if t == cmdLargeResult || t == CmdCounted || t == cmdParts || t == cmdConditioned {
		return nil, wire.ErrCorrupt
	}
	c, err := DecodeCommandOfType(r, t)
	if err != nil {
		return nil, err
	}
	x, ok := c.(*Complete)
	if !ok {
		return nil, wire.ErrCorrupt
	}
	x.LargeResult = &m
	return x, nil
}

// RetainedBytes returns the size that a finished task has for the limits of retention.
// record is the size of its record.
func (t *Task) RetainedBytes(record int) uint64 {
	n := uint64(record) + t.Separate.Bytes() + t.History.Bytes()
	if t.LargeResult != nil {
		n += t.LargeResult.Size
	}
	return n
}

// Limits of large values. A change with more than MaxChangeBytes must have values in chunks,
// which are uploaded before it.
const (
	MaxValueBytes  = 514 << 20 // bytes of one value: the largest variable with the header of its item
	MaxDeltaBytes  = 1 << 30   // bytes that one task puts, including values in chunks
	MaxImportBytes = 1 << 30   // the same for a patch, which can import a whole namespace
	MaxPastBytes   = 256 << 20 // bytes of previous values in chunks that the undo records of a namespace keep
	// UploadLease is the time for which a chunk without references is kept after its last
	// upload, in nanoseconds of log time.
	UploadLease = 600 * Second
)

const (
	// MaxTransactionBytes is MaxDeltaBytes for all changes of a transaction.
	MaxTransactionBytes = 256 << 20
	// EarlyValueBytes replaces MaxValueBytes and MaxDeltaBytes below the level LargeVariables.
	EarlyValueBytes = 256 << 20
	// EarlyVariableBytes is the size of the largest variable that a worker without that level
	// decodes.
	EarlyVariableBytes = 64 << 20
)

func maxValueAt(level uint64) uint64 {
	if level < since.LargeVariables {
		return EarlyValueBytes
	}
	return MaxValueBytes
}

// From the level ChunkFiles on, the bytes of a large chunk are in a file on each node, and the
// state has only its size. References and leases are the same as for other chunks. Step never reads
// such a file, because a node can lack it.
//
//	pf/<hash>   the size of a chunk in a file; it replaces the record p/<hash>
//	pf          the low-water mark
//
// The nodes store the file before the leader proposes its Upload. The upload has an upload index,
// and the state refuses upload indexes below the low-water mark. So a node knows when a file that
// it has stored can no longer become part of the state.
const (
	ChunkFilePrefix = "pf/"
	LowWaterMarkKey = "pf"
)

// FenceUploads raises the low-water mark: from now on, the state refuses chunks in files whose
// Upload.UploadIndex is less than Below. It needs the level ChunkFiles.
type FenceUploads struct{ Below uint64 }

// AppendTo implements Command.
func (c *FenceUploads) AppendTo(b []byte) []byte {
	return wire.AppendUint(append(b, cmdFenceUploads), c.Below)
}

func (c *Upload) InFile() bool { return c.FileBytes > 0 }

// Size returns the bytes of the chunk.
func (c *Upload) Size() uint64 {
	if c.InFile() {
		return c.FileBytes
	}
	return uint64(len(c.Bytes))
}

func (c *Upload) appendFile(b []byte) []byte {
	b = wire.AppendString(append(b, cmdUploadFile), c.Owner)
	b = append(b, c.Hash[:]...)
	return wire.AppendUint(wire.AppendUint(b, c.FileBytes), c.UploadIndex)
}

func readUploadFile(r *wire.Reader) *Upload {
	return &Upload{Owner: r.String(), Hash: chunk.Hash(r.Fixed(chunk.HashBytes)), FileBytes: r.Uint(), UploadIndex: r.Uint()}
}

// EndUploads removes all chunks without references. It needs the level EndedUploads.
type EndUploads struct{}

// AppendTo implements Command.
func (*EndUploads) AppendTo(b []byte) []byte { return append(b, cmdEndUploads) }

// Limits of programs, attached files and output files. The limits of finished tasks do not count
// them, and the farm never removes them early to make space.
const (
	MaxFileBytes     = 64 << 30       // bytes of all values, each counted once
	MaxAttachedBytes = 1<<30 + 32<<20 // bytes of one value: an executable, or a bundle with its index
	// MaxLargeBundle replaces MaxAttachedBytes from the level LargeFiles on, for the bundles of
	// tasks and jobs.
	MaxLargeBundle = 16<<30 + 32<<20

	// A program or shared bundle that nothing needs any longer becomes a spare, so that a client
	// need not send it again. Beyond these limits the oldest spares are removed.
	MaxSpares     = 256
	MaxSpareBytes = 2 << 30
	SpareTime     = 24 * 3600 * Second
)

// MaxDefaultFileBytes is the space for default files on large disks.
const MaxDefaultFileBytes = MaxFileBytes / 2

// HasDefaultFiles reports whether the files of a report are kept only by default.
func (c *Complete) HasDefaultFiles(level uint64) bool {
	return c.DefaultSpace != 0 && level >= since.DefaultFiles
}

// CheckpointAccess names a checkpoint, and the attempt that saves or loads it. The fields up to
// BaseVersion must match as in a Complete.
type CheckpointAccess struct {
	Task        string
	Attempt     uint32
	Worker      string
	Incarnation uint64
	Epoch       uint64
	BaseVersion uint64
	Input       uint32 // index of the input in the task
	Basis       []byte // empty, or a hash of what the attempt has received besides its body and its own namespace
}

// SaveCheckpoint replaces a checkpoint. It needs the level Checkpoints. The code is Stale if the
// attempt is not the current one, and Conflict while earlier tasks of its namespace have not ended.
type SaveCheckpoint struct {
	CheckpointAccess
	// Number orders the commands of an attempt. If the attempt has saved the checkpoint with this
	// number or a higher one, the code is Duplicate.
	Number uint64
	Data   []byte
	// Files is the bundle that a program saves with Data, or nil. It needs the level
	// CheckpointFiles. The code is Missing if the state lacks one of its chunks.
	Files *chunk.Manifest
}

// AppendTo implements Command.
func (c *SaveCheckpoint) AppendTo(b []byte) []byte {
	t := byte(cmdSaveCheckpoint)
	if c.Files != nil {
		t = cmdSaveWithFiles
	}
	b = wire.AppendUint(wire.AppendString(append(b, t), c.Task), uint64(c.Attempt))
	b = wire.AppendUint(wire.AppendString(b, c.Worker), c.Incarnation)
	b = wire.AppendUint(wire.AppendUint(b, c.Epoch), c.BaseVersion)
	b = wire.AppendBytes(wire.AppendUint(b, uint64(c.Input)), c.Basis)
	b = wire.AppendBytes(wire.AppendUint(b, c.Number), c.Data)
	if c.Files != nil {
		b = c.Files.AppendTo(b)
	}
	return b
}

func readSaveCheckpoint(r *wire.Reader, t byte) *SaveCheckpoint {
	a := CheckpointAccess{r.String(), uint32(r.Uint()), r.String(), r.Uint(), r.Uint(), r.Uint(), uint32(r.Uint()), r.Bytes()}
	c := &SaveCheckpoint{CheckpointAccess: a, Number: r.Uint(), Data: r.Bytes()}
	if t == cmdSaveWithFiles {
		c.Files = new(chunk.ReadManifest(r))
	}
	return c
}
