package localfarm

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"google.golang.org/grpc/codes"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/status"

	"farm/internal/base/disk"
	"farm/internal/base/disk/datafolder"
	"farm/internal/base/net/ports"
	"farm/internal/base/process"
	"farm/internal/credential"
	"farm/internal/work/kinds"
	"farm/internal/work/problem"
	"farm/tasks"
)

// This file has the life of a Cluster. Start locks the folder (openFolder), starts a process for
// each node (startProcess), and waits until the nodes and their workers are ready (awaitServing,
// awaitWorkers). A goroutine watches each process (waitProcess). The methods that follow give
// access to the farm, and stop or restart single nodes. Stop ends the whole farm.

// Limits of time and size.
const (
	// StartTimeout limits the start of a farm and the restart of a node.
	StartTimeout = 30 * time.Second
	// StopTimeout is the time that nodes have to stop before they are killed.
	StopTimeout = 15 * time.Second
	// defaultNodes is the number of nodes of a new farm without ClusterOptions.Nodes.
	defaultNodes = 3
	// maxLogBytes is the size of a log in bytes from which the next start renames it.
	maxLogBytes = 16 << 20
	// tailBytes and tailLines limit the part of a log that an error contains.
	tailBytes, tailLines = 4 << 10, 8
	// checkTimeout limits one health check of a node that starts.
	checkTimeout = time.Second
)

var errStopped = errors.New("the farm is stopped")

// ClusterOptions configure a local farm.
type ClusterOptions struct {
	Dir    string // folder of the farm; created if necessary
	Binary string // path of the farm command; empty: this program
	// Binaries contains the farm commands of individual nodes, by node number. For a
	// missing or empty entry, the node runs Binary. See also Upgrade.
	Binaries []string
	Nodes    int      // 1 to 9; 0: the number in the folder, or 3 for a new one
	Args     []string // additional arguments of "farm node"
	Env      []string // additional environment variables of the nodes
	// NodeArgs, if set, returns further arguments for node i.
	NodeArgs func(i int) []string
	// NodeSlots, if set, returns the slots of node i in a farm of n nodes. Otherwise each node has
	// one for each CPU.
	NodeSlots func(i, n int) int
	// Open makes the farm accept clients without a token. Otherwise Start secures it, also if it
	// was open before, and only programs of this user find the token.
	Open bool
	// A secured farm runs programs and commands, see Cluster.Lacks. Grants and WorkDir are the
	// values of the flags --grant and --work-dir of its nodes.
	Grants  []string
	WorkDir string
	// NoSandbox runs the programs and commands of all tokens without the sandbox. See also
	// Cluster.MissingSandbox.
	NoSandbox bool
	// AnyPorts lets the nodes use other ports for this run if one of their own is taken. Otherwise
	// that is ErrPort.
	AnyPorts bool
	// BeforeWork, if set, is called when the farm answers, but before any worker can get a task.
	// Its error ends the start.
	BeforeWork func(context.Context, *tasks.Client) error
	// OnExit, if set, is called in a new goroutine when a node of the started farm ends
	// unexpectedly. The error contains the exit status and the end of the log. Exit status 73
	// means a bug in the scheduler, after which a restart would fail again.
	OnExit func(i int, err error)
}

// Cluster is a running local farm. Its methods are safe for concurrent use. Node numbers
// begin at 0.
type Cluster struct {
	opt         ClusterOptions
	folderLock  *os.File
	nodes       []NodeAddresses
	httpAddrs   []string // HTTP address of each node
	portClaim   ports.Claim
	hasNewPorts bool          // this start has chosen the ports in nodes.json
	stopGrace   time.Duration // StopTimeout, except in tests

	token          *credential.Token    // nil in an open farm
	allowEnv       []string             // environment variables of the nodes for programs and commands
	lacks          map[kinds.Name]error // why the farm cannot run a kind
	missingSandbox error                // why this system has no sandbox, or nil
	withdrawToken  func()               // hides the token from other programs again; can be nil

	readyFileMu sync.Mutex // guards cluster.json

	mu        sync.Mutex
	usersLock *os.File       // the lock on the file "users", after WaitUnused
	procs     []*nodeProcess // the newest process of each node; nil before its first start
	stopped   bool
	failStart context.CancelCauseFunc // aborts the start when a node ends; nil after a successful start
}

