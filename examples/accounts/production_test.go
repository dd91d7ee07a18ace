package main

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"farm/examples/accounts/bank"
	"farm/examples/internal/site"
	"farm/internal/testutil/seeds"
	"farm/internal/testutil/tier"
)

// version is a variant of package bank. Its fee shows which code has answered a call or run a timer.
type version struct {
	fee        int
	lacksPaid  bool // Bill has no field Paid
	isRollback bool
}

var versions = []version{{fee: 100, lacksPaid: true}, {fee: 200}, {fee: 300}, {fee: 200, isRollback: true}}

// production runs each version for a month.
type production struct {
	*customers
	t       *testing.T
	source  string   // folder of the deployed package
	staying []string // accounts that the traffic uses
	leavers int      // number of accounts that close in each month
	money   int      // of all accounts
}

func TestSmallBank(t *testing.T) {
	tier.Gate(t)
	tier.Sample(t)
	site.WithClock(t, func() { runProduction(t, 60, 4) })
}

func TestManyAccounts(t *testing.T) {
	tier.Nightly(t)
	accounts := 10_000
	if !seeds.IsTurnOf(0, 3) { // it takes turns with the longest tests of chaos/year
		accounts = 1_000
	}
	site.WithClock(t, func() { runProduction(t, accounts, 32) })
}

func runProduction(t *testing.T, accounts, atOnce int) {
	p := &production{
		customers: &customers{Site: site.Start(t, site.Options{AtOnce: atOnce, DeployPage: "../../docs/objects.md"}), model: newModel()},
		t:         t,
		source:    t.TempDir(),
		leavers:   2 + accounts/100,
		money:     accounts * deposited,
	}
	for i := range accounts {
		p.staying = append(p.staying, fmt.Sprint("acct-", i))
	}
	p.deploy(1)
	p.checkTokenOfFront()
	p.Each(p.staying, p.open)
	for i := range versions {
		began := time.Now()
		p.runMonth(i + 1)
		p.compare()
		t.Logf("version %d: %v; so far %d answers, and %d requests without one", i+1, time.Since(began).Round(time.Second), p.Answers.Load(), p.Repeats.Load())
	}
}

// runMonth deploys a version, closes some accounts and lets all timers run, under traffic and while processes die.
func (p *production) runMonth(number int) {
	leaving := p.staying[:p.leavers]
	p.staying = p.staying[p.leavers:]
	stop := p.StartTraffic(uint64(number), func(random *rand.Rand) error { return p.visit(random, p.staying) })
	defer stop()
	p.AwaitTraffic()
	p.KillFront()
	p.AwaitTraffic()
	p.KillWorker()
	if number > 1 {
		p.deploy(number)
	}
	p.KillLeader()
	p.AwaitTraffic()

	// Every second leaver returns at once, and must get one bill although it has had two timers.
	heir := func(namespace string) string { return p.staying[slices.Index(leaving, namespace)] }
	p.Each(leaving, func(namespace string) error { return p.close(namespace, heir(namespace)) })
	returning := leaving[:len(leaving)/2]
	p.Each(returning, func(namespace string) error { return p.pay(heir(namespace), namespace, maxPayment) })
	p.Each(returning, func(namespace string) error { return p.awaitBills(namespace, 0) })

	p.Advance(bank.Month + time.Hour)
	p.Must(p.model.endMonth(versions[number-1]))
	p.AwaitTraffic()
	p.KillWorker()
	p.KillLeader()
	want, _ := p.model.state()
	// The accounts come in the order of their timers, so that no single wait lasts until the end of all timers.
	returned := slices.DeleteFunc(slices.Collect(maps.Keys(want)), func(namespace string) bool { return slices.Contains(p.staying, namespace) })
	p.Each(slices.Concat(p.staying, returned), func(namespace string) error { return p.awaitBills(namespace, len(want[namespace].Bills)) })
}

