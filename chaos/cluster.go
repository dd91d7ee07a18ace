package chaos

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"

	"google.golang.org/grpc"

	"farm/internal/api"
	"farm/internal/base/clock"
	"farm/internal/base/disk"
	"farm/internal/base/failpoint"
	"farm/internal/credential"
	"farm/tasks"
)

// This file starts, watches and stops the processes of a farm. Clients and nodes reach each node
// through its proxies (network.go), which faults can disturb. The harness itself asks a node
// directly, through node.conn.

// Time limits for a cluster. They are long, because slow machines run these tests too: an
// operation must only fail a check if it is wrong, not if it is late.
const (
	healthTimeout = 90 * time.Second // for the cluster to become healthy, and for most other waits
	// maxOutage is for the cluster to serve clients again. It is well below callTimeout.
	maxOutage      = 45 * time.Second
	stopTimeout    = 30 * time.Second // for a node to stop after SIGTERM
	requestTimeout = 2 * time.Second  // for one question to a node
	pollInterval   = 25 * time.Millisecond
	nodeSlots      = 2 // attempts that a node runs at once
)

// node is one node of a cluster. Its replacement gets a new ID and new addresses.
type node struct {
	id        string
	host      int // number from which its addresses are computed
	dir       string
	build     build // the version of farm that it runs
	proc      *childProcess
	conn      *credential.Channel // connection to the node itself, not to its proxy
	smallDisk bool                // its folder is a separate small file system, which a test can fill
}

func (n *node) isRunning() bool { return n.proc != nil && !n.proc.hasExited() }

// clusterOptions are the properties of a cluster that a scenario needs.
type clusterOptions struct {
	dir, binary, logStore string
	nodes                 int
	handlerWorkers        int           // number of processes that serve handlers
	machines              int           // number of processes of "farm worker"; if there are any, the nodes run no work
	drainTimeout          time.Duration // as in Scenario
	runsPrograms          bool          // the machines run programs and commands
	args                  []string      // additional arguments of farm node
	smallDisk             bool          // put the folder of the last node on a small file system, if the system permits it
	fixture               string        // name of an archive with the data of the first node
	oldBinary             string        // if set, the nodes begin with this release, and the farm is open
}

// cluster is a farm of real processes. Any goroutine may call its methods, but only one at a
// time may call a method that changes the cluster.
type cluster struct {
	options clusterOptions
	net     *network
	token   *credential.Token // secret of the farm; nil if it is open

	mu             sync.Mutex
	nodes          []*node         // members
	handlerWorkers []*childProcess // processes that serve handlers
	machines       []*machine
	founders       []string       // addresses of the nodes with which the cluster began
	nextHost       int            // node.host of the next node
	nameByPID      map[int]string // names of nodes and machines by process ID, also of ended processes
}

// startCluster starts the nodes, handler workers and machines, and waits until the cluster is
// healthy.
func startCluster(ctx context.Context, options clusterOptions) (c *cluster, err error) {
	c = &cluster{options: options, nameByPID: map[int]string{}}
	if err := os.MkdirAll(options.dir, 0o700); err != nil {
		return nil, err
	}
	// With an old release the farm is open, and has no token.
	if c.token, err = credential.LocalSecret(options.dir, options.oldBinary != ""); err != nil {
		return nil, err
	}
	if c.net, err = newNetwork(c.pids, c.processName); err != nil {
		return nil, err
	}
	defer func() {
		if err != nil {
			err = errors.Join(err, c.stop())
		}
	}()
	for range options.nodes {
		n, err := c.newNode()
		if err != nil {
			return c, err
		}
		c.founders = append(c.founders, c.net.proxyAddr(n.host, apiPort))
		c.nodes = append(c.nodes, n)
	}
	if err := c.fillFolders(); err != nil {
		return c, err
	}
	for _, n := range c.nodes {
		if err := c.spawn(n); err != nil {
			return c, err
		}
	}
	if err := c.startWorkers(); err != nil {
		return c, err
	}
	if err := c.awaitHealthy(ctx); err != nil {
		return c, err
	}
	if options.machines == 0 {
		return c, nil
	}
	return c, c.startMachines(ctx)
}

