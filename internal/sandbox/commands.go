package sandbox

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"

	"farm/internal/sandbox/confine"
)

// CheckCommands is like CheckPrograms, for commands.
func CheckCommands() error { return checkCommands() }

var checkCommands = sync.OnceValue(func() error { return tryPair(protection{}) })

// tryPair starts and ends a guard and a supervisor, to learn whether the system permits that.
func tryPair(protected protection) error {
	p, err := startPair(protected)
	if err == nil {
		p.close()
	}
	return err
}

// Commands runs commands. It is safe for concurrent use.
type Commands struct {
	hidden, work, readOnly []string
	noMounts               atomic.Bool // the system has refused mounts
	// Commands avoid mounts, whose user namespace would take the user's project groups from them.
	keepsGroups bool
	grants      Grants
	plain       bool
	realHidden  func() []string            // the real paths of hidden and work
	found       atomic.Pointer[foundPaths] // further hidden paths, from HideFound

	mu   sync.Mutex
	idle []*pair
}

// NewCommands returns a runner that starts its processes when it needs them. Its commands cannot
// change this binary.
func NewCommands(rules CommandRules) *Commands {
	c := &Commands{hidden: rules.Hidden, work: rules.Work, plain: rules.Plain, grants: rules.Grants}
	c.keepsGroups = os.Geteuid() != 0 && !rules.Conceal && hasProjectGroup()
	c.realHidden = sync.OnceValue(func() (paths []string) {
		for _, path := range slices.Concat(c.hidden, c.work) {
			paths = append(paths, realPath(path))
		}
		return paths
	})
	if binary, err := os.Executable(); err == nil {
		c.readOnly = []string{binary}
	}
	return c
}

// protection resolves the protected paths, and divides them between mounts and Landlock. If the
// parameter mounts is true, mounts cover the paths that exist and contain no work folder.
func (c *Commands) protection(mounts bool) (p protection) {
	for _, path := range c.work {
		p.Hidden = append(p.Hidden, realPath(path))
	}
	work := slices.Clone(p.Hidden)
	// sort adds each path to covered if a mount can protect it, and to other if Landlock must.
	sort := func(paths []string, covered, other *[]string) {
		for _, path := range paths {
			path = realPath(path)
			_, err := os.Stat(path)
			if mounts && err == nil && !slices.ContainsFunc(work, func(w string) bool { return confine.Within(w, path) }) {
				*covered = append(*covered, path)
			} else {
				*other = append(*other, path)
			}
		}
	}
	sort(slices.Concat(c.hidden, existing(c.foundHidden(mounts)), disks()), &p.CoveredHidden, &p.Hidden)
	sort(c.readOnly, &p.CoveredReadOnly, &p.ReadOnly)
	// confine.Cover needs a hidden folder.
	if mounts && len(p.CoveredHidden) == 0 {
		return c.protection(false)
	}
	return p
}

// disks returns the devices through which root could read hidden files.
func disks() (paths []string) {
	if os.Geteuid() != 0 {
		return nil
	}
	entries, _ := os.ReadDir("/dev") // without the folder there are none
	for _, e := range entries {
		if e.Type() == os.ModeDevice { // a block device, without ModeCharDevice
			paths = append(paths, "/dev/"+e.Name())
		}
	}
	return paths
}

// inodes returns the inodes that the protected paths have now. A supervisor protects only the files
// that existed at its start, so it cannot be reused after one of them was replaced.
func (c *Commands) inodes() (found []uint64) {
	for _, path := range slices.Concat(c.hidden, c.readOnly, c.foundHidden(!c.noMounts.Load())) {
		found = append(found, inodeOf(path))
	}
	return found
}

// inodeOf returns 0 for a missing file.
func inodeOf(path string) uint64 {
	var st syscall.Stat_t
	_ = syscall.Stat(path, &st)
	return st.Ino
}

// pair is the worker's side of a guard and its supervisor.
type pair struct {
	guard     *exec.Cmd
	link      *link
	protected protection
	inodes    []uint64       // of the protected paths, at the pair's start
	mounts    bool           // it was started for a command that wanted mounts
	settings  []settingsFile // root's ssh settings, of which its commands see copies
	folder    uint64         // inode of the folder of its last command, whose rules it still has
}