// deploy switches to a version, with the token from the guide.
func (p *production) deploy(number int) {
	v := versions[number-1]
	args, want := []string{"deploy", "--ns", "acct-*=Account", p.source}, fmt.Sprint("acct-* runs version ", number)
	if v.isRollback {
		p.checkRefusedRollback()
		args, want = []string{"deployment", "rollback", "acct-*"}, want+" (rollback to 2)"
	} else {
		p.writeSource(v)
	}
	p.begun.Add(1)
	if got := p.Run("deploy", args...); got != want {
		p.t.Fatalf("farm %s prints %q, want %q", args[0], got, want)
	}
	p.returned.Add(1)
	if number == len(versions) { // messages and timers must outlive this token
		p.Run("admin", "token", "remove", "deployer")
	}
}

func (p *production) writeSource(v version) {
	edits := map[string]string{"var Fee = 200": fmt.Sprint("var Fee = ", v.fee)}
	if v.lacksPaid {
		edits["Paid int"], edits[", Paid: paid"] = "", ""
	}
	b, err := os.ReadFile("bank/bank.go")
	p.Must(err)
	source := string(b)
	for old, text := range edits {
		if strings.Count(source, old) != 1 {
			p.t.Fatalf("bank.go must have %q once", old)
		}
		source = strings.Replace(source, old, text, 1)
	}
	p.Must(os.WriteFile(filepath.Join(p.source, "bank.go"), []byte(source), 0o600))
}

// checkRefusedRollback checks that the first version, which would strand the field Paid, cannot return.
func (p *production) checkRefusedRollback() {
	p.CheckRefused("Account.Bills[].Paid", "deploy", "deployment", "rollback", "--to", "1", "acct-*")
}

// checkTokenOfFront checks that the front can only call its own methods.
func (p *production) checkTokenOfFront() {
	p.CheckRefused("role call", "web", "deploy", "--ns", "acct-*", p.source)
	p.CheckRefused("role call", "web", "set", "acct-1", "Money", "1")
	p.CheckRefused("Account.EndMonth", "web", "submit", "--ns", "acct-1", "--call", "Account.EndMonth")
}

// compare waits until all messages have arrived, and compares the farm with the model.
func (p *production) compare() {
	want, timers := p.model.state()
	namespaces := slices.Sorted(maps.Keys(want))
	var queue []string
	p.Must(p.Await("the last message", func() bool {
		queue = strings.Fields(p.Run("admin", "queue", "show", "-o", "{{.waiting}} {{.running}} {{.delayed}} {{.parked}}", "default"))
		return queue[0] == "0" && queue[1] == "0"
	}))
	if queue[3] != "0" {
		p.t.Errorf("%s messages or timers have failed", queue[3])
	}
	if queue[2] != fmt.Sprint(timers) {
		p.t.Errorf("%s timers wait, want %d", queue[2], timers)
	}
	if got := strings.Fields(p.Run("admin", "ns", "list", "-o", "{{.name}}")); !slices.Equal(got, namespaces) {
		p.t.Errorf("the %d namespaces differ from the %d open accounts", len(got), len(namespaces))
	}

	var sum atomic.Int64
	p.Each(namespaces, func(namespace string) error {
		got, err := p.show(namespace)
		switch a := want[namespace]; {
		case err != nil:
			return err
		case got == nil:
			return fmt.Errorf("%s has vanished", namespace)
		case !slices.Equal(got.Bills, a.Bills):
			return fmt.Errorf("%s has the bills %v, want %v", namespace, got.Bills, a.Bills)
		case got.Money != a.Money:
			return fmt.Errorf("%s has %d cents, want %d", namespace, got.Money, a.Money)
		}
		sum.Add(int64(got.Money))
		return nil
	})
	if sum.Load() != int64(p.money) {
		p.t.Errorf("the accounts have %d cents together, want %d", sum.Load(), p.money)
	}
}