// fillFolders prepares the folders of nodes before their first start. It unpacks the fixture for
// the first node. Without a fixture, it mounts the small disk for the last node, if the options ask
// for that disk.
func (c *cluster) fillFolders() error {
	if c.options.fixture != "" {
		return unpack(c.options.fixture, c.nodes[0].dir)
	}
	if last := c.nodes[len(c.nodes)-1]; c.options.smallDisk {
		if err := os.MkdirAll(last.dir, 0o700); err != nil {
			return err
		}
		// Without the right to mount, the folder stays an ordinary one.
		last.smallDisk = disk.MountMemory("farm-chaos", last.dir, smallDiskBytes) == nil
	}
	return nil
}

// newNode creates a node with its proxies, but does not start its process.
func (c *cluster) newNode() (*node, error) {
	c.mu.Lock()
	host := c.nextHost
	c.nextHost++
	c.mu.Unlock()
	if host >= maxHosts {
		return nil, fmt.Errorf("a run can start at most %d different nodes", maxHosts)
	}
	id := "n" + strconv.Itoa(host+1)
	n := &node{id: id, host: host, dir: filepath.Join(c.options.dir, id)}
	if c.options.oldBinary != "" {
		n.build = releasedBuild
	}
	if err := errors.Join(c.net.serve(id, host, apiPort), c.net.serve(id, host, raftPort)); err != nil {
		return nil, err
	}
	var err error
	n.conn, err = credential.Dial(c.net.nodeAddr(host, apiPort), c.token.Handshake,
		grpc.WithDefaultCallOptions(grpc.MaxCallRecvMsgSize(api.MaxMessage)))
	return n, err
}

