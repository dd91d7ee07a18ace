package dispatch

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"farm/internal/api"
	"farm/internal/work/superstep"
)

func TestInstructionsPassLargeBatchesButNoEnd(t *testing.T) {
	o := &outbox{filled: make(chan struct{}, 1)}
	push := func(task string) {
		o.Push(&api.Instruction{Do: &api.Instruction_Assign{Assign: &api.Assign{Task: task}}})
	}
	pushBatch := func(fastPath uint64, order superstep.Order, pieces int) {
		body := slices.Repeat([][]byte{make([]byte, superstep.PieceBytes/8)}, 8*(pieces-1))
		o.PushBatch(&superstep.Batch{Place: superstep.Place{FastPath: fastPath}, Order: order, DirectMessages: []superstep.DirectMessage{{Inputs: body}}})
	}
	var joiner superstep.Joiner
	var sent []string
	take := func() {
		<-o.filled
		for _, i := range o.take() {
			text := i.GetAssign().GetTask()
			if p := i.GetPiece(); p != nil {
				text = "."
				if whole, _ := joiner.Add(p.Data, p.Rest, superstep.MaxBytes); whole != nil {
					b, _ := superstep.DecodeBatch(whole)
					text = fmt.Sprint([...]string{"run", "end", "abandon"}[b.Order], b.FastPath)
				}
			}
			sent = append(sent, text)
		}
	}
	push("a")
	pushBatch(1, superstep.Run, 4)
	take()
	push("b")
	pushBatch(2, superstep.Run, 2)
	take()
	pushBatch(1, superstep.End, 1)
	push("report")
	pushBatch(2, superstep.Abandon, 1)
	push("c")
	for len(o.filled) > 0 {
		take()
	}
	pushBatch(3, superstep.Run, 1)
	push("d")
	take()
	if got, want := strings.Join(sent, " "), "a . b . . run1 end1 report abandon2 c d run3"; got != want {
		t.Errorf("the stream has %q, want %q", got, want)
	}
}
