package backup

import (
	"bytes"
	"fmt"
	"maps"
	"testing"

	"farm/internal/namespace"
	"farm/internal/testutil/tier"
	"farm/replica"
	"farm/tasks"
)

// runScript runs a setup, a set and a loop in a namespace, and checks their result.
func runScript(t *testing.T, c *tasks.Client, name string, rounds int) {
	t.Helper()
	ctx, v := t.Context(), c.View(name)
	_, err := c.Run(ctx, tasks.Task{ID: "setup", Namespace: name, Source: "x, rate := 1, 0"})
	must(t, err)
	must(t, c.Namespace(name).WithID("rate").Set(ctx, "rate", 3))
	_, err = v.Step(ctx, tasks.Task{ID: "grow", Source: "x += rate"}, tasks.StepOptions{Rounds: rounds})
	must(t, err)
	var x int
	must(t, c.Namespace(name).Get(ctx, "x", &x))
	if x != 1+3*rounds {
		t.Errorf("x in %s is %d, want %d", name, x, 1+3*rounds)
	}
}

func newFarm(t *testing.T) *tasks.Client {
	return connect(t, "", startNode(t, replica.Config{Data: t.TempDir()}).API())
}

// throughFile returns the items of a namespace after their way through an exported file.
func throughFile(t *testing.T, n *tasks.Namespace) map[string][]byte {
	t.Helper()
	contents, err := n.Export(t.Context())
	must(t, err)
	var file bytes.Buffer
	must(t, (&namespace.Export{Name: "a", Version: contents.Version, Items: contents.Items}).Write(&file))
	e, err := namespace.ReadExport(&file)
	must(t, err)
	must(t, namespace.Validate(e.Items))
	must(t, namespace.Check(e.Items, ""))
	_, err = namespace.List(e.Items)
	must(t, err)
	return e.Items
}

// A copy without receipts would run the setup and the rounds again, and so get new versions.
func TestCopiesCarryReceipts(t *testing.T) {
	tier.Gate(t)
	ctx, original := t.Context(), newFarm(t)
	runScript(t, original, "a", 4)
	items, file := throughFile(t, original.Namespace("a")), save(t, original)
	continues := func(c *tasks.Client, name string) {
		t.Helper()
		before, err := c.Namespace(name).Show(ctx)
		must(t, err)
		runScript(t, c, name, 4)
		if after, err := c.Namespace(name).Show(ctx); err != nil || after.Version != before.Version {
			t.Errorf("the script has changed %s again: %v", name, err)
		}
		runScript(t, c, name, 6)
	}
	must(t, original.Namespace("a").Fork(ctx, "fork"))
	continues(original, "fork")

	data := t.TempDir()
	_, err := Restore(ctx, bytes.NewReader(file), data, RestoreOptions{})
	must(t, err)
	continues(connect(t, "", startNode(t, replica.Config{Data: data}).API()), "a")

	other := newFarm(t)
	must(t, other.Namespace("imported").Import(ctx, items))
	continues(other, "imported")
	_, err = RestoreNamespace(ctx, other, bytes.NewReader(file), "a", NamespaceOptions{})
	must(t, err)
	continues(other, "a")
	must(t, other.Namespace("a").Drop(ctx))
	_, err = RestoreNamespace(ctx, other, bytes.NewReader(file), "a", NamespaceOptions{}) // the loop's record has more rounds by now
	must(t, err)
	continues(other, "a")

	receipts := items[namespace.ReceiptsItem]
	for _, damaged := range [][]byte{receipts[:len(receipts)-1], append(bytes.Clone(receipts), receipts...), bytes.Repeat([]byte{0xff}, 300_000)} {
		bad := maps.Clone(items)
		bad[namespace.ReceiptsItem] = damaged
		wantError(t, "damaged receipts", other.Namespace("bad").Import(ctx, bad), tasks.ErrInvalid)
	}
}

func TestExportCarriesMoreReceiptsThanOneMessage(t *testing.T) {
	tier.Gate(t)
	const count = 2400
	ctx, c, other := t.Context(), newFarm(t), newFarm(t)
	runAll := func(c *tasks.Client) {
		t.Helper()
		_, err := c.Run(ctx, tasks.Task{ID: "setup", Namespace: "a", Source: `import "strings"; n := 0; func next() string { n++; return strings.Repeat("x", 3800) }`})
		must(t, err)
		for i := range count {
			_, err := c.Submit(ctx, tasks.Task{ID: fmt.Sprint("t", i), Namespace: "a", Source: "next()"})
			must(t, err)
		}
		if i, err := c.Namespace("a").Exec(ctx, "n"); err != nil || string(i.Value) != fmt.Sprint(count) {
			t.Fatalf("n is %+v, want %d: %v", i, count, err)
		}
	}
	runAll(c)
	items := throughFile(t, c.Namespace("a"))
	if size := len(items[namespace.ReceiptsItem]); size < tasks.MaxCall {
		t.Fatalf("the receipts have only %d bytes", size)
	}
	must(t, other.Namespace("a").Import(ctx, items))
	runAll(other)
}
