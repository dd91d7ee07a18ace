package workdir

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"farm/internal/api"
)

// use checks that the cache has a value.
func (r *rig) use(m *api.Manifest) *Cached {
	r.t.Helper()
	c, err := r.Executable(r.t.Context(), m)
	must(r.t, err)
	if b, err := os.ReadFile(c.Path); err != nil || !bytes.Equal(b, r.values[keyOf(m)]) {
		r.t.Fatalf("the cache has %.20q, %v", b, err)
	}
	return c
}

func TestOpenLocksAndRemovesWhatACrashHasLeft(t *testing.T) {
	r := newRig(t, Config{})
	if _, err := Open(r.cfg); !errors.Is(err, ErrInUse) {
		t.Fatalf("a second Open: %v", err)
	}
	r.restart(func() {
		tree{foldersName + "/1/a/b": "", legacyFoldersName + "/1/a": "", cacheName + "/x" + partialSuffix: "", "cache/mine": "stays"}.write(t, r.cfg.Path)
		must(t, os.Chmod(r.folders+"/1/a", 0))
	})
	expectTree(t, r.cfg.Path, tree{foldersName + "/": "", cacheName + "/": "", lockName: "", "cache/mine": "stays"})

	c := Contents{Shared: r.bundle(tree{"a": "1"})}
	r.prepared(c).Release()
	must(t, os.RemoveAll(r.folders), os.RemoveAll(r.cache.path)) // as a cleaner of /var/tmp does
	expectTree(t, r.prepared(c).Path(), tree{"a": "1"})
}

func TestDamagedFilesAreDownloadedAgain(t *testing.T) {
	r := newRig(t, Config{})
	m := r.store([]byte("a program"))
	c := r.use(m)
	c.Release()
	r.restart(func() {})
	r.use(m).Release()
	r.expectDownloads(1)
	downloads := 1
	for _, damage := range []func(string) error{rewriteSecretly, os.Remove, func(p string) error { return os.Chmod(p, 0o400) },
		func(p string) error { return errors.Join(os.Chmod(p, 0o700), os.Truncate(p, 2)) }} {
		r.restart(func() { must(t, damage(c.Path)) })
		r.use(m).Release()
		downloads++
		if r.cache.bytes != int64(m.Size) {
			t.Errorf("the cache counts %d bytes", r.cache.bytes)
		}
		r.expectDownloads(downloads)
	}
	must(t, os.Chmod(c.Path, 0o700), os.WriteFile(c.Path, []byte("A PROGRAM"), 0), os.Chmod(c.Path, 0o555))
	r.use(m).Release()
	r.expectDownloads(downloads + 1)
}

func TestCacheEvictsOnlyUnusedFiles(t *testing.T) {
	r := newRig(t, Config{CacheBytes: 6})
	a, b, c, d := r.store([]byte("aa")), r.store([]byte("bb")), r.store([]byte("cc")), r.store([]byte("dd"))
	held := r.use(a)
	for _, m := range []*api.Manifest{b, c, b, d} {
		r.use(m).Release()
	}
	expectTree(t, r.cache.path, tree{keyOf(a) + "*": "aa", keyOf(b) + "*": "bb", keyOf(d) + "*": "dd"})
	r.use(r.store([]byte("larger than the cache"))).Release()
	r.expire(time.Now().Add(2 * CacheLifetime))
	expectTree(t, r.cache.path, tree{keyOf(a) + "*": "aa"})
	held.Release()
	r.expire(time.Now().Add(2 * CacheLifetime))
	expectTree(t, r.cache.path, tree{})
}

func TestUsersShareADownloadAndOutliveItsStarter(t *testing.T) {
	r := newRig(t, Config{})
	m := r.store([]byte("a program"))
	begun, proceed := make(chan struct{}, 10), make(chan struct{})
	r.delay = func(ctx context.Context) error {
		begun <- struct{}{}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-proceed:
			return nil
		}
	}
	done := make(chan error, 10)
	get := func(ctx context.Context) {
		_, err := r.Executable(ctx, m)
		done <- err
	}
	first, cancel := context.WithCancel(t.Context())
	go get(first)
	soon(t, begun)
	go get(first)
	for range 4 {
		go get(t.Context())
	}
	cancel()
	for range 2 {
		if err := soon(t, done); !errors.Is(err, context.Canceled) {
			t.Fatal(err)
		}
	}
	close(proceed)
	for range 4 {
		must(t, soon(t, done))
	}
	r.expectDownloads(2)
	expectTree(t, r.cache.path, tree{keyOf(m) + "*": "a program"})
}

func TestNewExecutablesStartWhileOthersFork(t *testing.T) {
	r := newRig(t, Config{})
	if unix.Access("/bin/sh", unix.X_OK) != nil || !canExecute(t, filepath.Join(r.cfg.Path, "probe")) {
		t.Skip("scripts do not run here")
	}
	var starters sync.WaitGroup
	for g := range 8 {
		starters.Go(func() {
			for i := range 25 {
				c, err := r.Executable(t.Context(), r.store(fmt.Appendf(nil, "#!/bin/sh\n# %d %d\n", g, i)))
				if err == nil {
					err = exec.Command(c.Path).Run()
				}
				if err != nil {
					t.Error(err)
				}
			}
		})
	}
	starters.Wait()
}

func canExecute(t *testing.T, path string) bool {
	must(t, os.WriteFile(path, nil, 0o700))
	return unix.Access(path, unix.X_OK) == nil
}
