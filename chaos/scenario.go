package chaos

import (
	"slices"
	"time"
)

// Scenario is a set of faults that are injected into a cluster with traffic.
type Scenario struct {
	Name  string
	About string
	// Faults contains the names of the faults. Each is injected once, in an order that
	// depends on the seed. After that, random ones follow until the time is over.
	Faults  []string
	Traffic Traffic
	Nodes   int // default number of nodes; 0 means 3

	args           []string // additional arguments of the nodes
	handlerWorkers int      // number of handler workers
	machines       int      // number of worker machines
	groupSize      int      // number of namespaces in the group of a loop
	runsPrograms   bool     // the machines run programs and commands
	deploys        bool     // the traffic calls deployed objects; needs runsPrograms
	builds         bool     // a fault builds a program; needs runsPrograms
	short          bool     // its jobs are small
	smallDisk      bool     // put one node's folder on a small file system
	fixture        string   // name of an archive with the initial data
	fromRelease    bool     // the nodes begin with the last release
	lastFault      string   // name of a fault that cannot be undone, and follows all others
	needsRefusals  bool     // the run fails if farm did not refuse any late report
	needsReplays   bool     // each kill hits a running task, and the run fails if no task was replayed
	needsDamage    bool     // the run fails if farm did not find any damage
	measuresGaps   bool     // measure the longest time without a finished cell

	drainTimeout time.Duration // of the machines; 0 means a second
}

// silenceFaults are the faults in which a node stops answering but keeps its connections open.
var silenceFaults = []string{"freeze-leader", "freeze-node", "silence-leader", "silence-node"}

// spareSlots gives the nodes additional slots, because the cells of checkSilence occupy some
// for the whole fault.
var spareSlots = []string{"--slots", "4"}

// busyTraffic is the usual traffic: as many calls of all kinds as a small machine can execute while
// faults are injected.
var busyTraffic = Traffic{Clients: 24, Mix: defaultMix, Pause: 30 * time.Millisecond}

// readTraffic is traffic that consists mostly of reads.
var readTraffic = Traffic{Clients: 24, Mix: map[string]int{opAdd: 20, opRead: 100, opSet: 4, opGet: 20, opSwap: 4}, Pause: 20 * time.Millisecond}

