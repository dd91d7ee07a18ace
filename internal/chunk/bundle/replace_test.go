//go:build unix

package bundle

import (
	"bytes"
	"iter"
	"os"
	"testing"
)

func TestOutDirReplacesOnlyWhatIsNotLost(t *testing.T) {
	t.Setenv("XDG_CACHE_HOME", t.TempDir())
	t.Setenv("HOME", t.TempDir())
	dir := t.TempDir()
	d := openOut(t, dir)
	must(t, writeOut(d, "A", Entry{Name: "edited", Size: 1}, Entry{Name: "written", Size: 1}), d.Close())
	tree{"edited": "E", "equal": "B", "foreign": "F", "in-the-way": "W", "kept": "K", "other-task": "O", "sent": "S", "sent-and-edited": "S"}.write(t, dir)
	var sent Sent
	for name, task := range map[string]string{"sent": "job.0", "sent-and-edited": "job.0", "other-task": "job.1"} {
		list, err := Scan(Source{Path: dir + "/" + name, Name: name})
		must(t, err)
		sent.Add(task, list)
	}
	sent.Record()
	must(t, os.WriteFile(dir+"/sent-and-edited", []byte("SS"), 0o644))
	ownFacts.set = nil // as in another process

	var entries []Entry
	for _, name := range []string{"edited", "equal", "foreign", "in-the-way/x", "kept", "other-task", "sent", "sent-and-edited", "written"} {
		entries = append(entries, Entry{Name: name, Size: 1})
	}
	r, err := NewReader(bytes.NewReader(forge("B", entries...)))
	must(t, err)
	d = openOut(t, dir)
	d.Products = func(func([]Entry) bool) iter.Seq[*Reader] {
		return func(yield func(*Reader) bool) {
			product, _ := NewReader(bytes.NewReader(forge("K", Entry{Name: "foreign", Size: 1}, Entry{Name: "kept", Size: 1})))
			yield(product)
		}
	}
	must(t, d.Write(Origin{Text: "B", Folder: "B", Task: "job.0/r1", Job: "job"}, r), d.Close())
	const aside = ConflictFolder + "/B/"
	expectTree(t, dir, tree{
		"equal": "B", "kept": "B", "sent": "B", "written": "B",
		"edited": "E", "foreign": "F", "in-the-way": "W", "other-task": "O", "sent-and-edited": "SS",
		aside + "edited": "B", aside + "foreign": "B", aside + "in-the-way/x": "B", aside + "other-task": "B", aside + "sent-and-edited": "B",
	})
}
