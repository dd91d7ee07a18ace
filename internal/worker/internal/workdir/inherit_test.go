package workdir

import (
	"context"
	"fmt"
	"os"
	"testing"

	"farm/internal/agent/attempts"
	"farm/internal/api"
	"farm/internal/chunk"
	"farm/internal/chunk/transfer"
	"farm/internal/work/mapjob"
)

func TestCommonFilesArriveOnce(t *testing.T) {
	r := newRig(t, Config{})
	index := tree{"index/a": "a", "index/b": "b", "empty/": ""}
	c := Contents{Common: []mapjob.Files{{Job: "j", Bundle: r.bundle(index)}}}
	first, second := r.prepared(c), r.prepared(c)
	expectTree(t, second.Path(), index)
	must(t, os.WriteFile(first.Path()+"/index/a", []byte("changed"), 0o666), os.Remove(first.Path()+"/empty"))
	var report attempts.Report
	must(t, first.Collect(t.Context(), &report, CollectOptions{}))
	if files := outputs(t, report); len(files) != 1 || files["index/a"] != "changed" {
		t.Errorf("the call has created %v", files)
	}
	if name := first.Removed(); name != "" {
		t.Errorf("%s counts as a removed file of the user", name)
	}
	first.Release()
	again, err := r.Take(nil, c.Common...)
	must(t, err, again.Prepare(t.Context(), c))
	expectTree(t, again.Path(), index)
	if again != first {
		t.Error("the next call has not got the folder with the common files")
	}
	r.expectDownloads(1)

	must(t, again.Prepare(t.Context(), Contents{}))
	expectTree(t, again.Path(), tree{})
}

func TestManyCommonBundlesShareTheirRequests(t *testing.T) {
	r := newRig(t, Config{})
	var c Contents
	all, chunks, requests := tree{}, map[chunk.Hash][]byte{}, 0
	for i := range maxCachedBundles + 1 {
		name := fmt.Sprint("out/", i)
		m := r.bundle(tree{name: name})
		c.Common = append(c.Common, mapjob.Files{Job: "j", Position: uint64(i), Bundle: m})
		all[name], chunks[chunk.Hash(m.Hashes)] = name, r.values[keyOf(m)]
	}
	r.cfg.DownloadAll = func(ctx context.Context, values []*api.Manifest) *transfer.Reader {
		return transfer.NewReader(ctx, func(_ context.Context, hashes []chunk.Hash, have func(chunk.Hash, []byte)) error {
			requests++
			for _, h := range hashes {
				have(h, chunks[h])
			}
			return nil
		}, values...)
	}
	f := r.prepared(c)
	must(t, os.RemoveAll(f.Path()+"/out"), f.Prepare(t.Context(), c))
	expectTree(t, f.Path(), all)
	if requests > 4 {
		t.Errorf("%d requests", requests)
	}
}

func TestStdinIsNotWrittenByTheCall(t *testing.T) {
	r := newRig(t, Config{})
	stdin := r.NewStdin()
	defer stdin.Close()
	_, err := stdin.Write(make([]byte, 1<<20))
	must(t, err, stdin.Flush())
	f := r.prepared(Contents{})
	_, err = stdin.MoveTo(f)
	must(t, err)
	if used, err := (&watch{Folder: f}).measure(); used != 0 || err != nil {
		t.Errorf("the call has written %d bytes: %v", used, err)
	}
	f.Release()
	expectTree(t, f.Temp(), tree{})
}
