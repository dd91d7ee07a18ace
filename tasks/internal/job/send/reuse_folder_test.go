package send

import (
	"strconv"
	"testing"

	"farm/internal/api"
)

func TestFullTableFollowsKnownInputs(t *testing.T) {
	earlier := make(earlierTasks, maxCountedInputs)
	old := []*api.Task{{Job: "old", Order: 1}}
	for i := range maxCountedInputs {
		earlier[strconv.Itoa(i)] = old
	}
	for _, c := range []struct {
		input  string
		repeat uint64
		isKept bool
	}{{"7", 0, true}, {"7", 1, true}, {"-1", 0, false}} {
		task := &api.Task{Job: "new", Order: 2, Inputs: [][]byte{[]byte(c.input)}}
		earlier.add(c.input, task)
		if got := earlier.find(task.Inputs[0], c.repeat); (got == task) != c.isKept {
			t.Errorf("%+v: found %v", c, got)
		}
	}
}
