package chaos

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"syscall"
	"time"

	healthpb "google.golang.org/grpc/health/grpc_health_v1"

	"farm/internal/api"
	"farm/internal/credential"
	"farm/tasks"
)

// This file has the table of all faults, and the basic faults themselves: those of processes, of
// the network, and of leaders and members. The other faults are in the files of their scenarios.

// fault is a change to a cluster that farm must survive.
type fault struct {
	about  string
	inject faultFunc
}

// faultFunc makes the change of a fault, checks that it took effect, undoes it, and returns the
// evidence. It returns an error if the change was not possible or had no visible effect.
// injectFault waits for a healthy cluster before and after the call.
type faultFunc = func(ctx context.Context, h *harness, r *rand.Rand) (evidence string, err error)

// faults contains all faults by name.
var faults = map[string]fault{
	"kill-context":        {"kill a child process that runs cells", killContext},
	"kill-node":           {"kill a follower", killNode},
	"kill-leader":         {"kill the leader", killLeader},
	"kill-majority":       {"kill a majority of the nodes at once", killMajority},
	"kill-all":            {"kill all nodes at once", killAll},
	"kill-handler-worker": {"kill a worker with handlers", killHandlerWorker},
	"kill-busy":           {"kill a node that runs one task of a namespace and has received more", killBusy},
	"pause-leader":        {"stop the leader's process until another node leads, then continue it", pauseLeader},
	"read-old-leader":     {"stop the leader's process, and ask it for a task that its successor has accepted", readOldLeader},
	"pause-worker":        {"stop a node's process until its tasks run elsewhere, then continue it", pauseWorker},
	"freeze-leader":       {"stop the leader's process for longer than all leases, while cells run on all nodes", freezeLeader},
	"freeze-node":         {"stop a follower's process for longer than all leases, while cells run on all nodes", freezeNode},
	"silence-leader":      {"drop all data from and to the leader, while cells run on all nodes", silenceLeader},
	"silence-node":        {"drop all data from and to a follower, while cells run on all nodes", silenceNode},
	"partition-leader":    {"disconnect the leader from the other nodes", partitionLeader},
	"partition-node":      {"disconnect a follower from the other nodes", partitionNode},
	"deaf-leader":         {"drop all data from the other nodes to the leader", deafLeader},
	"mute-leader":         {"drop all data from the leader to the other nodes", muteLeader},
	"partition-client":    {"disconnect clients from one node", partitionClient},
	"slow-links":          {"make all connections slow", slowLinks},
	"lossy-links":         {"delay some data on all connections and break some connections", lossyLinks},
	"disk-full":           {"fill the disk of a node", diskFull},
	"log-error":           {"make a write to a node's log fail", logError},
	"state-error":         {"make a write to a node's state file fail", stateError},
	"disk-stall":          {"make writes to the leader's log hang", diskStall},
	"flip-log":            {"invert a bit in the log of a stopped node", flipLog},
	"flip-state":          {"invert a bit in the state file of a stopped node", flipState},
	"cut-log":             {"cut off the end of a stopped node's log", cutLog},
	"cut-state":           {"cut off the end of a stopped node's state file", cutState},
	"old-state":           {"replace the state file of a stopped node with an older copy", oldState},
	"clock-jumps":         {"set the leader's clock wrong, then the clocks of all nodes, then correct them", clockJumps},
	"rolling-restart":     {"restart all nodes, one after the other", rollingRestart},
	"swap-node":           {"stop a follower, and start it with the other version", swapNode},
	"swap-leader":         {"kill the leader, and start it with the other version", swapLeader},
	"upgrade-and-return":  {"upgrade all nodes while the feature level is held, then downgrade them", upgradeAndReturn},
	"finish-upgrade":      {"upgrade all nodes, and let the feature level rise", finishUpgrade},
	"stop-leader":         {"stop the leader with SIGTERM", stopLeader},
	"hand-over":           {"hand leadership over several times", handOver},
	"add-node":            {"add an empty node", addNode},
	"add-and-kill":        {"add an empty node whose disk hangs, and kill another node", addAndKill},
	"remove-node":         {"remove a node, possibly the leader", removeNode},
	"replace-node":        {"delete the data of a node and replace it with an empty node", replaceNode},
	"install-snapshot":    {"let a node need a snapshot, and kill it at each step of the transfer", installSnapshot},
	"outrun-node":         {"rewrite a large variable without a pause, while a node is down and while it catches up", outrunNode},
	"crash-log":           {"kill a node before or after a write to its log", crashAt("log.before-write", "log.after-write")},
	"crash-state":         {"kill a node before or after a write to its state file", crashAt("state.before-commit", "state.after-commit")},
	"crash-vote":          {"kill a node before it stores a vote", crashAt("vote.before-write")},
	"crash-successor":     {"hand leadership to a node that dies before it takes over", crashSuccessor},
	"crash-complete":      {"kill the leader after it has received a task's outcome, before the outcome is in the log", crashAt("complete.before-propose")},
	"crash-parts":         {"kill a node between the upload of a large value and its commit", crashUpload},
	"crash-snapshot":      {"kill a node before it deletes old log entries", crashAt("snapshot.write")},
	"leave-oldest-format": {"add nodes to a node with data of the oldest format, then remove that node", leaveOldest},

	"kill-during-snapshot":   {"kill a follower while another one receives a long snapshot", duringSnapshot(nodeLoss{})},
	"kill-snapshot-sender":   {"kill the leader while a follower receives a long snapshot", duringSnapshot(nodeLoss{leader: true})},
	"freeze-snapshot-sender": {"stop the leader's process while a follower receives a long snapshot", duringSnapshot(nodeLoss{leader: true, frozen: true})},

	"deploy-kill-leader":  {"kill the leader during a deployment or rollback", whileDeploying(killLeader)},
	"deploy-kill-all":     {"kill all nodes during a deployment or rollback", whileDeploying(killAll)},
	"deploy-kill-machine": {"kill a worker machine during a deployment or rollback", whileDeploying(restartMachine)},
	"deploy-pause":        {"stop the leader's process during a deployment or rollback", whileDeploying(pauseLeader)},
	"deploy-partition":    {"disconnect the leader during a deployment or rollback", whileDeploying(partitionLeader)},
	"deploy-lossy-links":  {"delay data and break connections during a deployment or rollback", whileDeploying(lossyLinks)},
	"peek-old-leader":     {"read objects at a stopped leader, after its successor has changed them", peekOldLeader},
	"move-objects":        {"move objects to other workers between reads", moveCounters},

	"program-job":              {"kill machines, nodes and the client during a job of a program with files", duringFileJob(&programJobSpec)},
	"command-job":              {"kill machines, nodes and the client during a job of commands", duringFileJob(&commandJobSpec)},
	"crash-stored":             {"kill the leader after it has stored chunks, before it commits them", withLargeFiles(crashStored)},
	"wipe-holder":              {"delete the data of one of the two nodes that have the files of a job", withLargeFiles(wipeNodeWithChunks)},
	"damage-chunks":            {"damage or delete each chunk on one of the nodes", withLargeFiles(damageChunks)},
	"no-room-for-chunks":       {"make the writes of chunks fail on a node, as if its disk were full", withLargeFiles(noSpaceForChunks)},
	"wipe-all-in-turn":         {"delete the data of all nodes, one after the other, during jobs with large files", withLargeFiles(wipeAllInTurn)},
	"back-up-removal":          {"remove a job with large files during a backup, and restore that backup", withLargeFiles(backUpRemoval)},
	"crash-staged":             {"kill a command that has staged chunks for its local farm, and damage the chunks of that farm", crashStaged},
	"kill-command":             {"kill farm map during a job, and repeat it", killCommand},
	"kill-library":             {"kill a Go program during its map, and start it again", killLibrary},
	"kill-http-client":         {"kill an HTTP client and its node during a job, and repeat the request", killHTTPClient},
	"kill-kernel":              {"kill a Jupyter kernel during %map, and run the notebook again", killKernel},
	"sick-machines":            {"run a job of commands while half of the machines are sick", withSickMachines},
	"pipeline":                 {"kill a machine, the leader and the client during a pipeline of commands, and restore a backup from its middle", duringPipeline},
	"straggling-machines":      {"run a job of commands with --speculate while machines hang, are slow and fail", withStragglers},
	"loop-stencil":             {"kill the client, the leader and all nodes during the loops of a stencil", duringLoops(stencil, killLeader, killAll)},
	"loop-gradient":            {"kill the client, a follower and the leader during the loops of conjugate gradient", duringLoops(conjugateGradient, killNode, killLeader)},
	"loop-pagerank":            {"kill the client, most nodes and the leader during the loops of PageRank", duringLoops(pageRank, killMajority, killLeader)},
	"stretch-cells":            {"kill processes, machines, the leader and the whole farm during a loop of cells with --store-every", duringStoreIntervals(storeIntervalCells, longStoreInterval)},
	"stretch-methods":          {"like stretch-cells, with the methods of a program", duringStoreIntervals(storeIntervalMethods, longStoreInterval)},
	"stretch-default":          {"like stretch-cells, without --store-every", duringStoreIntervals(storeIntervalCells, defaultStoreInterval)},
	"ends-cells":               {"drain and stop machines, and restart the nodes, during a loop of cells with --store-every", throughPlannedEnds(storeIntervalCells, longStoreInterval, endsOfMachines)},
	"ends-methods":             {"like ends-cells, with the methods of a program", throughPlannedEnds(storeIntervalMethods, longStoreInterval, endsOfMachines)},
	"ends-default":             {"like ends-cells, without --store-every", throughPlannedEnds(storeIntervalCells, defaultStoreInterval, endsOfMachines)},
	"ends-nodes":               {"drain and restart the nodes on which a loop with --store-every runs", throughPlannedEnds(storeIntervalCells, longStoreInterval, endsOfNodes)},
	"kill-machine":             {"kill a worker machine during a long task, and replace it", onMachine(endBy(syscall.SIGKILL), leaderSurvives)},
	"stop-machine":             {"stop a worker machine with SIGTERM during a long task, and replace it", onMachine(endBy(syscall.SIGTERM), leaderSurvives)},
	"freeze-machine":           {"stop the process of a worker machine until its long task runs elsewhere", onMachine(freezeMachine, leaderSurvives)},
	"cut-machine":              {"disconnect a worker machine until its long task runs elsewhere", onMachine(cutMachine, leaderSurvives)},
	"interrupt-machine":        {"disconnect a worker machine until the farm waits for its long task", onMachine(interruptMachine, leaderSurvives)},
	"kill-machine-leader":      {"like kill-machine, while the leader dies", onMachine(endBy(syscall.SIGKILL), leaderDies)},
	"stop-machine-leader":      {"like stop-machine, while the leader dies", onMachine(endBy(syscall.SIGTERM), leaderDies)},
	"freeze-machine-leader":    {"like freeze-machine, while the leader dies", onMachine(freezeMachine, leaderDies)},
	"cut-machine-leader":       {"like cut-machine, while the leader dies", onMachine(cutMachine, leaderDies)},
	"interrupt-machine-leader": {"like interrupt-machine, while the leader dies", onMachine(interruptMachine, leaderDies)},
}

