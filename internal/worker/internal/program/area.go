package program

import (
	"golang.org/x/sys/unix"

	"farm/internal/base/wire"
	"farm/internal/base/wire/frame"
	"farm/internal/program/protocol"
)

// The area is memory that the worker shares with one process. Copying a large request into it is
// faster than sending the request through the pipe.

// minAreaBytes is the size from which a request is faster through the area than through the pipe.
const minAreaBytes = 32 << 10

// moveToArea writes the frame of a large request to the area of the process. It returns what must
// go through the pipe: a frame that announces the request, or the unchanged parts if the request
// cannot use the area.
func (c *exchange) moveToArea(parts [][]byte) [][]byte {
	size := 0
	for _, part := range parts {
		size += len(part)
	}
	// The next request overwrites the area, and the process copies only the arguments of methods
	// out of it. So no other part of the decoded request may share memory with the frame.
	if size < minAreaBytes || size > len(c.area) || !c.knowsArea || !c.request.HasOnlyArguments() {
		return parts
	}
	c.meter.RecordShared(int64(size)) // the bytes count as private memory of the process
	free := c.area
	for _, part := range parts {
		free = free[copy(free, part):]
	}
	b := wire.AppendUint(frame.Start(nil, protocol.FrameRequestInArea), uint64(size))
	announcement, _ := frame.End(b) // only a frame that is too large fails
	return [][]byte{announcement}
}

// releaseArea unmaps the area after the end of the process.
func (p *process) releaseArea() {
	if p.area != nil {
		_ = unix.Munmap(p.area) // it fails only for memory that Mmap has not returned
		p.area = nil
	}
}
