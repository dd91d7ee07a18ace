package record

import (
	"slices"
	"strings"

	"farm/internal/base/wire"
)

// A transaction is a task that imports namespaces besides its own. Its [Sharing] lists them, and
// the [Access] in its report has the versions that it has read and the changes that it wants to
// commit. If another task has changed one of these namespaces meanwhile, that is a conflict, and
// the transaction runs again. The file transaction.go of package scheduler has the rules.

// Limits of transactions.
const (
	MaxImports = 1_024 // namespaces that a task imports
	// MaxConflicts is the number of attempts with outdated reads after which a transaction also
	// queues in the namespaces that it only reads.
	MaxConflicts = 3
)

// Import is a namespace that a task uses besides its own.
type Import struct {
	Name    string
	Written bool
	Absent  bool // the namespace had no namespace queue when the task took its places
}

// Sharing describes how a task shares state with others. A submission sets only Imports.
type Sharing struct {
	Imports   []Import // sorted by name
	Conflicts uint32   // attempts since the last wait whose reads were outdated
	Blocked   bool     // the task waits until one of its namespaces changes
	RerunBy   string   // namespace that caused the newest rerun

	Condition Condition // the condition of the last wait
	Granted   bool      // the task is a reservation that holds its namespaces
	Barred    []string  // tokens whose workers must not get the task
	InAdvance bool      // assigned while an earlier task of its series ran (transaction_series.go)
}

func (s *Sharing) append(b []byte) []byte {
	b = wire.AppendUint(b, uint64(len(s.Imports)))
	for _, im := range s.Imports {
		b = wire.AppendString(b, im.Name)
		b = wire.AppendBool(b, im.Written)
		b = wire.AppendBool(b, im.Absent)
	}
	b = wire.AppendUint(b, uint64(s.Conflicts))
	b = wire.AppendBool(b, s.Blocked)
	b = wire.AppendString(b, s.RerunBy)
	// The later fields are optional, from level 3 on. Each is written if it or one behind it is
	// set.
	writesBarred := len(s.Barred) > 0 || s.InAdvance
	if s.Granted || s.Condition != (Condition{}) || writesBarred {
		b = s.Condition.append(wire.AppendBool(b, s.Granted))
	}
	if writesBarred {
		b = AppendStrings(b, s.Barred)
	}
	if s.InAdvance {
		b = wire.AppendBool(b, true)
	}
	return b
}

func readSharing(r *wire.Reader) *Sharing {
	s := &Sharing{}
	for range r.Count() {
		s.Imports = append(s.Imports, Import{Name: r.String(), Written: r.Bool(), Absent: r.Bool()})
	}
	s.Conflicts, s.Blocked, s.RerunBy = uint32(r.Uint()), r.Bool(), r.String()
	if hasMore(r) {
		s.Granted, s.Condition = r.Bool(), readCondition(r)
	}
	if hasMore(r) {
		s.Barred = ReadStrings(r)
	}
	if hasMore(r) {
		s.InAdvance = r.Bool()
	}
	return s
}

// Imports returns the imports in the options, which can be nil.
func (o *TaskOptions) Imports() []Import {
	if o == nil || o.Sharing == nil {
		return nil
	}
	return o.Sharing.Imports
}

// ImportNames returns the names of the imported namespaces. o can be nil.
func (o *TaskOptions) ImportNames() (names []string) {
	for _, im := range o.Imports() {
		names = append(names, im.Name)
	}
	return names
}

// IsTransaction reports whether the task imports namespaces.
func (t *Task) IsTransaction() bool { return len(t.Options.Imports()) > 0 }

// Namespaces returns the imports of a task and then its own namespace, if it has one.
func (t *Task) Namespaces() []string {
	if t.Namespace == "" {
		return t.Options.ImportNames()
	}
	return append(t.Options.ImportNames(), t.Namespace)
}

// Sharing returns the task's Sharing, and creates it if necessary.
func (t *Task) Sharing() *Sharing {
	if t.EnsureOptions().Sharing == nil {
		t.Options.Sharing = &Sharing{}
	}
	return t.Options.Sharing
}

// FindImport returns the index at which the imports have or would have a namespace, and whether
// they have it.
func (t *Task) FindImport(name string) (i int, found bool) {
	return slices.BinarySearchFunc(t.Options.Imports(), name, func(im Import, name string) int { return strings.Compare(im.Name, name) })
}

// Uses reports whether a namespace is the task's own or one of its imports.
func (t *Task) Uses(name string) bool {
	_, found := t.FindImport(name)
	return found || name == t.Namespace
}

// AddImports adds the namespaces of an attempt to the imports of a task that is in no namespace
// queue.
func (t *Task) AddImports(a *Access) {
	for _, read := range a.Reads {
		t.addImport(Import{Name: read.Namespace})
	}
	for i := range a.Writes {
		t.addImport(Import{Name: a.Writes[i].Namespace, Written: true})
	}
}

