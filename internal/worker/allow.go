package worker

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strconv"

	"farm/internal/credential"
	"farm/internal/sandbox"
	"farm/internal/work/kinds"
	"farm/internal/work/resources"
	"farm/internal/worker/internal/command"
	"farm/internal/worker/internal/program"
	"farm/internal/worker/internal/runner"
	"farm/internal/worker/internal/workdir"
)

// Allowance states what a worker runs besides cells, and what that work can reach. The zero value
// allows only cells.
type Allowance struct {
	Kinds  []string // "programs" and "commands"
	Grants []string // "network", "read:NAME=FOLDER" and "write:NAME=FOLDER"
	// Hidden lists files and folders that no task may reach. The places where this user keeps
	// farm's tokens are always hidden. Where the system permits it, commands cannot list these
	// folders or use their sockets either. Unless the user is root, they then see all other users
	// and groups as nobody.
	Hidden []string
	// Secrets lists the files and folders with farm's own data and tokens. They are like Hidden,
	// but if the user belongs to the group of a project, commands keep that group and may see the
	// names in them.
	Secrets []string
	// PassEnv names the variables of this process that commands inherit besides the usual search
	// paths.
	PassEnv []string
	// WorkDir is the folder in which the worker creates one for its cache and for the private
	// folders of tasks. Several workers can have the same. Default: /var/tmp.
	WorkDir     string
	CacheBytes  int64 // for executables and shared files; default: 4 GiB
	FolderBytes int64 // that one input can write into its private folder; default: 16 GiB

	// NoSandbox runs programs and commands as plain children, which reach all that this process
	// can. Hidden then has no effect, and Grants cannot be read-only.
	NoSandbox bool
	// SandboxOptionalFor is the name or the ID of a token. If this system has no sandbox, the
	// worker runs the programs and commands of that token as with NoSandbox, and refuses all
	// others. A command of that token also runs without the sandbox if the sandbox would keep it
	// from creating files in the folder of its client. That exception does not apply if there are
	// Hidden paths or read-only Grants.
	SandboxOptionalFor string
	// NoSandboxFor is the name or the ID of a token. The worker runs the programs and commands of
	// that token as with NoSandbox, and refuses all others.
	NoSandboxFor string
	// SlurmJob is the ID of a job for which this process runs in an allocation of Slurm. The
	// commands of that job get the variables of the allocation, and in the folder of their client
	// all variables of this process except farm's own.
	SlurmJob string
	// OneAttempt gives the whole allocation to one attempt of SlurmJob, after which Worker.Run
	// returns. The worker must have one slot.
	OneAttempt bool
}

// allowance is a valid Allowance.
type allowance struct {
	kinds  []kinds.Name
	grants sandbox.Grants
	hidden []string
	root   string // see sandbox.WorkRoot

	plain   *runner.Plain // nil if the work runs in the sandbox
	missing error         // why the system has no sandbox; nil unless that is the reason for plain
}

// Check returns an error if the allowance is invalid, or if this system lacks a mechanism for one
// of its kinds. secured reports whether the farm demands tokens.
func (a Allowance) Check(secured bool) error {
	c, err := a.parse()
	if err != nil || secured {
		return err
	}
	return c.checkOpen()
}

func (a Allowance) parse() (c allowance, err error) {
	if c.kinds, err = kinds.ParseAllowed(a.Kinds); err != nil {
		return c, err
	}
	if c.grants, err = sandbox.ParseGrants(a.Grants); err != nil {
		return c, err
	}
	if err := command.CheckPassed(a.PassEnv); err != nil {
		return c, err
	}
	switch {
	case a.CacheBytes < 0 || a.FolderBytes < 0:
		return c, fmt.Errorf("the sizes of the cache and of folders must not be negative: %d, %d", a.CacheBytes, a.FolderBytes)
	case len(c.kinds) == 0 && len(c.grants) > 0:
		return c, errors.New("only programs and commands can use grants: add --allow programs")
	case len(c.kinds) == 0 && a.NoSandbox:
		return c, errors.New("--no-sandbox applies only to programs and commands: add --allow programs or --allow commands")
	case len(c.kinds) == 0:
		return c, nil
	}
	if err := c.chooseSandbox(a); err != nil {
		return c, err
	}
	if err := c.grants.CheckNesting(); err != nil && slices.Contains(c.kinds, kinds.Command) {
		return c, err
	}
	c.root, c.hidden = sandbox.WorkRoot(a.WorkDir), credential.Places()
	for _, path := range slices.Concat(a.Secrets, a.Hidden) {
		if abs, err := filepath.Abs(path); path != "" && err == nil {
			c.hidden = append(c.hidden, abs)
		}
	}
	// Programs reach only their grants, so the usual folder is created only for commands.
	usual := sandbox.WorkRoot("")
	if usual != c.root && (!slices.Contains(c.kinds, kinds.Command) || sandbox.MakeWorkRoot(usual) == nil) {
		c.hidden = append(c.hidden, usual) // other workers use it
	}
	c.hidden = slices.DeleteFunc(c.hidden, func(path string) bool { // a token can come from a pipe or a terminal
		st, err := os.Stat(path)
		return err == nil && !st.IsDir() && !st.Mode().IsRegular()
	})
	return c, c.grants.CheckApart(append([]string{c.root}, c.hidden...))
}

