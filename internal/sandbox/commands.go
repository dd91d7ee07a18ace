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

// This file is the worker's side of running commands. Commands keeps a pool of pairs, each a guard
// with its supervisor. Start takes a pair from the pool, sends it the command, and returns a Tree.
// The Tree receives the supervisor's status messages, and finally returns the pair to the pool.

// CheckCommands returns an error that names the mechanism which this system lacks for commands, or
// nil.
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
	hidden, work []string    // as in CommandRules
	readOnly     []string    // this binary
	noMounts     atomic.Bool // the system has refused mounts
	// keepsGroups makes commands avoid mounts, whose user namespace would take the user's project
	// groups from them. See mounts.go.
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

// protection resolves the protected paths, and divides them between mounts and Landlock. With
// useMounts, mounts cover the paths that exist and contain no work folder.
func (c *Commands) protection(useMounts bool) protection {
	var p protection
	for _, path := range c.work {
		p.Hidden = append(p.Hidden, realPath(path))
	}
	workFolders := slices.Clone(p.Hidden)
	// divide adds each path to the list of the mechanism that protects it.
	divide := func(paths []string, byMount, byLandlock *[]string) {
		for _, path := range paths {
			path = realPath(path)
			_, err := os.Stat(path)
			liesInPath := func(folder string) bool { return confine.Within(folder, path) }
			if useMounts && err == nil && !slices.ContainsFunc(workFolders, liesInPath) {
				*byMount = append(*byMount, path)
			} else {
				*byLandlock = append(*byLandlock, path)
			}
		}
	}
	hidden := slices.Concat(c.hidden, existing(c.foundHidden(useMounts)), blockDevices())
	divide(hidden, &p.CoveredHidden, &p.Hidden)
	divide(c.readOnly, &p.CoveredReadOnly, &p.ReadOnly)
	// confine.Cover needs a hidden folder, so without one Landlock must protect everything.
	if useMounts && len(p.CoveredHidden) == 0 {
		return c.protection(false)
	}
	return p
}

