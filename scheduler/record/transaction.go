package record

import (
	"slices"
	"sort"
	"strings"

	"farm/internal/base/wire"
	"farm/internal/work/kinds"
	"farm/scheduler/since"
)

// A transaction is a task that imports namespaces besides its own. Its [Sharing] lists them, and
// the [Access] in its report has the versions that it has read and the changes that it wants to
// commit. State.importsAllowed and its neighbours have the rules.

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
	InAdvance bool      // it was assigned while an earlier one of its series ran
}

func (x *Sharing) append(b []byte) []byte {
	b = wire.AppendUint(b, uint64(len(x.Imports)))
	for _, im := range x.Imports {
		b = wire.AppendBool(wire.AppendBool(wire.AppendString(b, im.Name), im.Written), im.Absent)
	}
	b = wire.AppendString(wire.AppendBool(wire.AppendUint(b, uint64(x.Conflicts)), x.Blocked), x.RerunBy)
	// The later fields are optional, from level 3 on. Each is written if it or one behind it is
	// set.
	if x.Granted || x.Condition != (Condition{}) || len(x.Barred) > 0 || x.InAdvance {
		b = x.Condition.append(wire.AppendBool(b, x.Granted))
	}
	if len(x.Barred) > 0 || x.InAdvance {
		b = AppendStrings(b, x.Barred)
	}
	if x.InAdvance {
		b = wire.AppendBool(b, true)
	}
	return b
}

