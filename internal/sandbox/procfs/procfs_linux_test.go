package procfs

import (
	"os"
	"strings"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"
)

const sampleStatus = "Name:\tVmRSS: 1 kB\nVmHWM:\t    9000 kB\nVmRSS:\t    8000 kB\nRssAnon:\t    4000 kB\nRssFile:\t    3700 kB\nRssShmem:\t     300 kB\n" +
	"VmData:\t   50000 kB\nVmStk:\t     132 kB\nVmPTE:\t      20 kB\nVmSwap:\t       1 kB\nThreads:\t7\n"

func TestStatusOfAUserWithManyGroups(t *testing.T) {
	for _, groups := range []int{1, 10_000} {
		path := t.TempDir() + "/status"
		if err := os.WriteFile(path, []byte("Groups:\t"+strings.Repeat("1000 ", groups)+"\nSigCgt:\t0\n"+sampleStatus), 0o600); err != nil {
			t.Fatal(err)
		}
		fd, err := unix.Open(path, unix.O_RDONLY, 0)
		if err != nil {
			t.Fatal(err)
		}
		r := &Reader{pid: os.Getpid(), statm: -1, status: fd}
		want := Status{Resident: 8000 << 10, Peak: 9000 << 10, Held: 4321 << 10, Mapped: 50132 << 10, Threads: 7}
		if got := r.Status(); got != want {
			t.Errorf("%d groups: %+v, want %+v", groups, got, want)
		}
		r.Close()
	}
}

func TestReaderFollowsTheMemory(t *testing.T) {
	const large = 64 << 20
	r, err := Open(os.Getpid())
	if err != nil {
		t.Fatal(err)
	}
	defer r.Close()
	before := r.Status()
	b, err := unix.Mmap(-1, 0, large, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_PRIVATE|unix.MAP_ANONYMOUS|unix.MAP_POPULATE)
	if err != nil {
		t.Fatal(err)
	}
	during := r.Status()
	if min(during.Resident-before.Resident, during.Held-before.Held, during.Mapped-before.Mapped) < large/2 || r.CPU() <= 0 {
		t.Errorf("%+v, then %+v after %v", before, during, r.CPU())
	}
	if resident, mapped := r.Size(); max(resident-during.Resident, during.Resident-resident, mapped-during.Mapped, during.Mapped-mapped) > large/2 {
		t.Errorf("the size is %d and %d, but the status %+v", resident, mapped, during)
	}
	if err := unix.Munmap(b); err != nil {
		t.Fatal(err)
	}
	if s := r.Status(); s.Peak-s.Resident < large/2 {
		t.Errorf("the peak is lost: %+v", s)
	}
	if !r.ResetPeak() {
		t.Skip("the system cannot reset the peak")
	}
	if s := r.Status(); s.Peak-s.Resident > large/2 {
		t.Errorf("the peak has stayed: %+v", s)
	}
}

func TestClosedReaderShowsNothing(t *testing.T) {
	closed, err := Open(os.Getpid())
	if err != nil {
		t.Fatal(err)
	}
	closed.Close()
	for _, r := range []*Reader{closed, nil} {
		if r.Status() != (Status{}) || r.CPU() != 0 || r.ResetPeak() {
			t.Errorf("%+v, %v", r.Status(), r.CPU())
		}
		r.Close()
	}
}

func TestInheritanceHidesASmallPeak(t *testing.T) {
	const inherited Inheritance = 80 << 20
	if peak := inherited.FinalPeak(&syscall.Rusage{Maxrss: 81 << 10}); peak != 0 {
		t.Errorf("a child with the inherited peak has %d bytes", peak)
	}
	if peak := inherited.FinalPeak(&syscall.Rusage{Maxrss: 100 << 10}); peak != 100<<20 {
		t.Errorf("a larger child has %d bytes", peak)
	}
}

func BenchmarkSize(b *testing.B) {
	r, err := Open(os.Getpid())
	if err != nil {
		b.Fatal(err)
	}
	defer r.Close()
	b.ReportAllocs()
	for b.Loop() {
		r.Size()
	}
}
