package ledger

import (
	"encoding/binary"
	"slices"
	"strconv"

	"farm/internal/base/wire"
)

// Limits of a ledger.
const (
	// MaxLasting and MaxLastingBytes limit the receipts that nothing displaces. Setups can take
	// half of that, and sets an eighth, so that steps always fit. A setup is a task that defines
	// names, and a set is one that sets a variable. Beyond their share, their receipts count as
	// passing ones, which a limit can displace.
	MaxLasting      = 250_000
	MaxLastingBytes = 64 << 20
	// MaxPassing and MaxPassingBytes limit all other receipts, of which the oldest go.
	MaxPassing      = 125_000
	MaxPassingBytes = 32 << 20
	// MaxOutcome is the size of the greatest value and output that a receipt keeps.
	MaxOutcome = 4 << 10
	// MaxNames limits the variables and declarations that a ledger follows, including removed ones.
	MaxNames = 100_000

	setupShare, setShare = 2, 8
	displacedAtOnce      = 256 // each displacement costs a scan
)

// Ledger has the receipts of one namespace. Its entries are on disk, and the rest is in memory too.
type Ledger struct {
	store     *Store
	namespace string
	number    uint64
	prefix    string // of the keys of its entries; it has the number
	next      uint64 // position of the next entry
	// versionBase plus the version of the namespace gives the versions in the ledger. They keep
	// rising in a fork.
	versionBase uint64
	landmarks
	cursor uint64 // position of the receipt whose command has last run or been skipped
	// skippedAt is the newest Receipt.Order at the last skip. Work up to it was submitted before
	// that part of the replay.
	skippedAt uint64
	// detour has the receipts that the present replay has passed over to run or skip later ones. If
	// the replay returns to one of these receipts, then all commands since the beginning of the
	// detour have come too early, and not only the first one.
	detour span

	names       []name
	indexOf     map[string]int
	hasUnlisted bool // other work has added names that the list lacks

	lasting, passing amount
	oldestPassing    uint64 // no passing entry has a lower position
	displaced        uint64 // the greatest Receipt.Order among the displaced ones
	recent           []versionStart
	hasRetired       bool // a restore has taken receipts away, which a later one can bring back

	// The receipts below the position copiedBelow stem from a namespace with another name, whose
	// tasks and steps can still have their IDs. hasSkippedCopy means that a script has asked for
	// one of them.
	copiedBelow    uint64
	hasSkippedCopy bool

	firstMethod string // the method that has created variables first
	// Lacks is the author of a single task that was skipped although its effect in this namespace
	// is gone.
	Lacks string

	counted uint64 // its bytes in Store.Memory
	dirty   bool
}

// landmarks are positions in a ledger. Each is 0 if there is no such entry.
type landmarks struct {
	newest   uint64 // the newest receipt
	others   uint64 // the entry for other work, if no receipt follows it
	lastStep uint64 // the newest step or loop that has replaced something
	lastLoop uint64
}

func (m landmarks) append(b []byte) []byte {
	return appendNumbers(b, m.newest, m.others, m.lastStep, m.lastLoop)
}

func readLandmarks(in *wire.Reader) landmarks {
	return landmarks{newest: in.Uint(), others: in.Uint(), lastStep: in.Uint(), lastLoop: in.Uint()}
}

type amount struct{ count, bytes uint64 }

func (a amount) isBelow(count, bytes uint64) bool { return a.count < count && a.bytes < bytes }

// name is a variable or a declaration. Its numbers are positions, and 0 stands for the time before
// the ledger.
type name struct {
	key string
	nameState
	first uint64 // the commands from this one on have met it

	replayed uint64 // the writer that it would have if the skipped commands had run
	early    uint64 // this later receipt has come before its turn in the present replay
	accepted uint64 // the user has accepted its value for the receipts up to this one

	lastUse    uint64   // of its present definition
	uses       []uint64 // indexes of the names in that definition, such as the variables of a function
	superseded []span   // the earlier definitions that commands have used
}

// nameState has the fields that a restore takes back.
type nameState struct {
	// writer is the last entry that has changed the name. definer is the last one that has given it
	// a value which does not depend on the earlier value.
	writer, definer uint64
	spoiler         uint64 // the last entry that has replaced it without an ID, or before its turn
	version         uint64 // of its last change
}

func (s nameState) append(b []byte) []byte {
	return appendNumbers(b, s.writer, s.definer, s.spoiler, s.version)
}

