package ledger

import (
	"encoding/binary"
	"slices"
	"strconv"

	"farm/internal/base/wire"
)

// This file has the Ledger with its limits and its records. The rules that use it are in record.go
// (a command runs), replay.go (a script asks for the command again) and restore.go (the namespace
// returns to an earlier version).

// Limits of a ledger. An entry is either lasting or passing. A lasting one stays for as long as its
// effect. Passing entries are displaced, the oldest first, when there are too many.
const (
	// MaxLasting and MaxLastingBytes limit the lasting receipts.
	MaxLasting      = 250_000
	MaxLastingBytes = 64 << 20
	// MaxPassing and MaxPassingBytes limit the passing entries.
	MaxPassing      = 125_000
	MaxPassingBytes = 32 << 20
	// MaxOutcome is the size of the greatest value and output that a receipt keeps.
	MaxOutcome = 4 << 10
	// MaxNames limits the variables and declarations that a ledger tracks, including removed ones.
	MaxNames = 100_000

	// A setup is a task that defines names, and a set is a task that sets a variable. Their
	// receipts last only while the lasting receipts fill less than 1/setupShare or 1/setShare of
	// their limits, so that room remains for steps.
	setupShare = 2
	setShare   = 8

	displacedAtOnce = 256 // entries that one Trim removes, because each call costs a scan
)

// Ledger has the receipts of one namespace, and tracks which of them have changed each name. The
// entries are only on disk. The fields below are in memory too.
type Ledger struct {
	store     *Store
	namespace string
	number    uint64 // unique among all ledgers that the store has had
	prefix    string // of the keys of its entries; it contains the number
	next      uint64 // position of the next entry
	// versionBase plus the version of the namespace gives the versions in the ledger. So these keep
	// rising in a fork, whose own versions begin again.
	versionBase uint64
	landmarks

	// The next three fields follow a replay, in which a script starts again and skips its commands.

	cursor uint64 // position of the receipt whose command has last run or been skipped
	// orderAtSkip is the newest Receipt.Order at the last skip. Work up to that Order was submitted
	// before the skip.
	orderAtSkip uint64
	// detour has the receipts that the present replay has passed over to run or skip later ones. If
	// the replay returns to one of these receipts, then all commands since the beginning of the
	// detour have come too early, and not only the first one.
	detour span

	names             []trackedName
	indexOf           map[string]int // index in names, by trackedName.ident
	hasUntrackedNames bool           // work without an ID has added names to the namespace, but not to names

	lasting, passing amount         // of the entries of each sort
	oldestPassing    uint64         // no passing entry has a lower position
	displacedOrder   uint64         // the greatest Receipt.Order among the displaced entries
	recentVersions   []versionStart // those to which a restore can return
	hasRetired       bool           // a restore has taken receipts away, which a later one can bring back

	// In a fork or an import, the receipts below the position copiedBelow stem from a namespace
	// with another name, whose tasks and steps can still have their IDs. hasSkippedCopy means that
	// a script has asked for one of these receipts.
	copiedBelow    uint64
	hasSkippedCopy bool

	firstMethod string // the first method with a receipt; its calls count as setting up the variables
	// Lacks is the [Author] of a single task that was skipped although its effect in this namespace
	// is gone, or empty.
	Lacks string

	memoryBytes uint64 // its part of Store.Memory
	dirty       bool   // it is in Store.dirty
}

// landmarks are positions in a ledger. Each is 0 if there is no such entry.
type landmarks struct {
	newest    uint64 // the newest receipt
	otherWork uint64 // the entry for work without an ID, if no receipt follows it
	lastStep  uint64 // the newest step or loop that has changed an existing name
	lastLoop  uint64 // the newest loop
}

func (m landmarks) append(b []byte) []byte {
	return appendNumbers(b, m.newest, m.otherWork, m.lastStep, m.lastLoop)
}

func readLandmarks(in *wire.Reader) landmarks {
	return landmarks{newest: in.Uint(), otherWork: in.Uint(), lastStep: in.Uint(), lastLoop: in.Uint()}
}

// amount is the number and the stored size of some entries.
type amount struct{ count, bytes uint64 }

func (a amount) isBelow(count, bytes uint64) bool { return a.count < count && a.bytes < bytes }

// trackedName is a variable or a declaration of the namespace. Most of its numbers are positions of
// entries, among which 0 stands for none, or for the time before the ledger.
type trackedName struct {
	ident string // as in the source, such as "x" or "T.Step"
	nameState
	knownFrom uint64 // the entry with which the ledger has begun to track the name

	replayedWriter uint64 // the writer that the name would have if the skipped commands had run
	earlyReceipt   uint64 // a receipt that has used the name before its turn in the present replay
	acceptedUpTo   uint64 // the user has accepted the present value for the receipts up to this one

	lastUse    uint64   // the last entry that has used the present definition
	uses       []uint64 // indexes of the names in that definition, such as the variables of a function
	superseded []span   // for each earlier definition, the entries up to its last use
}

