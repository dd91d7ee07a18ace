//go:build !linux

package quietpipe

import "os"

// On other systems, a Pipe makes ordinary system calls.

type calls struct{}

func (*Pipe) prepare() error { return nil }

func inherit(fd int) *Pipe { return &Pipe{File: os.NewFile(uintptr(fd), "pipe")} }

func (p *Pipe) read(b []byte) (int, error) { return p.File.Read(b) }

func (p *Pipe) write(b []byte) (int, error) { return p.File.Write(b) }

func (p *Pipe) writeSome(parts [][]byte) (int, error) { return p.File.Write(parts[0]) }

func (*Pipe) hasWaited() bool { return false }

func wakeMonitor() {}

// IsEmpty cannot be certain on this system.
func IsEmpty(int) bool { return false }