// ---- processes ----

// kill kills nodes at once and checks that their processes are gone.
func (h *harness) kill(nodes ...*node) error {
	for _, n := range nodes {
		if err := n.proc.signal(syscall.SIGKILL); err != nil {
			return err
		}
	}
	for _, n := range nodes {
		if err := n.proc.terminate(syscall.SIGKILL, stopTimeout); err != nil {
			return err
		}
		if _, err := os.Stat(fmt.Sprintf("/proc/%d", n.proc.pid())); err == nil {
			return fmt.Errorf("process %d of %s still exists after kill -9", n.proc.pid(), n.id)
		}
	}
	return nil
}

// killAndRestart kills nodes and starts them again after a random time. If a majority is left, it
// first waits until the cluster acknowledges new calls. If the scenario needs replays, it also puts
// a long task, the witness, on the first victim, and waits until another node has run that task
// again.
func (h *harness) killAndRestart(ctx context.Context, r *rand.Rand, nodes ...*node) (_ string, err error) {
	keepsMajority := 2*len(nodes) < len(h.cluster.members())
	var witness *tasks.Submitted
	if h.scenario.needsReplays && keepsMajority {
		if witness, err = h.placeWitness(ctx, nodes[0]); err != nil {
			return "", err
		}
	}
	acked := h.history.nextAck()
	before := processIDs(nodes)
	if err := h.kill(nodes...); err != nil {
		return "", err
	}
	if keepsMajority {
		if err := h.awaitAcknowledgement(ctx, acked); err != nil {
			return "", err
		}
	}
	if witness != nil {
		if err := h.awaitReplay(ctx, witness, nodes[0]); err != nil {
			return "", err
		}
	}
	if err := sleep(ctx, time.Duration(r.IntN(1000))*time.Millisecond); err != nil {
		return "", err
	}
	for _, n := range nodes {
		if err := h.cluster.spawn(n); err != nil {
			return "", err
		}
	}
	return fmt.Sprintf("processes %s → %s", before, processIDs(nodes)), nil
}

