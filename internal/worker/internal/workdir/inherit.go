package workdir

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"io"
	"os"
	"time"

	"farm/internal/api"
	"farm/internal/chunk/bundle"
	"farm/internal/work/mapjob"
	"farm/internal/work/warning/advice"
)

// In a pipeline, each run of a later job (a stage) inherits the files that earlier jobs have
// created. It gets its own copies, as it does of attached files. So it can change them in place,
// and only those that it changes or renames are its own product. pass.go handles the others.

// maxCachedBundles is the number of common bundles up to which the worker downloads them only once
// for all its slots. A download for each of many small bundles would take longer than one download
// of all for each slot.
const maxCachedBundles = 64

// sharedKeyOf identifies the files that a folder keeps from one call to the next: the shared
// files of the job, and the common files, which all inputs of a stage inherit. It is "" if there
// are none.
func sharedKeyOf(shared *api.Manifest, common []mapjob.Files) string {
	if len(common) == 0 {
		return keyOf(shared)
	}
	sum := sha256.New()
	for _, files := range common {
		fmt.Fprintln(sum, files.Feed, files.Age, files.Position, identify(&files))
	}
	return keyOf(shared) + "+" + hex.EncodeToString(sum.Sum(nil))
}

// identify returns a text that is equal for the same files from the same bundle.
func identify(files *mapjob.Files) string {
	return fmt.Sprintf("%x %q", sha256.Sum256(files.Bundle.Hashes), files.Without)
}

// inheritedBundle is a bundle from an earlier job that the worker has placed.
type inheritedBundle struct {
	*mapjob.Files
	names []string // of its placed entries
}

// placeInherited places the files that only this call gets.
func (f *Folder) placeInherited(ctx context.Context, root *os.Root, list []mapjob.Files) (err error) {
	const throughCache = false // no other call needs these bundles
	f.inherited, err = f.unpackInherited(ctx, root, list, throughCache, f.input)
	return err
}

// unpackInherited places some bundles, and records their files in the given map. It downloads equal
// bundles only once, such as those that all members of a group have passed on.
func (f *Folder) unpackInherited(ctx context.Context, root *os.Root, list []mapjob.Files, throughCache bool, files map[string]*placedFile) ([]inheritedBundle, error) {
	names := map[string][]string{} // of the entries of each distinct bundle
	var distinct []mapjob.Files
	for i := range list {
		if _, isKnown := names[identify(&list[i])]; !isKnown {
			names[identify(&list[i])] = nil
			distinct = append(distinct, list[i])
		}
	}
	err := f.dir.eachBundle(ctx, distinct, throughCache, func(origin *mapjob.Files, r *bundle.Reader) error {
		var placed []string
		for _, e := range r.Entries {
			placed = append(placed, e.Name)
		}
		names[identify(origin)] = placed
		return f.unpack(root, r, files, f.productsAt.Add(-time.Duration(origin.Age)*datedSpan), origin)
	})
	bundles := make([]inheritedBundle, len(list))
	for i := range list {
		bundles[i] = inheritedBundle{Files: &list[i], names: names[identify(&list[i])]}
	}
	return bundles, err
}

// placeCommon places the files that all inputs of a stage get. In a used folder it places only the
// missing ones. An empty list of missing files means that the folder is new, and gets all.
func (f *Folder) placeCommon(ctx context.Context, root *os.Root, list []mapjob.Files, missing []*placedFile) (err error) {
	throughCache := len(list) <= maxCachedBundles
	if len(missing) == 0 {
		if f.shared == nil {
			f.shared = map[string]*placedFile{}
		}
		f.common, err = f.unpackInherited(ctx, root, list, throughCache, f.shared)
		return err
	}
	var damaged []mapjob.Files // the bundles that have a missing file
	isDamaged := map[*mapjob.Files]bool{}
	for _, p := range missing {
		if p.Kind == bundle.Folder {
			if err := f.place(root, p, nil); err != nil {
				return err
			}
		} else if !isDamaged[p.origin] {
			damaged = append(damaged, *p.origin)
			isDamaged[p.origin] = true
		}
	}
	return f.dir.eachBundle(ctx, damaged, throughCache, func(_ *mapjob.Files, r *bundle.Reader) error {
		return r.Each(func(e bundle.Entry, content io.Reader) error {
			// The file is missing if the last sweep has not found it in its place.
			if p := f.shared[e.Name]; p.seenInSweep != f.lastSweep {
				return f.place(root, p, content)
			}
			return nil
		})
	})
}

// eachBundle calls visit with each bundle of a list.
func (d *Dir) eachBundle(ctx context.Context, list []mapjob.Files, throughCache bool, visit func(*mapjob.Files, *bundle.Reader) error) error {
	if len(list) == 0 {
		return nil
	}
	read := func(files *mapjob.Files, content io.Reader) error {
		r, err := bundle.NewReader(content)
		if err != nil {
			return fmt.Errorf("the files of %s: %w", describeOrigin(files), err)
		}
		r.Omit(files.Without)
		return visit(files, r)
	}
	if throughCache {
		for i := range list {
			err := d.readCached(ctx, list[i].Bundle, func(file *os.File) error { return read(&list[i], contextReader{ctx, file}) })
			if err != nil {
				return err
			}
		}
		return nil
	}
	var bundles []*api.Manifest
	for _, files := range list {
		bundles = append(bundles, files.Bundle)
	}
	values := d.cfg.DownloadAll(ctx, bundles)
	defer values.Close()
	for i := range list {
		if err := read(&list[i], values); err != nil {
			return err
		}
		values.Next()
	}
	return nil
}

// clashingEntry returns the placed file or folder that is in the way of an entry, or nil. Two
// folders of the same name do not clash.
func (f *Folder) clashingEntry(e bundle.Entry) *placedFile {
	for parent := range bundle.Parents(e.Name) {
		if p := f.placedAt(parent); p != nil && p.Kind != bundle.Folder {
			return p
		}
	}
	if p := f.placedAt(e.Name); p != nil && (p.Kind != bundle.Folder || e.Kind != bundle.Folder) {
		return p
	}
	return nil
}

// clashError returns the error for an entry whose place is already taken. It returns nil for a file
// with the same name and content, such as the index that a tool has written in each run.
func clashError(existing *placedFile, e bundle.Entry, origin *mapjob.Files, content io.Reader) error {
	areFiles := existing.Kind != bundle.Folder && e.Kind != bundle.Folder
	if areFiles && existing.Name == e.Name && existing.Size == e.Size {
		sum := newSum()
		if _, err := io.Copy(sum, content); err != nil || sum.Sum64() == existing.sum {
			return err
		}
	}
	if origin != nil && existing.origin != nil {
		err := fmt.Errorf("both %s and %s have created %.200q, with different contents", describeOrigin(existing.origin), describeOrigin(origin), existing.Name)
		return permanentError(advice.Add(err, "let each run choose its own name, for example with {/.}. If no stage needs the file, "+
			"remove it at the end of the earlier command, or give that stage --keep-files=false"))
	}
	err := fmt.Errorf("%s has created %.200q, and this stage has sent another file of that name", describeOrigin(cmp.Or(origin, existing.origin)), existing.Name)
	return permanentError(advice.Add(err, "rename one, or move your own copy away if the stage should get the created one"))
}

func describeOrigin(files *mapjob.Files) string {
	return fmt.Sprintf("input %d of job %s", files.Position, files.Job)
}