// nameState has the fields of a trackedName that a restore takes back.
type nameState struct {
	writer  uint64 // the last entry that has changed the name
	definer uint64 // the last entry that has given it a value which does not depend on the earlier value
	// conflictingWriter is the last entry that has changed the value without an ID, or before its
	// turn in a replay. Earlier receipts then no longer describe the value.
	conflictingWriter uint64
	version           uint64 // of its last change, including Ledger.versionBase
}

func (s nameState) append(b []byte) []byte {
	return appendNumbers(b, s.writer, s.definer, s.conflictingWriter, s.version)
}

func readNameState(in *wire.Reader) nameState {
	return nameState{writer: in.Uint(), definer: in.Uint(), conflictingWriter: in.Uint(), version: in.Uint()}
}

// span is a range of positions. It excludes after, and includes upTo.
type span struct{ after, upTo uint64 }

func (s span) has(position uint64) bool { return s.after < position && position <= s.upTo }

// In the key of a record, one of these letters follows Ledger.prefix. Each comment names the rest
// of the key, and then the content.
const (
	entryPart   = 'e' // + position: the entry
	indexPart   = 'k' // + Receipt.Key: the position of the receipt
	retiredPart = 'r' // + version of a restore, position: a receipt that it has taken away
)

// numberedPrefix returns Ledger.prefix for the ledger with a number. It ends with a slash, like the
// prefix of a namespace's items, because a node scans such groups quickly.
func numberedPrefix(number uint64) string {
	return contentPrefix + strconv.FormatUint(number, 10) + "/"
}

// key returns the key of a record of the ledger. part is entryPart or retiredPart.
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
	position := readerAfterFormat(b).Uint()
	return l.entryAt(position)
}

// entryAt returns a copy of the entry at a position, or nil.
func (l *Ledger) entryAt(position uint64) *Receipt {
	if b := l.store.rec.Get(l.key(entryPart, position)); b != nil {
		return mustDecodeReceipt(b)
	}
	return nil
}

// scanEntries calls fn for the entries from a position on, until it returns false. fn must change
// no record.
func (l *Ledger) scanEntries(position uint64, fn func(*Receipt) bool) {
	if position < l.next {
		l.store.rec.Scan(l.key(entryPart), l.key(entryPart, position), func(_ string, b []byte) bool { return fn(mustDecodeReceipt(b)) })
	}
}

// amountOf returns the total in which an entry counts.
func (l *Ledger) amountOf(entry *Receipt) *amount {
	if entry.lasts {
		return &l.lasting
	}
	return &l.passing
}

// Put stores a changed entry, or one that Begin has prepared.
func (l *Ledger) Put(entry *Receipt) {
	encoded := entry.encode()
	total := l.amountOf(entry)
	if isNew := entry.storedBytes == 0; isNew {
		total.count++
		if entry.Kind != OtherWork {
			l.store.rec.Put(l.indexKey(entry.Key), wire.AppendUint([]byte{format}, entry.position))
		}
	}
	total.bytes += uint64(len(encoded)) - entry.storedBytes
	entry.storedBytes = uint64(len(encoded))
	l.store.rec.Put(l.key(entryPart, entry.position), encoded)
	l.markDirty()
}

// Remove removes a stored entry. The tracked names still record its changes.
func (l *Ledger) Remove(entry *Receipt) {
	total := l.amountOf(entry)
	total.count--
	total.bytes -= entry.storedBytes
	entry.storedBytes = 0
	l.store.rec.Delete(l.key(entryPart, entry.position))
	if entry.Kind != OtherWork {
		l.store.rec.Delete(l.indexKey(entry.Key))
	}
	if l.otherWork == entry.position {
		l.otherWork = 0
	}
	l.markDirty()
	l.store.deleteUnusedReach(entry, l.namespace)
}

// IsFull reports whether the ledger cannot take the receipt of another step or loop. It can be nil.
func (l *Ledger) IsFull() bool {
	return l != nil && (!l.lasting.isBelow(MaxLasting, MaxLastingBytes) || len(l.names) >= MaxNames)
}

// MayHaveDisplaced reports whether Trim may have removed the receipt of the task with an Order. The
// ledger can be nil.
func (l *Ledger) MayHaveDisplaced(order uint64) bool { return l != nil && order <= l.displacedOrder }

