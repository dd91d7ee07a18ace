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

// parsedAllowance is a valid Allowance.
type parsedAllowance struct {
	kinds    []kinds.Name
	grants   sandbox.Grants
	hidden   []string
	workRoot string // see sandbox.WorkRoot

	plain      *runner.Plain // whose work runs without the sandbox; nil if all work runs in it
	sandboxErr error         // why the system has no sandbox; nil unless that is the reason to run without
}

// Check returns an error if the allowance is invalid, or if this system lacks a mechanism for one
// of its kinds. secured reports whether the farm demands tokens.
func (a Allowance) Check(secured bool) error {
	parsed, err := a.parse()
	if err != nil || secured {
		return err
	}
	return parsed.checkOpenFarm()
}

func (a Allowance) parse() (parsed parsedAllowance, err error) {
	if parsed.kinds, err = kinds.ParseAllowed(a.Kinds); err != nil {
		return parsed, err
	}
	if parsed.grants, err = sandbox.ParseGrants(a.Grants); err != nil {
		return parsed, err
	}
	if err := command.CheckPassed(a.PassEnv); err != nil {
		return parsed, err
	}
	switch {
	case a.CacheBytes < 0 || a.FolderBytes < 0:
		return parsed, fmt.Errorf("the sizes of the cache and of folders must not be negative: %d, %d", a.CacheBytes, a.FolderBytes)
	case len(parsed.kinds) == 0 && len(parsed.grants) > 0:
		return parsed, errors.New("only programs and commands can use grants: add --allow programs")
	case len(parsed.kinds) == 0 && a.NoSandbox:
		return parsed, errors.New("--no-sandbox applies only to programs and commands: add --allow programs or --allow commands")
	case len(parsed.kinds) == 0:
		return parsed, nil
	}
	if err := parsed.chooseSandbox(a); err != nil {
		return parsed, err
	}
	// The sandbox of commands cannot keep a folder read-only inside a writable folder.
	if err := parsed.grants.CheckNesting(); err != nil && slices.Contains(parsed.kinds, kinds.Command) {
		return parsed, err
	}
	parsed.workRoot = sandbox.WorkRoot(a.WorkDir)
	parsed.hidden = a.hiddenPaths(parsed.workRoot, slices.Contains(parsed.kinds, kinds.Command))
	return parsed, parsed.grants.CheckApart(append([]string{parsed.workRoot}, parsed.hidden...))
}

// hiddenPaths returns the files and folders that no task may reach.
func (a Allowance) hiddenPaths(workRoot string, allowsCommands bool) []string {
	hidden := credential.Places()
	for _, path := range slices.Concat(a.Secrets, a.Hidden) {
		if abs, err := filepath.Abs(path); path != "" && err == nil {
			hidden = append(hidden, abs)
		}
	}
	// Other workers use the default root. For commands it is created now, so that the sandbox can
	// hide it. Programs reach only their grants anyway.
	if defaultRoot := sandbox.WorkRoot(""); defaultRoot != workRoot {
		if !allowsCommands || sandbox.MakeWorkRoot(defaultRoot) == nil {
			hidden = append(hidden, defaultRoot)
		}
	}
	// A token can come from a pipe or a terminal, which is no file to hide.
	return slices.DeleteFunc(hidden, func(path string) bool {
		info, err := os.Stat(path)
		return err == nil && !info.IsDir() && !info.Mode().IsRegular()
	})
}

// hidesUserPaths reports whether the operator hides more than farm's own files.
func (a Allowance) hidesUserPaths() bool {
	return slices.ContainsFunc(a.Hidden, func(path string) bool { return !slices.Contains(a.Secrets, path) })
}

// addAllowedExecutors gives the agent the executors of the allowed kinds.
func (w *Worker) addAllowedExecutors(cfg Setup, allowed parsedAllowance, log *slog.Logger) error {
	if len(allowed.kinds) == 0 {
		return nil
	}
	if err := sandbox.MakeWorkRoot(allowed.workRoot); err != nil {
		return err
	}
	dirConfig := workdir.Config{
		CacheBytes: cfg.Allow.CacheBytes, FolderBytes: cfg.Allow.FolderBytes, Slots: cfg.Slots, Log: log,
		Download: w.agent.Download, DownloadAll: w.agent.DownloadAll,
		MakeParent: func() error { return sandbox.MakeWorkRoot(allowed.workRoot) },
	}
	// The worker takes the first numbered directory that is free, and with it the cache and the
	// remains of an earlier worker.
	for n := 1; ; n++ {
		dirConfig.Path = filepath.Join(allowed.workRoot, strconv.Itoa(n))
		var err error
		if w.dir, err = workdir.Open(dirConfig); err == nil {
			break
		}
		if !errors.Is(err, workdir.ErrInUse) {
			return err
		}
	}
	log.Info("this worker runs more than cells", "allow", cfg.Allow.Kinds, "grants", cfg.Allow.Grants, "folder", dirConfig.Path)
	allowed.warnIfUnsandboxed(log)
	if slices.Contains(allowed.kinds, kinds.Program) {
		w.addProgramExecutor(cfg, allowed)
	}
	if slices.Contains(allowed.kinds, kinds.Command) {
		w.addCommandExecutor(cfg, allowed)
	}
	return nil
}

func (w *Worker) addProgramExecutor(cfg Setup, allowed parsedAllowance) {
	l := cfg.Limits
	w.agent.Add(program.New(w.cells.Shared, program.Config{
		Slots: cfg.Slots, Dir: w.dir, Grants: allowed.grants, Plain: allowed.plain,
		CheckSource: w.cells.checkSource, Namespaces: forMethods{w.cells},
		FileBytes: cmp.Or(cfg.Allow.FolderBytes, workdir.DefaultFolderBytes),
		Limits: program.Limits{
			MemoryBytes: l.MemoryBytes, StackBytes: l.StackBytes, RecycleBytes: l.RecycleBytes,
			Timeout: l.Timeout, StartTimeout: l.StartTimeout,
			ValueBytes: l.ValueBytes, DeltaBytes: l.DeltaBytes, CacheBytes: l.CacheBytes,
			OverheadBytes: cmp.Or(cfg.Memory, resources.MaxMemory),
		},
	}))
}

func (w *Worker) addCommandExecutor(cfg Setup, allowed parsedAllowance) {
	w.commands = sandbox.NewCommands(sandbox.CommandRules{
		Hidden: allowed.hidden, Work: []string{allowed.workRoot}, Grants: allowed.grants,
		Plain: allowed.plain != nil, Conceal: cfg.Allow.hidesUserPaths(),
	})
	owner := allowed.hereOwner(cfg.Allow)
	if owner != nil {
		w.ownCommands = sandbox.NewCommands(sandbox.CommandRules{Plain: true})
	}
	w.agent.Add(command.New(w.cells.Shared, command.Config{
		Worker: cfg.ID, GPUs: cfg.offer().Units["gpu"], Dir: w.dir, Passed: cfg.Allow.PassEnv,
		SlurmJob: cfg.Allow.SlurmJob, Whole: cfg.Allow.OneAttempt, Grants: allowed.grants,
		Commands: w.commands, Plain: allowed.plain, OwnCommands: w.ownCommands, Owner: owner,
	}))
}

// closeAllowedExecutors releases what addAllowedExecutors has opened.
func (w *Worker) closeAllowedExecutors() {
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
