package worker

import (
	"context"
	"fmt"
	"sync/atomic"

	"google.golang.org/protobuf/proto"

	"farm/internal/agent/leaderstream"
	"farm/internal/api"
	"farm/internal/namespace/jobcode"
)

// This file checks the code of jobs for the clients of a node. Like the source of a subtask
// (sourcecheck.go), that code can be hostile, so the check runs in a child.

// checkerChildren is the number of children of a worker from NewChecker.
const checkerChildren = 2

// callsChild is set if this program calls Child, so that it can be the child of a worker.
var callsChild atomic.Bool

// NewChecker returns a worker that only serves CheckCode. It never connects to a leader, and so
// runs no task. Run it like any other worker. NewChecker fails unless this program has called
// Child.
func NewChecker() (*Worker, error) {
	if !callsChild.Load() {
		return nil, fmt.Errorf("%w: the program does not call Child", ErrConfig)
	}
	dialNothing := func(ctx context.Context) (leaderstream.Stream, error) {
		<-ctx.Done()
		return nil, ctx.Err()
	}
	return New(Setup{ID: "checker", Slots: 1, MaxChildren: checkerChildren, Dial: dialNothing})
}

// CheckCode returns the mistakes in the cell of a job, without running it. An error means that the
// check itself has failed, for example because the compiler has run out of memory. The check uses
// no slot, and ends with the context.
func (w *Worker) CheckCode(ctx context.Context, query *api.CheckCode) (*api.Findings, error) {
	// If cells can occupy all children, the check might have to wait for the end of a cell.
	if w.cells.cfg.MaxChildren == w.cells.cfg.Slots {
		return nil, errNoChild
	}
	question, err := proto.Marshal(query)
	if err != nil {
		return nil, err
	}
	answer, err := w.cells.check(ctx, &request{kind: checkJob, value: question})
	if err != nil {
		return nil, err
	}
	findings := &api.Findings{}
	return findings, proto.Unmarshal(answer, findings)
}

// checkJobCode is the child's side of CheckCode.
func checkJobCode(question []byte) *response {
	var query api.CheckCode
	if err := proto.Unmarshal(question, &query); err != nil {
		return brokenChild(err)
	}
	answer, err := proto.Marshal(jobcode.Check(&query).Findings())
	if err != nil {
		return brokenChild(err)
	}
	return &response{value: answer}
}
