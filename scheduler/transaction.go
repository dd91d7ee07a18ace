package scheduler

import (
	"slices"
	"strings"

	"farm/internal/base/wire"
)

// A transaction is a task that imports namespaces. It has a place in the line of its own namespace
// and of each one that it writes, and it starts when it is first in all of them (task_line.go). For the
// placement it is a private task: its worker gets a copy of each namespace and keeps none.
// Further transactions with the same namespaces can follow it there (transaction_series.go).
//
// A transaction has no place in a namespace that it only reads. Its report names the versions that
// it has read, and it runs again if one of them is no longer current (transaction_access.go). After
// MaxConflicts it takes a place in those namespaces too, so that the next attempt commits.
//
// The submission can omit imports, or wrongly claim that the task only reads one. The report of the
// first attempt then corrects it.

// Limits of transactions.
const (
	MaxImports   = 1_024 // namespaces that a task imports
	MaxConflicts = 3     // attempts with outdated reads before a transaction also queues for these
)

// Import is a namespace that a task uses besides its own.
type Import struct {
	Name    string
	Written bool
	absent  bool // the namespace had no line when the task took its places
}

// Sharing describes how a task shares state with others. A submission sets only Imports.
type Sharing struct {
	Imports   []Import // sorted by name
	Conflicts uint32   // attempts since the last wait whose reads were outdated
	Blocked   bool     // the task waits until one of its namespaces changes, see transaction_blocked.go
	RerunBy   string   // namespace that caused the newest rerun

	condition Condition // of the last wait, see transaction_condition.go
	granted   bool      // see transaction_reservation.go
	barred    []string  // tokens whose workers must not get the task, see worker_machine.go
	inAdvance bool      // see transaction_series.go
}

func (x *Sharing) append(b []byte) []byte {
	b = wire.AppendUint(b, uint64(len(x.Imports)))
	for _, im := range x.Imports {
		b = wire.AppendBool(wire.AppendBool(wire.AppendString(b, im.Name), im.Written), im.absent)
	}
	b = wire.AppendString(wire.AppendBool(wire.AppendUint(b, uint64(x.Conflicts)), x.Blocked), x.RerunBy)
	if x.granted || x.condition != (Condition{}) || len(x.barred) > 0 || x.inAdvance { // only from level 3
		b = x.condition.append(wire.AppendBool(b, x.granted))
	}
	if len(x.barred) > 0 || x.inAdvance {
		b = appendStrings(b, x.barred)
	}
	if x.inAdvance {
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
		x.granted, x.condition = r.Bool(), readCondition(r)
	}
	if len(r.Rest()) > 0 {
		x.barred = readStrings(r)
	}
	if len(r.Rest()) > 0 {
		x.inAdvance = r.Bool()
	}
	return x
}

// imports returns the imports in the options, which can be nil.
func (o *TaskOptions) imports() []Import {
	if o == nil || o.Sharing == nil {
		return nil
	}
	return o.Sharing.Imports
}

// ImportNames returns the names of the imported namespaces. o can be nil.
func (o *TaskOptions) ImportNames() (names []string) {
	for _, im := range o.imports() {
		names = append(names, im.Name)
	}
	return names
}

// IsTransaction reports whether the task imports namespaces.
func (t *TaskRecord) IsTransaction() bool { return len(t.Options.imports()) > 0 }

// Home returns the namespace with which the task is placed on a worker. It is empty for private
// tasks, for transactions, and while the task is blocked.
func (t *TaskRecord) Home() string {
	if t.IsTransaction() || t.Blocked() {
		return ""
	}
	return t.Namespace
}

// Namespaces returns the imports of a task and then its own namespace, if it has one.
func (t *TaskRecord) Namespaces() []string {
	if t.Namespace == "" {
		return t.Options.ImportNames()
	}
	return append(t.Options.ImportNames(), t.Namespace)
}

// sharing returns the task's Sharing, and creates it if necessary.
func (t *TaskRecord) sharing() *Sharing {
	if t.options().Sharing == nil {
		t.Options.Sharing = &Sharing{}
	}
	return t.Options.Sharing
}

func (t *TaskRecord) findImport(name string) (int, bool) {
	return slices.BinarySearchFunc(t.Options.imports(), name, func(im Import, name string) int { return strings.Compare(im.Name, name) })
}

// uses reports whether a namespace is the task's own or one of its imports.
func (t *TaskRecord) uses(name string) bool {
	_, found := t.findImport(name)
	return found || name == t.Namespace
}

// addImports adds the namespaces of an attempt to the imports of a task that is in no line.
func (t *TaskRecord) addImports(a *Access) {
	add := func(name string, written bool) {
		switch i, found := t.findImport(name); {
		case name == t.Namespace:
		case !found:
			t.sharing().Imports = slices.Insert(t.sharing().Imports, i, Import{Name: name, Written: written})
		case written:
			t.sharing().Imports[i].Written = true
		}
	}
	for _, r := range a.Reads {
		add(r.Namespace, false)
	}
	for i := range a.Writes {
		add(a.Writes[i].Namespace, true)
	}
}

// importsAllowed checks the imports of a submission.
func (s *State) importsAllowed(c *Submit) Result {
	list := c.Options.imports()
	switch {
	case len(list) > 0 && s.Level < Transactions:
		return noTransactions()
	case len(list) > MaxImports:
		return tooManyImports(len(list))
	case len(list) > 0 && c.Kind != Run && c.Kind != Commit, c.Kind == Commit && (len(list) == 0 || c.Namespace != ""):
		return refuse(Invalid, "the imports do not suit this kind of task")
	}
	for i, im := range list {
		switch {
		case !ValidName(im.Name):
			return refuse(Invalid, "the task imports %q, which is not a valid name of a namespace", im.Name)
		case im.Name == c.Namespace:
			return refuse(Invalid, "the task runs in namespace %s, so it cannot import it: use its variables without a prefix", im.Name)
		case i > 0 && list[i-1].Name >= im.Name:
			return refuse(Invalid, "the imports of the task are not sorted")
		case im.Written:
			if r := s.roomFor(im.Name); r.Code != OK {
				return r
			}
		}
	}
	return Result{Code: OK}
}

func noTransactions() Result {
	return refuse(Invalid, "transactions need feature level %d", Transactions)
}

func tooManyImports(n int) Result {
	return refuse(Limit, "the task uses %d namespaces, the limit is %d", n, MaxImports)
}

// foldOptions returns the options of the task that folds the results of t into a namespace. Both
// run the same program, so they have the same imports. A fold must have no backoff, during which
// later results would overtake it. It does no harm to repeat a fold, so it has only a raised loss limit.
func foldOptions(t *TaskRecord, namespace string) *TaskOptions {
	var o TaskOptions
	if t.IsTransaction() && !t.uses(namespace) {
		o.Sharing = &Sharing{Imports: slices.Clone(t.Options.imports())}
	}
	if t.toleratesLosses() {
		o.FailAfterLosses = t.Options.FailAfterLosses
	}
	if o.None() {
		return nil
	}
	return new(o)
}
