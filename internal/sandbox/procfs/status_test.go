package procfs

import "testing"

func TestStatusOfASystemThatShowsLess(t *testing.T) {
	const gVisor = "Name:\tcat\nVmSize:\t11100 kB\nVmRSS:\t3668 kB\nVmData:\t360 kB\nThreads:\t1\n"
	want := Status{Resident: 3668 << 10, Peak: 3668 << 10, Held: 3668 << 10, Mapped: 360 << 10, Threads: 1, Caught: ^uint64(0)}
	if got := parseStatus([]byte(gVisor)); got != want {
		t.Errorf("got %+v, want %+v", got, want)
	}
	if got := parseStatus(nil); got != (Status{}) {
		t.Errorf("a process that has ended: %+v", got)
	}
}

func TestShareOnOldAndNewKernels(t *testing.T) {
	for text, want := range map[string]int64{
		"Rss: 900 kB\nPss: 500 kB\nSwapPss: 8 kB\n":                                                       508 << 10,
		"Rss: 900 kB\nPss: 500 kB\nPss_Anon: 300 kB\nPss_File: 150 kB\nPss_Shmem: 50 kB\nSwapPss: 8 kB\n": 358 << 10,
	} {
		if got, ok := parseShare([]byte(text)); got != want || !ok {
			t.Errorf("%q: got %d, want %d", text, got, want)
		}
	}
}
