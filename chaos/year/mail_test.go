package year

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"farm/internal/testutil/seeds"
	"farm/internal/testutil/tier"
	"farm/tasks"
)

// TestDeadMailWorker runs the example of docs/sizing.md. Only the deposits may stop, because they
// send mails. All other work must go on without a refusal.
func TestDeadMailWorker(t *testing.T) {
	tier.Nightly(t)
	seeds.TakeTurns(t, 1, 3)
	const accounts, mailsPerDeposit = 50_000, 500
	// The loop keeps four slots, and the large deposits use four. With the ninth, other work waits
	// only for memory.
	f := startFarm(t, nodeMemory, "--slots", "3", "--allow", "programs")
	peaks := watchPeaks(f)
	f.openBank(accounts)
	f.startLoop()
	customers := 0
	others := map[string]func() error{
		"other service": func() error { return f.call("cart-1", "Cart.Add", 1) },
		"timer":         func() error { return f.awaitRise("cart-clock", "Items") },
		"loop":          func() error { return f.awaitRise("grid1", "count") },
		"new customer": func() error {
			customers++
			name := fmt.Sprint("acct-new", customers)
			return f.call(name, "Account.Open", name)
		},
	}
	phase := func(name string, do func()) {
		began := time.Now()
		pauses := f.longestPauses(others, do)
		resident, _ := peaks.take()
		t.Logf("%s: took %v, account then at %d%%, peak of a node %d MiB; longest pauses: %s",
			name, time.Since(began).Round(time.Second), f.percentUsed(), resident, pauses)
	}
	waitsForMemory := func() bool {
		return slices.ContainsFunc(f.status().Problems, func(p tasks.Problem) bool { return strings.Contains(p.Message, "for memory of the nodes") })
	}
	percent := func() int {
		time.Sleep(500 * time.Millisecond) // the metrics of a large farm are expensive
		return f.percentUsed()
	}
	phase("calm", func() { time.Sleep(3 * time.Second) })
	phase("filling", func() {
		used, limit := f.account()
		letters := make([]tasks.Task, (limit*13/10-used)/mailMemory/mailsPerDeposit) // more than fit
		for i := range letters {
			letters[i] = methodCall(fmt.Sprint("acct-", accounts-1-i%4), "Account.Deposit", mailsPerDeposit)
		}
		f.submit(letters)
		f.awaitCount("percent of the account", 125, percent)
	})
	var deposits []string
	phase("full", func() {
		for i := range 200 {
			deposits = append(deposits, f.submit([]tasks.Task{methodCall(fmt.Sprint("acct-", i), "Account.Deposit", 1)})...)
		}
		f.await(func() error {
			if !waitsForMemory() {
				return errors.New("the status reports no wait for memory")
			}
			return nil
		})
		time.Sleep(10 * time.Second) // their first waits time out
	})
	// The nodes now store mails as fast as they can. The other work passes the mail worker's
	// reports, but the timer gets its slot only after the resumed deposits, which are older.
	phase("freeing", func() {
		began := time.Now()
		mux := tasks.NewMux()
		var sent atomic.Int64
		mail.Handle(mux, func(context.Context, string) (none, error) {
			sent.Add(1)
			return none{}, nil
		})
		f.serve(mux, 64)
		var waits errgroup.Group
		for _, id := range deposits {
			waits.Go(func() error {
				_, err := f.Wait(f.life, id)
				return err
			})
		}
		f.must(waits.Wait())
		t.Logf("the waiting deposits have ended %v and %d mails after the start of the mail worker",
			time.Since(began).Round(10*time.Millisecond), sent.Load())
		f.awaitCount("freed percent of the account", 30, func() int { return 125 - percent() })
	})
	if failed := f.status().Tasks.Failed; failed > 0 || waitsForMemory() {
		t.Errorf("%d tasks have failed, and the problems are %v", failed, f.status().Problems)
	}
}

// methodCall returns the call of a method with a number or a name.
func methodCall(namespace, method string, argument any) tasks.Task {
	return tasks.Task{Namespace: namespace, Call: method, Inputs: []json.RawMessage{fmt.Appendf(nil, "%#v", argument)}}
}

func (f *farm) call(namespace, method string, argument any) error {
	_, err := f.Run(f.life, methodCall(namespace, method, argument))
	return err
}

// openBank deploys the two services, and creates accounts with a timer each.
func (f *farm) openBank(accounts int) {
	program, err := f.Build(f.life, "testdata/bank", tasks.BuildOptions{})
	f.must(err)
	for _, pattern := range []string{"acct-*=Account", "cart-*=Cart"} {
		_, err := f.Deploy(f.life, tasks.Deployment{Pattern: pattern, Program: program})
		f.must(err)
	}
	f.must(f.call("cart-clock", "Cart.Tick", "cart-clock"))
	list := make([]tasks.Task, accounts)
	for i := range list {
		name := fmt.Sprint("acct-", i)
		list[i] = methodCall(name, "Account.Open", name)
	}
	for part := range slices.Chunk(list, 5000) {
		f.stall.Reset(patience)
		_, err := f.Wait(f.life, f.submit(part)[len(part)-1])
		f.must(err)
	}
}

// startLoop counts in four contexts until the test ends.
func (f *farm) startLoop() {
	grid := f.View("grid1", "grid2", "grid3", "grid4")
	_, err := grid.Exec(f.life, "count := 0")
	f.must(err)
	loop := exec.Command(f.command, "exec", "--detach", "--id", "loop", "--rounds", "1000000", "--store-every", "1ms", "grid{1..4}", "count++")
	loop.Env = append(os.Environ(), "FARM_ADDR="+strings.Join(f.nodes.Addrs(), ","), "FARM_TOKEN="+f.nodes.Token())
	loop.Stderr = os.Stderr
	f.must(loop.Run())
}

// awaitRise waits until a variable has grown.
func (f *farm) awaitRise(namespace, name string) error {
	v, n := tasks.DeclareVar[int](name), f.Namespace(namespace)
	first, err := v.Get(f.life, n)
	for now := first; err == nil && now == first; {
		time.Sleep(20 * time.Millisecond)
		now, err = v.Get(f.life, n)
	}
	return err
}

// longestPauses repeats each kind of work during a phase, and describes its longest duration.
func (f *farm) longestPauses(kinds map[string]func() error, phase func()) string {
	lasts, stop := context.WithCancel(f.life)
	defer stop()
	pauses := make([]string, len(kinds))
	var users sync.WaitGroup
	for i, name := range slices.Sorted(maps.Keys(kinds)) {
		users.Go(func() {
			var longest time.Duration
			for lasts.Err() == nil {
				began := time.Now()
				if err := kinds[name](); err != nil {
					f.end(fmt.Errorf("%s: %w", name, err))
				}
				longest = max(longest, time.Since(began))
				time.Sleep(50 * time.Millisecond)
			}
			pauses[i] = fmt.Sprint(name, " ", longest.Round(10*time.Millisecond))
		})
	}
	f.stall.Reset(patience)
	phase()
	stop()
	users.Wait()
	f.must(f.life.Err())
	return strings.Join(pauses, ", ")
}
