// Package command is the executor for commands. It gives each attempt a private folder and a small
// environment, and makes a result of its standard output. Package sandbox supervises the processes.
// It never interprets a command line.
package command

import (
	"context"
	"log/slog"
	"sync"
	"time"

	"farm/internal/agent"
	"farm/internal/agent/attempts"
	"farm/internal/sandbox"
	"farm/internal/work/kinds"
	"farm/worker/internal/outcome"
	"farm/worker/internal/subprocess"
	"farm/worker/internal/workdir"
)

// Config configures an Executor.
type Config struct {
	Worker   string // ID of the worker, for messages
	HasGPUs  bool   // the worker offers the resource "gpu"
	Log      *slog.Logger
	Dir      *workdir.Dir
	Grants   sandbox.Grants // all that the worker offers
	Commands *sandbox.Commands
	Stored   outcome.Limits
	Budget   *outcome.Budget // memory for large results, shared with the other executors
}

// Executor is the agent's executor for commands. It is an agent.Service.
type Executor struct {
	agent  *agent.Agent
	cfg    Config
	common []string       // variables of all commands
	busy   sync.WaitGroup // goroutines that run attempts

	// The agent's lock guards the fields below.
	running   map[*execution]struct{}
	closing   bool
	usedCPU   time.Duration // processor time of attempts since usedSince
	usedSince time.Time
}

// New returns an executor. The caller must add it to the agent.
func New(g *agent.Agent, cfg Config) *Executor {
	return &Executor{agent: g, cfg: cfg, common: commonVariables(cfg), running: map[*execution]struct{}{}}
}

// Kind implements agent.Executor.
func (e *Executor) Kind() kinds.Name { return kinds.Command }

// Capabilities implements agent.Executor.
func (e *Executor) Capabilities() []string {
	return []string{kinds.Of(string(kinds.Command), "").Capability("")}
}

// Prepare implements agent.Executor.
func (e *Executor) Prepare(*attempts.Attempt) agent.Execution {
	if e.closing {
		return nil
	}
	return &execution{Executor: e}
}

// Run implements agent.Service. When ctx ends, it ends all commands.
func (e *Executor) Run(ctx context.Context) {
	<-ctx.Done()
	e.agent.Lock()
	e.closing = true
	for x := range e.running {
		x.Discard()
	}
	e.agent.Unlock()
	e.busy.Wait()
}

// Tick implements agent.Service. It measures the running commands, and sends their new output.
func (e *Executor) Tick(now time.Time) {
	var outputs []*subprocess.Output
	var memory int64
	e.agent.Lock()
	for x := range e.running {
		if x.tree != nil {
			used := x.tree.Usage()
			memory += used.Memory
			x.countCPU(used.CPU)
			outputs = append(outputs, x.output)
		}
	}
	if passed := now.Sub(e.usedSince); passed >= subprocess.UseInterval {
		e.agent.SetUseOf(kinds.Command, uint32(1000*e.usedCPU/passed), memory)
		e.usedCPU, e.usedSince = 0, now
	}
	e.agent.Unlock()
	for _, o := range outputs {
		o.SendPending()
	}
}
