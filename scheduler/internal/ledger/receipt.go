package ledger

import (
	"bytes"
	"slices"

	"farm/internal/base/wire"
)

// Kind is the kind of work for which an entry stands.
type Kind uint8

// The kinds of entries. Records have these numbers.
const (
	OtherWork Kind = iota // all changes without an ID between two receipts; it has no key
	Single                // a cell, a call or a set
	Step                  // a step in a group
	Loop                  // a step that the scheduler repeats
	Outside               // the messages, timers and writes of a command whose group lacks the namespace
)

// Receipt is an entry of a ledger. It records that a command of a script, such as a cell with a
// chosen ID, has taken effect in a namespace. If the script starts again, the receipt answers in
// place of the command. An entry of the kind OtherWork stands for work without an ID, and only
// records which names that work has changed.
type Receipt struct {
	Key      string // derived from the chosen ID; unique in the ledger
	Kind     Kind
	Order    uint64 // of its task or step, among all that the farm has accepted
	At       int64  // log time at which the command has taken effect
	Until    int64  // log time at which the receipt expires, or 0
	Request  Request
	Result   Result
	HasRun   bool   // false: only messages have arrived so far, or the loop runs on
	Sent     bool   // the command has submitted tasks, or acted outside the farm
	Received bool   // one of its messages has changed the namespace
	Rounds   Rounds // only for the kind Loop

	position uint64       // in the ledger
	version  uint64       // Ledger.versionBase plus the first version of the namespace that includes it
	before   landmarks    // of the ledger before this entry, to which a restore returns
	accesses []nameAccess // the variables and declarations that the command has used
	// writers exists for a step or loop. For each index in Ledger.names, it has the position of the
	// entry that had last changed that name before the command, or 0 if a replay need not repeat
	// it.
	writers []uint64

	lasts       bool // no limit displaces it
	isEarly     bool // it has run in the middle of a replay, before a step that the script had yet to skip
	isUnordered bool // its position among the entries is chance, so it is the writer of no name
	isFirstCall bool // it calls Ledger.firstMethod, which sets up the variables

	// isOverdue means that an earlier start of the script has submitted the command, which runs
	// only now, during a replay. It is not stored.
	isOverdue   bool
	storedBytes uint64 // of its record; 0 if it has none
}

// Request identifies the work of a command.
type Request struct {
	Digest   [16]byte // a hash of the code and the inputs; zero if the work is unknown
	Programs []uint64 // a hash of the executable for each architecture
}

// Equal reports whether two requests ask for the same work. If q has no digest, it matches any.
// Clients build a program for the workers that are present, so one common executable suffices. The
// call of a deployed method has no executable, and matches any.
func (q Request) Equal(other Request) bool {
	isCommon := func(program uint64) bool { return slices.Contains(other.Programs, program) }
	lacksProgram := len(q.Programs) == 0 || len(other.Programs) == 0
	isSameSource := q.Digest == other.Digest || q.Digest == Request{}.Digest
	return isSameSource && (lacksProgram || slices.ContainsFunc(q.Programs, isCommon))
}

// Result is the part of a task's result that its receipt keeps.
type Result struct {
	Outcome  []byte
	IsLarge  bool // Outcome is empty, because it would exceed MaxOutcome
	HadFiles bool
	Imports  bool // the task has read other namespaces
}

// Rounds describes the progress of a loop. While the loop is unfinished, its own record in package
// loops has newer numbers.
type Rounds struct {
	Done           uint64 // complete rounds
	Place, Members uint64 // the position of the namespace in the group, and the size of the group
	Agreed         bool   // a vote has ended it
	IsTorn         bool   // the namespace can have a part of the next round
}

// nameAccess records how the work of an entry has used one variable or declaration.
type nameAccess struct {
	index   uint64 // in Ledger.names
	reads   bool
	defines bool      // it has given the name a value that does not depend on the earlier one
	changes bool      // the content of the namespace has really changed
	before  nameState // to which a restore returns

	// These fields are set only in an entry of the kind OtherWork.
	task       string // ID of the first task that has changed the name
	earlierSum uint64 // hash of the content before that change
}

// replacesUnread reports whether the work has defined the name without reading it, so that its
// earlier value does not matter.
func (a *nameAccess) replacesUnread() bool { return a.defines && !a.reads }

// IsAdopted reports whether the receipt stems from Ledger.Adopt. Its work is older than the ledger,
// so its changes are unknown.
func (r *Receipt) IsAdopted() bool { return r.version == 0 }

// accessTo returns the access to the name with an index in Ledger.names, or nil.
func (r *Receipt) accessTo(index int) *nameAccess {
	for i := range r.accesses {
		if r.accesses[i].index == uint64(index) {
			return &r.accesses[i]
		}
	}
	return nil
}

