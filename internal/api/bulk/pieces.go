package bulk

import (
	"slices"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"

	"farm/internal/api"
)

// On the fast path of a loop, the leader and its workers exchange the calls of a superstep as
// bytes, cut into pieces (api.WavePiece). If the members send large values, most messages of a
// worker's stream are one piece and nothing else. Such a message is encoded as a short head and the
// data of the piece, so neither side needs a buffer of its own for the data. The encoding is valid
// for package proto too.

// minPieceBytes is the size from which a copy of the data costs more than a second buffer.
const minPieceBytes = 16 << 10

// Numbers of fields in internal/api/farm.proto.
const (
	instructionsNumber = 1
	pieceNumber        = 1260 // in Instruction and in FromWorker
	dataNumber         = 1
	restNumber         = 2
)

// The fields that lead from a message to its piece.
var (
	pathToWorker   = []protowire.Number{instructionsNumber, pieceNumber}
	pathFromWorker = []protowire.Number{pieceNumber}
)

// firstPiece returns the fields that lead to the pieces of a message, and the first piece. Both can
// be nil.
func firstPiece(m proto.Message) ([]protowire.Number, *api.WavePiece) {
	switch msg := m.(type) {
	case *api.ToWorker:
		if list := msg.GetInstructions(); len(list) > 0 {
			return pathToWorker, list[0].GetPiece()
		}
		return pathToWorker, nil
	case *api.FromWorker:
		if list := msg.GetPieces(); len(list) > 0 {
			return pathFromWorker, list[0]
		}
		return pathFromWorker, nil
	}
	return nil, nil
}

// MarshalPiece encodes a message that consists of one large piece. The encoding is head and then
// data, which is the memory of the piece. For any other message, both are nil.
func MarshalPiece(m proto.Message) (head, data []byte) {
	path, piece := firstPiece(m)
	if len(piece.GetData()) < minPieceBytes {
		return nil, nil
	}
	if piece.Rest > 0 {
		head = protowire.AppendTag(head, restNumber, protowire.VarintType)
		head = protowire.AppendVarint(head, piece.Rest)
	}
	head = appendLength(head, dataNumber, len(piece.Data))
	// Wrap the piece in each enclosing field, the innermost first.
	for _, number := range slices.Backward(path) {
		head = append(appendLength(nil, number, len(head)+len(piece.Data)), head...)
	}
	if hasMore := proto.Size(m) > len(head)+len(piece.Data); hasMore {
		return nil, nil
	}
	return head, piece.Data
}

func appendLength(b []byte, number protowire.Number, length int) []byte {
	b = protowire.AppendTag(b, number, protowire.BytesType)
	return protowire.AppendVarint(b, uint64(length))
}

// UnmarshalPiece is the opposite of MarshalPiece. It reports whether an encoding consists of one
// large piece, and if so decodes it into m. It decides that from a prefix and the size of
// the encoding. Only then does it call readAll, which must return all bytes. The decoded
// piece shares the memory of these bytes, so nobody may change or reuse them.
func UnmarshalPiece(prefix []byte, size int, readAll func() []byte, m proto.Message) bool {
	path, _ := firstPiece(m)
	if path == nil || size < minPieceBytes {
		return false
	}
	h := pieceHead{prefix: prefix, size: size}
	for _, number := range path {
		if !h.enter(number) {
			return false
		}
	}
	rest, _ := h.readField(restNumber, protowire.VarintType)
	if !h.enter(dataNumber) {
		return false
	}
	piece := &api.WavePiece{Data: readAll()[h.offset:], Rest: rest}
	proto.Reset(m)
	switch msg := m.(type) {
	case *api.ToWorker:
		msg.Instructions = []*api.Instruction{{Do: &api.Instruction_Piece{Piece: piece}}}
	case *api.FromWorker:
		msg.Pieces = []*api.WavePiece{piece}
	}
	return true
}

// pieceHead reads the fields in a prefix of an encoding.
type pieceHead struct {
	prefix []byte
	offset int // of the next field in prefix
	size   int // of the whole encoding
}

// readField reads the tag of a field, and its value or length. It reads nothing if another field
// follows.
func (h *pieceHead) readField(number protowire.Number, typ protowire.Type) (value uint64, found bool) {
	gotNumber, gotType, tagSize := protowire.ConsumeTag(h.prefix[h.offset:])
	if tagSize < 0 || gotNumber != number || gotType != typ {
		return 0, false
	}
	value, valueSize := protowire.ConsumeVarint(h.prefix[h.offset+tagSize:])
	if valueSize < 0 {
		return 0, false
	}
	h.offset += tagSize + valueSize
	return value, true
}

// enter reads the tag and the length of the given field. It reports whether that field is next, and
// extends to the end of the encoding.
func (h *pieceHead) enter(number protowire.Number) bool {
	length, found := h.readField(number, protowire.BytesType)
	return found && length == uint64(h.size-h.offset)
}