// blockDevices returns the devices through which root could read hidden files.
func blockDevices() (paths []string) {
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
func (c *Commands) inodes() (list []uint64) {
	for _, path := range slices.Concat(c.hidden, c.readOnly, c.foundHidden(!c.noMounts.Load())) {
		list = append(list, inodeOf(path))
	}
	return list
}

// inodeOf returns 0 for a missing file.
func inodeOf(path string) uint64 {
	var st syscall.Stat_t
	_ = syscall.Stat(path, &st)
	return st.Ino
}

// pair is the worker's side of a guard and its supervisor.
type pair struct {
	guard      *exec.Cmd
	link       *link
	protected  protection
	inodes     []uint64       // of the protected paths, at the pair's start
	forMounts  bool           // it was started for a command that wanted mounts
	settings   []settingsFile // root's ssh settings, of which its commands see copies
	lastFolder uint64         // inode of the folder of its last command, whose Landlock rules it may still have
}

// startPair starts a guard, which starts its supervisor, and waits until both are ready.
func startPair(protected protection) (*pair, error) {
	l, childEnd, err := newLink()
	if err != nil {
		return nil, err
	}
	protected.MaxLandlock = maxLandlock
	protected.Patience = killTimeout
	p := &pair{guard: roleCommand(guardRole, guardAttr(protected), childEnd), link: l, protected: protected}
	err = p.guard.Start()
	_ = childEnd.Close()
	if err != nil {
		l.close()
		return nil, err
	}
	confine.LowerPriority(p.guard.Process) // commands inherit it
	if err = l.awaitReady(guardRole, protected); err == nil {
		l.resetStreams() // the supervisor answers from now on, with a new gob stream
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
// the guard stays and keeps trying to kill that process. A Plain pair has no sandbox.
func (p *pair) abandon() {
	if p.protected.Plain {
		_ = p.guard.Process.Kill()
	}
	go p.close()
}

// takePair returns an idle pair whose protection is still right, or else a new pair. It prefers the
// pair whose last command had the folder with the given inode.
func (c *Commands) takePair(folderInode uint64, useMounts bool, settings []settingsFile) (*pair, error) {
	inodes := c.inodes()
	for p := c.takeIdle(folderInode); p != nil; p = c.takeIdle(folderInode) {
		if p.forMounts != useMounts || !slices.Equal(p.settings, settings) {
			// A new pair replaces this one. The other idle pairs may suit later commands.
			p.close()
			break
		}
		if slices.Equal(p.inodes, inodes) && p.link.connected() {
			return p, nil
		}
		p.close() // it is outdated or dead
	}
	if c.plain {
		return c.startPlain(inodes)
	}
	protected := c.protection(useMounts)
	for _, f := range settings {
		protected.Copied = append(protected.Copied, f.path)
	}
	p, err := startPair(protected)
	if err != nil && !slices.Equal(inodes, c.inodes()) { // a path has vanished before its mount
		return c.takePair(folderInode, useMounts, settings)
	}
	// The system may refuse mounts. If a pair without them starts, later pairs do not try.
	if err != nil && useMounts {
		useMounts = false
		settings = nil // their copies need mounts
		p, err = startPair(c.protection(useMounts))
		c.noMounts.Store(err == nil)
	}
	if err != nil {
		return nil, err
	}
	p.inodes = inodes
	p.forMounts = useMounts
	p.settings = settings
	return p, nil
}

// startPlain returns a new pair for commands without the sandbox.
func (c *Commands) startPlain(inodes []uint64) (*pair, error) {
	p, err := startPair(protection{Plain: true})
	if err == nil {
		p.inodes = inodes
	}
	return p, err
}

// takeIdle removes a pair from the pool, or returns nil if the pool is empty.
func (c *Commands) takeIdle(folderInode uint64) *pair {
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.idle) == 0 {
		return nil
	}
	// Without a pair for this folder, take the one that has been idle longest.
	i := max(slices.IndexFunc(c.idle, func(p *pair) bool { return p.lastFolder == folderInode }), 0)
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
	var descriptors []int
	for _, f := range []*os.File{cmd.Stdout, cmd.Stderr} {
		if f == nil {
			var err error
			if f, err = os.OpenFile(os.DevNull, os.O_WRONLY, 0); err != nil {
				return nil, err
			}
			defer f.Close()
		}
		descriptors = append(descriptors, int(f.Fd()))
	}
	folderInode := inodeOf(cmd.Folders[0])
	useMounts := c.wantsMounts(cmd)
	var settings []settingsFile
	if useMounts && os.Geteuid() != 0 {
		settings = c.rootsSSHSettings(cmd)
	}
	p, err := c.takePair(folderInode, useMounts, settings)
	if err != nil {
		return nil, err
	}
	if cmd.MustCreate {
		if err := p.protected.checkCanCreate(cmd.Dir); err != nil {
			c.putIdle(p)
			return nil, err
		}
	}
	p.lastFolder = folderInode
	access := c.grants.access(cmd.Folders, cmd.Grants)
	request := newRunRequest(cmd, access)
	if request.HasLock {
		descriptors = append(descriptors, int(cmd.Lock.Fd()))
	}
	if request.HasInput {
		descriptors = append(descriptors, int(cmd.Stdin.Fd()))
	}
	err = p.link.send(order{Run: request}, descriptors...)
	runtime.KeepAlive(cmd) // its files must stay open until their descriptors are sent
	if err != nil {
		p.close()
		return nil, fmt.Errorf("%w: %w", ErrSupervisor, err)
	}
	t := &Tree{
		pair:    p,
		sandbox: confinement{protection: p.protected, access: access, dir: request.Dir},
		done:    make(chan struct{}),
	}
	go t.receiveStatus(c, cmd.Argv[0])
	return t, nil
}

func newRunRequest(cmd Command, access confine.Access) *runRequest {
	r := &runRequest{
		Argv: cmd.Argv, Env: cmd.Env, Folders: cmd.Folders, Dir: cmp.Or(cmd.Dir, cmd.Folders[0]),
		HasLock: cmd.Lock != nil, HasInput: cmd.Stdin != nil, HasUmask: cmd.Umask != nil,
		Memory: cmd.Memory, Grace: cmd.Grace, Linger: cmd.Linger, Access: access,
	}
	if r.HasUmask {
		r.Umask = int(*cmd.Umask & 0o777)
	}
	if r.HasLock {
		isReadOnly := len(access.ReadOnly) > 0 && withinAny(realPath(cmd.Lock.Name()), access.ReadOnly)
		r.PassLock = !isReadOnly
	}
	return r
}

// Close ends the supervisors. Every Wait must have returned.
func (c *Commands) Close() {
	const anyFolder = 0
	for p := c.takeIdle(anyFolder); p != nil; p = c.takeIdle(anyFolder) {
		p.close()
	}
}

// Tree is a command with its descendants. Its methods are safe for concurrent use, and only Wait
// waits.
type Tree struct {
	sandbox confinement
	done    chan struct{} // closed when exit and err are valid
	exit    Exit
	err     error

	mu                           sync.Mutex
	pair                         *pair         // nil after the end
	last                         statusMessage // the latest one from the supervisor
	stopSent, killSent, warnSent bool
}

// receiveStatus receives the supervisor's messages until the command has ended, and then returns
// the pair to the pool. name is that of the command, for a StartError.
func (t *Tree) receiveStatus(c *Commands, name string) {
	defer close(t.done)
	p := t.pair
	for {
		var msg statusMessage
		err := p.link.receive(&msg)
		t.mu.Lock()
		if err == nil {
			t.last = msg
		}
		if err != nil || msg.Ended {
			t.pair = nil
		}
		t.mu.Unlock()
		if err != nil {
			p.close()
			t.exit, t.err = Exit{Code: noExitCode, Usage: t.last.Usage}, ErrSupervisor
			return
		}
		if !msg.Ended {
			continue
		}
		t.exit, t.err = msg.exit(), msg.Fault.err(name)
		if msg.Exceeded == killLimit {
			// A process has survived SIGKILL. The pair would take it for a part of the next
			// command.
			p.abandon()
		} else {
			c.putIdle(p)
		}
		return
	}
}

// sendOnce sends an order to the supervisor, unless *sent shows that it has gone out before. With
// each order sent only once, the socket buffer cannot fill up, so sendOnce never blocks.
func (t *Tree) sendOnce(sent *bool, o order) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.pair != nil && !*sent {
		*sent = true
		_ = t.pair.link.send(o) // receiveStatus notices a broken link
	}
}

// Stop sends SIGTERM to all processes, and SIGKILL after Command.Grace.
func (t *Tree) Stop() { t.sendOnce(&t.stopSent, order{Stop: true}) }

// Kill sends SIGKILL to all processes.
func (t *Tree) Kill() { t.sendOnce(&t.killSent, order{Kill: true}) }

// Warn sends a signal to some of the processes. Later calls have no effect.
func (t *Tree) Warn(s syscall.Signal, to Audience) {
	t.sendOnce(&t.warnSent, order{Warn: s, Audience: to})
}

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
