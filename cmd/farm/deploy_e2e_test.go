package main

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"

	"farm/internal/testutil/tier"
	"farm/tasks"
)

// bankSource is the first version of a deployed program. Parser cannot be a receiver, and Entry is
// only nested.
const bankSource = `package bank

import (
	"farm"
	"os"
)

type Entry struct {
	Amount int32
}

func (e *Entry) Negate() { e.Amount = -e.Amount }

type Account struct {
	Money int
	Log   []Entry
}

func (a *Account) Deposit(n int) int {
	a.Money += n
	a.Log = append(a.Log, Entry{Amount: 1})
	return a.Money
}

func (a *Account) Settings() string {
	text, _ := os.ReadFile("motto")
	return "one " + farm.Arg("fee") + string(text)
}

type Parser struct{ words chan string }

func (p *Parser) Next() string { return <-p.words }
`

// deployFolder runs commands in a folder with a farm.
type deployFolder struct {
	*testing.T
	dir string
}

// expect checks the exit code of a command, and that each text is in standard output or standard
// error.
func (f deployFolder) expect(line string, code int, texts ...string) commandResult {
	f.Helper()
	r := runProcess(f.T, f.dir, "", strings.Fields(line)...)
	if r.code != code {
		f.Fatalf("%s: %+v; want the exit code %d", line, r, code)
	}
	for _, text := range texts {
		if !strings.Contains(r.out+r.err, text) {
			f.Errorf("%s: %+v; want %q", line, r, text)
		}
	}
	return r
}

var acceptFlags = regexp.MustCompile(` --accept \S+-[0-9a-f]{8}`)

// acceptance checks that a command has one refusal for each text, and returns the flags that accept
// them.
func (f deployFolder) acceptance(line string, texts ...string) string {
	f.Helper()
	r := f.expect(line, exitRefused, texts...)
	flags := acceptFlags.FindAllString(r.err, -1)
	if len(flags) != len(texts) {
		f.Fatalf("%s: %+v; want %d refusals", line, r, len(texts))
	}
	return strings.Join(flags, "")
}

// edit writes the bank with some replacements.
func (f deployFolder) edit(pairs ...string) {
	writeTree(f.T, f.dir, map[string]string{"bank/bank.go": strings.NewReplacer(pairs...).Replace(bankSource)})
}

