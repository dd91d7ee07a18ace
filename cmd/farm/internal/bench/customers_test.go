package bench

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"farm/localfarm"
	"farm/tasks"
)

// Sizes of BenchmarkCustomers.
const (
	customers         = 100_000
	waitingCustomers  = 10_000
	customersInCommit = 500
	paymentsInFlight  = 256
)

type customerAccount struct{ Price, Received int }

var (
	accountOfCustomer = tasks.DeclareVar[customerAccount]("account")
	pay               = tasks.Declare[int, int]("pay", tasks.Task{})
	awaitPayment      = tasks.Declare[int, int]("await", tasks.Task{})
)

func homeOf(tx *tasks.Tx, customer int) tasks.Scope {
	return tx.Namespace(fmt.Sprint("customer-", customer))
}

// BenchmarkCustomers measures three secured nodes with 100,000 namespaces and 10,000 waiting
// handlers. It logs the time of each step, the processor time of all nodes, and the memory of the
// largest one:
//
//	go test ./cmd/farm/internal/bench -run XXX -bench Customers -benchtime 1x -v
func BenchmarkCustomers(b *testing.B) {
	f := &customerFarm{b: b, options: localfarm.ClusterOptions{Dir: b.TempDir(), Binary: buildFarm(b)}}
	f.step("start", f.start)
	defer func() { f.stop() }()
	f.step("create 100,000 accounts", f.createAccounts)
	f.step("10,000 handlers begin to wait", func() {
		f.each(waitingCustomers, paymentsInFlight, func(i int) error {
			_, err := awaitPayment.Submit(b.Context(), f.client, i)
			return err
		})
		f.awaitQueued(waitingCustomers)
	})
	f.step("10,000 payments of other customers", func() { f.payFrom(waitingCustomers) })
	f.step("list the namespaces", func() {
		if list, err := f.client.Namespaces(b.Context(), ""); err != nil || len(list) != customers {
			b.Fatalf("%d namespaces, %v", len(list), err)
		}
	})
	f.stop()
	f.step("restart", f.start)
	f.step("10,000 payments wake the handlers", func() {
		f.payFrom(0)
		f.awaitQueued(0)
	})
	b.ReportMetric(0, "ns/op")
}

// customerFarm is the farm of BenchmarkCustomers, with a worker in this process.
type customerFarm struct {
	b       *testing.B
	options localfarm.ClusterOptions
	pids    []int // of the running nodes
	client  *tasks.Client
	stop    func()
}

func (f *customerFarm) must(err error) {
	f.b.Helper()
	if err != nil {
		f.b.Fatal(err)
	}
}

func (f *customerFarm) start() {
	nodes, err := localfarm.Start(f.b.Context(), f.options)
	f.must(err)
	f.client, err = tasks.Options{Token: nodes.Token()}.Dial(f.b.Context(), nodes.Addrs()...)
	f.must(err)
	f.pids = []int{nodes.PID(0), nodes.PID(1), nodes.PID(2)}
	ctx, cancel := context.WithCancel(f.b.Context())
	var worker errgroup.Group
	worker.Go(func() error {
		return f.client.Serve(ctx, customerHandlers(), tasks.WorkerOptions{Slots: paymentsInFlight})
	})
	f.stop = func() {
		cancel()
		f.must(errors.Join(worker.Wait(), f.client.Close(), nodes.Stop()))
		f.pids = nil
	}
}

func customerHandlers() *tasks.Mux {
	mux, due := tasks.NewMux(), time.Now().Add(24*time.Hour)
	pay.Handle(mux, func(ctx context.Context, customer int) (int, error) {
		home := homeOf(tasks.FromContext(ctx).Tx(ctx), customer)
		a, err := accountOfCustomer.Get(ctx, home)
		a.Received += a.Price
		return a.Received, errors.Join(err, accountOfCustomer.Set(ctx, home, a))
	})
	awaitPayment.Handle(mux, func(ctx context.Context, customer int) (int, error) {
		a, err := accountOfCustomer.Get(ctx, homeOf(tasks.FromContext(ctx).Tx(ctx), customer))
		if err == nil && a.Received == 0 {
			err = tasks.WaitForChange(due)
		}
		return a.Received, err
	})
	return mux
}

func (f *customerFarm) step(name string, fn func()) {
	usage := func() (cpu time.Duration, memory int64) {
		stats := readStats()
		for _, pid := range f.pids {
			cpu, memory = cpu+stats[pid].cpu, max(memory, stats[pid].rss)
		}
		return cpu, memory
	}
	before, _ := usage()
	begun := time.Now()
	fn()
	after, memory := usage()
	f.b.Logf("%-36s %6.2f s, processors %5.2f s, %4d MiB", name, time.Since(begun).Seconds(), (after - before).Seconds(), memory>>20)
}

// each calls fn with the numbers below n, for several at once.
func (f *customerFarm) each(n, atOnce int, fn func(int) error) {
	var g errgroup.Group
	g.SetLimit(atOnce)
	for i := range n {
		g.Go(func() error { return fn(i) })
	}
	f.must(g.Wait())
}

func (f *customerFarm) createAccounts() {
	f.each(customers/customersInCommit, 2, func(commit int) error {
		return f.client.Update(f.b.Context(), func(tx *tasks.Tx) (err error) {
			for i := 0; i < customersInCommit && err == nil; i++ {
				err = accountOfCustomer.Set(f.b.Context(), homeOf(tx, commit*customersInCommit+i), customerAccount{Price: 990})
			}
			return err
		})
	})
}

func (f *customerFarm) payFrom(first int) {
	f.each(waitingCustomers, paymentsInFlight, func(i int) error {
		_, err := pay.Call(f.b.Context(), f.client, first+i)
		return err
	})
}

// awaitQueued waits until no task runs, and n are queued.
func (f *customerFarm) awaitQueued(n uint64) {
	for ; ; time.Sleep(200 * time.Millisecond) {
		s, err := f.client.Status(f.b.Context())
		f.must(err)
		if s.Tasks.Failed > 0 {
			f.b.Fatalf("tasks have failed: %+v", s.Problems)
		}
		if s.Tasks.Running == 0 && s.Tasks.Queued == n {
			return
		}
	}
}
