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
	// surveyTime limits a look through the folder for a job that takes earlier results, and glanceTime for any other job.
	surveyTime, glanceTime = 3 * time.Second, 100 * time.Millisecond
	// maxSurveyed is the number of files at which a look ends.
	maxSurveyed = 200_000
	// entriesPerRead is the number of entries of a folder that a look reads at once.
	entriesPerRead = 1024
)

// survey is one look through the current folder. It visits the upper folders first.
type survey struct {
	mu       sync.Mutex             // guards the fields until takeSurvey returns
	files    map[string]fs.FileInfo // regular files and folders, by path
	asked    []string               // the paths that it looks at first
	complete bool
}

// takeSurvey looks at some paths, and then through the current folder. It does not wait for a file server that hangs.
func takeSurvey(ctx context.Context, limit time.Duration, paths []string) *survey {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	s := &survey{files: map[string]fs.FileInfo{}, asked: paths}
	done := make(chan bool, 1)
	go func() { done <- s.walk(ctx) }()
	select {
	case s.complete = <-done:
	case <-ctx.Done():
	}
	s.mu.Lock() // waits for the last call of add
	defer s.mu.Unlock()
	return s
}

// walk reports whether it has reached the end. It enters each folder once, and follows the links that lead outside.
func (s *survey) walk(ctx context.Context) bool {
	for _, name := range append(s.asked, ".") {
		s.add(ctx, name)
	}
	root := realPath(".")
	entered := map[string]bool{realPath(filepath.Dir(ledgerCache().Path(""))): true}
	delete(entered, root) // the user has no cache
	for queue := []string{"."}; len(queue) > 0; queue = queue[1:] {
		folder, target := queue[0], realPath(queue[0])
		isAlias := strings.HasPrefix(target, root+"/") && target != path.Join(root, folder)
		if entered[target] || isAlias || strings.HasPrefix(root, target+"/") {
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

// addEntries adds the entries of a folder, and returns the folders among them. It reports whether the look can go on.
func (s *survey) addEntries(ctx context.Context, folder string) (below []string, ok bool) {
	f, err := os.Open(folder)
	if err != nil {
		return nil, true // a command cannot list it either
	}
	defer f.Close()
	for ctx.Err() == nil && len(s.files) < maxSurveyed {
		entries, err := f.ReadDir(entriesPerRead)
		for _, e := range entries {
			if name := path.Join(folder, e.Name()); !belongsToTool(folder, e) && s.add(ctx, name) {
				below = append(below, name)
			}
		}
		if err != nil {
			return below, err == io.EOF
		}
	}
	return nil, false
}

// add adds a path unless the time is over, and reports whether the path is a folder.
func (s *survey) add(ctx context.Context, name string) bool {
	info, err := os.Stat(name)
	s.mu.Lock()
	defer s.mu.Unlock()
	if err != nil || ctx.Err() != nil {
		return false
	}
	if info.IsDir() || info.Mode().IsRegular() {
		s.files[name] = info
	}
	return info.IsDir()
}

// emptiedSince returns the folders that have lost an entry after a time. They are newer than all their entries.
func (s *survey) emptiedSince(since int64) (folders []string) {
	newest := map[string]int64{}
	for name, info := range s.files {
		if _, changed := identify(info); name != "." {
			newest[path.Dir(name)] = max(newest[path.Dir(name)], changed)
		}
	}
	for name, info := range s.files {
		if info.IsDir() && info.ModTime().UnixNano() > max(since, newest[name]) {
			folders = append(folders, name)
		}
	}
	return folders
}

// realPath returns the absolute path of a file without symbolic links, as far as the system can tell.
func realPath(name string) string {
	name, _ = filepath.Abs(name) // it fails only in a folder that is gone
	if target, err := filepath.EvalSymlinks(name); err == nil {
		return target
	}
	return name
}
