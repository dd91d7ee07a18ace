package dashboard

import (
	"os"
	"path/filepath"
	"slices"
	"testing"

	"farm/internal/testutil/tier"
	"farm/tasks"
)

func TestDeployments(t *testing.T) {
	tier.Nightly(t)
	b, f := newTab(t)
	allowsPrograms := func(w tasks.WorkerStatus) bool { return slices.Contains(w.Allows, "program") }
	if !slices.ContainsFunc(must(f.Status(t.Context()))(t).Workers, allowsPrograms) && os.Getenv("FARM_TEST_TOOLS") != "required" {
		t.Skip("this machine cannot confine programs")
	}
	b.open("deployments")
	b.see("#deployments", "No deployments")

	dir := t.TempDir()
	const source = "package bank\n\ntype Account struct{ Money int }\n\nfunc (a *Account) Deposit(n int) { a.Money += n }\n"
	check(t, os.WriteFile(filepath.Join(dir, "bank.go"), []byte(source), 0o600))
	d := tasks.Deployment{Pattern: "acct-*", Program: must(f.Build(t.Context(), dir, tasks.BuildOptions{}))(t)}
	must(f.Deploy(t.Context(), d))(t)
	d.Args, d.Files, d.Memory = map[string]string{"fee": "<2>"}, map[string][]byte{"rates": []byte("1.1")}, 64<<20
	must(f.Deploy(t.Context(), d))(t)
	must(f.RollbackDeployment(t.Context(), d.Pattern, 0, false))(t)
	defer func() { check(t, f.RemoveDeployment(t.Context(), d.Pattern, false)) }()

	b.see("[data-key='acct-*']", "rollback to 1")
	b.audit("deployments")
	b.open("deployment?pattern=acct-*")
	b.see("#methods", "Account.Deposit(n int)")
	b.see("[data-key='3']", "running")
	b.see("[data-key='2']", "Argument: fee=<2>")
	b.see("[data-key='2']", "Memory: 64")
	b.audit("deployment")
}
