package gobuild

import (
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"farm/internal/testutil/tier"
)

func TestRemovers(t *testing.T) {
	tier.Nightly(t)
	dir := t.TempDir()
	tree{"go.mod": "module shop\n\ngo 1.27\n", "life/life.go": "package life\nimport \"farm\"\nfunc End() { farm.RemoveNamespace() }\n", "shop.go": `package shop
import ("farm"; "shop/life")
type (Cart struct{}; List struct{}; Order struct{})
func (*Cart) Close() { defer farm.RemoveNamespace() }
func (l *List) Clear() { l.Close() }
func (*List) Close() { _ = (*Order).Cancel }
func (o *Order) Cancel() { o.end[int]() }
func (*Order) end[T any]() { life.End() }
`}.write(t, dir)
	if got := load(t, dir).Removers(t.Context()); !slices.Equal(got, []string{"Cart", "Order"}) {
		t.Errorf("the removers are %q", got)
	}
}

func TestCommit(t *testing.T) {
	dir := t.TempDir()
	git := func(args ...string) string {
		settings := []string{"-C", dir, "-c", "user.name=Ann", "-c", "user.email=ann@example.com", "-c", "commit.gpgsign=false"}
		out, err := exec.Command("git", append(settings, args...)...).CombinedOutput()
		if err != nil {
			t.Fatalf("git %s: %v\n%s", args, err, out)
		}
		return strings.TrimSpace(string(out))
	}
	check := func(what, want string) {
		if got := (&Package{dir: filepath.Join(dir, "bank")}).Commit(t.Context()); got != want {
			t.Errorf("%s: the commit is %q, want %q", what, got, want)
		}
	}
	tree{"bank/bank.go": "package bank"}.write(t, dir)
	check("no repository", "")
	git("init")
	git("commit", "--allow-empty", "-m", "Begin")
	check("untracked package", "")
	git("add", ".")
	git("commit", "-m", "Add the bank")
	head := git("rev-parse", "HEAD")
	tree{"web.token": "x"}.write(t, dir)
	check("other new file", head)
	tree{"money/money.go": "package money"}.write(t, dir)
	check("new source", head+"-dirty")
	git("add", ".")
	check("changed source", head+"-dirty")
}
