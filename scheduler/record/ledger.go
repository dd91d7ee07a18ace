package record

import (
	"encoding/binary"
	"slices"
	"strings"

	"farm/internal/base/wire"
	"farm/internal/chunk"
	"farm/internal/work/group"
	"farm/scheduler/internal/ledger"
)

// A user can choose the ID of a task or step. Such work leaves a receipt in the ledger of its
// namespace, which is the list of its receipts. So a script that starts again can skip that work,
// even after the task has expired. Package scheduler/internal/receipts has these rules. The types
// here are the facts that tasks, steps and commands carry for them.

// LedgerFacts has the rare facts about a task that concern receipts.
type LedgerFacts struct {
	Naming
	Author  string // only in a subtask outside a step, see ledger.Author
	Escaped bool   // its work has had an effect outside all namespaces
	Revival
}

// Naming tells how the ID of a client's task relates to receipts. The zero value suits all cells
// and calls. A "set" is a task that sets one variable without running code.
type Naming struct {
	NoReceipt bool   // its ID is only an idempotency key
	Variable  string // the variable of a set
	SetID     string // the ID that the user has given a set; the ID of its task is derived from it
}

// Revival describes a finished task that stands for a receipt, because the original task has
// expired.
type Revival struct {
	RanAt       int64 // log time at which the original has succeeded; 0 in all other tasks
	LacksResult bool  // its value and output were too large for the receipt
	LacksFiles  bool
}

// LedgerFacts returns a copy of the task's facts.
func (t *Task) LedgerFacts() LedgerFacts {
	if t.Options == nil || t.Options.Remarks.Get().ledger == nil {
		return LedgerFacts{}
	}
	return *t.Options.Remarks.ledger
}

// Revival returns the zero value unless the task stands for a receipt.
func (t *Task) Revival() Revival { return t.LedgerFacts().Revival }

func (f *LedgerFacts) append(b []byte) []byte {
	b = f.Naming.append(b)
	b = wire.AppendString(b, f.Author)
	b = wire.AppendBool(b, f.Escaped)
	b = wire.AppendInt(b, f.RanAt)
	b = wire.AppendBool(b, f.LacksResult)
	return wire.AppendBool(b, f.LacksFiles)
}

func readLedgerFacts(r *wire.Reader) *LedgerFacts {
	f := &LedgerFacts{Naming: readNaming(r), Author: r.String(), Escaped: r.Bool()}
	f.Revival = Revival{RanAt: r.Int(), LacksResult: r.Bool(), LacksFiles: r.Bool()}
	return f
}

func (n *Naming) append(b []byte) []byte {
	b = wire.AppendBool(b, n.NoReceipt)
	b = wire.AppendString(b, n.Variable)
	return wire.AppendString(b, n.SetID)
}

func readNaming(r *wire.Reader) Naming {
	return Naming{NoReceipt: r.Bool(), Variable: r.String(), SetID: r.String()}
}

// StepTrace has the facts about a named step that concern its receipts.
type StepTrace struct {
	HasSent bool // its tasks have submitted subtasks
	Escaped bool // it has had an effect that no namespace shows, such as a mail
	// RevivesOnly means that the present resumption runs only some messages again: those that have
	// failed because the step's part in their namespace had not succeeded.
	RevivesOnly bool
	IsRestored  bool // the record was made from receipts, so the undo logs of its namespaces lack it
}

// Append appends the encoded facts.
func (t *StepTrace) Append(b []byte) []byte {
	b = wire.AppendBool(b, t.HasSent)
	b = wire.AppendBool(b, t.Escaped)
	b = wire.AppendBool(b, t.RevivesOnly)
	return wire.AppendBool(b, t.IsRestored)
}

// IsChosen reports whether a user has chosen the ID of a task or step.
func IsChosen(id string) bool { return !group.IsGenerated(id) && !group.IsGeneratedStep(id) }

// ResultOf returns the part of a task's result that its receipt keeps.
func ResultOf(task *Task) ledger.Result {
	r := ledger.Result{HadFiles: task.OutputFiles() != nil, Imports: len(task.Options.Imports()) > 0}
	r.IsLarge = task.LargeResult != nil || len(task.Outcome) > ledger.MaxOutcome
	if !r.IsLarge {
		r.Outcome = task.Outcome
	}
	return r
}

// NameIn returns the name of a variable or declaration in the key of an item, or "".
func NameIn(key string) (name string, isDeclaration bool) {
	name, isDeclaration = strings.CutPrefix(key, declarationPrefix)
	if isDeclaration {
		return name, true
	}
	name, isVariable := strings.CutPrefix(key, VariablePrefix)
	if !isVariable {
		return "", false
	}
	return name, false
}