// nodeProcess is one process of a node. A restarted node has a new one.
type nodeProcess struct {
	cmd      *exec.Cmd
	exited   chan struct{}
	err      error       // exit status; valid after exited is closed
	wasReady atomic.Bool // awaitServing has seen the node ready
	stopping bool        // the node was told to stop; guarded by Cluster.mu
}

// Start starts a farm. It returns when all nodes are ready, one is the leader, and all
// workers have connected with it. If the start fails, it stops all nodes and returns an
// error with the end of a log. Errors are ErrInUse, ErrNodes and ErrPort, among others.
func Start(ctx context.Context, opts ClusterOptions) (*Cluster, error) {
	ctx, cancel := context.WithTimeout(ctx, StartTimeout)
	defer cancel()
	opts.Binaries = slices.Clone(opts.Binaries) // Upgrade changes it
	basePort := firstPort
	for try := 1; ; try++ {
		c := &Cluster{opt: opts, stopGrace: StopTimeout}
		if err := c.openFolder(basePort); err != nil {
			return nil, err
		}
		err := c.startOnce(ctx)
		if err == nil {
			return c, nil
		}
		// If another process has taken a port, try again.
		portLost := c.mayHaveLostPort(try == 1)
		if portLost && c.hasNewPorts { // no client knows the ports yet, so choose others
			err = errors.Join(err, os.Remove(c.path("nodes.json")))
		}
		err = errors.Join(err, c.Stop())
		if !portLost || try == startTries || ctx.Err() != nil {
			return nil, err
		}
		basePort = randomBase() // a farm that competes for the ports may try again too
	}
}

// startOnce starts the nodes, and fails as soon as one of them ends. The others may be waiting for
// it.
func (c *Cluster) startOnce(ctx context.Context) error {
	startCtx, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	c.failStart = fail
	err := c.startAll(startCtx)
	c.mu.Lock()
	defer c.mu.Unlock()
	nodeHasEnded := startCtx.Err() != nil && ctx.Err() == nil
	if nodeHasEnded {
		return context.Cause(startCtx)
	}
	if err == nil {
		c.failStart = nil
	}
	return err
}

// startTries limits the starts of a farm whose ports keep being taken.
const startTries = 3

// mayHaveLostPort reports whether a node may have ended because another process had its port. A
// reservation of ports does not bind other users of the machine, whose farms prefer the same ports.
// Such a farm can have failed too and freed the port. So in the first try of a new farm, any ended
// node counts, even if its ports are free again.
func (c *Cluster) mayHaveLostPort(isFirstTry bool) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	for i, p := range c.procs {
		if p == nil || !p.hasExited() {
			continue
		}
		if isFirstTry && c.hasNewPorts {
			return true
		}
		if !ports.IsFree(c.nodes[i].API) || !ports.IsFree(c.nodes[i].Raft) || !ports.IsFree(c.httpAddrs[i]) {
			return true
		}
	}
	return false
}

// openFolder fills in the defaults of the options, locks the folder, and loads or chooses the
// nodes. New nodes get the ports from basePort on, if these are free.
func (c *Cluster) openFolder(basePort int) error {
	var err error
	if c.opt.Nodes < 0 || c.opt.Nodes > maxNodes {
		return fmt.Errorf("%w: it can have 1 to %d nodes, not %d", ErrNodes, maxNodes, c.opt.Nodes)
	}
	if c.opt.Binary == "" {
		// A test that lacks Binary starts itself as each node. Each of these processes would run
		// the test again, and start three more.
		wasStartedAsNode := len(os.Args) > 2 && os.Args[1] == "node" && os.Args[2] == "--data"
		if wasStartedAsNode {
			return errors.New("this program cannot be a node: set ClusterOptions.Binary to the farm command")
		}
		if c.opt.Binary, err = os.Executable(); err != nil {
			return err
		}
	}
	if c.opt.Dir, err = filepath.Abs(c.opt.Dir); err != nil {
		return err
	}
	if err := os.MkdirAll(c.opt.Dir, 0o700); err != nil {
		return err
	}
	if err := prepareFolder(c.opt.Dir); err != nil {
		return err
	}
	if c.folderLock, err = datafolder.Lock(c.path("lock"), disk.ExclusiveLock); err != nil {
		return fmt.Errorf("%s: %w", c.opt.Dir, err)
	}
	os.Remove(c.path("cluster.json")) // left by a farm that was killed
	_, err = os.Stat(c.path("nodes.json"))
	c.hasNewPorts = err != nil
	if c.opt.Nodes == 0 && c.hasNewPorts {
		c.opt.Nodes = defaultNodes
	}
	if c.nodes, err = loadNodes(c.opt.Dir, c.opt.Nodes, basePort, c.opt.AnyPorts, &c.portClaim); err != nil {
		err = errors.Join(err, restoreOwner(c.opt.Dir))
		datafolder.Unlock(c.folderLock)
	}
	c.procs = make([]*nodeProcess, len(c.nodes))
	return err
}