// spawn starts the process of a node. It adds env to the process's environment.
func (c *cluster) spawn(n *node, env ...string) error {
	log, err := os.OpenFile(c.logPath(n), os.O_APPEND|os.O_CREATE|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	defer log.Close()
	args := []string{"node", "--data", n.dir, "--id", n.id,
		"--listen", c.net.nodeAddr(n.host, apiPort), "--raft", c.net.nodeAddr(n.host, raftPort),
		"--advertise", c.net.proxyAddr(n.host, apiPort), "--advertise-raft", c.net.proxyAddr(n.host, raftPort)}
	if c.options.machines > 0 {
		args = append(args, "--no-work")
	} else {
		args = append(args, "--slots", strconv.Itoa(nodeSlots))
	}
	if c.token != nil {
		args = append(args, "--secret", credential.SecretPath(c.options.dir))
	}
	isFounder := n.host < len(c.founders)
	if isFounder {
		args = append(args, "--bootstrap-expect", strconv.Itoa(len(c.founders)))
	}
	if !isFounder || len(c.founders) > 1 { // a single founder has nobody to join
		args = append(args, "--join", strings.Join(c.proxyAddrs(), ","))
	}
	if c.options.logStore != "" && c.options.fixture == "" { // a fixture has its log store already
		args = append(args, "--log-store", c.options.logStore)
	}
	binary, buildArgs := c.command(n)
	cmd := exec.Command(binary, slices.Concat(args, buildArgs, c.options.args)...)
	// Each node watches two files, with which faults can shift its clock and make its writes hang.
	cmd.Env = append(os.Environ(), clock.Variable+"="+c.clockPath(n), failpoint.Variable+"=log.before-write:1:stall:"+c.stallPath(n))
	if c.token == nil {
		// This is an environment variable, because the last release would refuse the corresponding
		// flag.
		cmd.Env = append(cmd.Env, "FARM_NODE_OPEN=true")
	}
	cmd.Env = append(cmd.Env, env...)
	cmd.Stdout, cmd.Stderr = log, log
	p, err := startProcess(cmd)
	if err != nil {
		return err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	n.proc = p
	c.nameByPID[p.pid()] = n.id
	return nil
}

// logPath returns the file with the output of a node's process. Functions such as logContains,
// logSize and logTail read this log file, and not the Raft log.
func (c *cluster) logPath(n *node) string { return n.dir + ".log" }

// clockPath returns the file with the duration by which the wall clock of a node is wrong.
func (c *cluster) clockPath(n *node) string { return n.dir + ".clock" }

// stallPath returns the file whose existence makes writes to the Raft log of a node hang.
func (c *cluster) stallPath(n *node) string { return n.dir + ".stall" }

// members returns all nodes of the cluster, including those that are down.
func (c *cluster) members() []*node {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.Clone(c.nodes)
}

func (c *cluster) randomMember(r *rand.Rand) *node {
	members := c.members()
	return members[r.IntN(len(members))]
}

// running returns the nodes whose processes run.
func (c *cluster) running() []*node {
	return slices.DeleteFunc(c.members(), func(n *node) bool { return !n.isRunning() })
}

// proxyAddrs returns the addresses at which clients reach the members.
func (c *cluster) proxyAddrs() []string {
	var out []string
	for _, n := range c.members() {
		out = append(out, c.net.proxyAddr(n.host, apiPort))
	}
	return out
}

// clientEnv returns the environment variables with which the farm command uses the cluster.
func (c *cluster) clientEnv() []string {
	return []string{"FARM_ADDR=" + strings.Join(c.proxyAddrs(), ","), "FARM_TOKEN=" + c.token.Text()}
}

// pids returns the process IDs of the running nodes and machines.
func (c *cluster) pids() []int {
	var out []int
	for _, n := range c.running() {
		out = append(out, n.proc.pid())
	}
	for _, m := range c.runningMachines() {
		out = append(out, m.proc.pid())
	}
	return out
}

// processName returns the name of the node or machine with a process ID, or "".
func (c *cluster) processName(pid int) string {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.nameByPID[pid]
}

// dial connects a client through the proxies of the given nodes, or of all nodes if none are
// given.
func (c *cluster) dial(ctx context.Context, timeout time.Duration, nodes ...*node) (*tasks.Client, error) {
	addrs := c.proxyAddrs()
	if len(nodes) > 0 {
		addrs = nil
		for _, n := range nodes {
			addrs = append(addrs, c.net.proxyAddr(n.host, apiPort))
		}
	}
	if c.token == nil {
		return tasks.Options{Timeout: timeout, NoToken: true}.Dial(ctx, addrs...)
	}
	return tasks.Options{Timeout: timeout, Token: c.token.Text()}.Dial(ctx, addrs...)
}

// info asks a node for its own state. It does not use the proxy.
func (c *cluster) info(ctx context.Context, n *node) (*api.NodeInfo, error) {
	return c.askInfo(ctx, n, &api.InfoRequest{})
}

// infoWithHash is like info, but the answer includes the hash of the state.
func (c *cluster) infoWithHash(ctx context.Context, n *node) (*api.NodeInfo, error) {
	return c.askInfo(ctx, n, &api.InfoRequest{Hash: true})
}

func (c *cluster) askInfo(ctx context.Context, n *node, request *api.InfoRequest) (*api.NodeInfo, error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	n.conn.ResetConnectBackoff() // the node may just have restarted
	return api.NewPeersClient(n.conn).Info(ctx, request)
}

// leader returns the node that a majority of the members names as leader, or nil.
func (c *cluster) leader(ctx context.Context) *node {
	members := c.members()
	votes := map[string]int{}
	var wg sync.WaitGroup
	var mu sync.Mutex
	for _, n := range members {
		if !n.isRunning() {
			continue
		}
		wg.Go(func() {
			if info, err := c.info(ctx, n); err == nil && info.Leader != "" {
				mu.Lock()
				votes[info.Leader]++
				mu.Unlock()
			}
		})
	}
	wg.Wait()
	for _, n := range members {
		if 2*votes[n.id] > len(members) {
			return n
		}
	}
	return nil
}

// follower returns a random running node that is not the leader. pick returns a number below n.
func (c *cluster) follower(ctx context.Context, pick func(n int) int) (*node, error) {
	leader := c.leader(ctx)
	if leader == nil {
		return nil, errors.New("the cluster has no leader")
	}
	others := slices.DeleteFunc(c.running(), func(n *node) bool { return n == leader })
	if len(others) == 0 {
		return nil, errors.New("the cluster has no running follower")
	}
	return others[pick(len(others))], nil
}

// status asks a node for the status of the cluster.
func (c *cluster) status(ctx context.Context, n *node) (*api.Status, error) {
	ask, cancel := context.WithTimeout(ctx, 2*requestTimeout)
	defer cancel()
	r, err := api.NewFarmClient(n.conn).One(ask, &api.Call{Op: &api.Call_Status{Status: &api.GetStatus{}}})
	if err != nil {
		return nil, err
	}
	if r.GetError() != nil {
		return nil, errors.New(r.GetError().Message)
	}
	return r.GetStatus(), nil
}

// healthProblem returns the reason why the cluster is not healthy, or nil. In a healthy cluster
// all nodes run and vote, they agree about the members and the leader, and all workers are
// ready.
func (c *cluster) healthProblem(ctx context.Context) error {
	leader := c.leader(ctx)
	if leader == nil {
		return errors.New("the cluster has no leader")
	}
	members := c.members()
	status, err := c.status(ctx, leader)
	if err != nil {
		return fmt.Errorf("ask the leader %s for its status: %w", leader.id, err)
	}
	readyByNode, readyByWorker := map[string]bool{}, map[string]bool{}
	for _, w := range status.Workers {
		readyByNode[w.Node] = w.State == "ready"
		readyByWorker[w.Id] = w.State == "ready"
	}
	listed := map[string]*api.NodeInfo{}
	for _, n := range status.Nodes {
		listed[n.Id] = n
	}
	for _, n := range members {
		switch info := listed[n.id]; {
		case info == nil:
			return fmt.Errorf("%s is not a member", n.id)
		case !info.Reachable || info.Leader != leader.id:
			return fmt.Errorf("%s is unreachable, or its leader is %q", n.id, info.Leader)
		case !info.Voter:
			return fmt.Errorf("%s does not vote yet", n.id)
		case !readyByNode[n.id] && c.options.machines == 0:
			return fmt.Errorf("the worker of %s is not ready", n.id)
		case isFarBehind(info, status.Nodes):
			return fmt.Errorf("%s is far behind, at entry %d", n.id, info.Applied)
		}
	}
	for i := range c.options.handlerWorkers {
		if !readyByWorker[workerName(i)] {
			return fmt.Errorf("%s is not ready", workerName(i))
		}
	}
	if len(status.Nodes) != len(members) {
		return fmt.Errorf("the cluster has %d members, want %d", len(status.Nodes), len(members))
	}
	return c.machineProblem(readyByWorker)
}

// isFarBehind reports whether a node has applied far fewer entries than its leader.
func isFarBehind(info *api.NodeInfo, nodes []*api.NodeInfo) bool {
	const maxLag = 1000 // log entries
	return slices.ContainsFunc(nodes, func(other *api.NodeInfo) bool {
		return other.Id == info.Leader && info.Applied+maxLag < other.Applied
	})
}

// awaitHealthy waits until the cluster is healthy. It fails at once if the process of a node
// has ended.
func (c *cluster) awaitHealthy(ctx context.Context) error {
	limited, cancel := context.WithTimeout(ctx, healthTimeout)
	defer cancel()
	var problem error
	err := poll(limited, func() (bool, error) {
		for _, n := range c.members() {
			if n.proc != nil && n.proc.hasExited() {
				return false, fmt.Errorf("node %s ended: %s", n.id, c.exitDescription(n))
			}
		}
		problem = c.healthProblem(limited)
		return problem == nil, nil
	})
	if err != nil && problem != nil && ctx.Err() == nil && limited.Err() != nil {
		return fmt.Errorf("the cluster did not become healthy within %v: %w", healthTimeout, problem)
	}
	return err
}

// exitDescription describes how a node's process ended, with the last lines of its log.
func (c *cluster) exitDescription(n *node) string {
	code, sig := n.proc.exitStatus()
	text := fmt.Sprintf("exit code %d", code)
	if code < 0 { // a signal has killed the process
		text = "signal " + sig.String()
	}
	return text + c.logTail(n)
}

// logTail returns the last lines of a node's log.
func (c *cluster) logTail(n *node) string {
	b, err := os.ReadFile(c.logPath(n))
	if err != nil {
		return ""
	}
	const maxBytes, maxLines = 4096, 6
	lines := strings.Split(strings.TrimRight(string(b[max(0, len(b)-maxBytes):]), "\n"), "\n")
	return "\n  " + strings.Join(lines[max(0, len(lines)-maxLines):], "\n  ")
}

// logContains reports whether a node's log file contains a text after the byte offset logOffset.
func (c *cluster) logContains(n *node, logOffset int64, text string) bool {
	b, err := os.ReadFile(c.logPath(n))
	return err == nil && int64(len(b)) >= logOffset && strings.Contains(string(b[logOffset:]), text)
}

// logSize returns the size of a node's log file. As a logOffset, it limits a search to later
// messages.
func (c *cluster) logSize(n *node) int64 {
	st, err := os.Stat(c.logPath(n))
	if err != nil {
		return 0
	}
	return st.Size()
}

// awaitExit waits until a node's process ends without a signal from the harness.
func (c *cluster) awaitExit(ctx context.Context, n *node, limit time.Duration) (code int, sig syscall.Signal, err error) {
	select {
	case <-n.proc.exited:
		code, sig = n.proc.exitStatus()
		return code, sig, nil
	case <-time.After(limit):
		return 0, 0, fmt.Errorf("%s did not end within %v", n.id, limit)
	case <-ctx.Done():
		return 0, 0, context.Cause(ctx)
	}
}

// removeMember removes a node from the cluster.
func (c *cluster) removeMember(ctx context.Context, n *node) error {
	err := poll(ctx, func() (bool, error) {
		leader := c.leader(ctx)
		if leader == nil {
			return false, nil
		}
		ask, cancel := context.WithTimeout(ctx, 5*requestTimeout)
		defer cancel()
		r, err := api.NewPeersClient(leader.conn).Remove(ask, &api.RemoveRequest{Id: n.id})
		return err == nil && r.Error == nil, nil
	})
	if err != nil {
		return fmt.Errorf("remove %s: %w", n.id, err)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.nodes = slices.DeleteFunc(c.nodes, func(member *node) bool { return member == n })
	return nil
}

// addMember starts a new, empty node, which joins the cluster.
func (c *cluster) addMember() (*node, error) {
	n, err := c.newNode()
	if err != nil {
		return nil, err
	}
	return n, c.startMember(n)
}

// startMember starts a node from newNode, which joins the cluster.
func (c *cluster) startMember(n *node) error {
	err := c.spawn(n)
	c.mu.Lock()
	defer c.mu.Unlock()
	c.nodes = append(c.nodes, n)
	return err
}

// stop stops all workers, nodes and proxies.
func (c *cluster) stop() error {
	var wg sync.WaitGroup
	c.mu.Lock()
	workers := slices.Clone(c.handlerWorkers)
	for _, m := range c.machines {
		workers = append(workers, m.proc)
	}
	c.mu.Unlock()
	for _, p := range workers { // workers have no data to check, so they need no orderly stop
		if err := p.terminate(syscall.SIGKILL, stopTimeout); err != nil {
			return err
		}
	}
	members := c.members()
	errs := make([]error, len(members))
	for i, n := range members {
		wg.Go(func() {
			if n.proc != nil {
				// A fault may have left the process frozen.
				errs[i] = errors.Join(n.proc.signal(syscall.SIGCONT), n.proc.terminate(syscall.SIGTERM, stopTimeout))
			}
			n.conn.Close()
		})
	}
	wg.Wait()
	c.net.close()
	return errors.Join(errs...)
}

// unmount unmounts the small file systems, which deletes their data.
func (c *cluster) unmount() {
	for _, n := range c.members() {
		if n.smallDisk {
			_ = disk.Unmount(n.dir)
		}
	}
}

// poll calls done until it returns true or an error, or until ctx ends.
func poll(ctx context.Context, done func() (bool, error)) error {
	for {
		if ok, err := done(); ok || err != nil {
			return err
		}
		select {
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-time.After(pollInterval):
		}
	}
}

// sleep waits for d or until ctx ends.
func sleep(ctx context.Context, d time.Duration) error {
	select {
	case <-time.After(d):
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}