func TestDeploymentsOnARealFarm(t *testing.T) {
	tier.Gate(t)
	t.Parallel()
	f := deployFolder{t, t.TempDir()}
	nodes := startFarm(t, f.dir)
	if !strings.Contains(f.expect("worker list -o {{.allows}}", 0).out, "program") && os.Getenv("FARM_TEST_TOOLS") != "required" {
		t.Skip("this machine cannot confine programs")
	}
	writeTree(t, f.dir, map[string]string{"go.mod": "module shop\n\ngo 1.26.0\n", "motto": "!"})
	f.edit()
	f.expect("set acct-0 Money 5", 0)
	f.expect("deploy --ns acct-* --arg fee=1 --file motto bank", 0, "acct-* runs version 1\n",
		"Parser cannot be a receiver", "Parser.words is a channel", "such as acct-0 exist already")
	f.expect("deploy --ns acct-* --arg fee=1 --file motto bank", 0, "nothing has changed", "version 1\n")
	f.expect("deploy --ns acct-? bank", exitUsage, "'*' stands for any text")
	f.expect("deploy --ns acct-1* bank", exitRefused, "both acct-1* and the deployment acct-*")
	f.expect("submit --ns acct-1 --call Account.Deposit --json-input 100", 0, "100\n")
	f.expect("submit --ns acct-1 --call Account.Settings", 0, `"one 1!"`)
	f.expect("ns show acct-1", 0, "version 1 of the deployment acct-*")
	f.expect("deployment list -o {{.pattern}}:{{.source}}:{{.methods}}", 0, "acct-*:shop/bank:[Account.Deposit Account.Settings Entry.Negate]\n")
	f.expect("deployment rollback acct-*", exitFailed, "no version before version 1")

	f.expect("submit --detach --id later --delay 1h --ns acct-1 --call Account.Deposit --json-input 1", 0)
	f.edit("Amount int32", "Amount int16", "Money int", "Cents int", "a.Money", "a.Cents")
	f.expect("deploy --ns acct-* bank", exitRefused, "Account.Log[].Amount: int16 cannot hold each stored int32", "Money struct{} `farm:\"-\"`")
	f.edit("Amount int32", "Amount int64\n\tNote string", "Entry", "Posting", "(n int)", "(n int, note string)", `"one "`, `"two "`)
	withoutSettings := "deploy --ns acct-*" + f.acceptance("deploy --ns acct-* bank", "--arg fee: ", "--file motto: ") + " bank"
	f.expect(withoutSettings, exitRefused, "the waiting task later calls Account.Deposit")
	f.expect("task cancel later", 0)
	f.expect(withoutSettings, 0, "version 2\n", "--accept has overridden: --arg fee")
	f.expect(`submit --ns acct-1 --call Account.Deposit --json-input [1,"x"]`, 0, "101\n")
	f.expect("submit --ns acct-1 --call Account.Settings", 0, `"two "`)

	f.expect("submit --detach --id last --delay 1h --ns acct-1 --call Account.Deposit --json-input [1,\"x\"]", 0)
	f.expect("deployment rollback acct-*", exitRefused, "Account.Log[].Note: the field is gone")
	f.expect("deployment rollback --to 9 acct-*", exitFailed, "not found")
	f.expect("deployment rollback --force acct-*", 0, "version 3 (rollback to 1)\n",
		"overridden: Account.Log[].Note", "overridden: conflict: the waiting task last")
	f.expect("deployment show acct-*", 0, "fee=1", "Account.Settings", "version 2, ")
	f.checkRestored()

	f.expect("deployment remove acct-*", exitRefused, "the waiting task last")
	f.expect("deployment remove --force acct-*", 0)
	f.expect("deployment show acct-*", exitFailed, "not found")
	f.expect("get acct-1 Money", 0, "101\n")
	f.expect("audit", 0, "deployment.deploy", "version 2 of shop/bank", "deployment.rollback", "like version 1", "deployment.remove")

	f.checkDeployersAtOnce(nodes.Addrs())

	f.edit("type Parser", "func init() { panic(\"no config\") }\n\ntype Parser")
	f.expect("deploy --ns acct-* bank", exitFailed, "does not start on a worker", "no config")
}

// checkRestored checks that a backup has the present version and the earlier ones, with their
// programs and files.
func (f deployFolder) checkRestored() {
	to := deployFolder{f.T, f.TempDir()}
	if r := runProcess(f.T, to.dir, f.expect("backup -", 0).out, "restore", "-"); r.code != 0 {
		f.Fatalf("restore: %+v", r)
	}
	startFarm(f.T, to.dir)
	to.expect("restore --unpause", 0)
	to.expect("submit --ns acct-1 --call Account.Settings", 0, `"one 1!"`)
	to.expect("deployment rollback --force --to 2 acct-*", 0, "version 4 (rollback to 2)\n")
	to.expect(`submit --ns acct-1 --call Account.Deposit --json-input [1,"y"]`, 0, "102\n")
}

// checkDeployersAtOnce checks that each of several clients gets a version of its own.
func (f deployFolder) checkDeployersAtOnce(addrs []string) {
	c := succeeds(tasks.Dial(f.Context(), addrs...))(f.T)
	defer c.Close()
	program := succeeds(c.Build(f.Context(), filepath.Join(f.dir, "bank"), tasks.BuildOptions{}))(f.T)
	succeeds(c.Deploy(f.Context(), tasks.Deployment{Pattern: "shop", Program: program}))(f.T)
	const clients = 4
	for i := range clients {
		d := tasks.Deployment{Pattern: "shop", Program: program, Args: map[string]string{"fee": strconv.Itoa(i)}}
		succeeds(c.Deploy(f.Context(), d))(f.T)
	}
	succeeds(c.RollbackDeployment(f.Context(), "shop", 1, false))(f.T)
	versions := make([]uint64, clients)
	var all sync.WaitGroup
	for i := range versions {
		all.Go(func() { // a rollback runs nothing first, so these requests meet
			info, err := c.RollbackDeployment(f.Context(), "shop", uint64(2+i), false)
			if err != nil {
				f.Errorf("client %d: %v", i, err)
				return
			}
			versions[i] = info.Version
		})
	}
	all.Wait()
	slices.Sort(versions)
	if !slices.Equal(versions, []uint64{7, 8, 9, 10}) {
		f.Errorf("the clients have got the versions %d, want 7 to 10", versions)
	}
}