func (c *Cluster) path(name string) string { return filepath.Join(c.opt.Dir, name) }

// startAll starts all nodes, waits until they and their workers are ready, and writes cluster.json.
func (c *Cluster) startAll(ctx context.Context) (err error) {
	if err := c.chooseHTTP(); err != nil {
		return err
	}
	if c.token, err = credential.LocalSecret(c.opt.Dir, c.opt.Open); err != nil {
		return err
	}
	if c.allowEnv, err = c.chooseAllowedKinds(); err != nil {
		return err
	}
	if c.token != nil {
		c.withdrawToken = credential.Announce(*c.token, c.opt.Dir, c.Addrs())
	}
	var g *gate // holds back the workers until BeforeWork has returned
	if c.opt.BeforeWork != nil {
		if g, err = newGate(); err != nil {
			return err
		}
		defer g.close()
	}
	for i := range c.nodes {
		if err := c.startProcess(i, g); err != nil {
			return err
		}
	}
	for i := range c.nodes {
		if err := c.awaitServing(ctx, i); err != nil {
			return err
		}
	}
	if err := c.awaitWorkers(ctx, g); err != nil {
		return err
	}
	return c.writeReadyFile()
}

// writeReadyFile writes cluster.json, from which other processes learn that the farm is ready.
func (c *Cluster) writeReadyFile() error {
	c.readyFileMu.Lock() // several nodes can restart at the same time
	defer c.readyFileMu.Unlock()
	running := datafolder.Running{Addrs: c.Addrs(), HTTP: c.httpAddrs, Lacks: c.LacksByKind(), Gated: c.opt.BeforeWork != nil}
	running.Host, _ = os.Hostname() // the name appears only in a message, so it can be missing
	for i := range c.nodes {
		running.PIDs = append(running.PIDs, c.PID(i))
	}
	return writeJSON(c.path("cluster.json"), running)
}

// startProcess starts the process of node i. Unless g is nil, the node admits no worker until that
// gate opens.
func (c *Cluster) startProcess(i int, g *gate) error {
	logFile, err := openLog(c.LogPath(i))
	if err != nil {
		return err
	}
	defer logFile.Close()
	cmd := c.nodeCommand(i)
	cmd.Stdout, cmd.Stderr = logFile, logFile
	g.attach(cmd)
	// The node gets its own process group, so that Ctrl-C in a terminal reaches only the
	// process that runs the farm. The kernel kills the node when that process ends. (The
	// kernel sends the signal when the thread ends that started the node. Go does not end
	// its threads.)
	cmd.SysProcAttr = process.ChildAttr()

	c.mu.Lock()
	defer c.mu.Unlock()
	if c.stopped {
		return errStopped
	}
	if p := c.procs[i]; p != nil && !p.hasExited() {
		return fmt.Errorf("node %s is already running", c.nodes[i].ID)
	}
	if err := process.InheritTimerSlack(process.NodeTimerSlack, cmd.Start); err != nil {
		return err
	}
	p := &nodeProcess{cmd: cmd, exited: make(chan struct{})}
	c.procs[i] = p
	go c.waitProcess(i, p)
	return nil
}

