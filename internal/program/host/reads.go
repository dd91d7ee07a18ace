package host

import (
	"crypto/sha256"

	"farm/internal/base/wire/frame"
	"farm/internal/program/protocol"
	"farm/internal/value/codec"
)

// A read is a call of a method that must not change a field. To check that, the process encodes the
// fields afterwards, and compares them with their stored units. But that alone would accuse
// innocent methods. If a new version widens Balance from int32 to int64, the field differs from its
// unit as soon as it is decoded, and only the next ordinary call stores the new form. So the first
// read after the decoding records the hashes of such converted fields, and the comparison accepts
// them too.

// unitHash identifies the names and the data of a unit.
type unitHash struct {
	names string
	data  [sha256.Size]byte
}

// noConversions is the value of state.converted after a call has stored all fields. Nothing writes
// to it.
var noConversions = map[string]unitHash{}

func hashOf(u codec.Unit) unitHash {
	return unitHash{names: string(frame.AppendStrings(nil, u.Names)), data: sha256.Sum256(u.Data)}
}

// prepareComparison records the converted fields before a read, and forgets them before a call.
func (s *state) prepareComparison(isRead bool) error {
	if !isRead {
		s.converted = nil
		return nil
	}
	if s.converted != nil { // an earlier read or a store has set it
		return nil
	}
	s.gauge.BeforeStoring()
	units, err := s.Codec.Encode(s.possiblyChangedRoots())
	if err != nil {
		return explainField(s.Pointer.Type().Elem(), err)
	}
	s.converted = map[string]unitHash{}
	for _, u := range units {
		if !s.hasUnit(u) {
			s.converted[u.Names[0]] = hashOf(u)
		}
	}
	return nil
}

// isAsLoaded reports whether a unit is the stored one, or its conversion.
func (s *state) isAsLoaded(u codec.Unit) bool {
	if hash, isConverted := s.converted[u.Names[0]]; isConverted {
		return hash == hashOf(u)
	}
	return s.hasUnit(u)
}

// reportChanges sends the names of the fields that a read has changed, and reports whether there
// are any.
func (s *state) reportChanges() bool {
	names := s.alteredFields()
	if len(names) > 0 {
		worker.sendSoon(protocol.FrameStore, protocol.Change{Unit: names}.Append)
	}
	return len(names) > 0
}

// switchCaches gives the receiver the caches of its reads, or those of its ordinary calls. A cache
// is a field with the tag `farm:"-"`, which farm does not store.
//
// The reads of a large object run on the fields of its calls, but must answer like the reads of a
// small object, which decode each version. So the two sides never see each other's caches, and each
// change drops the caches of the reads. The calls keep theirs, as they would on a value in one
// process.
func (s *state) switchCaches(isRead bool) {
	if isRead == s.servesReads {
		return
	}
	taken := s.TakeCaches()
	s.otherCaches.Restore()
	s.otherCaches = taken
	s.servesReads = isRead
}
