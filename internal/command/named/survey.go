package named

import (
	"context"
	"io"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"strings"
	"sync"
	"time"
)

const (
	// A look on which a result depends has no time limit. Any other look only serves later jobs,
	// and ends after surveyTime. A glance, the look for a job that neither reuses results nor
	// continues, ends already after glanceTime, once it has minSurveyed files.
	surveyTime, glanceTime = 3 * time.Second, 100 * time.Millisecond
	minSurveyed            = 1000
	// maxSurveyed is the number of files that a look records. A look on which a result depends then
	// goes on, and records up to maxSurveyed further files that have changed recently.
	maxSurveyed = 200_000
	// entriesPerRead is the number of entries of a folder that a look reads at once.
	entriesPerRead = 256
)

// survey is one look through the current folder. It visits the upper folders first.
type survey struct {
	asked    []string               // the paths that it looks at first
	skipped  patterns               // the folders that it does not enter
	isRecent func(stamp int64) bool // nil if the look ends at maxSurveyed
	glance   bool                   // the look can end after glanceTime

	began time.Time

	mu       sync.Mutex             // guards the fields below until take returns
	files    map[string]fs.FileInfo // regular files, by path
	order    []string               // their paths
	folders  map[string]bool        // true if files has all that the folder contains
	complete bool
}

// take looks through the folder. It does not wait beyond the end of ctx for a file server that
// hangs.
func (s *survey) take(ctx context.Context) {
	if s.isRecent == nil {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, surveyTime)
		defer cancel()
	}
	s.files, s.folders, s.began = map[string]fs.FileInfo{}, map[string]bool{}, time.Now()
	done := make(chan bool, 1)
	go func() { done <- s.walk(ctx) }()
	select {
	case s.complete = <-done:
	case <-ctx.Done():
	}
	s.mu.Lock() // waits for the last call of record
	defer s.mu.Unlock()
}

// walk reports whether it has reached the end. It enters each folder once, and follows the links
// that lead outside.
func (s *survey) walk(ctx context.Context) bool {
	for _, name := range s.asked {
		s.add(ctx, name)
	}
	root := realPath(".")
	// Skip farm's own cache, which has the ledger.
	entered := map[string]bool{realPath(filepath.Dir(ledgerCache().Path(""))): true}
	delete(entered, root) // without a cache, the line above has marked the root
	for queue := []string{"."}; len(queue) > 0; queue = queue[1:] {
		folder, target := queue[0], realPath(queue[0])
		// Skip the links to a folder inside the root, which the walk reaches anyway, or above it.
		isAlias := strings.HasPrefix(target, root+"/") && target != path.Join(root, folder)
		isAbove := strings.HasPrefix(root, strings.TrimSuffix(target, "/")+"/") && target != root
		if entered[target] || isAlias || isAbove || s.skipped.match(folder) {
			continue
		}
		entered[target] = true
		below, ok := s.addEntries(ctx, folder)
		if !ok {
			return false
		}
		queue = append(queue, below...)
	}
	return ctx.Err() == nil
}

func (s *survey) size() int { return len(s.files) + len(s.folders) }

func (s *survey) isOver(ctx context.Context) bool {
	hasGlanced := s.glance && s.size() > minSurveyed && time.Since(s.began) > glanceTime
	isFull := s.isRecent == nil && s.size() >= maxSurveyed
	return ctx.Err() != nil || hasGlanced || isFull
}

// addEntries adds the entries of a folder, and returns the folders among them. It reports whether
// the look can go on.
func (s *survey) addEntries(ctx context.Context, folder string) (below []string, ok bool) {
	f, err := os.Open(folder)
	if err != nil {
		return nil, true // a command cannot list it either
	}
	defer f.Close()
	for !s.isOver(ctx) {
		entries, err := f.ReadDir(entriesPerRead)
		for _, e := range entries {
			if name := path.Join(folder, e.Name()); !belongsToTool(folder, e) && s.add(ctx, name) {
				below = append(below, name)
			}
		}
		if err == io.EOF && s.size() < maxSurveyed {
			s.record(ctx, func() { s.folders[folder] = true })
		}
		if err != nil {
			return below, true
		}
	}
	return nil, false
}

// add adds a path, and reports whether it is a folder.
func (s *survey) add(ctx context.Context, name string) bool {
	info, err := os.Stat(name)
	if err != nil {
		return false
	}
	_, stamp := identify(info)
	hasRoom := s.size() < maxSurveyed
	hasRoomForRecent := s.isRecent != nil && s.size() < 2*maxSurveyed
	isWanted := hasRoom || (hasRoomForRecent && s.isRecent(stamp))
	switch {
	case info.IsDir() && hasRoom:
		s.record(ctx, func() { s.folders[name] = false })
	case info.Mode().IsRegular() && isWanted:
		s.record(ctx, func() { s.files[name], s.order = info, append(s.order, name) })
	}
	return info.IsDir()
}

// record makes a change unless take has returned.
func (s *survey) record(ctx context.Context, change func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if ctx.Err() == nil {
		change()
	}
}

// realPath returns the absolute path of a file without symbolic links, as far as the system can
// tell.
func realPath(name string) string {
	name, _ = filepath.Abs(name) // it fails only in a folder that is gone
	if target, err := filepath.EvalSymlinks(name); err == nil {
		return target
	}
	return name
}
