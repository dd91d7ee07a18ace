package bulk

import (
	"bytes"
	"slices"
	"testing"

	"google.golang.org/protobuf/proto"

	"farm/internal/api"
)

func toWorker(pieces ...*api.WavePiece) *api.ToWorker {
	m := &api.ToWorker{}
	for _, p := range pieces {
		m.Instructions = append(m.Instructions, &api.Instruction{Do: &api.Instruction_Piece{Piece: p}})
	}
	return m
}

func TestLonePiecesAreNotCopied(t *testing.T) {
	data := bytes.Repeat([]byte("wave"), minPieceBytes)
	for _, rest := range []uint64{0, 1, 1 << 40} {
		piece := &api.WavePiece{Data: data, Rest: rest}
		for _, want := range []proto.Message{toWorker(piece), &api.FromWorker{Pieces: []*api.WavePiece{piece}}} {
			head, tail := MarshalPiece(want)
			if len(tail) != len(data) || &tail[0] != &data[0] {
				t.Fatalf("%T with rest %d: the data was copied", want, rest)
			}
			encoded := slices.Concat(head, tail)
			usual, got := want.ProtoReflect().New().Interface(), want.ProtoReflect().New().Interface()
			if err := proto.Unmarshal(encoded, usual); err != nil || !proto.Equal(usual, want) {
				t.Errorf("%T with rest %d: package proto reads another message, with error %v", want, rest, err)
			}
			whole := func() []byte { return encoded }
			if !UnmarshalPiece(head, len(encoded), whole, got) || !proto.Equal(got, want) {
				t.Fatalf("%T with rest %d: got another message", want, rest)
			}
			if _, p := firstPiece(got); &p.Data[0] != &encoded[len(head)] {
				t.Errorf("%T with rest %d: the received data was copied", want, rest)
			}
			for n := range head {
				if UnmarshalPiece(head[:n], len(encoded), whole, got) {
					t.Errorf("%T with rest %d: %d bytes of the head were enough", want, rest, n)
				}
			}
		}
	}
}

func TestOtherMessagesAreNoLonePieces(t *testing.T) {
	large := &api.WavePiece{Data: make([]byte, minPieceBytes), Rest: 7}
	forget := &api.Instruction{Do: &api.Instruction_Forget{Forget: string(large.Data)}}
	for name, m := range map[string]proto.Message{
		"empty":               &api.ToWorker{},
		"small":               toWorker(&api.WavePiece{Data: []byte("wave")}),
		"two to a worker":     toWorker(large, large),
		"two from a worker":   &api.FromWorker{Pieces: []*api.WavePiece{large, large}},
		"with a heartbeat":    &api.FromWorker{Pieces: []*api.WavePiece{large}, Draining: true},
		"before other orders": &api.ToWorker{Instructions: append(toWorker(large).Instructions, forget)},
		"another instruction": &api.ToWorker{Instructions: []*api.Instruction{forget}},
		"another type":        &api.Output{Data: large.Data},
	} {
		if head, _ := MarshalPiece(m); head != nil {
			t.Errorf("%s: encoded as a lone piece", name)
		}
		encoded, err := proto.Marshal(m)
		if err != nil {
			t.Fatal(err)
		}
		if UnmarshalPiece(encoded, len(encoded), func() []byte { return encoded }, m.ProtoReflect().New().Interface()) {
			t.Errorf("%s: decoded as a lone piece", name)
		}
	}
}