func (r *Receipt) isStepOrLoop() bool { return r.Kind == Step || r.Kind == Loop }

func (r *Receipt) changesNames() bool {
	return slices.ContainsFunc(r.accesses, func(access nameAccess) bool { return access.changes })
}

// flags returns the boolean fields that are stored, in the order of their bits in the record.
func (r *Receipt) flags() [12]*bool {
	return [...]*bool{&r.HasRun, &r.Sent, &r.Received, &r.lasts, &r.isEarly, &r.isUnordered, &r.isFirstCall,
		&r.Result.IsLarge, &r.Result.HadFiles, &r.Result.Imports, &r.Rounds.Agreed, &r.Rounds.IsTorn}
}

func packFlags(flags ...*bool) (bits uint64) {
	for i, flag := range flags {
		if *flag {
			bits |= 1 << i
		}
	}
	return bits
}

func unpackFlags(bits uint64, flags ...*bool) {
	for i, flag := range flags {
		*flag = bits&(1<<i) != 0
	}
}

func appendNumbers(b []byte, numbers ...uint64) []byte {
	for _, n := range numbers {
		b = wire.AppendUint(b, n)
	}
	return b
}

func appendList(b []byte, numbers []uint64) []byte {
	return appendNumbers(wire.AppendUint(b, uint64(len(numbers))), numbers...)
}

func readList(in *wire.Reader) (numbers []uint64) {
	for range in.Count() {
		numbers = append(numbers, in.Uint())
	}
	return numbers
}

// encode returns the record of the entry.
func (r *Receipt) encode() []byte {
	const usualBytes = 96
	flags := r.flags()
	b := make([]byte, 0, usualBytes+len(r.Key)+len(r.Result.Outcome))
	b = wire.AppendString(append(b, format, byte(r.Kind)), r.Key)
	b = appendNumbers(b, packFlags(flags[:]...), r.position, r.version, r.Order)
	b = wire.AppendInt(wire.AppendInt(b, r.At), r.Until)
	b = r.before.append(b)
	b = append(b, r.Request.Digest[:]...)
	b = appendList(b, r.Request.Programs)
	b = wire.AppendBytes(b, r.Result.Outcome)
	b = appendList(b, r.writers)
	if r.Kind == Loop {
		b = appendNumbers(b, r.Rounds.Done, r.Rounds.Place, r.Rounds.Members)
	}
	b = wire.AppendUint(b, uint64(len(r.accesses)))
	for i := range r.accesses {
		access := &r.accesses[i]
		b = appendNumbers(b, access.index, packFlags(&access.reads, &access.defines, &access.changes))
		b = access.before.append(b)
		if r.Kind == OtherWork {
			b = wire.AppendUint(wire.AppendString(b, access.task), access.earlierSum)
		}
	}
	return b
}

func decodeReceipt(b []byte) (*Receipt, error) {
	in := wire.NewReader(b)
	if in.Byte() != format {
		return nil, wire.ErrCorrupt
	}
	receipt := &Receipt{Kind: Kind(in.Byte()), Key: in.String(), storedBytes: uint64(len(b))}
	flags := receipt.flags()
	unpackFlags(in.Uint(), flags[:]...)
	receipt.position, receipt.version, receipt.Order = in.Uint(), in.Uint(), in.Uint()
	receipt.At, receipt.Until = in.Int(), in.Int()
	receipt.before = readLandmarks(in)
	copy(receipt.Request.Digest[:], in.Fixed(len(receipt.Request.Digest)))
	receipt.Request.Programs = readList(in)
	receipt.Result.Outcome = bytes.Clone(in.Bytes())
	receipt.writers = readList(in)
	if receipt.Kind == Loop {
		receipt.Rounds.Done, receipt.Rounds.Place, receipt.Rounds.Members = in.Uint(), in.Uint(), in.Uint()
	}
	for range in.Count() {
		access := nameAccess{index: in.Uint()}
		unpackFlags(in.Uint(), &access.reads, &access.defines, &access.changes)
		access.before = readNameState(in)
		if receipt.Kind == OtherWork {
			access.task, access.earlierSum = in.String(), in.Uint()
		}
		receipt.accesses = append(receipt.accesses, access)
	}
	return receipt, in.Done()
}

// mustDecodeReceipt decodes a stored entry. It panics if the record is damaged, because the node
// must not continue then.
func mustDecodeReceipt(b []byte) *Receipt {
	receipt, err := decodeReceipt(b)
	if err != nil {
		panic("scheduler: record of a receipt: " + err.Error())
	}
	return receipt
}