func readNameState(in *wire.Reader) nameState {
	return nameState{writer: in.Uint(), definer: in.Uint(), spoiler: in.Uint(), version: in.Uint()}
}

// span has the positions after a definition, up to its last use.
type span struct{ after, upTo uint64 }

func (s span) has(position uint64) bool { return s.after < position && position <= s.upTo }

// Parts of the keys of a ledger's records.
const (
	entryPart   = 'e' // + position: the entry
	indexPart   = 'k' // + key: the position
	retiredPart = 'r' // + version of a restore, position: a receipt that it has taken away
)

// numberedPrefix ends with a slash, like the prefix of a namespace's items, because a node scans
// such groups quickly.
func numberedPrefix(number uint64) string {
	return contentPrefix + strconv.FormatUint(number, 10) + "/"
}

func (l *Ledger) key(part byte, numbers ...uint64) string {
	var buffer [16]byte
	b := buffer[:0]
	for _, n := range numbers {
		b = binary.BigEndian.AppendUint64(b, n)
	}
	return l.prefix + string(part) + string(b)
}

func (l *Ledger) indexKey(key string) string { return l.prefix + string(indexPart) + key }

// Find returns a copy of the receipt with a key, or nil. The ledger can be nil.
func (l *Ledger) Find(key string) *Receipt {
	if l == nil {
		return nil
	}
	b := l.store.rec.Get(l.indexKey(key))
	if b == nil {
		return nil
	}
	return l.at(wire.NewReader(b[1:]).Uint())
}

// at returns a copy of the entry at a position, or nil.
func (l *Ledger) at(position uint64) *Receipt {
	if b := l.store.rec.Get(l.key(entryPart, position)); b != nil {
		return mustReceipt(b)
	}
	return nil
}

// entriesFrom calls fn for the entries from a position on, until it returns false. fn must change
// no record.
func (l *Ledger) entriesFrom(position uint64, fn func(*Receipt) bool) {
	if position < l.next {
		l.store.rec.Scan(l.key(entryPart), l.key(entryPart, position), func(_ string, b []byte) bool { return fn(mustReceipt(b)) })
	}
}

func (l *Ledger) amountOf(r *Receipt) *amount {
	if r.lasts {
		return &l.lasting
	}
	return &l.passing
}

// Put stores a changed entry, or one that Begin has prepared.
func (l *Ledger) Put(r *Receipt) {
	key, b, total := l.key(entryPart, r.position), r.record(), l.amountOf(r)
	// The entry has no record yet.
	if r.storedBytes == 0 {
		total.count++
		if r.Kind != OtherWork {
			l.store.rec.Put(l.indexKey(r.Key), wire.AppendUint([]byte{format}, r.position))
		}
	}
	total.bytes += uint64(len(b)) - r.storedBytes
	r.storedBytes = uint64(len(b))
	l.store.rec.Put(key, b)
	l.touch()
}

// Remove removes a stored entry. The names still record its changes.
func (l *Ledger) Remove(r *Receipt) {
	total := l.amountOf(r)
	total.count--
	total.bytes -= r.storedBytes
	r.storedBytes = 0
	l.store.rec.Delete(l.key(entryPart, r.position))
	if r.Kind != OtherWork {
		l.store.rec.Delete(l.indexKey(r.Key))
	}
	if l.others == r.position {
		l.others = 0
	}
	l.touch()
	l.store.tidyReachOf(r, l.namespace)
}

// IsFull reports whether the ledger cannot take the receipt of another step or loop. It can be nil.
func (l *Ledger) IsFull() bool {
	return l != nil && (!l.lasting.isBelow(MaxLasting, MaxLastingBytes) || len(l.names) >= MaxNames)
}

// MayHaveDisplaced reports whether a limit may have removed the receipt of a task. The ledger can
// be nil.
func (l *Ledger) MayHaveDisplaced(order uint64) bool { return l != nil && order <= l.displaced }

// Trim removes the oldest passing entries if there are too many, or if the farm lacks memory for
// them.
func (l *Ledger) Trim(lacksMemory bool) {
	isCrowded := !l.passing.isBelow(MaxPassing, MaxPassingBytes) || (lacksMemory && l.passing.count > displacedAtOnce)
	if !isCrowded {
		return
	}
	var oldest []*Receipt
	l.entriesFrom(l.oldestPassing, func(r *Receipt) bool {
		if !r.lasts {
			oldest = append(oldest, r)
		}
		return len(oldest) < displacedAtOnce
	})
	for _, r := range oldest {
		l.Remove(r)
		l.oldestPassing, l.displaced = r.position+1, max(l.displaced, r.Order)
	}
}

