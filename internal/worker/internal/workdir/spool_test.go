package workdir

import (
	"bytes"
	"io"
	"math/rand/v2"
	"os"
	"strings"
	"testing"
	"testing/iotest"

	"farm/internal/agent/attempts"
	"farm/internal/chunk/bundle"
)

// awaitSpools returns when all spools of a lane are removed.
func (r *rig) awaitSpools(lane attempts.Lane) {
	must(r.t, r.spoolSpace[lane].Acquire(r.t.Context(), spoolBytes[lane]))
	r.spoolSpace[lane].Release(spoolBytes[lane])
}

func TestSpoolHasTheBundleWithoutCopiesOfLargeFiles(t *testing.T) {
	source := rand.NewChaCha8([32]byte{1})
	content := func(n int) string {
		b := make([]byte, n)
		_, _ = source.Read(b) // it never fails
		return string(b)
	}
	files := tree{"a": content(minLinkedBytes), "b/c*": content(minLinkedBytes + 3), "b/d": content(100), "b/e/": "", "f": "",
		"g": content(minLinkedBytes - 1), "twin": content(minLinkedBytes), "z": content(minLinkedBytes + 1)}
	for ended, wantLinked := range map[bool]int64{false: 0, true: 3*minLinkedBytes + 4} {
		r := newRig(t, Config{})
		f := r.prepared(Contents{})
		must(t, os.Link(files.write(t, f.Path())+"/twin", f.Path()+"/twin2"))
		list, err := bundle.Scan(bundle.Source{Path: f.Path(), Name: "."})
		must(t, err)
		var want bytes.Buffer
		_, err = list.WriteTo(&want)
		var report attempts.Report
		must(t, err, f.Collect(t.Context(), &report, CollectOptions{Ended: ended}))
		f.Remove()

		all, _, size := report.Files.Outer()
		if linked := size - all.(*spool).copied; linked != wantLinked {
			t.Errorf("ended %v: %d bytes are not copied, want %d", ended, linked, wantLinked)
		}
		got, err := io.ReadAll(iotest.HalfReader(report.Files))
		if err != nil || !bytes.Equal(got, want.Bytes()) {
			t.Errorf("ended %v: %d other bytes, want %d; %v", ended, len(got), want.Len(), err)
		}
		report.Release()
		r.awaitSpools(attempts.Small)
		expectTree(t, r.folders, tree{})
	}
}

func TestSpoolNoticesALateWrite(t *testing.T) {
	f := newRig(t, Config{}).prepared(Contents{})
	path := tree{"a": strings.Repeat("x", minLinkedBytes)}.write(t, f.Path()) + "/a"
	var report attempts.Report
	must(t, os.Chtimes(path, backdatedNow(), backdatedNow()), f.Collect(t.Context(), &report, CollectOptions{Ended: true}))
	defer report.Release()
	must(t, os.WriteFile(path, make([]byte, minLinkedBytes), 0o600))
	if _, err := io.Copy(io.Discard, report.Files); err == nil || !strings.Contains(err.Error(), "has changed") {
		t.Errorf("error %v", err)
	}
}

func TestCollectUpToTheLargeLimit(t *testing.T) {
	r := newRig(t, Config{})
	f := r.prepared(Contents{})
	path := tree{"huge": ""}.write(t, f.Path()) + "/huge"
	how := CollectOptions{Large: true, Ended: true}
	var report attempts.Report
	must(t, os.Truncate(path, 16<<30), f.Collect(t.Context(), &report, how))
	files, err := bundle.NewReader(report.Files)
	if err != nil || files.Entries[0].Size != 16<<30 {
		t.Errorf("%+v, %v", files, err)
	}
	report.Release()
	r.awaitSpools(attempts.Large)
	must(t, os.Truncate(path, 16<<30+1))
	expectTaskError(t, f.Collect(t.Context(), &attempts.Report{}, how), false, "more than 16384 MiB")
	if r.exceedsFolderLimit(16<<30+1<<20) || !r.exceedsFolderLimit(17<<30) {
		t.Error("the default limit of a folder must have room for the largest files, and little more")
	}
}
