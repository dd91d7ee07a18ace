package procfs

import (
	"bytes"
	"strconv"
	"syscall"
)

// Status has the memory of a process in bytes, its threads and its signals.
type Status struct {
	Resident int64 // in RAM, with the pages of its executable and of other files
	Peak     int64 // the highest Resident since its start, or since Reader.ResetPeak
	Held     int64 // in RAM or swap, without files that the kernel can read again
	Mapped   int64 // the part of its address space that counts towards RLIMIT_DATA, and its stack
	Threads  int64
	// These are sets of signals, with bit n-1 for signal n.
	Pending uint64 // sent to the process, and not handled yet. A signal that has killed it remains
	Caught  uint64 // have a handler; all bits are set if the system does not show handlers
}

// StatusOf returns the status of a process.
func StatusOf(pid int) Status { return parseStatus(Read(Path(pid, "status"))) }

func parseStatus(text []byte) (s Status) {
	var hasAnon, hasCaught bool
	for line := range bytes.Lines(text) {
		name, value, _ := bytes.Cut(line, colon)
		switch string(name) {
		case "VmRSS":
			s.Resident = size(value)
		case "VmHWM":
			s.Peak = size(value)
		case "RssAnon":
			s.Held += size(value)
			hasAnon = true
		case "RssShmem", "VmSwap", "VmPTE":
			s.Held += size(value)
		case "VmData", "VmStk":
			s.Mapped += size(value)
		case "Threads":
			s.Threads = number(value)
		case "ShdPnd":
			s.Pending = mask(value)
		case "SigCgt":
			s.Caught = mask(value)
			hasCaught = true
		}
	}
	// Linux before 4.5 and gVisor show less.
	s.Peak = max(s.Peak, s.Resident)
	if !hasAnon {
		s.Held += s.Resident
	}
	if !hasCaught && len(text) > 0 {
		s.Caught = ^uint64(0)
	}
	return s
}

// ShareOf is like Status.Held, but divides each page among the processes that share it. It costs
// much more. ok is false if the system does not show the share.
func ShareOf(pid int) (share int64, ok bool) {
	return parseShare(Read(Path(pid, "smaps_rollup")))
}

func parseShare(text []byte) (share int64, ok bool) {
	var all, files, swapped int64
	for line := range bytes.Lines(text) {
		name, value, _ := bytes.Cut(line, colon)
		switch string(name) {
		case "Pss":
			all = size(value)
		case "Pss_File": // from Linux 5.3
			files = size(value)
		case "SwapPss":
			swapped = size(value)
		}
	}
	return all - files + swapped, len(text) > 0
}

var colon = []byte{':'}

// size returns the bytes for a value such as "12 kB".
func size(value []byte) int64 { return number(value) << 10 }

// mask returns the bits of a hexadecimal value.
func mask(value []byte) uint64 {
	bits, _ := strconv.ParseUint(string(bytes.TrimSpace(value)), 16, 64)
	return bits
}

// number returns the number at the beginning of a value.
func number(value []byte) (n int64) {
	for _, c := range bytes.TrimLeft(value, " \t") {
		if c < '0' || c > '9' {
			break
		}
		n = 10*n + int64(c-'0')
	}
	return n
}

// Inheritance is the peak memory of this process at the start of a child. The kernel includes it in
// the peak that it reports at the end of the child.
type Inheritance int64

// Inherited returns the inheritance of a child that has just started. It opens no file, so a
// confined thread can call it.
func Inherited() Inheritance {
	var own syscall.Rusage
	_ = syscall.Getrusage(syscall.RUSAGE_SELF, &own) // it fails only for invalid arguments
	return Inheritance(PeakOf(&own))
}

// FinalPeak returns the peak of a child that has been reaped, in bytes. It returns 0 if the figure
// may be only the inherited peak.
func (i Inheritance) FinalPeak(used *syscall.Rusage) int64 {
	peak := PeakOf(used)
	if peak <= int64(i)/8*9 { // an eighth more: the kernel counts pages only approximately
		return 0
	}
	return peak
}
