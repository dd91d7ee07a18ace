package program

import (
	"runtime"

	"farm/internal/base/sys/gcpace"
	"farm/internal/run/program/protocol"
	"farm/internal/run/sandbox"
	"farm/internal/run/sandbox/confine"
	"farm/internal/wire"
	"farm/internal/work/slow"
	"farm/worker/internal/subprocess"
)

// A method gets its memory on top of the room for its namespace, as a cell does; see subprocess.Room. A process starts with
// the least room. A program of an earlier release measures nothing, and keeps that room.

// runtimeBytes is about the memory that the Go runtime maps before a program allocates anything.
const runtimeBytes = 64 << 20

// maxRoom returns the greatest room for the namespace of a method, together with the other objects in its process.
func (x *execution) maxRoom() int64 {
	return subprocess.MaxRoom(x.method.storedBytes+x.method.changedBytes+x.process.besideBytes, x.cfg.Limits.RoomBytes)
}

// leastRoom returns the room that a method gets whatever its process measures. Methods that were written for a release rely on it.
func (x *execution) leastRoom() int64 {
	const perByte, step = 3, 256 << 20
	return perByte * x.method.storedBytes / step * step
}

// sizeLimit returns the size of a process with this room beyond which the attempt fails.
func (x *execution) sizeLimit(room int64) subprocess.Size {
	return subprocess.Size{Resident: x.memory + subprocess.Slack(x.memory) + room, Mapped: runtimeBytes + subprocess.Mappable(x.memory+room)}
}

// sandboxLimits is sizeLimit for the sandbox. A process cannot unmap memory, so its widest room applies to the mapped memory.
func (x *execution) sandboxLimits(p *process, room int64) sandbox.Limits {
	mapped := x.sizeLimit(max(p.widestRoom, room)).Mapped
	return sandbox.Limits{Memory: x.sizeLimit(room).Resident, Mapped: int64(confine.DataLimit(mapped, x.processors()))}
}

// processors returns the number of threads that run Go code in the process.
func (x *execution) processors() int {
	if x.identity.cpus == 0 {
		return runtime.GOMAXPROCS(0)
	}
	return min(x.identity.cpus, runtime.NumCPU())
}

// setRoom changes the limits of the process.
func (c *exchange) setRoom(room int64) error {
	c.widestRoom = max(c.widestRoom, c.maxRoom(), c.leastRoom())
	if wasStoring := c.room > c.widestRoom; wasStoring {
		c.keepUsedRoom()
	}
	c.room = room
	return c.child.SetLimits(c.sandboxLimits(c.process, max(room, c.leastRoom())))
}

// keepUsedRoom adds the part of the room for storing that the process has needed to its widest room. The whole of it would
// hide short peaks of all later calls.
func (c *exchange) keepUsedRoom() {
	used := c.meter.Size().Mapped - c.meter.Fresh.Mapped
	if used > c.memory+c.widestRoom {
		c.widestRoom = min(used, c.room)
	}
}

// enterPhase answers protocol.FramePhase.
func (c *exchange) enterPhase(body []byte) error {
	phase, held, err := subprocess.ReadPhase(body)
	if err != nil {
		return err
	}
	room := c.maxRoom()
	switch phase {
	case gcpace.Running:
		room = subprocess.Room(held, room)
		c.noteHeld(held)
	case gcpace.Storing:
		c.meter.CheckPeak(c.sizeLimit(max(c.widestRoom, room)))
		room = subprocess.StoringRoom(room, c.memory, c.cfg.Limits.RoomBytes)
	}
	c.measures = true
	if err := c.setRoom(room); err != nil {
		return err
	}
	return c.link.Reply(protocol.FrameReply, wire.AppendInt(nil, gcpace.HeapGoal(c.memory+max(room, c.leastRoom()))), nil)
}

func (p *process) isOversized(maxRoom int64) bool {
	return p.measures && subprocess.Oversized(p.room, maxRoom)
}

// fitsNamespace reports whether the room of a process suits the namespace of the attempt.
func (x *execution) fitsNamespace(p *process) bool {
	switch {
	case x.method == nil:
		return true
	case p.measures:
		return !p.isOversized(x.maxRoom())
	}
	return p.room == x.leastRoom()
}

// limitRooms ends the processes that have waited longest, until the measured rooms of the others fit into Limits.RoomBytes.
// The caller must hold the lock.
func (e *Executor) limitRooms() {
	var sum int64
	for _, p := range e.idle {
		sum += p.measuredRoom()
	}
	e.dropIdle(func(p *process) bool {
		room := p.measuredRoom()
		if room == 0 || sum <= e.cfg.Limits.RoomBytes {
			return false
		}
		sum -= room
		if p.receiver != nil {
			p.receiver.namespace.Unload(slow.Memory)
		}
		return true
	})
}

func (p *process) measuredRoom() int64 {
	if !p.measures {
		return 0
	}
	return p.room
}