// conceals reports whether the operator hides more than farm's own files.
func (a Allowance) conceals() bool {
	return slices.ContainsFunc(a.Hidden, func(path string) bool { return !slices.Contains(a.Secrets, path) })
}

// addAllowed gives the agent the executors of the allowed kinds.
func (w *Worker) addAllowed(cfg Setup, allowed allowance, log *slog.Logger) error {
	if len(allowed.kinds) == 0 {
		return nil
	}
	if err := sandbox.MakeWorkRoot(allowed.root); err != nil {
		return err
	}
	dirConfig := workdir.Config{CacheBytes: cfg.Allow.CacheBytes, FolderBytes: cfg.Allow.FolderBytes, Slots: cfg.Slots, Log: log, Download: w.agent.Download,
		DownloadAll: w.agent.DownloadAll}
	dirConfig.MakeParent = func() error { return sandbox.MakeWorkRoot(allowed.root) }
	// The worker takes the first directory that is free, and with it the cache and the remains of
	// an earlier one.
	for n, err := 1, workdir.ErrInUse; err != nil; n++ {
		dirConfig.Path = filepath.Join(allowed.root, strconv.Itoa(n))
		if w.dir, err = workdir.Open(dirConfig); err != nil && !errors.Is(err, workdir.ErrInUse) {
			return err
		}
	}
	log.Info("this worker runs more than cells", "allow", cfg.Allow.Kinds, "grants", cfg.Allow.Grants, "folder", dirConfig.Path)
	allowed.warnOfPlain(log)
	l := cfg.Limits
	if slices.Contains(allowed.kinds, kinds.Program) {
		w.agent.Add(program.New(w.cells.Shared, program.Config{Slots: cfg.Slots, Dir: w.dir, Grants: allowed.grants, CheckSource: w.cells.checkSource, Plain: allowed.plain,
			FileBytes: cmp.Or(cfg.Allow.FolderBytes, workdir.DefaultFolderBytes), Namespaces: forMethods{w.cells},
			Limits: program.Limits{MemoryBytes: l.MemoryBytes, StackBytes: l.StackBytes, RecycleBytes: l.RecycleBytes, Timeout: l.Timeout, StartTimeout: l.StartTimeout,
				ValueBytes: l.ValueBytes, DeltaBytes: l.DeltaBytes, CacheBytes: l.CacheBytes, OverheadBytes: cmp.Or(cfg.Memory, resources.MaxMemory)}}))
	}
	if slices.Contains(allowed.kinds, kinds.Command) {
		w.commands = sandbox.NewCommands(sandbox.CommandRules{Hidden: allowed.hidden, Work: []string{allowed.root}, Plain: allowed.plain != nil,
			Conceal: cfg.Allow.conceals(), Grants: allowed.grants})
		owner := allowed.hereOwner(cfg.Allow)
		if owner != nil {
			w.ownCommands = sandbox.NewCommands(sandbox.CommandRules{Plain: true})
		}
		w.agent.Add(command.New(w.cells.Shared, command.Config{Worker: cfg.ID, GPUs: cfg.offer().Units["gpu"], Dir: w.dir,
			SlurmJob: cfg.Allow.SlurmJob, Whole: cfg.Allow.OneAttempt,
			Passed: cfg.Allow.PassEnv, Grants: allowed.grants, Commands: w.commands, Plain: allowed.plain, OwnCommands: w.ownCommands, Owner: owner}))
	}
	return nil
}

// closeAllowed releases what addAllowed has opened.
func (w *Worker) closeAllowed() {
	if w.commands != nil {
		w.commands.Close()
	}
	if w.ownCommands != nil {
		w.ownCommands.Close()
	}
	if w.dir == nil {
		return
	}
	if err := w.dir.Close(); err != nil {
		w.cells.Log.Warn("cannot remove the folders of tasks", "error", err)
	}
}
