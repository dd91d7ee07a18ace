package fsm

import (
	"crypto/sha256"
	"fmt"

	"github.com/hashicorp/raft"

	"farm/internal/base/wire"
	"farm/scheduler/record"
	"farm/scheduler/since"
)

// Besides the records of the scheduler, the state file has one meta record. It says how far in the
// log the state is, and has the hashes with which replicas notice that they diverge: two rolling
// hashes, of the entries and of the decisions about them, and the totals of all records.

// position describes how far in the log a state is.
type position struct {
	Applied uint64 // index of the last command or configuration applied
	Term    uint64 // term of that entry
	Level   uint64 // feature level of the state

	ChainIndex uint64            // index of the last command entry
	Chain      [sha256.Size]byte // rolling hash of all command entries
	Decisions  [sha256.Size]byte // rolling hash of the scheduler's decisions about them

	Configuration      raft.Configuration
	ConfigurationIndex uint64

	// The state is complete up to this index and term, as raft reported when it last took or
	// installed a snapshot. They can be greater than Applied and Term, because raft does not pass
	// every entry to the state machine. They can differ between replicas.
	CoverIndex, CoverTerm uint64
}

// completeUpTo returns the index and term up to which the state is complete.
func (p *position) completeUpTo() (index, term uint64) {
	if p.CoverIndex > p.Applied {
		return p.CoverIndex, p.CoverTerm
	}
	return p.Applied, p.Term
}

// addEntry adds an entry to the rolling hash of all command entries, and the scheduler's decisions
// about it to the rolling hash of all decisions.
func (p *position) addEntry(index uint64, data, decided []byte) {
	encodedIndex := wire.AppendUint(nil, index)
	p.Chain = chainHash(p.Chain, encodedIndex, data)
	p.Decisions = chainHash(p.Decisions, encodedIndex, decided)
	p.ChainIndex = index
}

// shortChainLevel is the feature level from which the rolling hash leaves out the bytes of chunks.
const shortChainLevel = since.StatedKinds

// chainedBytes returns the part of an entry that the rolling hash covers in a state of the given
// level. From shortChainLevel on, that is the entry without the bytes of uploaded chunks. The hash
// still depends on them, because the entry has the SHA-256 of each chunk and its own checksum. cmds
// must come from DecodeEntry of the same entry.
func chainedBytes(entry []byte, cmds []record.Command, level uint64) []byte {
	if level < shortChainLevel {
		return entry
	}
	var kept []byte // the parts of the entry before the chunks that were found so far
	for _, c := range cmds {
		if upload, ok := c.(*record.Upload); ok && len(upload.Bytes) > 0 {
			// The chunk shares the memory of the entry, so its address tells where it begins.
			start := 0
			for &entry[start] != &upload.Bytes[0] {
				start++
			}
			kept = append(kept, entry[:start]...)
			entry = entry[start+len(upload.Bytes):]
		}
	}
	if kept == nil {
		return entry
	}
	return append(kept, entry...)
}

// chainHash returns the value of a rolling hash after a further entry.
func chainHash(last [sha256.Size]byte, index, data []byte) (next [sha256.Size]byte) {
	h := sha256.New()
	h.Write(last[:])
	h.Write(index)
	h.Write(data)
	h.Sum(next[:0])
	return next
}

// appendDecisions appends an encoding of the scheduler's results and effects. If replicas diverge,
// it is the first thing that differs.
func appendDecisions(b []byte, results []record.Result, effects []record.Effect) []byte {
	for _, r := range results {
		b = wire.AppendUint(append(b, byte(r.Code)), r.Order)
	}
	for i := range effects {
		e := &effects[i]
		b = append(b, byte(e.Kind))
		if e.Task != nil {
			b = wire.AppendString(b, e.Task.ID)
		}
		b = wire.AppendString(b, e.Worker)
		b = wire.AppendUint(b, e.Incarnation)
		b = wire.AppendUint(b, uint64(e.Attempt))
		b = wire.AppendUint(b, e.Version)
	}
	return b
}

