package moved

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"reflect"
	"testing"
	"time"

	"farm/internal/testutil/tier"
	"farm/tasks"
)

// TestSmallStepsInLargeVariables changes a large list and a large map while processes and nodes
// die, and compares them with the same steps in this process.
func TestSmallStepsInLargeVariables(t *testing.T) {
	tier.Nightly(t)
	const size, steps, stepsPerKill = 40_000, 30, 5
	c, cl := start(t)
	ctx := limited(t, 10*time.Minute)
	run := func(format string, args ...any) (worker string, value []byte) {
		info, err := cl.Run(ctx, tasks.Task{Namespace: "large", Source: fmt.Sprintf(format, args...)})
		if err != nil {
			t.Fatal(err)
		}
		return info.Worker, info.Value
	}
	var got, want struct {
		List  []int
		Table map[int]int
	}
	want.Table = map[int]int{}
	for i := range size {
		want.List, want.Table[i] = append(want.List, i<<36), i<<36
	}
	run("list, table := []int{}, map[int]int{}; for i := range %d { list, table[i] = append(list, i<<36), i<<36 }", size)

	m := mover{t: t, cluster: c, ctx: ctx}
	random := rand.New(rand.NewPCG(*moveSeed, 0))
	for step := range steps {
		a, b := random.IntN(size), random.IntN(2*size)
		worker, _ := run("list[%[1]d] = %[2]d; list = append(list, %[1]d); table[%[2]d]++; delete(table, %[1]d)", a, b)
		want.List[a] = b
		want.List = append(want.List, a)
		want.Table[b]++
		delete(want.Table, a)
		if (step+1)%stepsPerKill == 0 { // also after the last step, so that the result comes from the nodes
			m.move(step, worker)
		}
	}
	_, value := run(`map[string]any{"List": list, "Table": table}`)
	if err := json.Unmarshal(value, &got); err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("the variables differ from those of plain Go; the error is %v", err)
	}
}
