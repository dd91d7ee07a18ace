package attempts

import (
	"io"
	"strings"
	"testing"

	"farm/internal/chunk/bundle"
	"farm/internal/work/superstep"
)

func TestReportOfAFastPathHasTheFilesOfAllCalls(t *testing.T) {
	held := 0
	creating := func(name, text string) func(*Report) {
		return func(r *Report) {
			held++
			r.Files, r.Release = io.NewSectionReader(strings.NewReader(text), 0, int64(len(text))), func() { held-- }
			r.FileEntries = []bundle.Entry{{Name: name, Size: int64(len(text))}}
			r.Outcome.FileNames = bundle.HashOfNames(r.FileEntries)
		}
	}
	w := onFastPath(t)
	w.runParts(creating("a", "(part)"))
	w.tell(w.batch(superstep.Run, 5, 1, directMessageTo(0, "f"), directMessageTo(0, "f"), directMessageTo(0, "f")))
	for _, edit := range []func(*Report){creating("b", "(first)"), creating("b", "(second)"), creating("c", "(third)")} {
		w.endCall(w.startCall(), edit)
	}
	if a := w.takeAnswer(); a.Exit != superstep.AfterRound {
		t.Errorf("the exit is %d", a.Exit)
	}
	m := w.namespaces["c0"].fastPathMember
	m.joinFiles()
	if content, err := io.ReadAll(m.report.Files); err != nil || !strings.HasSuffix(string(content), "(part)(second)(third)") {
		t.Errorf("the bundle is %q (%v)", content, err)
	}
	w.tell(w.batch(superstep.Abandon, 0, 0))
	if held != 0 {
		t.Errorf("%d bundles are not released", held)
	}
}
