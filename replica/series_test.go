package replica

import (
	"fmt"
	"testing"

	"farm/internal/testutil/tier"
	"farm/tasks"
)

// Transactions with the same namespaces run on each other's results before these are committed.
func TestSeries(t *testing.T) {
	tier.Nightly(t)
	ctx := testContext(t)
	client, err := tasks.Dial(ctx, startNode(t, t.TempDir()).API())
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	x := teller{Client: client, t: t, ctx: ctx}
	eventually(t, "the farm takes transactions", func() bool {
		return x.Update(ctx, func(tx *tasks.Tx) error {
			x.must(tx.Namespace("a").Set("n", 0))
			x.must(tx.Namespace("a").Set("text", ""))
			return tx.Namespace("b").Set("n", 0)
		}) == nil
	})
	const imports, transfer = `import ("ns/a"; "ns/b"); `, `a.n++; b.n--; `
	const both, saving = imports + transfer, imports + `import "farm"; if err := farm.SaveCheckpoint(1); err != nil { panic(err) }; ` + transfer
	steps := []struct{ namespace, source, want string }{
		{"", `import "time"; ` + saving + `time.Sleep(time.Hour)`, ""}, // keeps the others waiting until it is cancelled
		{"", both + `a.n`, "1"},
		{"", both + `panic("overdrawn")`, ""},
		{"a", `import "ns/b"; n++; b.n--; m := 7; n`, "2"},
		{"", `import "strings"; ` + both + `a.text = strings.Repeat("x", 1<<20); a.n`, "3"}, // has an upload
		{"", both + `len(a.text)`, "1048576"},
		{"", saving + `a.n`, "5"},
		{"b", `import "ns/a"; a.n++; n--; []int{a.m, a.n, n}`, "[7,6,-6]"},
	}
	for i, step := range steps {
		_, err := x.Submit(ctx, tasks.Task{ID: fmt.Sprint("t", i), Namespace: step.namespace, Source: step.source})
		x.must(err)
	}
	eventually(t, "the first transaction has begun", func() bool {
		info, err := x.Get(ctx, "t0")
		return err == nil && info.CheckpointBytes > 0
	})
	for i := range steps {
		if info, err := x.Get(ctx, fmt.Sprint("t", i)); err != nil || info.State != tasks.Running {
			t.Fatalf("transaction %d is not in the series: %+v, %v", i, info, err)
		}
	}
	_, err = x.Cancel(ctx, "t0")
	x.must(err)
	for i, step := range steps {
		info, err := x.Wait(ctx, fmt.Sprint("t", i))
		if info == nil {
			t.Fatal(err)
		}
		if (err != nil) != (step.want == "") || string(info.Value) != step.want || info.Attempt != 1 {
			t.Errorf("%s: attempt %d gives %q, %v; want %q", step.source, info.Attempt, info.Value, err, step.want)
		}
	}
	x.expect("n", []int{6, -6}, "a", "b")
}
