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
	// surveyTime limits a scan that only serves later jobs. A thorough scan, on which a result
	// depends, has no time limit.
	surveyTime = 3 * time.Second
	// A glance is the scan for a job that neither reuses results nor continues. It ends after
	// glanceTime, once it has minSurveyed files.
	glanceTime  = 100 * time.Millisecond
	minSurveyed = 1000
	// maxSurveyed is the number of files that a scan records. A thorough scan then goes on, and
	// records up to maxSurveyed further files that have changed recently.
	maxSurveyed = 200_000
	// entriesPerRead is the number of entries of a folder that a scan reads at once.
	entriesPerRead = 256
)

// survey is one scan of the current folder, which other comments call a look. It is breadth-first,
// so a scan that ends early has seen the upper folders.
type survey struct {
	firstPaths []string               // the paths that it looks at first
	skipped    patterns               // the folders that it does not enter
	isRecent   func(stamp int64) bool // reports whether a change time is recent; nil unless the scan is thorough
	glance     bool                   // the look can end after glanceTime

	began time.Time

	mu       sync.Mutex             // guards the fields below until take returns
	files    map[string]fs.FileInfo // regular files, by path
	order    []string               // their paths
	folders  map[string]bool        // true if files has all that the folder contains
	complete bool                   // the scan has reached its end
}

func (s *survey) isThorough() bool { return s.isRecent != nil }

// take looks through the folder. It does not wait beyond the end of ctx for a file server that
// hangs.
func (s *survey) take(ctx context.Context) {
	if !s.isThorough() {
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
	for _, name := range s.firstPaths {
		s.add(ctx, name)
	}
	root := realPath(".")
	// Skip farm's own cache, which has the ledger: the record of what earlier scans have seen.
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
		subfolders, ok := s.addEntries(ctx, folder)
		if !ok {
			return false
		}
		queue = append(queue, subfolders...)
	}
	return ctx.Err() == nil
}

func (s *survey) size() int { return len(s.files) + len(s.folders) }

// isOver reports whether the scan must end early.
func (s *survey) isOver(ctx context.Context) bool {
	hasGlanced := s.glance && s.size() > minSurveyed && time.Since(s.began) > glanceTime
	isFull := !s.isThorough() && s.size() >= maxSurveyed
	return ctx.Err() != nil || hasGlanced || isFull
}

// addEntries adds the entries of a folder, and returns the folders among them. It reports whether
// the look can go on.
func (s *survey) addEntries(ctx context.Context, folder string) (subfolders []string, ok bool) {
	f, err := os.Open(folder)
	if err != nil {
		return nil, true // a command cannot list it either
	}
	defer f.Close()
	for !s.isOver(ctx) {
		entries, err := f.ReadDir(entriesPerRead)
		for _, e := range entries {
			if belongsToTool(folder, e) {
				continue
			}
			name := path.Join(folder, e.Name())
			if isFolder := s.add(ctx, name); isFolder {
				subfolders = append(subfolders, name)
			}
		}
		if err == io.EOF && s.size() < maxSurveyed {
			s.record(ctx, func() { s.folders[folder] = true })
		}
		if err != nil {
			return subfolders, true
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
	hasRoomForRecent := s.isThorough() && s.size() < 2*maxSurveyed
	isWanted := hasRoom || (hasRoomForRecent && s.isRecent(stamp))
	switch {
	case info.IsDir() && hasRoom:
		s.record(ctx, func() { s.folders[name] = false })
	case info.Mode().IsRegular() && isWanted:
		s.record(ctx, func() {
			s.files[name] = info
			s.order = append(s.order, name)
		})
	}
	return info.IsDir()
}

// record makes a change unless ctx has ended. take may have returned by then, and its caller reads
// the fields without the lock.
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
