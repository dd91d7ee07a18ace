// Package openfiles divides the files that a node may open (ulimit -n) among their uses. A node
// ends if it cannot open the next file of its log, so connections and processes must leave
// descriptors for it.
//
// Each method of [Limit] gives one use a fraction of the limit, up to a maximum. [Limit.Grant]
// divides the rest among the slots, the processes for cells, and the connections to the API.
package openfiles

// Least is the smallest limit with which a node works, not counting the segments of its log.
const Least = 512

// Numbers of connections that a high limit permits. A connection is a stranger until the node has
// checked it and admitted it to the server behind the port.
const (
	MaxWeb        = 512  // at the HTTP port
	MaxStrangers  = 128  // not yet admitted, at each other port
	MaxHandshakes = 2048 // likewise at the API port, where many callers arrive at once
	MaxPeers      = 256  // admitted ones at the raft port; each peer needs about four
	MaxRelays     = 4096 // to the leader, for workers that cannot reach it
)

const (
	// filesPerProcess counts the four pipes of a process for cells, its handle and its file in
	// /proc.
	filesPerProcess = 6
	// minNodeFiles is the least number of descriptors for the data folder, a growing log, and
	// outgoing connections.
	minNodeFiles = 160
	// minFreeFiles is the number of descriptors that the smallest limit leaves for clients and
	// processes. They get this many even if a very long log needs more, at the expense of the other
	// ports, which are rarely full.
	minFreeFiles = 192
)

// Files of a slot that also runs programs or commands.
const (
	// PerProgram counts the four pipes of a program's process, its handle, its two files in /proc
	// and the notifications of its seccomp filter. A running command has fewer.
	PerProgram = 8
	// IdlePrograms is the number of processes that can wait for a task.
	IdlePrograms = 2
	// MaxReceivers is the greatest result of Limit.Receivers.
	MaxReceivers = 64
	// maxContexts is the greatest result of Limit.Contexts, and contextsAbove the highest limit
	// that permits none.
	maxContexts   = 1024
	contextsAbove = 4096
	// maxSlotProcesses is the greatest result of Limit.SlotProcesses. Each needs up to two threads
	// of the worker, and Go permits 10,000.
	maxSlotProcesses = 2048
	// Bundles is the number of bundles of files per slot that can wait on disk for their upload, in
	// each of a worker's two upload queues: for small and for large uploads.
	Bundles = 4
	// perSupervisor counts the connection to the supervisor of commands, and its handle.
	perSupervisor = 2
	// perStart counts the files that are open only while a process starts, or while the worker
	// fills a folder.
	perStart = 8

	// perSandboxedSlot is the sum for one such slot.
	perSandboxedSlot = (1+IdlePrograms)*PerProgram + 2*Bundles + perSupervisor + perStart
)

// Limit is a number of files that a process may open.
type Limit int

// Web returns the greatest number of connections at the HTTP port.
func (l Limit) Web() int { return l.fraction(8, MaxWeb) }

// Strangers returns the greatest number of connections at one port that are not yet admitted.
func (l Limit) Strangers() int { return l.fraction(8, MaxStrangers) }

// Handshakes is like Strangers, for the API port. These connections are part of Needs.Connections.
func (l Limit) Handshakes() int { return l.fraction(8, MaxHandshakes) }

// Peers returns the greatest number of admitted connections at the raft port.
func (l Limit) Peers() int { return l.fraction(16, MaxPeers) }

// Relays returns the greatest number of connections that a node opens to the leader for workers.
// They are part of the descriptors for outgoing connections.
func (l Limit) Relays() int { return l.fraction(32, MaxRelays) }

// Receivers returns how many idle processes of programs can keep a namespace loaded, in addition to
// IdlePrograms for each slot. Their files take a sixty-fourth of the limit.
func (l Limit) Receivers() int { return l.fraction(64*PerProgram, MaxReceivers) }

// Contexts returns how many more such processes a worker with spare memory can keep, in addition to
// Receivers. Their files take at most a quarter of the limit, and Grant reserves them.
func (l Limit) Contexts() int { return min(max(int(l)-contextsAbove, 0)/(4*PerProgram), maxContexts) }

// SlotProcesses returns the number of processes for the slots of all deployments. Their open files
// count against the node's own part, as with Receivers. They take at most a sixteenth of the limit,
// so a low limit permits very few processes.
func (l Limit) SlotProcesses() int { return (l - 2*Least).fraction(16*PerProgram, maxSlotProcesses) }

// fraction returns the limit divided by parts, but at least 1 and no more than most.
func (l Limit) fraction(parts, most int) int { return min(max(int(l)/parts, 1), most) }

// Needs are the users of files whose number depends on the settings of a node.
type Needs struct {
	Connections int // to the API, including strangers
	Slots       int
	Processes   int  // for cells; at least Slots
	Sandboxed   bool // the slots also run programs or commands
}

// ProcessesFor returns the number of processes that a worker wants for its slots. The processes
// that run no attempt keep namespaces loaded.
func ProcessesFor(slots int) int { return max(4*slots, 16) }

// Grant returns the part of the wanted connections, slots and processes that fits beside the other
// ports and the node's own files. segments is the number of files that the log has at the start.
func (l Limit) Grant(want Needs, segments int) Needs {
	otherPorts := l.Web() + l.Strangers() + l.Peers()
	nodeFiles := segments + max(minNodeFiles, int(l)/8)
	free := max(minFreeFiles, int(l)-otherPorts-nodeFiles)
	granted := Needs{Sandboxed: want.Sandboxed}
	perSlot := 0 // files of a slot besides those of its process for cells
	if want.Sandboxed {
		perSlot = perSandboxedSlot
		free = max(minFreeFiles, free-l.Contexts()*PerProgram)
	}
	// Slots can take two thirds of the free descriptors. Further processes only save time, so they
	// stop at half. Connections get the rest.
	granted.Slots = min(want.Slots, free*2/3/(filesPerProcess+perSlot))
	sandboxFiles := granted.Slots * perSlot
	granted.Processes = max(granted.Slots, min(want.Processes, (free/2-sandboxFiles)/filesPerProcess))
	granted.Connections = min(want.Connections, free-sandboxFiles-granted.Processes*filesPerProcess)
	return granted
}
