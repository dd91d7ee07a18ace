package mapjob

import (
	"bytes"
	"math/rand/v2"
	"testing"

	"google.golang.org/protobuf/proto"

	"farm/internal/api"
	"farm/internal/testutil/seeds"
)

// packed returns the encoding of a task whose inputs are in a block. change can damage the task.
func packed(t *testing.T, plain *api.Work, change func(*api.Work)) []byte {
	t.Helper()
	work := proto.CloneOf(plain)
	Pack(work)
	change(work)
	body, err := proto.Marshal(work)
	if err != nil {
		t.Fatal(err)
	}
	return body
}

func TestBlockKeepsItsInputs(t *testing.T) {
	for seed := range seeds.Range(50, 1000) {
		rnd := rand.New(rand.NewPCG(seed, 0))
		want := &api.Work{Call: "F"}
		for range 1 + rnd.IntN(300) {
			want.Inputs = append(want.Inputs, bytes.Repeat([]byte{byte(rnd.Uint32())}, rnd.IntN(200)))
			if seed%2 == 0 {
				want.Originals = append(want.Originals, bytes.Repeat([]byte{'x'}, rnd.IntN(3)))
			}
		}
		var got api.Work
		err := DecodeWork(packed(t, want, func(*api.Work) {}), &got)
		want.BlockInputs = uint32(len(want.Inputs))
		if err != nil || !proto.Equal(&got, want) {
			t.Fatalf("seed %d: got %v, %v; want %v", seed, &got, err, want)
		}
	}
}

func TestDamagedBlocksAreRefused(t *testing.T) {
	small := &api.Work{Inputs: [][]byte{[]byte("1"), []byte("2")}}
	for name, body := range map[string][]byte{
		"a wrong count":      packed(t, small, func(w *api.Work) { w.BlockInputs++ }),
		"no count":           packed(t, small, func(w *api.Work) { w.BlockInputs = 0 }),
		"a cut":              packed(t, small, func(w *api.Work) { w.Block = w.Block[:len(w.Block)-1] }),
		"inputs beside it":   packed(t, small, func(w *api.Work) { w.Inputs = small.Inputs }),
		"too large an input": packed(t, &api.Work{Inputs: [][]byte{make([]byte, maxBlockBytes+1)}}, func(*api.Work) {}),
	} {
		if err := DecodeWork(body, new(api.Work)); err == nil {
			t.Errorf("a block with %s is accepted", name)
		}
	}
}
