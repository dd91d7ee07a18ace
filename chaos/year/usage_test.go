package year

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"math"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"
)

// usage is what a node uses, in MiB.
type usage struct {
	resident int // without the cache of its files
	heap     int // live objects
	disk     int
}

// calmLimits apply to a node without large tasks. Its heap has 32 for the buffers of proposals, 16
// for the buffer of the log, and 16 for the recent attempts. Its disk has 80 for the entries of the
// log, 32 for the unused parts of their segments, and 48 for the free pages of the state file. The
// rest is for the node itself and for garbage. After an incident of 20,000 parcels, a leader
// has about 90 of live heap and 230 resident.
var calmLimits = usage{resident: 320, heap: 112, disk: 192}

// troubledLimits returns the limits at the height of an incident. Results and earlier errors get no
// memory.
func troubledLimits(size incident) usage {
	const logCache, parcelsPerMiB = 32, 256 // a waiting task keeps the beginnings of its last eight errors
	heap := calmLimits.heap + logCache + size.parcels/parcelsPerMiB
	return usage{resident: 3 * heap, heap: heap, disk: math.MaxInt}
}

// The growth that still counts as level.
const (
	heapMargin           = 16             // MiB, for the recent attempts and the buffers of a node that has missed the worst incident
	residentMargin       = 4 * heapMargin // a small heap grows fourfold between two collections
	recordsMarginPercent = 10             // for numbers that get more digits
)

// sameLimits returns equal limits for all three nodes.
func sameLimits(u usage) map[int]usage { return map[int]usage{0: u, 1: u, 2: u} }

// withMargins returns the limits of a node that has levelled off at a usage. Its disk has no margin
// of that kind, because the log fills only slowly. The size of the records takes its place.
func (u usage) withMargins() usage {
	return usage{resident: u.resident + residentMargin, heap: u.heap + heapMargin, disk: calmLimits.disk}
}

func (u usage) within(limits usage) bool {
	hasMemory := u.resident <= limits.resident && u.heap <= limits.heap
	return hasMemory && u.disk <= limits.disk
}

// traceCollections makes a node print a line for each garbage collection. No metric has the live
// heap.
const traceCollections = "GODEBUG=gctrace=1"

var (
	collectionLine = regexp.MustCompile(`->(\d+) MB, \d+ MB goal`)
	residentLine   = regexp.MustCompile(`RssAnon:\s*(\d+) kB`)
)

// awaitUsage waits until some nodes are within their limits, and logs and returns their usage. A
// node needs some time to return its garbage and to shrink its files, but no wait removes a leak.
func (f *farm) awaitUsage(when string, limits map[int]usage) map[int]usage {
	f.t.Helper()
	f.stall.Reset(patience)
	whenIdle := map[int]usage{}
	for _, node := range slices.Sorted(maps.Keys(limits)) {
		var u usage
		f.await(func() error {
			heap, collected := f.liveHeap(node)
			if collected {
				u = usage{heap: heap, resident: f.resident(node), disk: f.disk(node)}
			}
			if !collected || !u.within(limits[node]) {
				return fmt.Errorf("%s, node %d uses %+v MiB, want at most %+v", when, node+1, u, limits[node])
			}
			return nil
		})
		f.t.Logf("%s, node %d: resident %d MiB, live heap %d MiB, disk %d MiB", when, node+1, u.resident, u.heap, u.disk)
		whenIdle[node] = u
	}
	return whenIdle
}

func (f *farm) resident(node int) int {
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", f.nodes.PID(node)))
	f.must(err)
	found := residentLine.FindSubmatch(status)
	if found == nil {
		f.t.Fatalf("the status of node %d lacks its memory:\n%s", node+1, status)
	}
	kib, err := strconv.Atoi(string(found[1]))
	f.must(err)
	return kib >> 10
}

// liveHeap lets a node make garbage until it has collected twice, because the first collection does
// not empty the pools of buffers. It returns the result of the second, or false if the step has run
// out of time.
func (f *farm) liveHeap(node int) (mib int, collected bool) {
	log, err := os.Open(f.nodes.LogPath(node))
	f.must(err)
	defer log.Close()
	_, err = log.Seek(0, io.SeekEnd)
	f.must(err)
	var printed strings.Builder
	var found [][]string
	for len(found) < 2 {
		if f.life.Err() != nil {
			return 0, false
		}
		f.scrape(node)
		_, err = io.Copy(&printed, log)
		f.must(err)
		found = collectionLine.FindAllStringSubmatch(printed.String(), -1)
	}
	mib, err = strconv.Atoi(found[1][1])
	f.must(err)
	return mib, true
}

// scrape returns the metrics of a node, like Prometheus.
func (f *farm) scrape(node int) string {
	request, err := http.NewRequestWithContext(f.t.Context(), http.MethodGet, "http://"+f.nodes.HTTPAddrs()[node]+"/metrics", nil)
	f.must(err)
	request.Header.Set("Authorization", "Bearer "+f.nodes.Token())
	request.Header.Set("Accept-Encoding", "identity") // compression takes time, and reuses its memory
	answer, err := http.DefaultClient.Do(request)
	f.must(err)
	defer answer.Body.Close()
	text, err := io.ReadAll(answer.Body)
	f.must(err)
	if answer.StatusCode != http.StatusOK {
		f.t.Fatalf("node %d answers a scrape with %s: %s", node+1, answer.Status, text)
	}
	return string(text)
}

// disk returns the space that the files of a node occupy.
func (f *farm) disk(node int) int {
	const blockBytes = 512
	var bytes int64
	f.must(filepath.Walk(f.folder(node), func(_ string, info fs.FileInfo, err error) error {
		if err == nil {
			bytes += info.Sys().(*syscall.Stat_t).Blocks * blockBytes
		}
		if errors.Is(err, fs.ErrNotExist) { // the node has just removed the file
			return nil
		}
		return err
	}))
	return int(bytes >> 20)
}

// recordBytes returns the size of a backup without the audit log. It shows a small leak, which the
// free pages of the state file would hide.
func (f *farm) recordBytes() int64 {
	backup, err := f.OpenBackup(f.life)
	f.must(err)
	defer backup.Close()
	bytes, err := io.Copy(io.Discard, backup)
	f.must(err)
	return bytes - f.auditBytes()
}

// auditBytes returns the size of the audit log, and checks its limit. Each removal of a namespace
// is an event, so the log grows for most of the year.
func (f *farm) auditBytes() (bytes int64) {
	const maxRemovals = 100_000
	const eventOverhead = 30 // bytes of the key, the numbers and the lengths
	removals := 0
	for e, err := range f.Audit(f.life, 0) {
		f.must(err)
		bytes += int64(eventOverhead + len(e.By) + len(e.Action) + len(e.Object) + len(e.Detail))
		if e.Action == "namespace.remove" {
			removals++
		}
	}
	if removals > maxRemovals {
		f.t.Errorf("the audit log has %d removals of namespaces, want at most %d", removals, maxRemovals)
	}
	return bytes
}

// folder returns the data folder of a node.
func (f *farm) folder(node int) string { return strings.TrimSuffix(f.nodes.LogPath(node), ".log") }