// nodeCommand returns the command that runs node i, with its arguments and environment.
func (c *Cluster) nodeCommand(i int) *exec.Cmd {
	node := c.nodes[i]
	args := []string{"node", "--data", c.path(node.ID), "--id", node.ID, "--listen", node.API, "--raft", node.Raft, "--bootstrap-expect", strconv.Itoa(len(c.nodes))}
	if len(c.nodes) > 1 {
		args = append(args, "--join", strings.Join(c.Addrs(), ","))
	}
	if c.token != nil {
		args = append(args, "--secret", credential.SecretPath(c.opt.Dir))
	}
	for _, grant := range c.opt.Grants {
		args = append(args, "--grant", grant)
	}
	if c.opt.NodeSlots != nil {
		args = append(args, "--slots", strconv.Itoa(c.opt.NodeSlots(i, len(c.nodes))))
	}
	if c.opt.NodeArgs != nil {
		args = append(args, c.opt.NodeArgs(i)...)
	}
	cmd := exec.Command(c.binary(i), append(args, c.opt.Args...)...)
	cmd.Env = slices.Concat(os.Environ(), []string{"FARM_NODE_HTTP=" + c.httpAddrs[i]}, c.allowEnv, c.opt.Env)
	if c.token == nil {
		// This is a variable, because a node of an earlier release would refuse the flag --open.
		cmd.Env = append(cmd.Env, "FARM_NODE_OPEN=true")
	}
	return cmd
}

// waitProcess waits for the end of a process of node i. An unexpected end fails a start in
// progress, and otherwise goes to ClusterOptions.OnExit.
func (c *Cluster) waitProcess(i int, p *nodeProcess) {
	p.err = p.cmd.Wait()
	close(p.exited)
	c.mu.Lock()
	defer c.mu.Unlock()
	if p.stopping { // the end was expected
		return
	}
	switch {
	case c.failStart != nil:
		c.failStart(c.exitError(i, p))
	case c.opt.OnExit != nil:
		go c.opt.OnExit(i, c.exitError(i, p))
	}
}

func (p *nodeProcess) hasExited() bool {
	select {
	case <-p.exited:
		return true
	default:
		return false
	}
}

// exitError describes why a process of node i has ended.
func (c *Cluster) exitError(i int, p *nodeProcess) error {
	if p.cmd.ProcessState.ExitCode() == problem.BugExitCode {
		remedy := fmt.Sprintf(`a restart would fail again: save the stopped farm with "farm backup --data %s farm.backup", `+
			`move that folder away, and run "farm restore --paused --dir %[1]s farm.backup"`, c.opt.Dir)
		return fmt.Errorf("node %s ended: %w%s\n%s", c.nodes[i].ID, problem.ErrBugExit, c.logTail(i), remedy)
	}
	if status, ok := p.cmd.ProcessState.Sys().(syscall.WaitStatus); ok && status.Signal() == syscall.SIGKILL {
		// The node had no chance to log anything about its end.
		return fmt.Errorf("node %s ended: %w", c.nodes[i].ID, p.err)
	}
	how := "exit status 0"
	if p.err != nil {
		how = p.err.Error()
	}
	return fmt.Errorf("node %s ended: %s%s", c.nodes[i].ID, how, c.logTail(i))
}

// awaitServing waits until node i reports that it is ready.
func (c *Cluster) awaitServing(ctx context.Context, i int) error {
	conn, err := c.Connect(i)
	if err != nil {
		return err
	}
	defer conn.Close()
	health := healthpb.NewHealthClient(conn)
	proc := c.process(i)
	for {
		conn.ResetConnectBackoff() // the node will listen soon, so connect again without a delay
		checkCtx, cancel := context.WithTimeout(ctx, checkTimeout)
		resp, err := health.Check(checkCtx, &healthpb.HealthCheckRequest{})
		cancel()
		if err == nil && resp.Status == healthpb.HealthCheckResponse_SERVING {
			proc.wasReady.Store(true)
			return nil
		}
		if status.Code(err) == codes.Unauthenticated && c.token == nil {
			// The farm was started open, and "farm secure" has secured it since. The refusal shows
			// that the node has read that state.
			proc.wasReady.Store(true)
			return nil
		}
		if status.Code(err) == codes.Unauthenticated {
			return fmt.Errorf("%w: the farm refuses the token in %s: remove that file", tasks.ErrDenied, credential.SecretPath(c.opt.Dir))
		}
		if proc.hasExited() {
			return c.exitError(i, proc)
		}
		if sleep(ctx, pollInterval) != nil {
			return fmt.Errorf("node %s is not ready: %w%s", c.nodes[i].ID, context.Cause(ctx), c.logTail(i))
		}
	}
}

