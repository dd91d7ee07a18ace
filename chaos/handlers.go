package chaos

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"os/signal"
	"strings"
	"syscall"
	"time"

	"farm/internal/credential"
	"farm/tasks"
)

// The harness starts its handler workers as farm processes. These environment variables make
// such a process serve handlers instead of a command.
const (
	workerVariable = "FARM_CHAOS_WORKER" // comma-separated addresses of the nodes
	nameVariable   = "FARM_CHAOS_NAME"
	workerSlots    = 4
	handlerName    = "chaos"
)

// errAsked is the error of a handler whose input has Fail set.
var errAsked = errors.New("the input asked for a failure")

// handlerInput is the input of the handler.
type handlerInput struct {
	N        int           // the handler returns its square
	Duration time.Duration // duration of an attempt
	Snooze   time.Duration // if not 0, the first attempt postpones the task by this duration
	Fail     bool          // fail without further retries
}

// Worker serves handlers or runs a client, and never returns, if the harness started this process
// for that purpose. Otherwise it does nothing. The main function of the farm command calls it.
func Worker() {
	// runOrder does not return in a client process of the scenario "clients".
	runOrder()
	addrs := os.Getenv(workerVariable)
	if addrs == "" {
		return
	}
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()
	if err := serve(ctx, os.Getenv(nameVariable), strings.Split(addrs, ",")); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	os.Exit(0)
}

// serve runs a worker until ctx ends.
func serve(ctx context.Context, name string, addrs []string) error {
	c, err := tasks.Options{Timeout: patience}.Dial(ctx, addrs...)
	if err != nil {
		return err
	}
	defer c.Close()
	mux := tasks.NewMux()
	tasks.Declare[handlerInput, int](handlerName, tasks.Task{}).Handle(mux, handle)
	tasks.Declare[transferOrder, []Account](transferHandler, tasks.Task{}).Handle(mux, handleTransfer)
	return c.Serve(ctx, mux, tasks.WorkerOptions{Name: name, Slots: workerSlots, DrainTimeout: time.Second})
}

// handle is the handler.
func handle(ctx context.Context, o handlerInput) (int, error) {
	if o.Snooze > 0 && tasks.FromContext(ctx).Number == 1 {
		return 0, tasks.Snooze(o.Snooze)
	}
	if err := sleep(ctx, o.Duration); err != nil {
		return 0, err
	}
	if o.Fail {
		return 0, tasks.DoNotRetry(errAsked)
	}
	return o.N * o.N, nil
}

// ---- handler workers ----

// startWorkers starts the handler workers of the scenario.
func (c *cluster) startWorkers() error {
	for i := range c.options.workers {
		if err := c.spawnWorker(i); err != nil {
			return err
		}
	}
	return nil
}

func workerName(i int) string { return fmt.Sprint("handlers-", i+1) }

// spawnWorker starts or restarts handler worker i. Its name stays the same.
func (c *cluster) spawnWorker(i int) error {
	log, err := os.OpenFile(c.options.dir+"/"+workerName(i)+".log", os.O_APPEND|os.O_CREATE|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	defer log.Close()
	cmd := exec.Command(c.options.binary)
	cmd.Env = append(os.Environ(), workerVariable+"="+strings.Join(c.proxyAddrs(), ","), nameVariable+"="+workerName(i),
		credential.TokenVariable+"="+c.token.Text())
	cmd.Stdout, cmd.Stderr = log, log
	p, err := startProcess(cmd)
	if err != nil {
		return err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	for len(c.workers) <= i {
		c.workers = append(c.workers, nil)
	}
	c.workers[i] = p
	return nil
}

// worker returns the newest process of handler worker i.
func (c *cluster) worker(i int) *childProcess {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.workers[i]
}

// killHandlerWorker kills a busy handler worker and starts it again.
func killHandlerWorker(ctx context.Context, x *run, r *rand.Rand) (string, error) {
	i := r.IntN(x.cluster.options.workers)
	if err := x.awaitBusyWorker(ctx, i); err != nil {
		return "", err
	}
	p := x.cluster.worker(i)
	if err := p.terminate(syscall.SIGKILL, stopLimit); err != nil {
		return "", err
	}
	if _, sig := p.exitStatus(); sig != syscall.SIGKILL {
		return "", fmt.Errorf("%s ended by itself", workerName(i))
	}
	if err := sleep(ctx, time.Duration(r.IntN(1500))*time.Millisecond); err != nil {
		return "", err
	}
	if err := x.cluster.spawnWorker(i); err != nil {
		return "", err
	}
	return fmt.Sprintf("%s: process %d → %d", workerName(i), p.pid(), x.cluster.worker(i).pid()), nil
}

// awaitBusyWorker waits until a handler worker runs an attempt.
func (x *run) awaitBusyWorker(ctx context.Context, i int) error {
	return x.waitUntil(ctx, workerName(i)+" runs an attempt", func() bool {
		l := x.cluster.leader(ctx)
		if l == nil {
			return false
		}
		s, err := x.cluster.status(ctx, l)
		if err != nil {
			return false
		}
		for _, w := range s.Workers {
			if w.Id == workerName(i) {
				return w.Busy > 0
			}
		}
		return false
	})
}
