package moved

import (
	"fmt"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"farm/internal/testutil/tier"
	"farm/localfarm"
	"farm/tasks"
)

// TestStatedLimits works with the largest variable in a full namespace, on nodes with default
// flags. It needs 12 GiB of memory and 6 GiB of disk.
func TestStatedLimits(t *testing.T) {
	tier.Nightly(t)
	const elements = 512 << 20 / 8
	c, cl := start(t)
	ctx := limited(t, time.Hour)
	must := func(what string, err error) {
		t.Helper()
		if err != nil {
			t.Fatalf("%s: %v", what, err)
		}
		t.Log(time.Now().Format(time.TimeOnly), what)
	}
	ns := cl.Namespace("full")
	expect := func(source, want string) (worker string) {
		t.Helper()
		info, err := cl.Run(ctx, tasks.Task{Namespace: ns.Name(), Source: source})
		must(source, err)
		if string(info.Value) != want {
			t.Fatalf("%s is %s, want %s", source, info.Value, want)
		}
		return info.Worker
	}
	refuse := func(source, want string) {
		t.Helper()
		if _, err := ns.Exec(ctx, source); err == nil || !strings.Contains(err.Error(), want) {
			t.Fatalf("%s: the error is %v, want %q", source, err, want)
		}
	}
	farm := func(args ...string) {
		t.Helper()
		cmd := exec.CommandContext(ctx, binary, args...)
		cmd.Env = []string{"FARM_CONFIG_DIR=" + t.TempDir(), "FARM_ADDR=" + strings.Join(c.Addrs(), ","), "FARM_TOKEN=" + c.Token()}
		out, err := cmd.CombinedOutput()
		must(fmt.Sprintf("farm %s: %s", args[0], out), err)
	}

	refuse("x := make([]byte, 514<<20)", "over the limit")
	expect(fmt.Sprintf("x := make([]float64, %d); for i := 0; i < len(x); i += 1000 { x[i] = float64(i) }; x[1000]", elements), "1000")
	want := make([]float64, elements)
	for i := 0; i < len(want); i += 1000 {
		want[i] = float64(i)
	}
	must("set", ns.Set(ctx, "y", want[1000:]))
	holder := expect("x[7]++; y[7] += 2; y[0]", "1000")
	refuse("x[7]++; z := make([]byte, 1<<20)", "limit")

	must("kill", c.Kill(slices.IndexFunc(c.Nodes(), func(n localfarm.NodeAddresses) bool { return n.ID == holder })))
	expect("1 + 1", "2")
	expect("x[7] += y[7]; x[7]", "3")
	want[7] = 3

	backup := filepath.Join(t.TempDir(), "backup")
	farm("backup", backup)
	must("drop", ns.Drop(ctx))
	farm("restore", "--ns", ns.Name(), backup)
	var got []float64
	must("get", ns.Get(ctx, "x", &got))
	if !slices.Equal(got, want) {
		t.Error("x has other elements than the cells have set")
	}
}