// Trim removes the oldest passing entries if there are too many, or if the farm lacks memory for
// them.
func (l *Ledger) Trim(lacksMemory bool) {
	isCrowded := !l.passing.isBelow(MaxPassing, MaxPassingBytes) || (lacksMemory && l.passing.count > displacedAtOnce)
	if !isCrowded {
		return
	}
	var oldest []*Receipt
	l.scanEntries(l.oldestPassing, func(entry *Receipt) bool {
		if !entry.lasts {
			oldest = append(oldest, entry)
		}
		return len(oldest) < displacedAtOnce
	})
	for _, entry := range oldest {
		l.Remove(entry)
		l.oldestPassing = entry.position + 1
		l.displacedOrder = max(l.displacedOrder, entry.Order)
	}
}

// Bytes returns the size of the entries. The ledger can be nil.
func (l *Ledger) Bytes() uint64 {
	if l == nil {
		return 0
	}
	return l.lasting.bytes + l.passing.bytes
}

// RecordMissingEffect sets Ledger.Lacks: the single task of an author was skipped although its effect in this
// namespace is gone.
func (l *Ledger) RecordMissingEffect(author string) {
	l.Lacks = author
	l.markDirty()
}

// The bytes that a ledger counts in the memory budget. Its entries count little, because they are
// on disk.
const (
	ledgerMemory = 700
	nameMemory   = 220
	entryMemory  = 32
)

// markDirty must follow each change of the ledger. It updates Store.Memory, and makes the next
// Store.Settle write the ledger.
func (l *Ledger) markDirty() {
	s := l.store
	size := ledgerMemory + uint64(len(l.names))*nameMemory + (l.lasting.count+l.passing.count)*entryMemory
	s.Memory += size - l.memoryBytes
	l.memoryBytes = size
	if !l.dirty {
		l.dirty = true
		s.dirty = append(s.dirty, l)
	}
}

// numericFields returns the fields that encode and decodeLedger treat alike, in their stored order.
func (l *Ledger) numericFields() []*uint64 {
	return []*uint64{&l.number, &l.next, &l.versionBase, &l.cursor, &l.orderAtSkip, &l.detour.after, &l.detour.upTo, &l.oldestPassing, &l.displacedOrder,
		&l.copiedBelow, &l.lasting.count, &l.lasting.bytes, &l.passing.count, &l.passing.bytes}
}

// encode returns the record of the ledger, which has everything but the entries.
func (l *Ledger) encode() []byte {
	b := l.landmarks.append(wire.AppendString([]byte{format}, l.namespace))
	for _, n := range l.numericFields() {
		b = wire.AppendUint(b, *n)
	}
	b = wire.AppendUint(b, packFlags(&l.hasUntrackedNames, &l.hasRetired, &l.hasSkippedCopy))
	b = wire.AppendString(wire.AppendString(b, l.firstMethod), l.Lacks)
	b = wire.AppendUint(b, uint64(len(l.recentVersions)))
	for _, v := range l.recentVersions {
		b = appendNumbers(b, v.version, v.position)
	}
	b = wire.AppendUint(b, uint64(len(l.names)))
	for i := range l.names {
		name := &l.names[i]
		b = appendList(name.nameState.append(wire.AppendString(b, name.ident)), name.uses)
		b = appendNumbers(b, name.knownFrom, name.replayedWriter, name.earlyReceipt, name.acceptedUpTo, name.lastUse, uint64(len(name.superseded)))
		for _, s := range name.superseded {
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
	for _, n := range l.numericFields() {
		*n = in.Uint()
	}
	l.prefix = numberedPrefix(l.number)
	unpackFlags(in.Uint(), &l.hasUntrackedNames, &l.hasRetired, &l.hasSkippedCopy)
	l.firstMethod, l.Lacks = in.String(), in.String()
	for range in.Count() {
		l.recentVersions = append(l.recentVersions, versionStart{version: in.Uint(), position: in.Uint()})
	}
	for i := range in.Count() {
		name := trackedName{ident: in.String(), nameState: readNameState(in), uses: readList(in)}
		name.knownFrom, name.replayedWriter, name.earlyReceipt, name.acceptedUpTo, name.lastUse = in.Uint(), in.Uint(), in.Uint(), in.Uint(), in.Uint()
		for range in.Count() {
			name.superseded = append(name.superseded, span{after: in.Uint(), upTo: in.Uint()})
		}
		l.names = append(l.names, name)
		l.indexOf[name.ident] = i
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

// keepNewest returns the last count elements of a list. It reuses the array of the list.
func keepNewest[T any](list []T, count int) []T {
	return slices.Delete(list, 0, max(len(list)-count, 0))
}