// Mark is a hash of the log and of the scheduler's decisions, up to one entry. Replicas compare
// marks to detect that they diverge.
type Mark struct {
	Index uint64
	Sum   [sha256.Size]byte
}

const (
	markEvery = 64 // log indexes; the first command entry at or after each multiple is marked
	marksKept = 64
)

// marks contains the newest marks, the oldest first.
type marks []Mark

// add marks the position if its entry is the first command entry at or after a multiple of
// markEvery. So the log alone determines which entries are marked. before is the index of the
// previous command entry.
func (ms *marks) add(p *position, before uint64) {
	if p.ChainIndex/markEvery == before/markEvery {
		return
	}
	if len(*ms) == marksKept {
		*ms = append((*ms)[:0], (*ms)[1:]...) // drops the oldest
	}
	*ms = append(*ms, Mark{Index: p.ChainIndex, Sum: chainHash(p.Chain, nil, p.Decisions[:])})
}

// meta is the record that describes the content of the file. Each commit writes it together with
// the changed records.
type meta struct {
	position
	totals
}

const metaVersion = 1

func (m *meta) encode() []byte {
	b := m.appendShared([]byte{metaVersion})
	b = wire.AppendUint(b, m.CoverIndex)
	return wire.AppendUint(b, m.CoverTerm)
}

func decodeMeta(b []byte) (*meta, error) {
	r := wire.NewReader(b)
	if v := r.Byte(); v > metaVersion {
		return nil, newerFormat("the state's meta record", uint64(v), metaVersion)
	}
	m := &meta{}
	m.readShared(r)
	m.CoverIndex, m.CoverTerm = r.Uint(), r.Uint()
	return m, r.Done()
}

// appendShared appends the fields that are equal on all replicas at the same index.
func (m *meta) appendShared(b []byte) []byte {
	b = wire.AppendUint(b, m.Applied)
	b = wire.AppendUint(b, m.Term)
	b = wire.AppendUint(b, m.Level)
	b = wire.AppendUint(b, m.ChainIndex)
	b = append(append(b, m.Chain[:]...), m.Decisions[:]...)
	b = wire.AppendUint(b, m.ConfigurationIndex)
	b = appendConfiguration(b, m.Configuration)
	b = wire.AppendUint(b, m.Count)
	b = wire.AppendUint(b, m.Bytes)
	for _, v := range m.Sum {
		b = wire.AppendUint(b, v)
	}
	return b
}

// readShared reads the fields that appendShared has written.
func (m *meta) readShared(r *wire.Reader) {
	m.Applied, m.Term, m.Level, m.ChainIndex = r.Uint(), r.Uint(), r.Uint(), r.Uint()
	for _, sum := range [...]*[sha256.Size]byte{&m.Chain, &m.Decisions} {
		for i := range sum {
			sum[i] = r.Byte()
		}
	}
	m.ConfigurationIndex = r.Uint()
	m.Configuration = readConfiguration(r)
	m.Count, m.Bytes = r.Uint(), r.Uint()
	for i := range m.Sum {
		m.Sum[i] = r.Uint()
	}
}

func appendConfiguration(b []byte, c raft.Configuration) []byte {
	b = wire.AppendUint(b, uint64(len(c.Servers)))
	for _, s := range c.Servers {
		b = wire.AppendUint(b, uint64(s.Suffrage))
		b = wire.AppendString(b, string(s.ID))
		b = wire.AppendString(b, string(s.Address))
	}
	return b
}

func readConfiguration(r *wire.Reader) (c raft.Configuration) {
	for range r.Count() {
		c.Servers = append(c.Servers, raft.Server{
			Suffrage: raft.ServerSuffrage(r.Uint()), ID: raft.ServerID(r.String()), Address: raft.ServerAddress(r.String())})
	}
	return c
}

// checkLevel returns an error if this build does not support the feature level of a state. It
// would compute a different state than the other replicas.
func checkLevel(level uint64) error {
	if level > record.NewestLevel {
		return fmt.Errorf("fsm: the farm has feature level %d, but this build supports only levels up to %d: %w", level, record.NewestLevel, ErrNewerFormat)
	}
	return nil
}