// awaitWorkers opens the gate, and waits until a leader exists and all workers have connected with
// it.
func (c *Cluster) awaitWorkers(ctx context.Context, g *gate) error {
	client, err := c.Dial(ctx)
	if err != nil {
		return fmt.Errorf("%w%s", err, c.logTail(0))
	}
	defer client.Close()
	if err := c.openGate(ctx, g, client); err != nil {
		return err
	}
	for {
		farmStatus, err := client.Status(ctx)
		if err != nil {
			return fmt.Errorf("no leader: %w%s", err, c.logTail(0))
		}
		ready := 0
		for _, w := range farmStatus.Workers {
			if w.State == "ready" {
				ready++
			}
		}
		hasAllWorkers := ready >= len(c.nodes) || slices.Contains(c.opt.Args, "--no-work")
		if farmStatus.Leader != "" && hasAllWorkers {
			return nil
		}
		if sleep(ctx, pollInterval) != nil {
			return fmt.Errorf("%d of %d workers are ready: %w%s", ready, len(c.nodes), context.Cause(ctx), c.logTail(0))
		}
	}
}

// Nodes returns the nodes with their addresses.
func (c *Cluster) Nodes() []NodeAddresses { return append([]NodeAddresses(nil), c.nodes...) }

// Addrs returns the addresses of the nodes for clients.
func (c *Cluster) Addrs() []string {
	addrs := make([]string, len(c.nodes))
	for i, n := range c.nodes {
		addrs[i] = n.API
	}
	return addrs
}

// Token returns a token with all rights, or "" if the farm is open.
func (c *Cluster) Token() string {
	if c.token == nil {
		return ""
	}
	return c.token.Text()
}

// Dial returns a client of all nodes, with all rights. The caller must close it.
func (c *Cluster) Dial(ctx context.Context) (*tasks.Client, error) {
	return tasks.Options{Token: c.Token(), NoToken: c.token == nil}.Dial(ctx, c.Addrs()...)
}

// Connect returns a gRPC connection to node i, with all rights.
func (c *Cluster) Connect(i int) (*credential.Channel, error) {
	return credential.Dial(c.nodes[i].API, c.token.Handshake)
}

// LogPath returns the path of the log of node i.
func (c *Cluster) LogPath(i int) string { return c.path(c.nodes[i].ID + ".log") }

// PID returns the process ID of node i, also after the process has ended.
func (c *Cluster) PID(i int) int { return c.process(i).cmd.Process.Pid }

func (c *Cluster) process(i int) *nodeProcess {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.procs[i]
}

// Kill kills node i without warning, like a power failure, and waits until its process has
// ended.
func (c *Cluster) Kill(i int) error { return c.stopNode(i, syscall.SIGKILL) }

// Terminate asks node i to stop and waits until its process has ended. It kills the node
// after StopTimeout.
func (c *Cluster) Terminate(i int) error { return c.stopNode(i, syscall.SIGTERM) }

func (c *Cluster) stopNode(i int, sig syscall.Signal) error {
	c.mu.Lock()
	p := c.procs[i]
	p.stopping = true
	c.mu.Unlock()
	if err := p.signal(sig); err != nil {
		return err
	}
	return p.waitExit(c.stopGrace)
}

// waitExit waits until a process that was told to stop has ended. It kills the process
// after grace.
func (p *nodeProcess) waitExit(grace time.Duration) error {
	return p.waitExitWhile(grace, func() bool { return false })
}

// waitExitWhile is like waitExit, but waits for another period of grace each time that isBusy
// reports true at the end of a period.
func (p *nodeProcess) waitExitWhile(grace time.Duration, isBusy func() bool) error {
	for {
		select {
		case <-p.exited:
			return nil
		case <-time.After(grace):
		}
		if !isBusy() {
			break
		}
	}
	if err := p.signal(syscall.SIGKILL); err != nil {
		return err
	}
	<-p.exited
	return fmt.Errorf("process %d did not stop within %v and was killed", p.cmd.Process.Pid, grace)
}

// signal sends a signal. It ignores the error if the process has already ended.
func (p *nodeProcess) signal(sig syscall.Signal) error {
	if err := p.cmd.Process.Signal(sig); err != nil && !errors.Is(err, os.ErrProcessDone) {
		return err
	}
	return nil
}

