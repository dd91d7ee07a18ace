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
	Loop
	Outside // the messages, timers and writes of a command whose group lacks the namespace
)

// Receipt records that a command has taken effect in a namespace.
type Receipt struct {
	Key       string
	Kind      Kind
	Order     uint64 // of its task or step, among all that the farm has accepted
	At, Until int64  // log times; Until is 0 unless the receipt expires
	Request   Request
	Result    Result
	HasRun    bool // false: only messages have arrived so far, or the loop runs on
	Sent      bool // it has submitted tasks, or acted outside the farm
	Received  bool // one of its messages has changed the namespace
	Rounds    Rounds

	position uint64
	version  uint64 // Ledger.versionBase plus the first version of the namespace that includes it
	// before has the landmarks of the ledger before this entry, to which a restore returns.
	before  landmarks
	touches []touch
	writers []uint64 // of a step or loop: for each name, its writer before the command, or 0 if any will do

	lasts       bool // no limit displaces it
	isEarly     bool // it has come in the middle of a replay
	isUnordered bool // its position among the entries is chance, so it writes no name
	isFirstCall bool // it calls the method that has created the variables

	// isOverdue means that an earlier start has submitted the command, which runs only now, during
	// a replay. It is not stored.
	isOverdue   bool
	storedBytes uint64 // of its record; 0 if it has none
}

// Request identifies the work of a command.
type Request struct {
	Digest   [16]byte
	Programs []uint64 // a hash of the executable for each architecture
}

// Equal reports whether two requests ask for the same work. Clients build a program for the workers
// that are present, so one common executable suffices, and the call of a deployed method has none.
// An empty digest means that the work is unknown.
func (q Request) Equal(o Request) bool {
	isCommon := func(program uint64) bool { return slices.Contains(o.Programs, program) }
	lacksProgram := len(q.Programs) == 0 || len(o.Programs) == 0
	isSameSource := q.Digest == o.Digest || q.Digest == Request{}.Digest
	return isSameSource && (lacksProgram || slices.ContainsFunc(q.Programs, isCommon))
}

// Result is the part of a task's result that its receipt keeps.
type Result struct {
	Outcome  []byte
	IsLarge  bool // Outcome is empty, because it would exceed MaxOutcome
	HadFiles bool
	Imports  bool // the task has read other namespaces
}

// Rounds describes a loop. The record of an unfinished loop has newer numbers.
type Rounds struct {
	Done           uint64
	Place, Members uint64 // the position of the namespace in the group, and the size of the group
	Agreed         bool   // a vote has ended it
	IsTorn         bool   // the namespace can have a part of the next round
}

// touch is the relation of an entry to one name.
type touch struct {
	index                   uint64 // in Ledger.names
	reads, defines, changes bool
	before                  nameState

	// Only for OtherWork.
	task string
	sum  uint64 // of the earlier content
}

// IsAdopted reports whether the work is older than the ledger, so that its changes are unknown.
func (r *Receipt) IsAdopted() bool { return r.version == 0 }

// touchOf returns the touch of a name, or nil.
func (r *Receipt) touchOf(index int) *touch {
	for i := range r.touches {
		if r.touches[i].index == uint64(index) {
			return &r.touches[i]
		}
	}
	return nil
}

func (r *Receipt) changesNames() bool {
	return slices.ContainsFunc(r.touches, func(t touch) bool { return t.changes })
}

// flags returns fields in the order of their bits in the record.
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

func (r *Receipt) record() []byte {
	const usualBytes = 96
	flags := r.flags()
	b := make([]byte, 0, usualBytes+len(r.Key)+len(r.Result.Outcome))
	b = wire.AppendString(append(b, format, byte(r.Kind)), r.Key)
	b = appendNumbers(b, packFlags(flags[:]...), r.position, r.version, r.Order)
	b = r.before.append(wire.AppendInt(wire.AppendInt(b, r.At), r.Until))
	b = appendList(append(b, r.Request.Digest[:]...), r.Request.Programs)
	b = appendList(wire.AppendBytes(b, r.Result.Outcome), r.writers)
	if r.Kind == Loop {
		b = appendNumbers(b, r.Rounds.Done, r.Rounds.Place, r.Rounds.Members)
	}
	b = wire.AppendUint(b, uint64(len(r.touches)))
	for i := range r.touches {
		t := &r.touches[i]
		b = t.before.append(appendNumbers(b, t.index, packFlags(&t.reads, &t.defines, &t.changes)))
		if r.Kind == OtherWork {
			b = wire.AppendUint(wire.AppendString(b, t.task), t.sum)
		}
	}
	return b
}

func decodeReceipt(b []byte) (*Receipt, error) {
	in := wire.NewReader(b)
	if in.Byte() != format {
		return nil, wire.ErrCorrupt
	}
	r := &Receipt{Kind: Kind(in.Byte()), Key: in.String(), storedBytes: uint64(len(b))}
	flags := r.flags()
	unpackFlags(in.Uint(), flags[:]...)
	r.position, r.version, r.Order, r.At, r.Until = in.Uint(), in.Uint(), in.Uint(), in.Int(), in.Int()
	r.before = readLandmarks(in)
	copy(r.Request.Digest[:], in.Fixed(len(r.Request.Digest)))
	r.Request.Programs, r.Result.Outcome, r.writers = readList(in), bytes.Clone(in.Bytes()), readList(in)
	if r.Kind == Loop {
		r.Rounds.Done, r.Rounds.Place, r.Rounds.Members = in.Uint(), in.Uint(), in.Uint()
	}
	for range in.Count() {
		t := touch{index: in.Uint()}
		unpackFlags(in.Uint(), &t.reads, &t.defines, &t.changes)
		t.before = readNameState(in)
		if r.Kind == OtherWork {
			t.task, t.sum = in.String(), in.Uint()
		}
		r.touches = append(r.touches, t)
	}
	return r, in.Done()
}

// mustReceipt panics if the record is damaged, because the node must not continue then.
func mustReceipt(b []byte) *Receipt {
	r, err := decodeReceipt(b)
	if err != nil {
		panic("scheduler: record of a receipt: " + err.Error())
	}
	return r
}
