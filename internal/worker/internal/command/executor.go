// Package command is the executor for commands. An attempt normally runs in a private folder with a
// small environment. With --here, it runs in the folder of its client, and gets the client's
// variables or the environment of a batch script. The standard output of the command becomes the
// result.
//
// A worker can run in an allocation of Slurm. If the allocation was made for one job of farm, the
// commands of that job get the environment of a batch script, as under sbatch. "The site" means the
// administrators' setup of that cluster, and an input is one item of the job, for which the command
// runs once.
//
// Package sandbox supervises the processes. This package never interprets a command line.
package command

import (
	"context"
	"os"
	"sync"

	"farm/internal/agent"
	"farm/internal/agent/attempts"
	"farm/internal/command/batch"
	"farm/internal/command/named"
	"farm/internal/sandbox"
	"farm/internal/work/kinds"
	"farm/internal/worker/internal/runner"
	"farm/internal/worker/internal/workdir"
)

// Config configures an Executor.
type Config struct {
	Worker   string   // ID of the worker, for messages
	GPUs     []string // the units of the resource "gpu"
	SlurmJob string   // ID of the job of farm for which the worker's allocation was made, or empty
	Whole    bool     // one attempt of SlurmJob has the whole allocation
	Passed   []string // names of the variables that commands inherit besides the search paths; see CheckPassed
	Dir      *workdir.Dir
	Grants   sandbox.Grants // all that the worker offers
	Commands *sandbox.Commands
	Plain    *runner.Plain // nil if Commands has the sandbox
	// OwnCommands has no sandbox. It runs a command that Owner admits, if the sandbox would keep
	// the command from creating files in the folder of its client. Both can be nil.
	OwnCommands *sandbox.Commands
	Owner       *runner.Plain
}

// Executor is the agent's executor for commands. It is an agent.Service.
type Executor struct {
	*runner.Base
	cfg            Config
	privateEnv     []string       // variables of all commands in private folders
	hereEnv        []string       // variables of all commands in the folders of clients
	allocation     *ownAllocation // nil without SlurmJob
	drivers        gpuDrivers
	watcher        named.Watcher       // examines the files that command lines name
	logUnsandboxed sync.Once           // logs once that commands run with OwnCommands
	warning        batch.Warning       // the signal that Slurm sends before the time limit
	running        map[*execution]bool // those whose command runs; the agent's lock guards it
}

// New returns an executor. The caller must add it to the agent.
func New(shared runner.Shared, cfg Config) *Executor {
	return &Executor{
		Base:       runner.New(kinds.Command, shared),
		cfg:        cfg,
		privateEnv: commonVariables(cfg),
		hereEnv:    hereVariables(cfg),
		allocation: findOwnAllocation(cfg),
		drivers:    findGPUDrivers(),
		warning:    batch.ReadWarning(os.Getenv(batch.WarningVariable)),
		running:    map[*execution]bool{},
	}
}

// Capabilities implements agent.Executor.
func (e *Executor) Capabilities() []string {
	return []string{kinds.Of(string(kinds.Command), "").Capability("")}
}

// Prepare implements agent.Executor.
func (e *Executor) Prepare(*attempts.Attempt) agent.Execution {
	if e.Closing() {
		return nil
	}
	return &execution{Executor: e}
}

// Run implements agent.Service. When ctx ends, it ends all commands.
func (e *Executor) Run(ctx context.Context) {
	var watches sync.WaitGroup
	defer watches.Wait()
	if e.warning.Signal != 0 {
		watches.Go(func() { e.relayWarnings(ctx) })
	}
	if os.Getenv("SLURM_JOB_ID") != "" {
		watches.Go(func() { e.watchBindings(ctx) })
	}
	<-ctx.Done()
	e.Close(nil)
	e.watcher.Close()
}