// Restart starts a node that has ended, and waits until it is ready.
func (c *Cluster) Restart(ctx context.Context, i int) error {
	ctx, cancel := context.WithTimeout(ctx, StartTimeout)
	defer cancel()
	if err := c.startProcess(i, nil); err != nil {
		return err
	}
	if err := c.awaitServing(ctx, i); err != nil {
		return err
	}
	return c.writeReadyFile()
}

// Upgrade restarts node i with another farm command. Later restarts use the same command.
func (c *Cluster) Upgrade(ctx context.Context, i int, binary string) error {
	if err := c.Terminate(i); err != nil {
		return err
	}
	c.mu.Lock()
	for len(c.opt.Binaries) <= i {
		c.opt.Binaries = append(c.opt.Binaries, "")
	}
	c.opt.Binaries[i] = binary
	c.mu.Unlock()
	return c.Restart(ctx, i)
}

// binary returns the path of the farm command of node i.
func (c *Cluster) binary(i int) string {
	c.mu.Lock()
	defer c.mu.Unlock()
	if i < len(c.opt.Binaries) && c.opt.Binaries[i] != "" {
		return c.opt.Binaries[i]
	}
	return c.opt.Binary
}

// Pause stops the process of node i until Resume.
func (c *Cluster) Pause(i int) error { return c.process(i).signal(syscall.SIGSTOP) }

// Resume continues a paused node.
func (c *Cluster) Resume(i int) error { return c.process(i).signal(syscall.SIGCONT) }

// WaitUnused waits until no other process uses the farm. New users must wait until Stop.
func (c *Cluster) WaitUnused(ctx context.Context) error {
	f, err := datafolder.WaitLock(ctx, c.path("users"), disk.ExclusiveLock)
	if err != nil {
		return err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.usersLock = f
	return nil
}

// Stop asks all nodes to stop and kills those that have not ended after StopTimeout. A node that
// still removes unused files gets more time. Then Stop unlocks the folder. It can be called several
// times.
func (c *Cluster) Stop() error {
	c.mu.Lock()
	if c.stopped {
		c.mu.Unlock()
		return nil
	}
	c.stopped = true
	procs := append([]*nodeProcess(nil), c.procs...)
	for _, p := range procs {
		if p != nil {
			p.stopping = true
		}
	}
	c.mu.Unlock()
	os.Remove(c.path("cluster.json"))
	c.tidy(procs)
	var wg sync.WaitGroup
	errs := make([]error, len(procs))
	for i, p := range procs {
		if p == nil {
			continue
		}
		wg.Go(func() {
			// SIGCONT first, because a paused node could not stop.
			errs[i] = errors.Join(p.signal(syscall.SIGCONT), p.signal(syscall.SIGTERM), c.waitTidied(i, p))
		})
	}
	wg.Wait()
	if c.withdrawToken != nil {
		c.withdrawToken()
	}
	c.portClaim.Release()
	ownerErr := restoreOwner(c.opt.Dir)
	datafolder.Unlock(c.folderLock)
	datafolder.Unlock(c.usersLock)
	return errors.Join(errors.Join(errs...), ownerErr)
}

// openLog opens the log of a node for appending. It renames a large log first.
func openLog(path string) (*os.File, error) {
	if info, err := os.Stat(path); err == nil && info.Size() > maxLogBytes {
		if err := os.Rename(path, path+".1"); err != nil {
			return nil, err
		}
	}
	return os.OpenFile(path, os.O_APPEND|os.O_CREATE|os.O_WRONLY, 0o600)
}

// logTail returns the end of a node's log for an error message. The result is empty or
// begins with a newline.
func (c *Cluster) logTail(i int) string {
	f, err := os.Open(c.LogPath(i))
	if err != nil {
		return ""
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		return ""
	}
	b := make([]byte, min(info.Size(), tailBytes))
	if _, err := f.ReadAt(b, info.Size()-int64(len(b))); err != nil {
		return ""
	}
	lines := strings.Split(strings.TrimRight(string(b), "\n"), "\n")
	if len(lines) > tailLines {
		lines = lines[len(lines)-tailLines:]
	}
	if lines[0] == "" {
		return ""
	}
	return fmt.Sprintf("\n%s ends with:\n  %s", c.LogPath(i), strings.Join(lines, "\n  "))
}
