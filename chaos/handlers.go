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
	// runRequestedJob does not return in a client process of the scenario "clients".
	runRequestedJob()
	addrs := os.Getenv(workerVariable)
	if addrs == "" {
		return
	}
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()
	if err := serveHandlers(ctx, os.Getenv(nameVariable), strings.Split(addrs, ",")); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	os.Exit(0)
}

// serveHandlers runs a worker until ctx ends.
func serveHandlers(ctx context.Context, name string, addrs []string) error {
	client, err := tasks.Options{Timeout: callTimeout}.Dial(ctx, addrs...)
	if err != nil {
		return err
	}
	defer client.Close()
	mux := tasks.NewMux()
	tasks.Declare[handlerInput, int](handlerName, tasks.Task{}).Handle(mux, handleSquare)
	tasks.Declare[transferOrder, []Account](transferHandler, tasks.Task{}).Handle(mux, handleTransfer)
	return client.Serve(ctx, mux, tasks.WorkerOptions{Name: name, Slots: workerSlots, DrainTimeout: time.Second})
}

// handleSquare is the handler with the name handlerName. It returns the square of the input's N.
func handleSquare(ctx context.Context, input handlerInput) (int, error) {
	if input.Snooze > 0 && tasks.FromContext(ctx).Number == 1 {
		return 0, tasks.Snooze(input.Snooze)
	}
	if err := sleep(ctx, input.Duration); err != nil {
		return 0, err
	}
	if input.Fail {
		return 0, tasks.DoNotRetry(errAsked)
	}
	return input.N * input.N, nil
}

// ---- handler workers ----

// startWorkers starts the handler workers of the scenario.
func (c *cluster) startWorkers() error {
	for i := range c.options.handlerWorkers {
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
	for len(c.handlerWorkers) <= i {
		c.handlerWorkers = append(c.handlerWorkers, nil)
	}
	c.handlerWorkers[i] = p
	return nil
}

// handlerWorker returns the newest process of handler worker i.
func (c *cluster) handlerWorker(i int) *childProcess {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.handlerWorkers[i]
}

// killHandlerWorker kills a busy handler worker and starts it again.
func killHandlerWorker(ctx context.Context, h *harness, r *rand.Rand) (string, error) {
	i := r.IntN(h.cluster.options.handlerWorkers)
	if err := h.awaitBusyWorker(ctx, i); err != nil {
		return "", err
	}
	p := h.cluster.handlerWorker(i)
	if err := p.terminate(syscall.SIGKILL, stopTimeout); err != nil {
		return "", err
	}
	if _, sig := p.exitStatus(); sig != syscall.SIGKILL {
		return "", fmt.Errorf("%s ended by itself", workerName(i))
	}
	if err := sleep(ctx, time.Duration(r.IntN(1500))*time.Millisecond); err != nil {
		return "", err
	}
	if err := h.cluster.spawnWorker(i); err != nil {
		return "", err
	}
	return fmt.Sprintf("%s: process %d → %d", workerName(i), p.pid(), h.cluster.handlerWorker(i).pid()), nil
}

// awaitBusyWorker waits until a handler worker runs an attempt.
func (h *harness) awaitBusyWorker(ctx context.Context, i int) error {
	return h.waitUntil(ctx, workerName(i)+" runs an attempt", func() bool {
		leader := h.cluster.leader(ctx)
		if leader == nil {
			return false
		}
		s, err := h.cluster.status(ctx, leader)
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
