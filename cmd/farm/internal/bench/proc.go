package bench

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"farm/internal/base/disk"
)

// ticksPerSecond is the unit of times in /proc. It is the same on every Linux system that
// Go supports.
const ticksPerSecond = 100

// sampleInterval is the time between two measurements of memory.
const sampleInterval = 500 * time.Millisecond

// processMonitor measures the nodes and all processes that they start.
type processMonitor struct {
	nodePIDs []int
	ended    chan struct{}
	sampler  sync.WaitGroup

	mu   sync.Mutex
	peak Memory
}

// watchProcesses samples the memory of the nodes with these process IDs until stop is called.
func watchProcesses(nodes []int) *processMonitor {
	p := &processMonitor{nodePIDs: nodes, ended: make(chan struct{})}
	p.sampler.Go(func() {
		tick := time.NewTicker(sampleInterval)
		defer tick.Stop()
		for {
			p.sample()
			select {
			case <-tick.C:
			case <-p.ended:
				return
			}
		}
	})
	return p
}

func (p *processMonitor) stop() {
	close(p.ended)
	p.sampler.Wait()
}

// procStat contains facts about one process from /proc.
type procStat struct {
	parent int
	cpu    time.Duration // including children that have ended
	rss    int64         // bytes
}

// readStats reads the facts of all processes. It uses the same CPUs as the measured farm,
// so it lists /proc once and reads each file with one call.
func readStats() map[int]procStat {
	out := map[int]procStat{}
	dir, err := os.Open("/proc")
	if err != nil {
		return out
	}
	defer dir.Close()
	names, _ := dir.Readdirnames(-1)
	buf := make([]byte, maxStatBytes)
	for _, name := range names {
		pid, err := strconv.Atoi(name)
		if err != nil {
			continue // not a process
		}
		if st, err := parseStat(readStat(name, buf)); err == nil {
			out[pid] = st
		}
	}
	return out
}

// maxStatBytes is larger than any /proc/PID/stat, which contains about 50 numbers and a
// short name.
const maxStatBytes = 2048

// readStat reads /proc/PID/stat into buf. The result is empty if the process has ended.
func readStat(pid string, buf []byte) []byte {
	fd, err := unix.Open("/proc/"+pid+"/stat", unix.O_RDONLY|unix.O_CLOEXEC, 0)
	if err != nil {
		return nil
	}
	n, _ := unix.Read(fd, buf)
	_ = unix.Close(fd)
	return buf[:max(n, 0)]
}

// parseStat parses /proc/PID/stat. The name in parentheses can contain any character.
func parseStat(b []byte) (st procStat, err error) {
	fields := strings.Fields(string(b[bytes.LastIndexByte(b, ')')+1:]))
	// These are indexes of the fields after the name. See proc_pid_stat(5).
	const ppid, utime, stime, cutime, cstime, rss = 1, 11, 12, 13, 14, 21
	if len(fields) <= rss {
		return st, fmt.Errorf("stat has %d fields", len(fields))
	}
	var ticks int64
	for _, i := range []int{utime, stime, cutime, cstime} {
		n, err := strconv.ParseInt(fields[i], 10, 64)
		if err != nil {
			return st, err
		}
		ticks += n
	}
	st.cpu = time.Duration(ticks) * time.Second / ticksPerSecond
	pages, err := strconv.ParseInt(fields[rss], 10, 64)
	if err != nil {
		return st, err
	}
	st.rss = pages * int64(os.Getpagesize())
	st.parent, err = strconv.Atoi(fields[ppid])
	return st, err
}

// descendants returns the IDs of all processes below roots, without roots.
func descendants(stats map[int]procStat, roots []int) []int {
	const initPID = 1
	var out []int
	for pid := range stats {
		for ancestor := stats[pid].parent; ancestor > initPID; ancestor = stats[ancestor].parent {
			if slices.Contains(roots, ancestor) {
				out = append(out, pid)
				break
			}
			if _, ok := stats[ancestor]; !ok {
				break
			}
		}
	}
	return out
}

// cpu returns the CPU time that the nodes and their children have used so far.
func (p *processMonitor) cpu() time.Duration {
	stats := readStats()
	var sum time.Duration
	for _, pid := range append(descendants(stats, p.nodePIDs), p.nodePIDs...) {
		sum += stats[pid].cpu
	}
	return sum
}

// sample raises the peaks of memory to the present values.
func (p *processMonitor) sample() {
	stats := readStats()
	var node, children int64
	for _, pid := range p.nodePIDs {
		node = max(node, stats[pid].rss)
	}
	for _, pid := range descendants(stats, p.nodePIDs) {
		children += stats[pid].rss
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.peak.Node = max(p.peak.Node, node)
	p.peak.Children = max(p.peak.Children, children)
}

func (p *processMonitor) peaks() Memory {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.peak
}

// measureFsync repeatedly appends 4 KiB to a file and syncs it.
func measureFsync(ctx context.Context, dir string, duration time.Duration) (Fsync, error) {
	f, err := os.CreateTemp(dir, "fsync-")
	if err != nil {
		return Fsync{}, err
	}
	defer os.Remove(f.Name())
	defer f.Close()
	page := make([]byte, 4<<10)
	var latencies []time.Duration
	start := time.Now()
	for time.Since(start) < duration && ctx.Err() == nil {
		writeStart := time.Now()
		if _, err := f.Write(page); err != nil {
			return Fsync{}, err
		}
		if err := disk.SyncData(f); err != nil {
			return Fsync{}, err
		}
		latencies = append(latencies, time.Since(writeStart))
	}
	if ctx.Err() != nil {
		return Fsync{}, context.Cause(ctx)
	}
	rate := float64(len(latencies)) / time.Since(start).Seconds()
	slices.Sort(latencies)
	return Fsync{PerSecond: rate, P50: milliseconds(latencies[len(latencies)/2]), P99: milliseconds(latencies[len(latencies)*99/100])}, nil
}
