package remote

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"strings"
	"sync"
	"time"
)

// This file copies the binary into the cache folder of a host, with the steps of the script in
// binary.go. Hosts often share that folder over NFS, and one copy should then serve all. So each
// folder gets a mark, which is a random word that all its hosts report.

const (
	// handOverTime is the time without progress after which a copy no longer holds up the other
	// hosts of its folder.
	handOverTime = 10 * time.Second
	// pieceBytes is the part of a copy that counts as progress.
	pieceBytes = 32 << 10
)

// folder is a place for the binary. Hosts with a shared home folder have the same one, and take
// turns until one has filled it.
type folder struct {
	turn       chan struct{} // has an element while a host copies
	filled     chan struct{}
	markFilled func() // closes filled
}

// folders finds folders by their marks.
type folders struct {
	mu     sync.Mutex
	byMark map[string]*folder
}

// find returns the folder with a mark. Each folder without a mark is a new one.
func (fs *folders) find(mark string) *folder {
	fs.mu.Lock()
	defer fs.mu.Unlock()
	if f := fs.byMark[mark]; f != nil && mark != "" {
		return f
	}
	f := &folder{turn: make(chan struct{}, 1), filled: make(chan struct{})}
	f.markFilled = sync.OnceFunc(func() { close(f.filled) })
	if fs.byMark == nil {
		fs.byMark = map[string]*folder{}
	}
	fs.byMark[mark] = f
	return f
}

// await waits until the folder is filled, or no other host copies to it. The caller must call
// release.
func (f *folder) await(ctx context.Context) (release func(), err error) {
	select {
	case f.turn <- struct{}{}:
		return sync.OnceFunc(func() { <-f.turn }), nil
	case <-f.filled:
		return func() {}, nil
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

// ensureBinary gets the binary to a host that lacks it. copied reports whether it has sent the
// binary, which ends the login.
//
// Hosts with the same mark probably share their folder, so only one of them copies at a time. The
// mark proves nothing, since machines from one disk image have equal marks. So each host looks for
// the binary again when its turn comes.
func (h *host) ensureBinary(ctx context.Context, l *login) (copied bool, err error) {
	mark, err := l.readMark()
	if err != nil {
		return false, err
	}
	cache := h.folders.find(mark)
	release, err := cache.await(ctx)
	if err != nil {
		return false, err
	}
	defer release()
	stalled := time.AfterFunc(h.handOverAfter, release) // a stalled copy passes the turn on
	defer stalled.Stop()
	greeted, err := l.greetAgain()
	if err != nil || greeted.hasBinary {
		return false, err
	}
	// The compression does not count as a stall. It can take long, and all hosts need it.
	stalled.Stop()
	greeted.hasGzip = greeted.hasGzip && h.allocation == nil // the network of a cluster is faster than the compression
	step, content := h.binary.contentFor(ctx, greeted)
	if ctx.Err() != nil {
		return false, ctx.Err()
	}
	stalled.Reset(h.handOverAfter)
	h.notifyf(slog.LevelInfo, "copying farm (%d MB), once for this version", content.Size()/1e6)
	progress := func() {
		stalled.Reset(h.handOverAfter)
		h.recordProgress()
	}
	if err := l.install(step, content, progress); err != nil {
		return false, err
	}
	cache.markFilled()
	return true, nil
}

// readMark returns the mark of the host's folder, or "" if the host cannot create one.
func (l *login) readMark() (mark string, err error) {
	_, _ = fmt.Fprintln(l.input, stepMark, rand.Text()) // the read explains an ssh that has ended
	err = l.readUntil(func(line string) (found bool) {
		mark, found = strings.CutPrefix(line, markWord)
		return found
	})
	if causeOf(err) == silent {
		return "", l.stallError()
	}
	return strings.TrimSpace(mark), err
}

// greetAgain returns a new greeting of the host, which says whether the binary has appeared.
func (l *login) greetAgain() (greeting, error) {
	_, _ = fmt.Fprintln(l.input, stepLook) // the read explains an ssh that has ended
	return l.greet()
}

// install copies the binary to a host that has greeted, and calls progress after each piece. It is
// the last use of the login.
func (l *login) install(step string, content io.Reader, progress func()) error {
	pieces := io.MultiReader(strings.NewReader(step+"\n"), content)
	// The loop ends with io.EOF after the last piece. Only a timeout needs handling here: the host
	// checks the size, so its exit code reports a copy that has ended early.
	var err error
	for err == nil {
		if err = l.input.SetWriteDeadline(time.Now().Add(l.timeout)); err == nil {
			_, err = io.CopyN(l.input, pieces, pieceBytes)
		}
		progress()
	}
	if errors.Is(err, os.ErrDeadlineExceeded) {
		return l.stallError()
	}
	_ = l.input.Close()
	select {
	case <-l.exited:
	case <-time.After(l.timeout):
		return l.stallError()
	}
	if !l.cmd.ProcessState.Success() {
		return l.exitError()
	}
	return nil
}

func (l *login) stallError() error {
	return fmt.Errorf("the copy of farm has made no progress for %v; the disk of its home folder or the network may hang%s", l.timeout, l.stderr.remark())
}