// Scenarios returns all scenarios in the order in which "all" runs them.
//
//nolint:funlen // a table, which as a variable would slow the start of each command
func Scenarios() []Scenario {
	return []Scenario{
		{
			Name:    "contexts",
			About:   "child processes die, killed from outside and by their tasks",
			Faults:  []string{"kill-context", "kill-context", "kill-context"},
			Traffic: Traffic{Clients: 24, Mix: mixWith(defaultMix, map[string]int{opKill: 6, opLong: 20, opFail: 6}), Pause: 20 * time.Millisecond},
		}, {
			Name:         "nodes",
			About:        "one node dies",
			Faults:       slices.Repeat([]string{"kill-node", "kill-leader"}, 3),
			Traffic:      busyTraffic,
			needsReplays: true,
		}, {
			Name:    "majority",
			About:   "most nodes or all nodes die at once",
			Faults:  []string{"kill-majority", "kill-all"},
			Traffic: busyTraffic,
		}, {
			Name:    "pauses",
			About:   "the leader's process stops, and continues when another node leads",
			Faults:  []string{"pause-leader", "read-old-leader"},
			Traffic: readTraffic,
		}, {
			Name:    "zombies",
			About:   "workers stop until farm considers them lost, and then report their attempts",
			Faults:  []string{"pause-worker"},
			Traffic: Traffic{Clients: 16, Mix: mixWith(defaultMix, map[string]int{opLong: 20}), Pause: 40 * time.Millisecond},
		}, {
			Name:         "silence",
			About:        "a node stops answering; only its cells may run again",
			Faults:       silenceFaults,
			Traffic:      Traffic{Clients: 8, Mix: map[string]int{opAdd: 10, opRead: 10, opText: 5}, Pause: 40 * time.Millisecond},
			args:         spareSlots,
			measuresGaps: true,
		}, {
			Name:    "blame",
			About:   "nodes die that run one task and have received more",
			Faults:  []string{"kill-busy", "kill-busy"},
			Traffic: Traffic{Clients: 4, Mix: map[string]int{opAdd: 10, opRead: 10}, Pause: 50 * time.Millisecond},
		}, {
			Name:          "partitions",
			About:         "nodes and clients lose their connections, in one or both directions",
			Faults:        []string{"partition-leader", "partition-node", "deaf-leader", "mute-leader", "partition-client"},
			Traffic:       busyTraffic,
			needsRefusals: true,
		}, {
			Name:    "network",
			About:   "connections are slow or lose data",
			Faults:  []string{"slow-links", "lossy-links"},
			Traffic: busyTraffic,
		}, {
			Name:      "disk",
			About:     "disks are full, fail or hang",
			Faults:    []string{"disk-full", "log-error", "state-error", "disk-stall"},
			Traffic:   Traffic{Clients: 24, Mix: mixWith(defaultMix, map[string]int{opBig: 5, opBigGet: 5}), Pause: 20 * time.Millisecond},
			smallDisk: true,
		}, {
			Name:    "crashes",
			About:   "nodes die at chosen points of a write",
			Faults:  []string{"crash-log", "crash-state", "crash-vote", "crash-successor", "crash-complete", "crash-snapshot"},
			Traffic: busyTraffic,
			args:    []string{"--snapshot-entries", "400", "--snapshot-every", "500ms"},
		}, {
			Name:        "damage",
			About:       "files of stopped nodes are damaged",
			Faults:      []string{"flip-log", "flip-state", "cut-log", "cut-state", "old-state"},
			Traffic:     busyTraffic,
			needsDamage: true,
		}, {
			Name:    "clock",
			About:   "the clocks of one node and of all nodes are wrong for a while",
			Faults:  []string{"clock-jumps"},
			Traffic: Traffic{Clients: 16, Mix: mixWith(defaultMix, map[string]int{opDelayed: 20}), Pause: 30 * time.Millisecond},
		}, {
			Name:    "upgrades",
			About:   "nodes restart one by one, and leadership moves",
			Faults:  []string{"rolling-restart", "stop-leader", "hand-over"},
			Traffic: busyTraffic,
		}, {
			Name:        "versions",
			About:       "nodes alternate between the last release and this build",
			Faults:      []string{"swap-node", "swap-leader", "upgrade-and-return"},
			Traffic:     busyTraffic,
			fromRelease: true,
			lastFault:   "finish-upgrade",
		}, {
			Name:    "members",
			About:   "nodes join, leave and are replaced",
			Faults:  []string{"add-node", "add-and-kill", "remove-node", "replace-node"},
			Traffic: busyTraffic,
		}, {
			Name:    "snapshots",
			About:   "a node needs entries that the log no longer contains",
			Faults:  []string{"install-snapshot"},
			Traffic: Traffic{Clients: 8, Mix: defaultMix, Pause: 20 * time.Millisecond},
			args:    []string{"--snapshot-entries", "400", "--snapshot-every", "500ms"},
		}, {
			Name:    "catch-up",
			About:   "a node falls behind and returns while large writes continue",
			Faults:  []string{"outrun-node"},
			Traffic: Traffic{Clients: 4, Mix: map[string]int{opAdd: 10, opRead: 10}, Pause: 50 * time.Millisecond},
		}, {
			Name:    "bare-majority",
			About:   "a node is lost while another one catches up with a long snapshot",
			Faults:  []string{"kill-during-snapshot", "kill-snapshot-sender", "freeze-snapshot-sender"},
			Traffic: Traffic{Clients: 4, Mix: map[string]int{opAdd: 10, opRead: 10}, Pause: 50 * time.Millisecond},
		}, {
			Name:    "big",
			About:   "nodes die while large values arrive",
			Faults:  []string{"kill-leader", "lossy-links", "kill-all", "crash-parts", "crash-parts"},
			Traffic: Traffic{Clients: 12, Mix: map[string]int{opBig: 10, opBigGet: 10, opAdd: 5, opRead: 5}, Pause: 20 * time.Millisecond},
		}, {
			Name:           "queues",
			About:          "nodes and workers die while tasks use queues, schedules and handlers",
			Faults:         []string{"kill-handler-worker", "kill-leader", "kill-all", "pause-leader", "kill-handler-worker"},
			Traffic:        Traffic{Clients: 24, Mix: map[string]int{opHandler: 10, opQueued: 40, opUnique: 20, opAfter: 10, opAdd: 5, opRead: 10, opAgain: 10}, Pause: 20 * time.Millisecond},
			handlerWorkers: 2,
		}, {
			Name:  "transfers",
			About: "nodes and workers fail during transactions, waits and messages",
			Faults: []string{
				"kill-leader", "kill-node", "kill-all", "pause-leader", "partition-leader", "lossy-links",
				"kill-handler-worker",
			},
			Traffic:        Traffic{Clients: 12, Mix: mixWith(ledgerMix, map[string]int{opAdd: 4, opRead: 4}), Pause: 30 * time.Millisecond},
			handlerWorkers: 2,
		}, {
			Name:  "workers",
			About: "worker machines die, stand still, lose their network and are replaced, also while the leader dies",
			Faults: []string{
				"kill-machine", "stop-machine", "freeze-machine", "cut-machine", "interrupt-machine",
				"kill-machine-leader", "stop-machine-leader", "freeze-machine-leader", "cut-machine-leader",
				"interrupt-machine-leader",
			},
			Traffic:  Traffic{Clients: 10, Mix: mixWith(ledgerMix, map[string]int{opHandlerTx: 0, opAdd: 15, opLong: 2, opTwice: 3, opRead: 15, opPay: 4, opFail: 1, opBig: 2, opBigGet: 1}), Pause: 30 * time.Millisecond},
			machines: 3,
		}, {
			Name:         "files",
			About:        "worker machines, nodes and the client die during a job of a program with files, and during 10,000 commands",
			Faults:       []string{"program-job", "command-job"},
			Traffic:      Traffic{Clients: 6, Mix: map[string]int{opAdd: 10, opRead: 10}, Pause: 30 * time.Millisecond},
			machines:     3,
			runsPrograms: true,
		}, {
			Name:  "chunks",
			About: "nodes die, lose their disks or have damaged or full ones, while the farm stores large files",
			Faults: []string{
				"crash-stored", "wipe-holder", "damage-chunks", "no-room-for-chunks", "wipe-all-in-turn",
				"back-up-removal", "crash-staged",
			},
			Traffic:      Traffic{Clients: 4, Mix: map[string]int{opAdd: 10, opRead: 10}, Pause: 30 * time.Millisecond},
			machines:     1,
			runsPrograms: true,
		}, {
			Name:    "clients",
			About:   "the command, a Go program, an HTTP client and a Jupyter kernel die during their jobs, and continue them",
			Faults:  []string{"kill-command", "kill-library", "kill-http-client", "kill-kernel"},
			Traffic: Traffic{Clients: 2, Mix: map[string]int{opAdd: 2, opRead: 10}, Pause: 50 * time.Millisecond},
			args:    []string{"--http", "127.0.0.1:0"},
		}, {
			Name:         "sick",
			About:        "half of the worker machines lack a program, have a broken one, lose their folder or are signalled during a job of commands",
			Faults:       []string{"sick-machines"},
			Traffic:      Traffic{Clients: 2, Mix: map[string]int{opAdd: 2, opRead: 10}, Pause: 30 * time.Millisecond},
			machines:     2 * len(illnesses),
			runsPrograms: true,
		}, {
			Name:         "stragglers",
			About:        "one worker machine hangs, one is slow and one fails during a job of commands with second attempts",
			Faults:       []string{"straggling-machines"},
			Traffic:      Traffic{Clients: 2, Mix: map[string]int{opAdd: 2, opRead: 10}, Pause: 30 * time.Millisecond},
			machines:     stragglerMachines,
			runsPrograms: true,
		}, {
			Name:         "pipelines",
			About:        "a worker machine, the leader and the client die during a pipeline with a bad input, and a backup restores it",
			Faults:       []string{"pipeline"},
			Traffic:      Traffic{Clients: 2, Mix: map[string]int{opAdd: 2, opRead: 10}, Pause: 30 * time.Millisecond},
			machines:     3,
			runsPrograms: true,
		}, {
			Name:    "oldest",
			About:   "a farm starts with data of the oldest supported format",
			Faults:  []string{"leave-oldest-format"},
			Traffic: busyTraffic,
			Nodes:   1,
			fixture: "format-1",
		}, {
			Name:         "failover",
			About:        "measures how long farm pauses when nodes die, stop or are silent",
			Faults:       append([]string{"kill-leader", "stop-leader", "kill-node"}, silenceFaults...),
			Traffic:      Traffic{Clients: 16, Mix: map[string]int{opAdd: 10, opRead: 10, opSet: 10}, Pause: 10 * time.Millisecond},
			args:         spareSlots,
			measuresGaps: true,
		}, {
			Name:  "storm",
			About: "nearly all faults, in any order",
			Faults: []string{
				"kill-context", "kill-node", "kill-leader", "kill-majority", "kill-all", "pause-leader", "pause-worker",
				"partition-leader", "partition-node", "deaf-leader", "mute-leader", "partition-client", "slow-links",
				"lossy-links", "log-error", "state-error", "rolling-restart", "stop-leader", "hand-over", "add-and-kill",
				"remove-node", "replace-node", "crash-log", "crash-state",
			},
			Traffic: busyTraffic,
		}, {
			Name:  "objects",
			About: "nodes and worker machines fail during deployments, while objects use timers and replies and are removed",
			Faults: []string{
				"deploy-kill-leader", "deploy-kill-all", "deploy-kill-machine", "deploy-pause", "deploy-partition",
				"deploy-lossy-links", "peek-old-leader", "move-objects",
			},
			Traffic:      Traffic{Clients: 8, Mix: mixWith(objectMix, map[string]int{opAdd: 2, opRead: 4}), Pause: 40 * time.Millisecond},
			machines:     2,
			runsPrograms: true,
			deploys:      true,
		}, {
			Name:      "loops",
			About:     "nodes and the client die during the ordinary rounds of a stencil, conjugate gradient and PageRank",
			Faults:    []string{"loop-stencil", "loop-gradient", "loop-pagerank"},
			Traffic:   Traffic{Clients: 2, Mix: map[string]int{opAdd: 2, opRead: 10}, Pause: 50 * time.Millisecond},
			groupSize: 6,
		}, {
			Name:         "stretches",
			About:        "processes, worker machines and nodes die between and during the stores of loops",
			Faults:       []string{"stretch-cells", "stretch-methods", "stretch-default"},
			Traffic:      Traffic{Clients: 2, Mix: map[string]int{opAdd: 2, opRead: 10}, Pause: 50 * time.Millisecond},
			groupSize:    6,
			machines:     2,
			runsPrograms: true,
			builds:       true,
		}, {
			Name:         "ends",
			About:        "worker machines are drained and stopped during loops, which must lose no round",
			Faults:       []string{"ends-cells", "ends-methods", "ends-default"},
			Traffic:      Traffic{Clients: 2, Mix: map[string]int{opAdd: 2, opRead: 10}, Pause: 50 * time.Millisecond},
			groupSize:    6,
			machines:     2,
			runsPrograms: true,
			builds:       true,
			drainTimeout: 10 * time.Second,
		}, {
			Name:      "restarts",
			About:     "nodes restart in turn and together under a loop with --store-every, which must lose no round",
			Faults:    []string{"ends-nodes"},
			Traffic:   Traffic{Clients: 2, Mix: map[string]int{opAdd: 2, opRead: 10}, Pause: 50 * time.Millisecond},
			groupSize: 6,
		},
	}
}

// Find returns the scenario with the given name.
func Find(name string) (Scenario, bool) {
	all := Scenarios()
	if i := slices.IndexFunc(all, func(s Scenario) bool { return s.Name == name }); i >= 0 {
		return all[i], true
	}
	return Scenario{}, false
}