func startPair(protected protection) (*pair, error) {
	l, theirs, err := newLink()
	if err != nil {
		return nil, err
	}
	protected.MaxLandlock, protected.Patience = maxLandlock, killTimeout
	p := &pair{guard: roleCommand(guardRole, guardAttr(protected), theirs), link: l, protected: protected}
	err = p.guard.Start()
	_ = theirs.Close()
	if err != nil {
		l.close()
		return nil, err
	}
	confine.LowerPriority(p.guard.Process) // commands inherit it
	if err = l.awaitReady(guardRole, protected); err == nil {
		l.restart() // the supervisor answers from now on, with a new gob stream
		err = l.awaitReady(supervisorRole, protected)
	}
	if err != nil {
		_ = p.guard.Process.Kill() // no command has started
		p.close()
		return nil, err
	}
	return p, nil
}

// close ends both processes, and waits for that.
func (p *pair) close() {
	p.link.close()
	_ = p.guard.Wait() // its status does not matter
}

// abandon gives up a pair whose command has left a process that survives SIGKILL. In the sandbox,
// the guard stays and keeps trying to kill that process.
func (p *pair) abandon() {
	if p.protected.Plain {
		_ = p.guard.Process.Kill()
	}
	go p.close()
}

// take returns an idle pair whose protection is still right, or else a new pair. It prefers the
// pair whose last command had the folder with the given inode.
func (c *Commands) take(folder uint64, mounts bool, settings []settingsFile) (*pair, error) {
	inodes := c.inodes()
	for p := c.takeIdle(folder); p != nil; p = c.takeIdle(folder) {
		if p.mounts != mounts || !slices.Equal(p.settings, settings) { // one new pair takes its place
			p.close()
			break
		}
		if slices.Equal(p.inodes, inodes) && p.link.connected() {
			return p, nil
		}
		p.close()
	}
	if c.plain {
		return c.startPlain(inodes)
	}
	protected := c.protection(mounts)
	for _, f := range settings {
		protected.Copied = append(protected.Copied, f.path)
	}
	p, err := startPair(protected)
	if err != nil && !slices.Equal(inodes, c.inodes()) { // a path has vanished before its mount
		return c.take(folder, mounts, settings)
	}
	// The system may refuse mounts. If a pair without them starts, later pairs do not try.
	if err != nil && mounts {
		p, err = startPair(c.protection(false))
		c.noMounts.Store(err == nil)
		mounts, settings = false, nil
	}
	if err == nil {
		p.inodes, p.mounts, p.settings = inodes, mounts, settings
	}
	return p, err
}

// startPlain returns a new pair for commands without the sandbox.
func (c *Commands) startPlain(inodes []uint64) (*pair, error) {
	p, err := startPair(protection{Plain: true})
	if err == nil {
		p.inodes = inodes
	}
	return p, err
}

func (c *Commands) takeIdle(folder uint64) *pair {
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.idle) == 0 {
		return nil
	}
	// Without a pair for this folder, take the one that has been idle longest.
	i := max(slices.IndexFunc(c.idle, func(p *pair) bool { return p.folder == folder }), 0)
	p := c.idle[i]
	c.idle = slices.Delete(c.idle, i, i+1)
	return p
}

func (c *Commands) putIdle(p *pair) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.idle = append(c.idle, p)
}

// Start starts a command with a low priority. The caller can close its copies of the files
// afterwards, and must call Wait once.
func (c *Commands) Start(cmd Command) (*Tree, error) {
	if len(cmd.Argv) == 0 || len(cmd.Folders) == 0 {
		return nil, errors.New("a command needs a name and a folder")
	}
	// The descriptors for the supervisor, in the order that it expects: standard output, standard
	// error, any lock, any standard input.
	var output []int
	for _, f := range []*os.File{cmd.Stdout, cmd.Stderr} {
		if f == nil {
			var err error
			if f, err = os.OpenFile(os.DevNull, os.O_WRONLY, 0); err != nil {
				return nil, err
			}
			defer f.Close()
		}
		output = append(output, int(f.Fd()))
	}
	folder := inodeOf(cmd.Folders[0])
	mounts := c.wantsMounts(cmd)
	var settings []settingsFile
	if mounts && os.Geteuid() != 0 {
		settings = c.rootsSSHSettings(cmd)
	}
	p, err := c.take(folder, mounts, settings)
	if err != nil {
		return nil, err
	}
	if cmd.MustCreate {
		if err := p.protected.checkOpen(cmd.Dir); err != nil {
			c.putIdle(p)
			return nil, err
		}
	}
	p.folder = folder
	access := c.grants.access(cmd.Folders, cmd.Grants)
	r := &run{Argv: cmd.Argv, Env: cmd.Env, Folders: cmd.Folders, Dir: cmp.Or(cmd.Dir, cmd.Folders[0]), Memory: cmd.Memory, Grace: cmd.Grace, Linger: cmd.Linger, Access: access}
	if cmd.Umask != nil {
		r.HasUmask, r.Umask = true, int(*cmd.Umask&0o777)
	}
	if cmd.Lock != nil {
		r.HasLock = true
		r.PassLock = len(access.ReadOnly) == 0 || !withinAny(realPath(cmd.Lock.Name()), access.ReadOnly)
		output = append(output, int(cmd.Lock.Fd()))
	}
	if cmd.Stdin != nil {
		r.HasInput = true
		output = append(output, int(cmd.Stdin.Fd()))
	}
	err = p.link.send(order{Run: r}, output...)
	runtime.KeepAlive(cmd) // its files must stay open until their descriptors are sent
	if err != nil {
		p.close()
		return nil, fmt.Errorf("%w: %w", ErrSupervisor, err)
	}
	t := &Tree{pair: p, sandbox: confinement{p.protected, access, r.Dir}, done: make(chan struct{})}
	go t.follow(c, cmd.Argv[0])
	return t, nil
}