func readSharing(r *wire.Reader) *Sharing {
	x := &Sharing{}
	for range r.Count() {
		x.Imports = append(x.Imports, Import{r.String(), r.Bool(), r.Bool()})
	}
	x.Conflicts, x.Blocked, x.RerunBy = uint32(r.Uint()), r.Bool(), r.String()
	if len(r.Rest()) > 0 {
		x.Granted, x.Condition = r.Bool(), readCondition(r)
	}
	if len(r.Rest()) > 0 {
		x.Barred = ReadStrings(r)
	}
	if len(r.Rest()) > 0 {
		x.InAdvance = r.Bool()
	}
	return x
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
func (t *Task) FindImport(name string) (int, bool) {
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
	add := func(name string, written bool) {
		switch i, found := t.FindImport(name); {
		case name == t.Namespace: // the own namespace is no import
		case !found:
			t.Sharing().Imports = slices.Insert(t.Sharing().Imports, i, Import{Name: name, Written: written})
		case written:
			t.Sharing().Imports[i].Written = true
		}
	}
	for _, r := range a.Reads {
		add(r.Namespace, false)
	}
	for i := range a.Writes {
		add(a.Writes[i].Namespace, true)
	}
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
	for _, r := range a.Reads {
		b = wire.AppendInt(wire.AppendUint(wire.AppendString(b, r.Namespace), r.Version), r.Changed)
	}
	b = wire.AppendUint(b, uint64(len(a.Writes)))
	for i := range a.Writes {
		w := &a.Writes[i]
		b = w.Delta.appendParts(w.Delta.append(wire.AppendString(b, w.Namespace)))
	}
	if a.Drops() { // optional, so a mark comes first
		b = append(b, cmdDrops)
		for i := range a.Writes {
			b = wire.AppendBool(b, a.Writes[i].Drop)
		}
	}
	return b
}

// Drops reports whether the transaction removes a namespace.
func (a *Access) Drops() bool {
	return slices.ContainsFunc(a.Writes, func(w Write) bool { return w.Drop })
}

// OnlyDrops reports whether the write removes its namespace and begins no new one.
func (w *Write) OnlyDrops() bool { return w.Drop && w.Delta.Empty() }

// ReadAccess reads the result of [Access.AppendTo].
func ReadAccess(r *wire.Reader) *Access {
	a := &Access{}
	for range r.Count() {
		a.Reads = append(a.Reads, ContentVersion{r.String(), r.Uint(), r.Int()})
	}
	for range r.Count() {
		w := Write{Namespace: r.String(), Delta: readChange(r)}
		w.Delta.readParts(r)
		a.Writes = append(a.Writes, w)
	}
	if rest := r.Rest(); len(rest) > 0 && rest[0] == cmdDrops {
		r.Byte()
		for i := range a.Writes {
			a.Writes[i].Drop = r.Bool()
		}
	}
	return a
}

// decodeAccessed decodes an Access and the Complete to which it belongs.
func decodeAccessed(r *wire.Reader) (Command, error) {
	a, t := ReadAccess(r), r.Byte()
	c, err := readComplete(t, r)
	if err != nil {
		return nil, err
	}
	c.Access = a
	return c, r.Err()
}

// CommitTask returns the submission of a task that applies the writes if the reads are current.
func (a *Access) CommitTask(id string) *Submit {
	var t Task
	t.AddImports(a)
	return &Submit{ID: id, Kind: Commit, Body: a.AppendTo(nil), Options: t.Options}
}

// NewNames returns the namespaces of the access that a task does not use yet.
func (a *Access) NewNames(t *Task) (names []string) {
	add := func(name string) {
		// Uses would accept an empty name for a task without a namespace.
		if name == "" || !t.Uses(name) {
			names = append(names, name)
		}
	}
	for _, r := range a.Reads {
		add(r.Namespace)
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
	var t Task
	a := &Access{}
	for _, name := range namespaces {
		a.Writes = append(a.Writes, Write{Namespace: name})
	}
	t.AddImports(a)
	t.EnsureOptions().Within = ReservationLease
	return &Submit{ID: id, Kind: Commit, Options: t.Options}
}

// Reserves reports whether the task is a reservation whose Commit has not arrived.
func (t *Task) Reserves() bool {
	return t.Kind == Commit && len(t.Body) == 0 && t.Timing().Within > 0
}

// Granted reports whether the task is a reservation that holds its namespaces.
func (t *Task) Granted() bool {
	return t.Kind == Commit && t.IsTransaction() && t.Options.Sharing.Granted
}

// InAdvance reports whether a running transaction was assigned while an earlier one of its series
// ran. A series consists of transactions with the same namespaces, which one worker runs one after
// the other without waiting for their commits.
func (t *Task) InAdvance() bool {
	return t.IsTransaction() && t.Options.Sharing.InAdvance
}

// Predecessor returns the transaction before a running one in its series, or nil.
func (t *Task) Predecessor() *Task {
	series := t.Series()
	if i, _ := slices.BinarySearchFunc(series, t, CompareInNamespaceQueue); i > 0 {
		return series[i-1]
	}
	return nil
}

// Series returns the series of a running transaction. It is empty for tasks without places. A
// change of the namespace queues makes it invalid.
func (t *Task) Series() []*Task {
	if len(t.Places) == 0 || t.State != Running {
		return nil
	}
	queue := t.Places[0].Tasks // the running tasks at its front are the series
	return queue[:sort.Search(len(queue), func(i int) bool { return queue[i].State != Running })]
}

// SuitsSeries reports whether a task is a cell that has a place in all of its namespaces, and asks
// for no resources.
func (t *Task) SuitsSeries() bool {
	used := len(t.Options.Imports())
	if t.Namespace != "" {
		used++
	}
	return t.IsTransaction() && len(t.Places) == used && t.Kind == Run && t.Options.Work == "" && t.Requirements() == nil
}

// RunsSeries reports whether a worker understands series. A node supports the level of the farm,
// and a worker machine states its levels. Handlers read the committed state.
func (w *Worker) RunsSeries() bool {
	return !w.ServesHandlers() && (w.Node != "" || slices.Contains(w.Has, kinds.LevelCapability(since.TransactionSeries)))
}

// ContinuesSeries reports whether an attempt that was assigned in advance has its turn, and has
// begun from the current versions of its namespaces. base is the sum of the versions that its
// worker has assumed.
func (t *Task) ContinuesSeries(base uint64) bool {
	sum := uint64(0)
	for _, n := range t.Places {
		sum += n.Version
	}
	return t.BehindIn() == nil && sum == base
}
