package jupyter

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"time"

	"farm/cmd/farm/internal/assist"
	"farm/cmd/farm/internal/jupyter/protocol"
	"farm/cmd/farm/internal/view/console"
	"farm/tasks"
)

const (
	// abortDelay is the wait before the reply to a failed cell. The cells that "Run all" has sent
	// with it arrive meanwhile, and do not run.
	abortDelay = 100 * time.Millisecond
	// endTimeout limits each of the calls with which an ending kernel cleans up. Jupyter kills a
	// kernel five seconds after it has asked it to end.
	endTimeout = 2 * time.Second
)

var (
	errInterrupted = &cellError{kind: "interrupted", message: "the cell was cancelled"}
	// errKernelEnds includes ErrDetached, so that a job of %map continues without the kernel.
	errKernelEnds = errors.Join(&cellError{kind: "interrupted", message: "the kernel has ended"}, tasks.ErrDetached)
	errAbandoned  = &cellError{kind: "interrupted", message: "the kernel has stopped waiting for the farm, so the cell may still take effect"}
)

type executeRequest struct {
	Code         string `json:"code"`
	Silent       bool   `json:"silent"`
	StoreHistory *bool  `json:"store_history"` // nil means true, here and in StopOnError
	StopOnError  *bool  `json:"stop_on_error"`
	AllowStdin   bool   `json:"allow_stdin"`
	// Expressions has, by name, the expressions whose values the client wants after the code.
	Expressions map[string]string `json:"user_expressions"`
}

// run is the execution of one cell of the notebook.
type run struct {
	*notebook
	conn *tasks.Client
	out  *output
	io   *console.Streams // writes to out

	once         *onceMagic // nil unless a magic with --id runs
	jointHandles sync.Map   // *tasks.Namespace by name, for a change of all targets at once

	// The first interrupt cancels workCtx, and with it the cell's tasks. The second interrupt
	// cancels waitCtx, with which the kernel waits for the outcome of these tasks. Changes that
	// must not stop halfway use waitCtx too.
	workCtx, waitCtx       context.Context
	cancelWork, cancelWait context.CancelCauseFunc
}

func (r *run) interrupt() {
	if r.workCtx.Err() != nil {
		r.cancelWait(errAbandoned)
	}
	r.cancelWork(errInterrupted)
}

func (r *run) namespace() *tasks.Namespace { return r.conn.Namespace(r.currentNamespace) }

// execute runs a cell, publishes its output, and returns the reply.
func (k *kernel) execute(ctx context.Context, req *protocol.Request, content executeRequest) object {
	if req.Received.Before(k.failedAt) { // the cell was queued behind a failed cell
		return object{"status": "aborted", "execution_count": k.executionCount}
	}
	if !content.Silent && (content.StoreHistory == nil || *content.StoreHistory) {
		k.executionCount++
	}
	publish := req.Publish
	if content.Silent {
		publish = func(string, object) {}
	}
	// A client that can ask for no input and has no open notebook is a program such as nbconvert.
	isBatch := k.notebook.temporary && !content.AllowStdin
	r := &run{notebook: k.notebook, out: newOutput(publish, k.executionCount, isBatch)}
	r.io = &console.Streams{In: strings.NewReader(""), Out: r.out.writer("stdout"), Err: r.out.writer("stderr")}
	r.waitCtx, r.cancelWait = context.WithCancelCause(context.WithoutCancel(ctx))
	r.workCtx, r.cancelWork = context.WithCancelCause(r.waitCtx)
	defer r.cancelWait(nil)
	// If the kernel ends, the cell stops its work at once, and gets a moment to clean up.
	stopWatching := context.AfterFunc(ctx, func() {
		r.cancelWork(errKernelEnds)
		time.AfterFunc(endTimeout, func() { r.cancelWait(errAbandoned) })
	})
	defer stopWatching()
	k.running.Store(r)
	defer k.running.Store(nil)

	publish("execute_input", object{"code": content.Code, "execution_count": k.executionCount})
	err := k.runSteps(r, content.Code, content.Silent)
	if err == nil {
		defer r.out.close()
		return object{"status": "ok", "execution_count": k.executionCount, "payload": []string{}, "user_expressions": k.evaluateAll(r, content.Expressions)}
	}
	r.out.close()
	reply := errorContent(err)
	publish("error", reply)
	if !content.Silent && (content.StopOnError == nil || *content.StopOnError) {
		select {
		case <-time.After(abortDelay):
		case <-ctx.Done(): // an ending kernel runs no further cells
		}
		k.failedAt = time.Now()
	}
	reply["status"], reply["execution_count"] = "error", k.executionCount
	return reply
}

// runSteps connects to the farm, and runs the steps of a cell in order, until one fails.
func (k *kernel) runSteps(r *run, code string, silent bool) (err error) {
	if len(code) > assist.MaxSource {
		return fmt.Errorf("%w: the cell has %d bytes, the limit is %d", tasks.ErrLimit, len(code), assist.MaxSource)
	}
	steps, err := parseCell(code)
	if err != nil || len(steps) == 0 {
		return err
	}
	if len(steps) == 1 && steps[0].magic.name == "%help" { // works without a farm
		return steps[0].run(r)
	}
	if r.conn, err = k.link.Get(); err != nil {
		return err
	}
	defer func() {
		if errors.Is(err, tasks.ErrUnavailable) || errors.Is(err, tasks.ErrDenied) {
			k.link.Close() // the user may log in again before the next cell
		}
	}()
	// Get starts a local farm again if that has ended during the cell.
	stopChecking := startTicker(checkInterval, func() {
		if _, err := k.link.Get(); err != nil {
			k.log.Message("%v", err)
		}
	})
	defer stopChecking()
	if err := r.prepare(k.link.LocalFolder()); err != nil {
		return err
	}
	if !silent {
		if err := r.greet(steps[0]); err != nil {
			return err
		}
	}
	return r.asOneUndoUnit(steps, func() error {
		for _, s := range steps {
			if err := context.Cause(r.workCtx); err != nil {
				return err
			}
			if err := s.run(r); err != nil {
				return err
			}
		}
		return nil
	})
}