// awaitAcknowledgement waits for a channel from history.nextAck, and so until the cluster
// acknowledges a new write. It records how long that took.
func (h *harness) awaitAcknowledgement(ctx context.Context, acked <-chan time.Duration) error {
	select {
	case d := <-acked:
		h.recordOutage(d)
		if d > maxOutage {
			h.violate(promiseLive, "no new call was acknowledged for %v, the limit is %v", d.Round(time.Millisecond), maxOutage)
		}
		return nil
	case <-time.After(healthTimeout):
		h.violate(promiseLive, "no call was acknowledged for %v, although a majority of the nodes was running", healthTimeout)
		return errors.New("no call was acknowledged")
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// processIDs describes nodes with their process IDs, as in "n1:4711,n2:4712".
func processIDs(nodes []*node) string {
	var s []string
	for _, n := range nodes {
		s = append(s, fmt.Sprintf("%s:%d", n.id, n.proc.pid()))
	}
	return strings.Join(s, ",")
}

// killContext kills a random child process in which a node runs cells.
func killContext(ctx context.Context, h *harness, r *rand.Rand) (string, error) {
	var victim int
	err := h.waitUntil(ctx, "a child process runs", func() bool {
		live := h.cluster.running()
		n := live[r.IntN(len(live))]
		if all := childProcesses(n.proc.pid()); len(all) > 0 {
			victim = all[r.IntN(len(all))]
		}
		return victim != 0
	})
	if err != nil {
		return "", err
	}
	if err := signalProcess(victim, syscall.SIGKILL); err != nil {
		return "", err
	}
	return fmt.Sprintf("killed process %d", victim), h.waitUntil(ctx, "the child process ends", func() bool { return processIsGone(victim) })
}

func killNode(ctx context.Context, h *harness, r *rand.Rand) (string, error) {
	n, err := h.cluster.follower(ctx, r.IntN)
	if err != nil {
		return "", err
	}
	return h.killAndRestart(ctx, r, n)
}

func killLeader(ctx context.Context, h *harness, r *rand.Rand) (string, error) {
	n, err := h.awaitLeader(ctx)
	if err != nil {
		return "", err
	}
	return h.killAndRestart(ctx, r, n)
}

func killMajority(ctx context.Context, h *harness, r *rand.Rand) (string, error) {
	all := h.cluster.members()
	shuffle(r, all)
	return h.killAndRestart(ctx, r, all[:len(all)/2+1]...)
}

func killAll(ctx context.Context, h *harness, r *rand.Rand) (string, error) {
	return h.killAndRestart(ctx, r, h.cluster.members()...)
}

// killBusy gives one long task and several short ones of the same namespace to a node, and
// kills the node. Only the task that ran may have the lost worker as a cause.
func killBusy(ctx context.Context, h *harness, r *rand.Rand) (string, error) {
	client := h.client()
	name := fmt.Sprintf("blame-%d", h.lastNumber.Add(1))
	// Short tasks come first, because farm assigns the later tasks of a namespace in advance
	// only if its tasks have been short.
	const warmUpTasks, waitingTasks = 150, 8
	for range warmUpTasks {
		if _, err := client.Submit(ctx, h.load.withEngine(tasks.Task{Namespace: name + "-warm", Source: "1"})); err != nil {
			return "", err
		}
	}
	if _, err := client.Run(ctx, h.load.withEngine(tasks.Task{Namespace: name + "-warm", Source: "1"})); err != nil {
		return "", err
	}
	longTask, err := client.Submit(ctx, h.load.withEngine(tasks.Task{Namespace: name, Source: "import \"time\"\ntime.Sleep(2 * time.Second)\nk := 1\nk"}))
	if err != nil {
		return "", err
	}
	var waiting []*tasks.Submitted
	for range waitingTasks {
		task, err := client.Submit(ctx, h.load.withEngine(tasks.Task{Namespace: name, Source: "k"}))
		if err != nil {
			return "", err
		}
		waiting = append(waiting, task)
	}
	victim, err := h.followerRunning(ctx, longTask)
	if err != nil {
		return "", err
	}
	evidence, err := h.killAndRestart(ctx, r, victim)
	if err != nil {
		return "", err
	}
	info, err := longTask.Wait(ctx)
	if err != nil {
		return "", err
	}
	if len(info.Causes) != 1 || info.Attempt < 2 {
		h.violate(promiseBlame, "the task that ran on the killed node %s must run again with one cause, but has attempt %d and causes %q", victim.id, info.Attempt, info.Causes)
	}
	assignedAhead := 0 // tasks that the victim had received, and that were assigned again
	for _, task := range waiting {
		info, err := task.Wait(ctx)
		if err != nil {
			return "", err
		}
		if len(info.Causes) > 0 {
			h.violate(promiseBlame, "a task that had not started on the killed node %s has causes: %q", victim.id, info.Causes)
		}
		if info.Attempt > 1 {
			assignedAhead++
		}
	}
	return fmt.Sprintf("%s; the node had %d more tasks that had not started", evidence, assignedAhead), nil
}

// followerRunning waits until a task runs, and returns the node that runs it. It makes sure
// that the node is not the leader: if the leader dies, the information about started attempts
// is lost.
func (h *harness) followerRunning(ctx context.Context, task *tasks.Submitted) (n *node, err error) {
	err = h.waitUntil(ctx, "the task runs", func() bool {
		info, err := task.Get(ctx)
		if err != nil || info.State != tasks.Running {
			return false
		}
		for _, member := range h.cluster.members() {
			if member.id == info.Worker {
				n = member
			}
		}
		return n != nil
	})
	if err != nil {
		return nil, err
	}
	const maxTransfers = 20
	for range maxTransfers {
		if h.cluster.leader(ctx) != n {
			break
		}
		if err := h.transferLeadership(ctx); err != nil {
			return nil, err
		}
	}
	// Give the worker time to report the started attempt to the new leader.
	return n, sleep(ctx, 700*time.Millisecond)
}

// ---- networks ----

// linksOf returns the links from a node to all others, and those from the others to it.
func (h *harness) linksOf(n *node) (outgoing, incoming []link) {
	for _, other := range h.cluster.members() {
		if other != n {
			outgoing = append(outgoing, link{from: n.id, to: other.id})
			incoming = append(incoming, link{from: other.id, to: n.id})
		}
	}
	return outgoing, incoming
}

// cutUntilDeposed cuts links of the leader until another node leads, and then for a random time.
func (h *harness) cutUntilDeposed(ctx context.Context, r *rand.Rand, links func(leader *node) []link) (string, error) {
	leader, err := h.awaitLeader(ctx)
	if err != nil {
		return "", err
	}
	acked := h.history.nextAck()
	h.cluster.net.setRule(linkRule{cut: true}, links(leader)...)
	defer h.cluster.net.heal()
	var successor *node
	err = h.waitUntil(ctx, "another node leads", func() bool {
		successor = h.cluster.leader(ctx)
		return successor != nil && successor != leader
	})
	if err != nil {
		return "", err
	}
	if err := h.awaitAcknowledgement(ctx, acked); err != nil {
		return "", err
	}
	return fmt.Sprintf("leader %s → %s", leader.id, successor.id), sleep(ctx, time.Duration(r.IntN(2000))*time.Millisecond)
}

func partitionLeader(ctx context.Context, h *harness, r *rand.Rand) (string, error) {
	return h.cutUntilDeposed(ctx, r, func(n *node) []link {
		from, to := h.linksOf(n)
		return append(from, to...)
	})
}

func deafLeader(ctx context.Context, h *harness, r *rand.Rand) (string, error) {
	return h.cutUntilDeposed(ctx, r, func(n *node) []link {
		_, incoming := h.linksOf(n)
		return incoming
	})
}

func muteLeader(ctx context.Context, h *harness, r *rand.Rand) (string, error) {
	return h.cutUntilDeposed(ctx, r, func(n *node) []link {
		outgoing, _ := h.linksOf(n)
		return outgoing
	})
}

func partitionNode(ctx context.Context, h *harness, r *rand.Rand) (string, error) {
	n, err := h.cluster.follower(ctx, r.IntN)
	if err != nil {
		return "", err
	}
	from, to := h.linksOf(n)
	h.cluster.net.setRule(linkRule{cut: true}, append(from, to...)...)
	defer h.cluster.net.heal()
	before, err := h.awaitIsolated(ctx, n)
	if err != nil {
		return "", err
	}
	// The majority must continue for longer than the lease of the node's worker. The node
	// itself must not apply new entries.
	if err := sleep(ctx, 3500*time.Millisecond); err != nil {
		return "", err
	}
	leader, err := h.awaitLeader(ctx)
	if err != nil {
		return "", err
	}
	after, err1 := h.cluster.info(ctx, n)
	leaderInfo, err2 := h.cluster.info(ctx, leader)
	if err := errors.Join(err1, err2); err != nil {
		return "", err
	}
	if after.Applied != before.Applied || leaderInfo.Applied <= after.Applied {
		return "", fmt.Errorf("%s must not apply entries without a connection, but went from entry %d to %d; the leader is at %d", n.id, before.Applied, after.Applied, leaderInfo.Applied)
	}
	return fmt.Sprintf("%s stayed at entry %d, the leader is at %d", n.id, after.Applied, leaderInfo.Applied), nil
}

// awaitIsolated waits until a node without connections has applied all entries that it received
// before the cut, and returns its state. On a busy machine this takes a while.
func (h *harness) awaitIsolated(ctx context.Context, n *node) (after *api.NodeInfo, err error) {
	limited, cancel := context.WithTimeout(ctx, healthTimeout)
	defer cancel()
	err = poll(limited, func() (bool, error) {
		before, err := h.cluster.info(ctx, n)
		if err != nil {
			return false, err
		}
		if err := sleep(ctx, time.Second); err != nil {
			return false, err
		}
		after, err = h.cluster.info(ctx, n)
		return err == nil && after.Applied == before.Applied, err
	})
	return after, err
}

func partitionClient(ctx context.Context, h *harness, r *rand.Rand) (string, error) {
	all := h.cluster.running()
	n := all[r.IntN(len(all))]
	rule := cutOrRefuse(r)
	h.cluster.net.setRule(rule, link{clientEndpoint, n.id}, link{n.id, clientEndpoint})
	defer h.cluster.net.heal()
	if h.reachable(ctx, h.cluster.net.proxyAddr(n.host, apiPort)) {
		return "", fmt.Errorf("%s still answers clients", n.id)
	}
	if _, err := h.cluster.info(ctx, n); err != nil { // the node itself must still run
		return "", err
	}
	acked := h.history.nextAck()
	if err := h.awaitAcknowledgement(ctx, acked); err != nil {
		return "", err
	}
	return fmt.Sprintf("clients could not connect to %s (connections refused: %v)", n.id, rule.refuse), sleep(ctx, time.Duration(1000+r.IntN(2000))*time.Millisecond)
}

// reachable reports whether a node answers a client at addr.
func (h *harness) reachable(ctx context.Context, addr string) bool {
	conn, err := credential.Dial(addr, h.cluster.token.Handshake)
	if err != nil {
		return false
	}
	defer conn.Close()
	ctx, cancel := context.WithTimeout(ctx, 700*time.Millisecond)
	defer cancel()
	_, err = healthpb.NewHealthClient(conn).Check(ctx, &healthpb.HealthCheckRequest{})
	return err == nil
}

// allLinks returns all links between nodes, and between nodes and clients.
func (h *harness) allLinks() []link {
	var out []link
	ends := []string{clientEndpoint}
	for _, n := range h.cluster.members() {
		ends = append(ends, n.id)
	}
	for _, a := range ends {
		for _, b := range ends {
			if a != b {
				out = append(out, link{a, b})
			}
		}
	}
	return out
}

func slowLinks(ctx context.Context, h *harness, r *rand.Rand) (string, error) {
	rule := linkRule{delay: time.Duration(10+r.IntN(40)) * time.Millisecond, jitter: 60 * time.Millisecond, rate: 2 << 20}
	h.cluster.net.setRule(rule, h.allLinks()...)
	defer h.cluster.net.heal()
	n := h.cluster.running()[0]
	conn, err := credential.Dial(h.cluster.net.proxyAddr(n.host, apiPort), h.cluster.token.Handshake)
	if err != nil {
		return "", err
	}
	defer conn.Close()
	begun := time.Now()
	ask, cancel := context.WithTimeout(ctx, healthTimeout)
	defer cancel()
	if _, err := api.NewPeersClient(conn).Info(ask, &api.InfoRequest{}); err != nil {
		return "", err
	}
	took := time.Since(begun)
	if took < 2*rule.delay { // the request and the answer are both delayed
		return "", fmt.Errorf("an answer took only %v, although the links have a delay of %v", took, rule.delay)
	}
	return fmt.Sprintf("an answer took %v", took.Round(time.Millisecond)), sleep(ctx, 3*time.Second)
}

func lossyLinks(ctx context.Context, h *harness, r *rand.Rand) (string, error) {
	// The counts of delayed packets and of broken connections before the fault.
	stalls, resets := h.cluster.net.stalls.Load(), h.cluster.net.resets.Load()
	h.cluster.net.setRule(linkRule{loss: 0.02 + 0.1*r.Float64(), reset: 0.002}, h.allLinks()...)
	defer h.cluster.net.heal()
	err := sleep(ctx, 3*time.Second)
	if err == nil {
		err = h.waitUntil(ctx, "some data is lost and a connection breaks", func() bool {
			return h.cluster.net.stalls.Load() > stalls && h.cluster.net.resets.Load() > resets
		})
	}
	return fmt.Sprintf("%d chunks were delayed, %d connections broke", h.cluster.net.stalls.Load()-stalls, h.cluster.net.resets.Load()-resets), err
}

// ---- leaders and members ----

// transferLeadership asks the leader to hand over leadership, and waits until a node leads in a
// later term. That can be the same node, because the chosen successor can lose its election. If the
// node is no longer the leader when it is asked, any new leader is sufficient.
func (h *harness) transferLeadership(ctx context.Context) error {
	n, err := h.awaitLeader(ctx)
	if err != nil {
		return err
	}
	before, err := h.cluster.info(ctx, n)
	if err != nil {
		return err
	}
	ask, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	reply, err := api.NewPeersClient(n.conn).HandOver(ask, &api.HandOverRequest{})
	if err != nil {
		return err
	}
	if reply.Error != nil {
		if reply.Error.Code != api.Code_NOT_LEADER {
			return fmt.Errorf("hand over: %s", reply.Error.Message)
		}
		_, err := h.awaitLeader(ctx)
		return err
	}
	return h.waitUntil(ctx, "a node leads in a later term", func() bool {
		leader := h.cluster.leader(ctx)
		if leader == nil {
			return false
		}
		info, err := h.cluster.info(ctx, leader)
		return err == nil && info.Term > before.Term
	})
}

// handOver transfers the leadership five times. The leader must change at least once.
func handOver(ctx context.Context, h *harness, r *rand.Rand) (string, error) {
	n, err := h.awaitLeader(ctx)
	if err != nil {
		return "", err
	}
	leaders, moves := n.id, 0
	for range 5 {
		acked := h.history.nextAck()
		if err := h.transferLeadership(ctx); err != nil {
			return "", err
		}
		if err := h.awaitAcknowledgement(ctx, acked); err != nil {
			return "", err
		}
		previous := n
		if n, err = h.awaitLeader(ctx); err != nil {
			return "", err
		}
		leaders += " → " + n.id
		if n != previous {
			moves++
		}
	}
	if moves == 0 {
		return "", fmt.Errorf("the same node led again after each of five handovers: %s", leaders)
	}
	return leaders, nil
}

// stopNode stops a node with SIGTERM and checks its exit code.
func (h *harness) stopNode(ctx context.Context, n *node) error {
	if err := n.proc.terminate(syscall.SIGTERM, stopTimeout); err != nil {
		return err
	}
	if code, sig := n.proc.exitStatus(); code != 0 {
		return fmt.Errorf("%s must stop with exit code 0, but ended with code %d, signal %v%s", n.id, code, sig, h.cluster.logTail(n))
	}
	return nil
}

func stopLeader(ctx context.Context, h *harness, r *rand.Rand) (string, error) {
	n, err := h.awaitLeader(ctx)
	if err != nil {
		return "", err
	}
	pid := n.proc.pid()
	acked := h.history.nextAck()
	if err := h.stopNode(ctx, n); err != nil {
		return "", err
	}
	if err := h.awaitAcknowledgement(ctx, acked); err != nil {
		return "", err
	}
	if err := h.cluster.spawn(n); err != nil {
		return "", err
	}
	return fmt.Sprintf("%s: process %d → %d", n.id, pid, n.proc.pid()), nil
}

func rollingRestart(ctx context.Context, h *harness, r *rand.Rand) (string, error) {
	before := processIDs(h.cluster.members())
	if err := h.restartInTurn(ctx, h.cluster.members()); err != nil {
		return "", err
	}
	return fmt.Sprintf("processes %s → %s", before, processIDs(h.cluster.members())), nil
}

// restartInTurn restarts one node after the other with additional environment variables.
func (h *harness) restartInTurn(ctx context.Context, nodes []*node, env ...string) error {
	for _, n := range nodes {
		if err := h.stopNode(ctx, n); err != nil {
			return err
		}
		if err := h.cluster.spawn(n, env...); err != nil {
			return err
		}
		if err := h.cluster.awaitHealthy(ctx); err != nil {
			return err
		}
	}
	return nil
}

// addNode adds an empty node. It removes one instead if the cluster is large already.
func addNode(ctx context.Context, h *harness, r *rand.Rand) (string, error) {
	if len(h.cluster.members()) > 5 {
		return removeNode(ctx, h, r)
	}
	n, err := h.cluster.addMember()
	if err != nil {
		return "", err
	}
	return n.id + " is a member", nil
}

// addAndKill adds a node whose log hangs at its first write, so that it receives no entries.
// Then it kills another node. The new node does not vote yet, so the cluster must continue.
// In a large cluster it removes a node instead.
func addAndKill(ctx context.Context, h *harness, r *rand.Rand) (string, error) {
	old := h.cluster.members()
	if len(old) > 4 {
		return removeNode(ctx, h, r)
	}
	n, err := h.cluster.newNode()
	if err != nil {
		return "", err
	}
	if err := os.WriteFile(h.cluster.stallPath(n), nil, 0o600); err != nil {
		return "", err
	}
	if err := h.cluster.startMember(n); err != nil {
		return "", err
	}
	if err := h.awaitMember(ctx, n); err != nil {
		return "", err
	}
	evidence, err := h.killAndRestart(ctx, r, old[r.IntN(len(old))])
	if err != nil {
		return "", err
	}
	code, _, err := h.cluster.awaitExit(ctx, n, healthTimeout)
	if err := errors.Join(err, os.Remove(h.cluster.stallPath(n))); err != nil {
		return "", err
	}
	return fmt.Sprintf("%s joined, received no entries and ended with exit code %d; %s", n.id, code, evidence), h.cluster.spawn(n)
}

// awaitMember waits until a node is a member.
func (h *harness) awaitMember(ctx context.Context, n *node) error {
	return h.waitUntil(ctx, n.id+" is a member", func() bool {
		leader := h.cluster.leader(ctx)
		if leader == nil {
			return false
		}
		s, err := h.cluster.status(ctx, leader)
		return err == nil && slices.ContainsFunc(s.Nodes, func(info *api.NodeInfo) bool { return info.Id == n.id })
	})
}

// removeNode removes a random member. It first adds a node if fewer than three would be left.
func removeNode(ctx context.Context, h *harness, r *rand.Rand) (string, error) {
	all := h.cluster.members()
	if len(all) <= 3 {
		if _, err := addNode(ctx, h, r); err != nil {
			return "", err
		}
	}
	n := all[r.IntN(len(all))]
	acked := h.history.nextAck()
	wasLeader := h.cluster.leader(ctx) == n
	if err := h.cluster.removeMember(ctx, n); err != nil {
		return "", err
	}
	if err := h.awaitAcknowledgement(ctx, acked); err != nil {
		return "", err
	}
	return fmt.Sprintf("removed %s (it was the leader: %v)", n.id, wasLeader), n.proc.terminate(syscall.SIGKILL, stopTimeout)
}

func replaceNode(ctx context.Context, h *harness, r *rand.Rand) (string, error) {
	n := h.cluster.randomMember(r)
	if err := h.kill(n); err != nil {
		return "", err
	}
	return h.replaceStoppedNode(ctx, n)
}

// replaceStoppedNode removes a stopped node from the cluster, deletes its data, and adds an empty
// node.
func (h *harness) replaceStoppedNode(ctx context.Context, n *node) (string, error) {
	if err := h.cluster.removeMember(ctx, n); err != nil {
		return "", err
	}
	// The folder of a small disk is a mount point, which cannot be removed.
	if err := os.RemoveAll(n.dir); err != nil && !n.smallDisk {
		return "", err
	}
	replacement, err := h.cluster.addMember()
	if err != nil {
		return "", err
	}
	return fmt.Sprintf("%s replaces %s", replacement.id, n.id), nil
}

// clientRefresh is the time after which all clients know a new member. They ask every second.
const clientRefresh = 2 * time.Second

// leaveOldest adds nodes to a farm that began with data of the oldest format, and then removes the
// original node.
func leaveOldest(ctx context.Context, h *harness, r *rand.Rand) (string, error) {
	for len(h.cluster.members()) < 3 {
		if _, err := h.cluster.addMember(); err != nil {
			return "", err
		}
		if err := h.cluster.awaitHealthy(ctx); err != nil { // so that the new node votes
			return "", err
		}
		if err := sleep(ctx, clientRefresh); err != nil {
			return "", err
		}
	}
	n := h.cluster.members()[0]
	if err := h.kill(n); err != nil {
		return "", err
	}
	if err := h.cluster.removeMember(ctx, n); err != nil {
		return "", err
	}
	_, err := h.cluster.addMember()
	return fmt.Sprintf("removed the old node %s; %d others have its state", n.id, len(h.cluster.members())), err
}
