package dispatch

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"farm/internal/api"
	"farm/internal/work/wave"
)

func TestInstructionsPassLargeBatchesButNoEnd(t *testing.T) {
	o := &outbox{isFilled: make(chan struct{}, 1)}
	push := func(task string) {
		o.Push(&api.Instruction{Do: &api.Instruction_Assign{Assign: &api.Assign{Task: task}}})
	}
	pushBatch := func(sprint uint64, order wave.Order, pieces int) {
		body := slices.Repeat([][]byte{make([]byte, wave.PieceBytes/8)}, 8*(pieces-1))
		o.PushBatch(&wave.Batch{Place: wave.Place{Sprint: sprint}, Order: order, Letters: []wave.Letter{{Inputs: body}}})
	}
	var joiner wave.Joiner
	var sent []string
	take := func() {
		<-o.isFilled
		for _, i := range o.take() {
			text := i.GetAssign().GetTask()
			if p := i.GetPiece(); p != nil {
				text = "."
				if whole, _ := joiner.Add(p.Data, p.Rest, wave.MaxBytes); whole != nil {
					b, _ := wave.DecodeBatch(whole)
					text = fmt.Sprint([...]string{"run", "end", "abandon"}[b.Order], b.Sprint)
				}
			}
			sent = append(sent, text)
		}
	}
	push("a")
	pushBatch(1, wave.Run, 4)
	take()
	push("b")
	pushBatch(2, wave.Run, 2)
	take()
	pushBatch(1, wave.End, 1)
	push("report")
	pushBatch(2, wave.Abandon, 1)
	push("c")
	for len(o.isFilled) > 0 {
		take()
	}
	pushBatch(3, wave.Run, 1)
	push("d")
	take()
	if got, want := strings.Join(sent, " "), "a . b . . run1 end1 report abandon2 c d run3"; got != want {
		t.Errorf("the stream has %q, want %q", got, want)
	}
}