// clubSource stores a constant with iota, an amount and an argument.
const clubSource = `package club

import (
	"farm"
	"sync"
)

type Role int

const (
	Viewer Role = iota
	Editor
	Admin
	numRoles
)

type Cents int

const Fee Cents = 30

type Member struct {
	Role  Role
	Paid  Cents
	once  sync.Once
	names []string ` + "`farm:\"-\"`" + `
}

func (m *Member) Hire() { m.Role, m.Paid = Editor, m.Paid+Fee }

func (m *Member) Report() []any {
	return []any{m.Role == Editor, m.Paid, farm.Arg("vat")}
}
`

func TestDeployRefusesWrongResults(t *testing.T) {
	tier.Gate(t)
	t.Parallel()
	f := deployFolder{t, t.TempDir()}
	startFarm(t, f.dir)
	if !strings.Contains(f.expect("worker list -o {{.allows}}", 0).out, "program") && os.Getenv("FARM_TEST_TOOLS") != "required" {
		t.Skip("this machine cannot confine programs")
	}
	source := clubSource
	edit := func(pairs ...string) {
		source = strings.NewReplacer(pairs...).Replace(source)
		writeTree(t, f.dir, map[string]string{"go.mod": "module app\n\ngo 1.26.0\n", "club/club.go": source})
	}
	edit()
	f.expect("deploy --ns m-*=Member --arg vat=20 --arg unused=1 club", 0)
	f.expect("call m-1 Hire", 0)

	const daily = "deploy --ns m-*=Member --arg vat=20"
	edit("= 30", "= 40", "Viewer", "Guest", "\tnumRoles", "\tOwner\n\tnumRoles")
	f.expect(daily+" club", 0, "version 2\n", "Viewer is now Guest")
	f.expect("call m-1 Report", 0, `[true,30,"20"]`)

	edit("\tEditor\n", "\tAuthor\n\tEditor\n")
	shift := f.acceptance(daily+" club", "1 was Editor and is now Author")
	f.acceptance("deploy --ns m-*=Member"+shift+" club", "--arg vat: ")
	f.expect("call m-1 Report", 0, `[true,30,"20"]`)
	f.expect(daily+shift+" club", 0, "version 3\n")
	f.expect(daily+shift+" club", 0, "nothing has changed")
	f.expect("deployment rollback m-*", 0, "version 4 (rollback to 2)\n")
	f.expect("call m-1 Report", 0, `[true,30,"20"]`)
	f.acceptance("deployment rollback m-*", "1 was Editor and is now Author")
	f.expect("deployment rollback"+shift+" m-*", 0, "version 5 (rollback to 3)\n")

	edit("\tAdmin\n", "\tCritic\n\tAdmin\n", "\treturn []any", "\tm.once.Do(func() { m.names = []string{} })\n\treturn []any")
	f.acceptance(daily+shift+" club", "3 was Admin and is now Critic", "Member.once: farm stores this sync.Once, but not names")
	f.expect("submit --ns other --call Member.Report club", exitUsage, "farm stores this sync.Once")
	edit("\tCritic\n", "", "sync.Once\n", "sync.Once `farm:\"-\"`\n")
	f.expect(daily+shift+" club", 0, "version 6\n")
	f.expect("call m-1 Hire", 0)
	f.expect("call m-1 Report", 0, `[true,70,"20"]`)
}

func TestDeployUsage(t *testing.T) {
	tier.Nightly(t)
	t.Chdir(t.TempDir())
	for line, want := range map[string]string{
		"deploy .":                     "--ns must name",
		"deploy --ns a absent":         "not the folder",
		"deploy --ns a --cpus -1 .":    "--cpus",
		"deploy --ns a --slots 1001 .": "between 0 and 1000",
		"deploy --ns a=A --ns a=B .":   "named twice",
		"deploy --ns a= .":             "lacks the name",
		"deployment rollback --to 0 a": "--to must name",
	} {
		r := farmCommand(t.Context(), t, newFakeFarm(t), "", strings.Fields(line)...)
		if r.code != exitUsage || !strings.Contains(r.err, want) {
			t.Errorf("%s: %+v; want a usage error with %q", line, r, want)
		}
	}
}
