package year

import (
	"fmt"
	"os"
	"regexp"
	"strconv"
	"sync"
	"time"
)

// peaks has the most memory that any node has used, in MiB.
type peaks struct {
	mu       sync.Mutex
	resident int // without the cache of files
	mapped   int // what ulimit -d counts
}

var mappedLine = regexp.MustCompile(`VmData:\s*(\d+) kB`)

// watchPeaks looks at the nodes ten times a second until the test ends.
func watchPeaks(f *farm) *peaks {
	p := &peaks{}
	go func() {
		for f.life.Err() == nil {
			for node := range f.nodes.Nodes() {
				p.add(f.nodes.PID(node))
			}
			time.Sleep(100 * time.Millisecond)
		}
	}()
	return p
}

func (p *peaks) add(pid int) {
	status, _ := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid)) // a killed node has none
	p.mu.Lock()
	defer p.mu.Unlock()
	for line, peak := range map[*regexp.Regexp]*int{residentLine: &p.resident, mappedLine: &p.mapped} {
		if found := line.FindSubmatch(status); found != nil {
			kib, _ := strconv.Atoi(string(found[1])) // it has only digits
			*peak = max(*peak, kib>>10)
		}
	}
}

// take returns the peaks since its last call.
func (p *peaks) take() (resident, mapped int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	resident, mapped = p.resident, p.mapped
	p.resident, p.mapped = 0, 0
	return resident, mapped
}
