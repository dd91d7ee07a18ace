package bulk

import (
	"bytes"
	"math/rand/v2"
	"slices"
	"strconv"
	"testing"

	"google.golang.org/protobuf/proto"

	"farm/internal/api"
)

// messages returns the messages in which a batch of n inputs travels.
func messages(n int) []proto.Message {
	list := make([][]byte, n)
	for i := 1; i < n; i++ {
		list[i] = []byte(strconv.Itoa(i))
	}
	work := &api.Work{Call: "F", Inputs: list, First: 7, Files: map[string][]byte{"f": make([]byte, minBytes)}}
	call := &api.Call{Op: &api.Call_Submit{Submit: &api.Submit{Id: "t", Work: work}}}
	return []proto.Message{
		work,
		&api.Calls{Calls: []*api.Call{{Stale: true}, call, {}, call}},
		&api.Complete{Task: "t", Outcome: &api.Outcome{Type: "int", Results: list, Took: 1}},
		&api.Reply{Result: &api.Reply_Task{Task: &api.Task{Id: "t", Results: list}}},
		&api.Instruction{Do: &api.Instruction_Assign{Assign: &api.Assign{Results: list, Order: 1}}},
	}
}

// Whole, repeated, cut and damaged messages decode as in package proto.
func TestUnmarshalAgreesWithProto(t *testing.T) {
	rnd := rand.New(rand.NewPCG(1, 1))
	for _, m := range messages(300) {
		whole, _ := proto.MarshalOptions{Deterministic: true}.Marshal(m)
		cases := [][]byte{whole, slices.Concat(whole, whole)}
		for range 300 {
			damaged := bytes.Clone(whole)
			damaged[rnd.IntN(1+rnd.IntN(len(whole)))] = byte(rnd.Uint32())
			cases = append(cases, damaged, bytes.Clone(whole[:rnd.IntN(len(whole))]))
		}
		for i, b := range cases {
			got, want := proto.Clone(m), proto.Clone(m)
			err, wantErr := Unmarshal(b, got), proto.Unmarshal(b, want)
			clear(b)
			if (err == nil) != (wantErr == nil) || err == nil && !proto.Equal(got, want) {
				t.Fatalf("%T, case %d differs; the errors are %v and %v", m, i, err, wantErr)
			}
		}
	}
}

func TestAllocationsOfABatch(t *testing.T) {
	const inputs, budget = 4096, 80
	for _, m := range messages(inputs) {
		b, _ := proto.Marshal(m)
		if n := testing.AllocsPerRun(3, func() { Unmarshal(b, m) }); n > budget {
			t.Errorf("%T: %v allocations, the budget is %d", m, n, budget)
		}
	}
}
