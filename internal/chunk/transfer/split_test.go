package transfer

import (
	"math/rand/v2"
	"reflect"
	"testing"

	"google.golang.org/protobuf/proto"

	"farm/internal/api"
	"farm/internal/chunk"
)

func TestSplitOnAllProcessors(t *testing.T) {
	value := make([]byte, 4<<20)
	_, _ = rand.NewChaCha8([32]byte{}).Read(value[:3<<20])
	for _, size := range []int{1, chunk.MinBytes, chunk.MinBytes + 1, len(value)} {
		wantManifest, want := chunk.Split(value[:size])
		if m, got := Split(value[:size]); !reflect.DeepEqual(m, wantManifest) || !reflect.DeepEqual(got, want) {
			t.Errorf("%d bytes: %d chunks differ from the %d of chunk.Split", size, len(got), len(want))
		}
	}
}

func TestCutOutcomeMatchesItsEncoding(t *testing.T) {
	source := rand.NewChaCha8([32]byte{})
	random, value := rand.New(source), make([]byte, 2<<20)
	_, _ = source.Read(value[:1<<20])
	some := func() []byte { return value[:random.IntN(1+len(value)>>random.IntN(4)>>(20*random.IntN(2)))] }
	for i := range 20 {
		o := &api.Outcome{Value: some(), Results: [][]byte{some(), nil, some(), some()}, Encoded: [][]byte{some()}, ResultType: "T"}
		encoded, err := proto.Marshal(o)
		if err != nil {
			t.Fatal(err)
		}
		wantManifest, want := chunk.Split(encoded)
		m, got, err := CutOutcome(o)
		if err != nil || !proto.Equal(m, EncodeManifest(&wantManifest)) || !reflect.DeepEqual(got, want) {
			t.Fatalf("outcome %d has other chunks than its encoding: %v", i, err)
		}
	}
}
