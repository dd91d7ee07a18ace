package localfarm

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"time"

	"farm/internal/base/process"
	"farm/internal/credential"
)

// workerProcess runs the program of ChaosOptions.Worker.
type workerProcess struct {
	cluster *Cluster
	args    []string
	fail    func(error) // is called if the program ends by itself

	// These fields belong to the newest process.
	pid    int
	cancel context.CancelFunc
	exited chan struct{}
}

// start starts a process that runs until kill, or until ctx ends.
func (w *workerProcess) start(ctx context.Context) error {
	ctx, w.cancel = context.WithCancel(ctx)
	cmd := exec.CommandContext(ctx, w.args[0], w.args[1:]...)
	cmd.Env = append(os.Environ(),
		"FARM_ADDR="+strings.Join(w.cluster.Addrs(), ","),
		credential.TokenVariable+"="+w.cluster.Token(),
		credential.FileVariable+"=") // hide a token file that this process has inherited
	cmd.Stdout, cmd.Stderr = os.Stderr, os.Stderr
	cmd.SysProcAttr = process.ChildAttr()
	// The whole process group dies, because the program can be a script that starts the real
	// worker.
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) }
	if err := cmd.Start(); err != nil {
		return fmt.Errorf("start of the worker: %w", err)
	}
	w.pid = cmd.Process.Pid
	w.exited = make(chan struct{})
	go func() {
		defer close(w.exited)
		_ = cmd.Wait() // ProcessState has the outcome
		if ctx.Err() == nil {
			w.fail(fmt.Errorf("the worker %s has ended by itself: %v", w.args[0], cmd.ProcessState))
		}
	}()
	return nil
}

// kill kills the newest process, and waits for its end.
func (w *workerProcess) kill() {
	w.cancel()
	<-w.exited
}

// crashWorker kills the worker, if there is one, while it has a task. Then it starts a new process.
func (r *chaosRun) crashWorker(ctx context.Context) error {
	if r.worker == nil {
		return nil
	}
	if err := r.load.awaitProgress(ctx); err != nil {
		return err
	}
	if err := r.awaitBusyWorker(ctx); err != nil {
		return err
	}
	r.worker.kill()
	r.Logf("killed the worker (process %d)", r.worker.pid)
	return r.worker.start(ctx)
}

// awaitBusyWorker waits until a connected worker outside the nodes has a task.
func (r *chaosRun) awaitBusyWorker(ctx context.Context) error {
	begun := time.Now()
	for time.Since(begun) < loadTimeout {
		status, err := r.client.Status(ctx)
		if err != nil {
			return err
		}
		for _, w := range status.Workers {
			isOutsideNodes := w.Node == ""
			if isOutsideNodes && w.State == "ready" && w.Assigned > 0 {
				return nil
			}
		}
		if err := sleep(ctx, pollInterval); err != nil {
			return err
		}
	}
	return fmt.Errorf("the worker %s had no task for %v: let Load call its handlers", r.Worker[0], loadTimeout)
}