// Bytes returns the size of the entries. The ledger can be nil.
func (l *Ledger) Bytes() uint64 {
	if l == nil {
		return 0
	}
	return l.lasting.bytes + l.passing.bytes
}

// NoteLack sets Ledger.Lacks: the single task of an author was skipped although its effect in this
// namespace is gone.
func (l *Ledger) NoteLack(author string) {
	l.Lacks = author
	l.touch()
}

// The bytes that a ledger counts in the memory budget. Its entries count little, because they are
// on disk.
const ledgerMemory, nameMemory, entryMemory = 700, 220, 32

// touch follows each change of the ledger.
func (l *Ledger) touch() {
	s := l.store
	size := ledgerMemory + uint64(len(l.names))*nameMemory + (l.lasting.count+l.passing.count)*entryMemory
	s.Memory += size - l.counted
	l.counted = size
	if !l.dirty {
		l.dirty = true
		s.dirty = append(s.dirty, l)
	}
}

// numbers returns fields in the order of the record.
func (l *Ledger) numbers() []*uint64 {
	return []*uint64{&l.number, &l.next, &l.versionBase, &l.cursor, &l.skippedAt, &l.detour.after, &l.detour.upTo, &l.oldestPassing, &l.displaced,
		&l.copiedBelow, &l.lasting.count, &l.lasting.bytes, &l.passing.count, &l.passing.bytes}
}

func (l *Ledger) record() []byte {
	b := l.landmarks.append(wire.AppendString([]byte{format}, l.namespace))
	for _, n := range l.numbers() {
		b = wire.AppendUint(b, *n)
	}
	b = wire.AppendUint(b, packFlags(&l.hasUnlisted, &l.hasRetired, &l.hasSkippedCopy))
	b = wire.AppendString(wire.AppendString(b, l.firstMethod), l.Lacks)
	b = wire.AppendUint(b, uint64(len(l.recent)))
	for _, v := range l.recent {
		b = appendNumbers(b, v.version, v.position)
	}
	b = wire.AppendUint(b, uint64(len(l.names)))
	for i := range l.names {
		n := &l.names[i]
		b = appendList(n.nameState.append(wire.AppendString(b, n.key)), n.uses)
		b = appendNumbers(b, n.first, n.replayed, n.early, n.accepted, n.lastUse, uint64(len(n.superseded)))
		for _, s := range n.superseded {
			b = appendNumbers(b, s.after, s.upTo)
		}
	}
	return b
}

func decodeLedger(b []byte) (*Ledger, error) {
	in := wire.NewReader(b)
	if in.Byte() != format {
		return nil, wire.ErrCorrupt
	}
	l := &Ledger{namespace: in.String(), landmarks: readLandmarks(in), indexOf: map[string]int{}}
	for _, n := range l.numbers() {
		*n = in.Uint()
	}
	l.prefix = numberedPrefix(l.number)
	unpackFlags(in.Uint(), &l.hasUnlisted, &l.hasRetired, &l.hasSkippedCopy)
	l.firstMethod, l.Lacks = in.String(), in.String()
	for range in.Count() {
		l.recent = append(l.recent, versionStart{version: in.Uint(), position: in.Uint()})
	}
	for i := range in.Count() {
		n := name{key: in.String(), nameState: readNameState(in), uses: readList(in)}
		n.first, n.replayed, n.early, n.accepted, n.lastUse = in.Uint(), in.Uint(), in.Uint(), in.Uint(), in.Uint()
		for range in.Count() {
			n.superseded = append(n.superseded, span{after: in.Uint(), upTo: in.Uint()})
		}
		l.names, l.indexOf[n.key] = append(l.names, n), i
	}
	return l, in.Done()
}

func appendStrings(b []byte, list []string) []byte {
	b = wire.AppendUint(b, uint64(len(list)))
	for _, s := range list {
		b = wire.AppendString(b, s)
	}
	return b
}

func readStrings(in *wire.Reader) (list []string) {
	for range in.Count() {
		list = append(list, in.String())
	}
	return list
}

// keepNewest returns the last elements of a list.
func keepNewest[T any](list []T, count int) []T {
	return slices.Delete(list, 0, max(len(list)-count, 0))
}
