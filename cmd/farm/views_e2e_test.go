package main

import (
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"

	"farm/internal/testutil/tier"
	"farm/tasks"
)

// One of three nodes is killed while a view runs cells in many namespaces. No acknowledged
// change may be lost, and each namespace must run each cell once.
func TestViewsOnARealFarm(t *testing.T) {
	tier.Nightly(t)
	t.Parallel()
	farm := startFarm(t, t.TempDir())
	ctx := t.Context()
	c, err := tasks.Dial(ctx, farm.Addrs()...)
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	v, err := c.Select(ctx, "v{0..11}")
	if err != nil {
		t.Fatal(err)
	}
	want := make([]float64, 101)
	for i := range want {
		want[i] = float64(i)
	}
	want[50] = 50.5 // the only number with a fraction; all namespaces must get the type []float64 nevertheless
	if err := tasks.DeclareVar[[]float64]("xs").Scatter(ctx, v, want); err != nil {
		t.Fatal(err)
	}
	few := c.View("f0", "f1", "f2", "f3")
	if err := tasks.DeclareVar[[]string]("words").Scatter(ctx, few, []string{"one", "two"}); err != nil {
		t.Fatal(err)
	}
	for _, x := range []struct {
		v        *tasks.View
		key, typ string
	}{{v, "xs", "[]float64"}, {few, "words", "[]string"}} {
		vars, err := x.v.Pull(ctx, x.key)
		if err != nil {
			t.Fatal(err)
		}
		for i, got := range vars {
			if got.Type != x.typ {
				t.Errorf("%s of %s is of type %s", x.key, x.v.Names()[i], got.Type)
			}
		}
	}

	// Run cells in all namespaces while a node dies and returns.
	if _, err := v.Exec(ctx, "rounds := 0"); err != nil {
		t.Fatal(err)
	}
	const rounds = 12
	var chaos sync.WaitGroup
	killed := make(chan struct{})
	chaos.Go(func() {
		<-killed
		if err := farm.Kill(0); err != nil {
			t.Error(err)
		}
		if err := farm.Restart(ctx, 0); err != nil {
			t.Error(err)
		}
	})
	for i := range rounds {
		if i == 2 {
			close(killed)
		}
		if _, err := v.Exec(ctx, "for i := range xs { xs[i] *= 2 }\nrounds++"); err != nil {
			t.Fatal(err)
		}
		if err := tasks.DeclareVar[int]("round").Push(ctx, v, i); err != nil {
			t.Fatal(err)
		}
	}
	chaos.Wait()
	got, err := tasks.DeclareVar[[]float64]("xs").Gather(ctx, v)
	if err != nil {
		t.Fatal(err)
	}
	for i := range want {
		want[i] *= 1 << rounds
	}
	if !slices.Equal(got, want) {
		t.Errorf("gathered %v", got)
	}
	ran, err := tasks.DeclareVar[int]("rounds").Pull(ctx, v)
	last, err2 := tasks.DeclareVar[int]("round").Pull(ctx, v)
	if err := errors.Join(err, err2); err != nil {
		t.Fatal(err)
	}
	for i := range ran {
		if ran[i] != rounds || last[i] != rounds-1 {
			t.Errorf("%s: %d rounds, the last is %d", v.Names()[i], ran[i], last[i])
		}
	}

	// An error names its namespace, and the cell has run in all others.
	if err := c.Namespace("v5").Delete(ctx, "rounds"); err != nil {
		t.Fatal(err)
	}
	infos, err := v.Exec(ctx, "rounds++\nrounds")
	var failed *tasks.ViewError
	if !errors.As(err, &failed) || len(failed.Failed) != 1 || failed.Failed[0].Namespace != "v5" || string(infos[6].Value) != fmt.Sprint(rounds+1) {
		t.Errorf("%v", err)
	}
	if err := v.Delete(ctx, "round"); err != nil {
		t.Fatal(err)
	}
	if _, err := v.Pull(ctx, "round"); !errors.As(err, &failed) || len(failed.Failed) != 12 || !errors.Is(err, tasks.ErrNotFound) {
		t.Errorf("after delete: %v", err)
	}
}