// Close ends the supervisors. Every Wait must have returned.
func (c *Commands) Close() {
	for p := c.takeIdle(0); p != nil; p = c.takeIdle(0) { // 0 prefers no folder
		p.close()
	}
}

// Tree is a command with its descendants. Its methods are safe for concurrent use, and only Wait
// waits.
type Tree struct {
	sandbox confinement
	done    chan struct{}
	exit    Exit
	err     error

	mu                      sync.Mutex
	pair                    *pair // nil after the end
	last                    news  // the supervisor's latest status message
	stopped, killed, warned bool
}

// follow receives the news about the command, and then gives the pair back.
func (t *Tree) follow(c *Commands, name string) {
	defer close(t.done)
	p := t.pair
	for {
		var n news
		err := p.link.receive(&n)
		t.mu.Lock()
		if err == nil {
			t.last = n
		}
		if err != nil || n.Ended {
			t.pair = nil
		}
		t.mu.Unlock()
		if err != nil {
			p.close()
			t.exit, t.err = Exit{Code: -1, Usage: t.last.Usage}, ErrSupervisor
			return
		}
		if n.Ended {
			t.exit, t.err = exitOf(n.Status), n.Fault.err(name)
			t.exit.Usage, t.exit.Exceeded = n.Usage, limitErrors[n.Exceeded]
			t.exit.CutShort, t.exit.Unfinished, t.exit.Warned = n.CutShort, n.Unfinished, n.Warned
			// A process has survived SIGKILL. The pair would take it for a part of the next
			// command.
			if n.Exceeded == killLimit {
				p.abandon()
				return
			}
			c.putIdle(p)
			return
		}
	}
}

// tell sends an order to the supervisor, unless *sent shows that it has gone out before. With each
// order sent only once, the socket buffer cannot fill up, so tell never blocks.
func (t *Tree) tell(sent *bool, o order) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.pair != nil && !*sent {
		*sent = true
		_ = t.pair.link.send(o) // follow notices a broken link
	}
}

// Stop sends SIGTERM to all processes, and SIGKILL after Command.Grace.
func (t *Tree) Stop() { t.tell(&t.stopped, order{Stop: true}) }

// Kill sends SIGKILL to all processes.
func (t *Tree) Kill() { t.tell(&t.killed, order{Kill: true}) }

// Warn sends a signal to some of the processes. Later calls have no effect.
func (t *Tree) Warn(s syscall.Signal, to Audience) { t.tell(&t.warned, order{Warn: s, Audience: to}) }

// Binding returns the CPUs to which one of its processes has bound itself, as last measured.
func (t *Tree) Binding() Binding {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.last.Binding
}

// Usage returns the newest measurement.
func (t *Tree) Usage() Usage {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.last.Usage
}

// Lingers reports whether the first process had ended before the others, at the newest measurement.
func (t *Tree) Lingers() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.last.Lingers
}

// HiddenBytes returns the size of the deleted files in its folders that the command keeps open, as
// last measured.
func (t *Tree) HiddenBytes() int64 {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.last.HiddenBytes
}

// Done returns a channel that is closed when Wait would return at once.
func (t *Tree) Done() <-chan struct{} { return t.done }

// Wait waits until the first process has ended, stops the others like Stop after Command.Linger,
// and returns when none is left. The error is a *StartError, ErrSupervisor, or another fault of the
// worker.
func (t *Tree) Wait() (Exit, error) {
	<-t.done
	return t.exit, t.err
}