// ContentSum identifies the stored value of an item. It is 0 for an item that does not exist.
type ContentSum uint64

// SumOf returns the sum of an item, which can be nil.
func SumOf(it *Item) ContentSum {
	if it == nil {
		return 0
	}
	if it.Manifest != nil {
		return SumOfBytes(it.Manifest.AppendTo(nil))
	}
	return SumOfBytes(it.Value)
}

// SumOfBytes returns the sum of a value, which is never 0.
func SumOfBytes(b []byte) ContentSum {
	hash := chunk.HashOf(b)
	return ContentSum(binary.BigEndian.Uint64(hash[:]) | 1) // 0 is reserved for a missing item
}

// Anew is advice for a user whose script has started again, and was refused because of the receipts
// of its earlier run. It lists what the user must do so that the script can begin anew.
type Anew struct {
	Stop   []string // loops to stop, because they run in the namespaces
	Remove []string // namespaces to remove
	// KeepsID means that the refused command has had an effect that no removal of namespaces takes
	// back. A loop must then be removed too, and a step needs a new ID.
	KeepsID bool
	// NeedsNewIDs means that any command of the script may have had such an effect, or that other
	// namespaces can have the script's IDs.
	NeedsNewIDs bool
	Missing     []string // members in which the part of a plain step must still run, if the user goes on instead
}

// CancelsTimers reports whether the removal of the namespaces must cancel timers that others have
// set there.
func (a *Anew) CancelsTimers(timersIn func(namespace string) []*Task) bool {
	isSetByOthers := func(timer *Task) bool { return !timer.IsOwnMessage() }
	return slices.ContainsFunc(a.Remove, func(name string) bool { return slices.ContainsFunc(timersIn(name), isSetByOthers) })
}

// ReceiptsItem is the key under which the delta of an import has the receipts of its export, and
// MaxReceiptsBytes is their greatest size.
//
// Receipts can be much larger than a log entry, so the import names their chunks, as those of one
// more item. That item never enters the namespace. The chunks must be short enough to be in the
// log, because a node can lack the files of longer ones. The value has a chunk.Salt, which
// DecodeReceipts strips, because the import keeps none of these chunks.
const (
	ReceiptsItem     = "h/receipts"
	MaxReceiptsBytes = ledger.MaxCopyBytes
)

// CheckReceipts checks the value of the item ReceiptsItem.
func CheckReceipts(exported []byte) Result {
	_, r := DecodeReceipts(exported)
	return r
}

// DecodeReceipts decodes the value of the item ReceiptsItem.
func DecodeReceipts(exported []byte) (*ledger.Copy, Result) {
	c, err := ledger.DecodeCopy(chunk.Unsalt(exported))
	if err != nil {
		return nil, Refuse(Invalid, "the receipts in the export are damaged, or come from a newer farm")
	}
	return c, Result{Code: OK}
}

// AdoptWork migrates a farm to receipts. It lets all new work leave receipts, and "adopts" a
// portion of the existing tasks and loops with chosen IDs, which means that it gives them receipts.
// The leader proposes it from the level NamespaceReceipts on, until all are adopted.
//
// Until then, two older mechanisms serve instead: [LoopMarker], and a retention class for the tasks
// that have prepared a loop. Both go afterwards. Nobody knows which variables and declarations an
// earlier task has changed. So its receipt counts all names that its namespace has now.
type AdoptWork struct{}

// AppendTo implements Command.
func (c *AdoptWork) AppendTo(b []byte) []byte { return append(b, cmdAdoptWork) }

// AdoptionPhase is the part of the records that an adoption is reading.
type AdoptionPhase uint8

// The phases of an adoption, in their order. Records have these numbers.
const (
	unadopted AdoptionPhase = iota
	AdoptingTasks
	AdoptingLoops
	AdoptingChanges
	RemovingMarks
	Adopted
)

// Adoption is the progress of [AdoptWork].
type Adoption struct {
	Phase AdoptionPhase
	Next  string // key of the next record of that phase
}

// HasBegun reports whether new work leaves receipts.
func (a *Adoption) HasBegun() bool { return a.Phase != unadopted }

// KeepsMarks reports whether the loop markers, which receipts replace, still apply.
func (a *Adoption) KeepsMarks() bool { return a.Phase < RemovingMarks }

// Load decodes the record of the adoption.
func (a *Adoption) Load(b []byte) error {
	r := wire.NewReader(b)
	if format := r.Byte(); format != RecordVersion {
		return &VersionError{What: "record of the adoption", Got: format, Want: RecordVersion}
	}
	*a = Adoption{Phase: AdoptionPhase(r.Byte()), Next: r.String()}
	return r.Done()
}