// addImport adds an import, or marks an existing one as written.
func (t *Task) addImport(im Import) {
	if im.Name == t.Namespace { // the task's own namespace is no import
		return
	}
	i, found := t.FindImport(im.Name)
	if !found {
		t.Sharing().Imports = slices.Insert(t.Sharing().Imports, i, im)
	} else if im.Written {
		t.Sharing().Imports[i].Written = true
	}
}

// hasManyConflicts reports whether the reads of the task were outdated MaxConflicts times since its
// last wait.
func (t *Task) hasManyConflicts() bool {
	return t.Options != nil && t.Options.Sharing != nil && t.Options.Sharing.Conflicts >= MaxConflicts
}

// Write is the change of one namespace in a transaction.
type Write struct {
	Namespace string
	Delta     Delta // without conditions
	// Drop removes the namespace first, so a Delta that is not empty begins a new one. It needs the
	// level RemovingCommits.
	Drop bool
}

// Access lists the reads and writes of a transaction. It needs the level Transactions.
type Access struct {
	Reads  []ContentVersion
	Writes []Write // sorted by namespace
}

// AppendTo appends the encoded access. That is also the Body of a Commit task.
func (a *Access) AppendTo(b []byte) []byte {
	b = wire.AppendUint(b, uint64(len(a.Reads)))
	for _, read := range a.Reads {
		b = wire.AppendString(b, read.Namespace)
		b = wire.AppendUint(b, read.Version)
		b = wire.AppendInt(b, read.Changed)
	}
	b = wire.AppendUint(b, uint64(len(a.Writes)))
	for i := range a.Writes {
		write := &a.Writes[i]
		b = wire.AppendString(b, write.Namespace)
		b = write.Delta.append(b)
		b = write.Delta.appendChunked(b)
	}
	if a.Drops() { // optional, so a prefix comes first
		b = append(b, cmdDrops)
		for i := range a.Writes {
			b = wire.AppendBool(b, a.Writes[i].Drop)
		}
	}
	return b
}

// Drops reports whether the transaction removes a namespace.
func (a *Access) Drops() bool {
	return slices.ContainsFunc(a.Writes, func(write Write) bool { return write.Drop })
}

// OnlyDrops reports whether the write removes its namespace and begins no new one.
func (w *Write) OnlyDrops() bool { return w.Drop && w.Delta.Empty() }

// ReadAccess reads the result of [Access.AppendTo].
func ReadAccess(r *wire.Reader) *Access {
	a := &Access{}
	for range r.Count() {
		a.Reads = append(a.Reads, ContentVersion{Namespace: r.String(), Version: r.Uint(), Changed: r.Int()})
	}
	for range r.Count() {
		write := Write{Namespace: r.String(), Delta: readDelta(r)}
		write.Delta.readChunked(r)
		a.Writes = append(a.Writes, write)
	}
	if skipPrefix(r, cmdDrops) {
		for i := range a.Writes {
			a.Writes[i].Drop = r.Bool()
		}
	}
	return a
}

// decodeAccessed decodes an Access and the Complete to which it belongs.
func decodeAccessed(r *wire.Reader) (Command, error) {
	a, cmdType := ReadAccess(r), r.Byte()
	c, err := readComplete(cmdType, r)
	if err != nil {
		return nil, err
	}
	c.Access = a
	return c, r.Err()
}

// CommitTask returns the submission of a task that applies the writes if the reads are current.
func (a *Access) CommitTask(id string) *Submit {
	var task Task // only builds the options
	task.AddImports(a)
	return &Submit{ID: id, Kind: Commit, Body: a.AppendTo(nil), Options: task.Options}
}

// NewNames returns the namespaces of the access that a task does not use yet.
func (a *Access) NewNames(task *Task) (names []string) {
	add := func(name string) {
		// Uses would accept an empty name for a task without a namespace.
		if name == "" || !task.Uses(name) {
			names = append(names, name)
		}
	}
	for _, read := range a.Reads {
		add(read.Namespace)
	}
	for i := range a.Writes {
		add(a.Writes[i].Namespace)
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// ReservationLease is the time for which a reservation lasts without a renewal, in nanoseconds.
const ReservationLease = 10 * Second

// Reserve returns the submission of a reservation: a Commit without a Body, which holds its
// namespaces until its client sends that Body.
func Reserve(id string, namespaces []string) *Submit {
	var task Task // only builds the options
	a := &Access{}
	for _, name := range namespaces {
		a.Writes = append(a.Writes, Write{Namespace: name})
	}
	task.AddImports(a)
	task.EnsureOptions().Within = ReservationLease
	return &Submit{ID: id, Kind: Commit, Options: task.Options}
}

// IsOpenReservation reports whether the task is a reservation whose Commit has not arrived.
func (t *Task) IsOpenReservation() bool {
	return t.Kind == Commit && len(t.Body) == 0 && t.Timing().Within > 0
}

// Granted reports whether the task is a reservation that holds its namespaces.
func (t *Task) Granted() bool {
	return t.Kind == Commit && t.IsTransaction() && t.Options.Sharing.Granted
}
